using System.IO.Pipelines;
using System.Net;
using System.Net.Http.Headers;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.Http;

/// <summary>The API over HTTP/2. It must behave as over HTTP/1.1, also towards hostile clients.</summary>
[Collection(nameof(TlsClients))]
public sealed class Http2Tests : IAsyncLifetime
{
    // More than the buffers of a client that reads nothing.
    private const int Long = 8 << 20;

    private const int HeaderRemoved = 41; // an event id of Kestrel

    private readonly TestTime _time = new();
    private readonly TrialAuthority _authority = CertificateFolder.NewAuthority();
    private readonly CertificateFolder _folder;
    private TestServer _server = null!;
    private HttpClient _client = null!;

    public Http2Tests() => _folder = new CertificateFolder(_authority);

    public static TheoryData<string> Verbs => [.. VerbScenarios.Names];

    private ConnectionLimit Connections => _server.Services.GetRequiredService<ConnectionLimit>();

    private MemoryLimiter Memory => _server.Services.GetRequiredService<MemoryLimiter>();

    public Task InitializeAsync() =>
        StartAsync(static options => options.AllowedHosts = ServerOptions.HostsOf(IPAddress.Loopback, "n"));

    public async Task DisposeAsync()
    {
        _client.Dispose();
        await _server.DisposeAsync();
        _folder.Dispose();
        _authority.Dispose();
    }

    [Theory]
    [MemberData(nameof(Verbs))]
    public async Task A_verb_does_what_it_says_and_names_what_is_wrong(string verb) =>
        Assert.Null(await VerbScenarios.RunAsync(verb, async (step, key) =>
            {
                string[] request = step.Request.Replace("{k}", key, StringComparison.Ordinal).Split(' ', 2);
                using HttpRequestMessage message = Request(
                    request[0],
                    request[1],
                    step.Headers?.Replace("{k}", key, StringComparison.Ordinal),
                    step.Body?.Replace("{k}", key, StringComparison.Ordinal)
                );
                return await AskAsync(_client, message);
            }));

    [Theory]
    [InlineData("/v1/kv/a%2Fb")]
    [InlineData("/v1/kv/a%252Fb")]
    [InlineData("/v1/kv/../a/./b//c")]
    [InlineData("/v1/kv/a+b%20c")]
    [InlineData("/v1/kv/a;b=c")]
    [InlineData("/v1/kv/%C3%A4")]
    [InlineData("/v1/kv/%zz")]
    [InlineData("/v1/kv/")]
    [InlineData("/v1/kv/k?x=1")]
    [InlineData("/v1/kv?prefix=%2E%2E&limit=1000")]
    [InlineData("/v1/cluster")]
    [InlineData("/V1/kv/k")]
    [InlineData("/get/none")]
    [InlineData("//get/none")]
    [InlineData("/health/live")]
    [InlineData("/openapi/v1.json")]
    [InlineData("/v1/kv/k", "Origin: https://evil.example\r\n")]
    [InlineData("/v1/kv/k", "Sec-Fetch-Site: cross-site\r\n")]
    [InlineData("/v1/kv/k", "Content-Encoding: gzip\r\n")]
    public async Task A_request_gets_the_same_response_by_each_version(string target, string headers = "")
    {
        using HttpClient old = _authority.Client(_server, HttpVersion.Version11);
        foreach (string method in new[] { "GET", "HEAD", "PUT", "GET", "HEAD", "POST", "OPTIONS", "DELETE", "DELETE" })
        {
            string? body = method is "PUT" or "POST" ? target : null;
            using HttpRequestMessage first = Request(method, target, headers, body);
            using HttpRequestMessage second = Request(method, target, headers, body);
            (int Status, string Headers, string Body) expected = await AskAsync(old, first);
            if (method is "PUT" or "POST" or "DELETE")
            {
                // If the first write succeeds, it changes the result of the second one. The reads show that both name
                // the same key.
                int status = (await AskAsync(_client, second)).Status;
                Assert.True(
                    status == expected.Status || (expected.Status / 100 == 2 && status is 200 or 204 or 404),
                    $"{expected.Status}, {status}"
                );
            }
            else
            {
                // HTTP/2 has no upper case in the names of headers.
                Assert.Equal($"{expected}", $"{await AskAsync(_client, second)}", ignoreCase: true);
            }
        }
    }

    [Theory]
    [InlineData("1.1")]
    [InlineData("2.0")]
    public async Task A_body_of_unknown_length_is_refused_where_none_belongs(string version)
    {
        using HttpClient client = _authority.Client(_server, Version.Parse(version));
        _server.Store.Change(new Entry("k", [1], null, new LogPosition(1, 1)));
        var body = new Pipe();
        await body.Writer.WriteAsync("v"u8.ToArray());
        await body.Writer.CompleteAsync();
        using HttpRequestMessage request = Request("DELETE", "/v1/kv/k", null, null);
        request.Content = new StreamContent(body.Reader.AsStream());
        Assert.Equal(400, (await AskAsync(client, request)).Status);

        // Kestrel warns about headers that HTTP/2 does not have. Clients could fill the log with that.
        Assert.DoesNotContain(_server.Log.AllOf(HeaderRemoved), static line =>
            line.Contains("HTTP/2", StringComparison.Ordinal)
        );
        Assert.Equal([1], await client.GetByteArrayAsync("/v1/kv/k"));
    }

    [Fact]
    public async Task The_authority_counts_and_not_the_host_header()
    {
        using Http2Connection connection = await ConnectAsync();
        await connection.BeginAsync();
        Assert.True(await IsRefusedAsync((":authority", "evil.example"), ("host", "localhost")));
        Assert.False(await IsRefusedAsync((":authority", "localhost"), ("host", "evil.example")));
        Assert.True(await IsRefusedAsync(("host", "evil.example")));

        async Task<bool> IsRefusedAsync(params (string, string)[] fields) =>
            (await connection.GetAsync("/health/live", fields)).Contains("421", StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_connection_has_limits_and_survives_long_headers()
    {
        using Http2Connection connection = await ConnectAsync();
        Dictionary<int, uint> settings = await connection.BeginAsync();
        Assert.Equal((100u, 16u * 1024), (settings[3], settings[6])); // MAX_CONCURRENT_STREAMS and MAX_HEADER_LIST_SIZE
        (string, string)[] fields =
        [
            .. Enumerable.Range(0, 17).Select(static number => ($"x-{number}", new string('x', 1000))),
        ];
        Assert.Contains(
            "431",
            await connection.GetAsync("/health/live", [(":authority", "localhost"), .. fields]),
            StringComparison.Ordinal
        );
        Assert.DoesNotContain(
            "431",
            await connection.GetAsync("/health/live", (":authority", "localhost"), fields[0]),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task One_connection_serves_many_requests_at_once()
    {
        var end = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<HttpResponseMessage>[] unfinished =
        [
            .. Enumerable
                .Range(0, 50)
                .Select(number => _client.PutAsync($"/v1/kv/slow-{number}", new SlowContent(end.Task))),
        ];
        await Eventually.TrueAsync(
            () => Memory.ReservedBytes == 50 * SlowContent.Length,
            () => $"{Memory.ReservedBytes} bytes are reserved"
        );
        await Task.WhenAll(
            Enumerable
                .Range(0, 500)
                .Select(async number =>
                {
                    byte[] value = new byte[number * 100];
                    new Random(number).NextBytes(value);
                    using HttpResponseMessage written = await _client.PutAsync(
                        $"/v1/kv/{number}",
                        new ByteArrayContent(value)
                    );
                    Assert.Equal(HttpStatusCode.Created, written.StatusCode);
                    Assert.Equal(value, await _client.GetByteArrayAsync($"/v1/kv/{number}"));
                })
        );
        Assert.Equal((1, 1), (Connections.Count, Connections.CountBusy()));
        end.SetResult();
        foreach (HttpResponseMessage response in await Task.WhenAll(unfinished))
        {
            using (response)
            {
                Assert.Equal(HttpStatusCode.Created, response.StatusCode);
            }
        }

        await Eventually.TrueAsync(
            () => Connections.CountBusy() == 0 && Memory.ReservedBytes == 0,
            () => $"busy, {Memory.ReservedBytes} bytes are reserved"
        );
    }

    [Fact]
    public async Task Watchers_share_a_connection_with_other_requests()
    {
        using HttpResponseMessage watch = await _client.GetAsync(
            "/v1/changes",
            HttpCompletionOption.ResponseHeadersRead
        );
        using var reader = new StreamReader(await watch.Content.ReadAsStreamAsync());
        for (int number = 1; number <= 3; number++)
        {
            using HttpResponseMessage written = await _client.PutAsync($"/v1/kv/{number}", new StringContent("v"));
            Assert.Equal(HttpStatusCode.Created, written.StatusCode);
            string? line = "";
            while (line?.Length == 0)
            {
                line = await reader.ReadLineAsync().WaitAsync(TlsClients.Deadline); // empty lines are signs of life
            }

            Assert.StartsWith($"{{\"id\":\"1-{number}\",", line, StringComparison.Ordinal);
        }

        Assert.Contains("diststore_", await _client.GetStringAsync("/metrics"), StringComparison.Ordinal);
        Assert.Equal(1, Connections.Count);
        watch.Dispose();
        await Eventually.TrueAsync(() => Connections.CountBusy() == 0, () => "the watch has not ended");
    }

    [Fact]
    public async Task A_request_whose_client_reads_nothing_times_out_alone()
    {
        _server.Store.Change(new Entry("long", new byte[Long], null, new LogPosition(1, 1)));
        _server.Store.Change(new Entry("short", [1], null, new LogPosition(1, 2)));
        using HttpResponseMessage unread = await _client.GetAsync(
            "/v1/kv/long",
            HttpCompletionOption.ResponseHeadersRead
        );
        await Eventually.TrueAsync(() => Memory.ReservedBytes > 0, () => "nothing waits for the client");
        Assert.Equal([1], await _client.GetByteArrayAsync("/v1/kv/short"));
        await Eventually.TrueAsync(
            () =>
            {
                _time.AdvanceSeconds(1);
                return Memory.ReservedBytes == 0;
            },
            () => $"{Memory.ReservedBytes} bytes are still reserved"
        );
        await Assert.ThrowsAnyAsync<Exception>(() => unread.Content.ReadAsByteArrayAsync());
        Assert.Equal([1], await _client.GetByteArrayAsync("/v1/kv/short"));
        Assert.Equal(1, Connections.Count);
    }

    [Fact]
    public async Task An_unread_response_without_reserved_memory_times_out_too()
    {
        using Http2Connection connection = await ConnectAsync();
        await connection.BeginAsync(window: 0);
        await connection.GetAsync("/openapi/v1.json", (":authority", "localhost"));
        Assert.Equal((1, 0), (Connections.CountBusy(), Memory.ReservedBytes));
        await Eventually.TrueAsync(
            () =>
            {
                _time.AdvanceSeconds(1);
                return Connections.CountBusy() == 0;
            },
            () => "the request still runs"
        );
        await connection.GetAsync("/health/live", (":authority", "localhost"));
        Assert.Equal(1, Connections.Count);
    }

    [Fact]
    public async Task A_connection_whose_bodies_stall_is_replaced()
    {
        await StartAsync(static options => options.MaxConnections = 1);
        var end = new TaskCompletionSource();
        Task<HttpResponseMessage>[] stalled =
        [
            .. Enumerable.Range(0, 3).Select(number => _client.PutAsync($"/v1/kv/{number}", new SlowContent(end.Task))),
        ];
        await Eventually.TrueAsync(
            () => Memory.ReservedBytes == 3 * SlowContent.Length,
            () => $"{Memory.ReservedBytes} bytes are reserved"
        );
        using HttpClient other = _authority.Client(_server, HttpVersion.Version11);
        int refused = 0;
        for (; await TryAskAsync(other) != HttpStatusCode.OK; refused++)
        {
            Assert.True(refused < 100);
            _time.AdvanceSeconds(1);
        }

        Assert.NotEqual(0, refused);
        await Assert.ThrowsAnyAsync<Exception>(() => Task.WhenAll(stalled));
        end.SetResult();
    }

    [Fact]
    public async Task Only_some_connections_can_use_HTTP_2()
    {
        // With this maximum, two.
        await StartAsync(static options => options.MaxConnections = 200);
        SslApplicationProtocol[] both = [SslApplicationProtocol.Http2, SslApplicationProtocol.Http11];
        using SslStream old = await _authority.ConnectAsync(_server);
        using SslStream first = await _authority.ConnectAsync(_server, null, both);
        using SslStream second = await _authority.ConnectAsync(_server, null, both);
        using SslStream third = await _authority.ConnectAsync(_server, null, both);
        Assert.Equal(
            [
                SslApplicationProtocol.Http11,
                SslApplicationProtocol.Http2,
                SslApplicationProtocol.Http2,
                SslApplicationProtocol.Http11,
            ],
            new[] { old, first, second, third }.Select(static stream => stream.NegotiatedApplicationProtocol)
        );

        first.Dispose();
        await Eventually.TrueAsync(() => Connections.Count == 3, () => $"{Connections.Count} connections are open");
        using SslStream next = await _authority.ConnectAsync(_server, null, both);
        Assert.Equal(SslApplicationProtocol.Http2, next.NegotiatedApplicationProtocol);
    }

    private async Task StartAsync(Action<ServerOptions> configure)
    {
        if (_server is not null)
        {
            _client.Dispose();
            await _server.DisposeAsync();
        }

        _server = await TestServer.StartAsync(
            options =>
            {
                options.MaxValueBytes = Long;
                configure(options);
            },
            _time,
            _folder.Open()
        );
        _client = _authority.Client(_server, HttpVersion.Version20);
    }

    private async Task<Http2Connection> ConnectAsync() =>
        new(await _authority.ConnectAsync(_server, null, SslApplicationProtocol.Http2));

    private HttpRequestMessage Request(string method, string target, string? headers, string? body)
    {
        // Neither client changes the path.
        var raw = new UriCreationOptions { DangerousDisablePathAndQueryCanonicalization = true };
        var request = new HttpRequestMessage(
            new HttpMethod(method),
            new Uri($"https://localhost:{_server.Port}{target}", raw)
        )
        {
            Content = body is null ? null : new ByteArrayContent(Encoding.UTF8.GetBytes(body)),
        };
        foreach (string line in (headers ?? "").Split("\r\n", StringSplitOptions.RemoveEmptyEntries))
        {
            string[] pair = line.Split(": ", 2);
            bool isOfContent = pair[0].StartsWith("Content-", StringComparison.Ordinal);
            HttpHeaders all = isOfContent ? (request.Content ??= new ByteArrayContent([])).Headers : request.Headers;
            Assert.True(all.TryAddWithoutValidation(pair[0], pair[1]), line);
        }

        return request;
    }

    // Returns the headers in order, without those that depend on the time.
    private static async Task<(int Status, string Headers, string Body)> AskAsync(
        HttpClient client,
        HttpRequestMessage request
    )
    {
        request.Version = client.DefaultRequestVersion;
        request.VersionPolicy = HttpVersionPolicy.RequestVersionExact;
        using HttpResponseMessage response = await client.SendAsync(request);
        Assert.Equal(client.DefaultRequestVersion, response.Version);
        IEnumerable<string> headers = response
            .Headers.NonValidated.Concat(response.Content.Headers.NonValidated)
            .Where(static header => header.Key is not ("Date" or "Connection"))
            .Select(static header => $"{header.Key}: {header.Value}");
        return (
            (int)response.StatusCode,
            string.Join("\r\n", headers.Order(StringComparer.OrdinalIgnoreCase)),
            await response.Content.ReadAsStringAsync()
        );
    }

    private static async Task<HttpStatusCode?> TryAskAsync(HttpClient client)
    {
        try
        {
            using HttpResponseMessage response = await client.GetAsync("/health/live");
            return response.StatusCode;
        }
        catch (Exception exception) when (exception is HttpRequestException or SocketException)
        {
            return null;
        }
    }

    // Sends one byte and the others later.
    private sealed class SlowContent(Task end) : HttpContent
    {
        public const int Length = 3;

        protected override async Task SerializeToStreamAsync(Stream stream, TransportContext? context)
        {
            await stream.WriteAsync("v"u8.ToArray());
            await stream.FlushAsync();
            await end;
            await stream.WriteAsync("vv"u8.ToArray());
        }

        protected override bool TryComputeLength(out long length)
        {
            length = Length;
            return true;
        }
    }
}
