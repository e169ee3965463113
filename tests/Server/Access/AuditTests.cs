using System.Net;
using System.Net.Sockets;
using Diststore.Core.Model.Configuration;
using Diststore.Server.Access;
using Diststore.Server.Limits;
using Diststore.Server.Settings.Cluster;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Server.Tests.Access;

/// <summary>The lines of the audit log.</summary>
public sealed class AuditTests
{
    // Event ids of the log.
    private const int Served = 1030;
    private const int Refused = 1031;
    private const int Suppressed = 1032;

    private const string Json = "Content-Type: application/json\r\n";

    private readonly TestTime _time = new();
    private static readonly string[] Tokens =
    [
        TestConfiguration.Line("ann", "admin", "token-one"),
        TestConfiguration.Line("bob", "write", "token-two") + " b/",
    ];

    [Fact]
    public async Task The_name_of_a_token_cannot_forge_a_field()
    {
        await using TestServer server = await StartAsync();
        string hash = Convert.ToHexStringLower(TokenAuthenticator.HashOf("token-three"));
        server.Configuration.Adopt(
            server.Configuration.Current.Apply(new() { Tokens = [new("a key=b", TokenRole.Admin, hash, Rules: [])] })
        );
        await SendAsync(server, "POST", "/v1/cluster/backup", "token-three");
        Assert.StartsWith("token=a%20key=b address=", Assert.Single(await LinesAsync(server, Served, 1)));
    }

    [Fact]
    public async Task Administrative_requests_have_a_line()
    {
        await using TestServer server = await StartAsync();
        await SendAsync(server, "POST", "/v1/cluster/force-election?node=n1&accept-data-loss=yes", "token-one");
        await SendAsync(server, "POST", "/v1/cluster/backup", "token-one");
        await SendAsync(server, "PUT", "/v1/kv/k", "token-one", "v");
        Assert.Equal(
            [
                "token=ann address=127.0.0.1 method=POST route=/v1/cluster/backup key=- outcome=200",
                "token=ann address=127.0.0.1 method=POST route=/v1/cluster/force-election?node=n1&accept-data-loss=yes key=- outcome=200",
            ],
            await LinesAsync(server, Served, 2)
        );
    }

    [Fact]
    public async Task A_backup_that_fails_after_its_first_part_has_the_outcome_of_that_failure()
    {
        await using TestServer server = await StartAsync();
        server.Store.BackupParts = new Queue<byte[]>(["one"u8.ToArray(), null!]);

        using TcpClient client = await BeginBackupAsync(server);

        string line = Assert.Single(await LinesAsync(server, Served, 1));
        Assert.EndsWith("route=/v1/cluster/backup key=- outcome=503/not-known", line, StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_backup_whose_client_disconnects_has_the_outcome_499()
    {
        await using TestServer server = await StartAsync();
        server.Store.BackupParts = new Queue<byte[]>(Enumerable.Repeat(new byte[1 << 20], 100_000));

        using (TcpClient client = await BeginBackupAsync(server))
        {
            Assert.Equal(1, await client.GetStream().ReadAsync(new byte[1]));
        }

        string line = Assert.Single(await LinesAsync(server, Served, 1));
        Assert.EndsWith("route=/v1/cluster/backup key=- outcome=499", line, StringComparison.Ordinal);
    }

    [Fact]
    public async Task Each_written_key_has_a_line_without_its_value()
    {
        await using TestServer server = await StartAsync(auditsWrites: true);
        await SendAsync(
            server,
            "PUT",
            "/v1/kv/b/%0D%0A2026-01-01%20info:%20Diststore.Audit%5B1020%5D%E2%80%A8",
            "token-two",
            "the-value"
        );
        await SendAsync(
            server,
            "POST",
            "/",
            "token-two",
            "key=b/form&value=the-value",
            "Content-Type: application/x-www-form-urlencoded\r\n"
        );
        await SendAsync(
            server,
            "POST",
            "/v1/transaction",
            "token-two",
            """{"conditions":[{"key":"b/form","exists":true}],"operations":[{"put":"b/1","value":"dGhlLXZhbHVl"},{"delete":"b/*"}]}""",
            Json
        );
        await SendAsync(server, "DELETE", "/v1/kv?prefix=b/", "token-two");
        await SendAsync(server, "PUT", "/v1/kv/b/1?ttl=no", "token-two", "the-value");
        await SendAsync(server, "GET", "/v1/kv/b/1", "token-two");
        await SendAsync(server, "DELETE", "/local/b/1", "token-two");
        string[] lines = await LinesAsync(server, Served, 7);
        Assert.Equal(
            [
                "DELETE route=/local/{key} key=b/1 outcome=404/no-such-key",
                "DELETE route=/v1/kv key=b/* outcome=200",
                "POST route=/ key=b/form outcome=200",
                "POST route=/v1/transaction key=b/%2A outcome=200",
                "POST route=/v1/transaction key=b/1 outcome=200",
                "PUT route=/v1/kv/{key} key=b/%0D%0A2026-01-01%20info%3A%20Diststore.Audit%5B1020%5D%E2%80%A8 outcome=201",
                "PUT route=/v1/kv/{key} key=b/1 outcome=400/bad-request",
            ],
            lines.Select(static line => line["token=bob address=127.0.0.1 method=".Length..])
        );
    }

    [Fact]
    public async Task A_write_whose_client_disconnects_has_a_line()
    {
        await using TestServer server = await StartAsync(auditsWrites: true);
        using (var client = new TcpClient())
        {
            await client.ConnectAsync(IPAddress.Loopback, server.Port);
            NetworkStream stream = client.GetStream();
            await stream.WriteAsync(
                "PUT /v1/kv/b/1 HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer token-two\r\nContent-Length: 9\r\nExpect: 100-continue\r\n\r\n"u8.ToArray()
            );

            // If the connection closed earlier, the server might never begin the request.
            using var reader = new StreamReader(stream);
            Assert.Equal("HTTP/1.1 100 Continue", await reader.ReadLineAsync().WaitAsync(Eventually.Timeout));
            await stream.WriteAsync("the"u8.ToArray());
        }

        Assert.Equal(
            "token=bob address=127.0.0.1 method=PUT route=/v1/kv/{key} key=b/1 outcome=499",
            Assert.Single(await LinesAsync(server, Served, 1))
        );
    }

    [Theory]
    [InlineData("GET", "/v1/kv/session/SECRET", "token-bad", "")]
    [InlineData("GET", "/get/SECRET", "token-two", "")]
    [InlineData("GET", "/v1/kv?prefix=SECRET", "token-two", "")]
    [InlineData("GET", "/v1/changes?key=SECRET", "token-two", "")]
    [InlineData("POST", "/", "token-two", "key=SECRET&value=v")]
    [InlineData("POST", "/v1/read", "token-two", """{"keys":["SECRET"]}""")]
    public async Task A_refusal_names_no_key_by_default(string method, string target, string token, string body)
    {
        await using TestServer server = await StartAsync();
        string type = target == "/" ? "Content-Type: application/x-www-form-urlencoded\r\n" : Json;

        await SendAsync(server, method, target, token, body, type);

        Assert.DoesNotContain("SECRET", Assert.Single(await LinesAsync(server, Refused, 1)));
    }

    [Fact]
    public async Task Refused_requests_have_one_line_a_second()
    {
        await using TestServer server = await StartAsync(auditsWrites: true);
        await SendAsync(server, "PUT", "/v1/kv/a", "token-bad", "the-value");

        // A refusal is logged after its response was sent.
        await LinesAsync(server, Refused, 1);
        for (int i = 0; i < 10; i++)
        {
            await SendAsync(server, "GET", "/v1/kv/a", "token-bad");
        }

        // The line of a later second can be one of the requests above, because it is written after the response.
        const string Foreign =
            "token=bob address=127.0.0.1 method=POST route=/v1/read key=a/secret outcome=403/forbidden suppressed=";
        string[] lines = [];
        for (int seconds = 1; !lines.Any(static line => line.StartsWith(Foreign, StringComparison.Ordinal)); seconds++)
        {
            Assert.True(seconds < 100, string.Join('\n', lines));
            _time.AdvanceSeconds(1);
            await SendAsync(server, "POST", "/v1/read", "token-two", """{"keys":["b/1","a/secret"]}""", Json);
            lines = await LinesAsync(server, Refused, 2);
            Assert.InRange(lines.Length, 2, 1 + seconds);
        }

        Assert.Contains(
            "token=- address=127.0.0.1 method=PUT route=/v1/kv/{key} key=a outcome=401/unauthorized suppressed=0",
            lines
        );
        Assert.Empty(server.Log.AllOf(Served));
    }

    [Fact]
    public async Task The_last_refusals_are_counted_though_no_other_follows()
    {
        await using TestServer server = await StartAsync(auditsWrites: true);
        for (int i = 0; i < 4; i++)
        {
            await SendAsync(server, "GET", "/v1/kv/a", "token-bad");
        }

        // A refusal is counted after its response was sent, so one of them can be in a later second.
        int Counted(int eventId) =>
            server.Log.AllOf(eventId).Sum(static line => int.Parse(line.Split("suppressed=")[1], null));
        await Eventually.TrueAsync(
            () =>
            {
                _time.AdvanceSeconds(1);
                return server.Log.AllOf(Refused).Length + Counted(Refused) + Counted(Suppressed) >= 4;
            },
            () => string.Join('\n', server.Log.AllOf(Suppressed))
        );
        Assert.All(server.Log.AllOf(Suppressed), static line =>
            Assert.StartsWith("address=127.0.0.1 ", line, StringComparison.Ordinal)
        );
    }

    [Fact]
    public void Many_addresses_share_a_line()
    {
        var limit = new LogThrottle(_time, TimeSpan.FromSeconds(1));
        int admitted = Enumerable
            .Range(0, 3 * LogThrottle.MaxAddresses)
            .Count(i => limit.ShouldLog(new IPAddress(i + 1), out _));
        Assert.Equal(LogThrottle.MaxAddresses + 1, admitted);
        Assert.False(limit.ShouldLog(new IPAddress(1), out _));
        _time.AdvanceSeconds(1);
        Assert.True(limit.ShouldLog(new IPAddress(1), out int suppressed));
        Assert.Equal(1, suppressed);
        Assert.True(limit.ShouldLog(IPAddress.Loopback, out _));
    }

    private static Task<Answer> SendAsync(
        TestServer server,
        string method,
        string target,
        string token,
        string body = "",
        string headers = ""
    ) => server.SendAsync(method, target, $"Authorization: Bearer {token}\r\n{headers}", body);

    private static async Task<TcpClient> BeginBackupAsync(TestServer server)
    {
        byte[] request =
            "POST /v1/cluster/backup HTTP/1.1\r\nHost: x\r\nAuthorization: Bearer token-one\r\n\r\n"u8.ToArray();
        var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, server.Port);
        await client.GetStream().WriteAsync(request);
        return client;
    }

    // A line is written after the response was sent.
    private static async Task<string[]> LinesAsync(TestServer server, int eventId, int count)
    {
        await Eventually.TrueAsync(
            () => server.Log.AllOf(eventId).Length >= count,
            () => string.Join('\n', server.Log.AllOf(eventId))
        );

        // The lines of different connections can change places.
        string[] lines = [.. server.Log.AllOf(eventId).Order(StringComparer.Ordinal)];
        Assert.All(lines, static line => Assert.DoesNotContain("the-value", line, StringComparison.Ordinal));
        Assert.All(lines, static line => Assert.DoesNotContain("token-", line, StringComparison.Ordinal));
        return lines;
    }

    private Task<TestServer> StartAsync(bool auditsWrites = false)
    {
        return TestServer.StartAsync(
            options =>
            {
                options.UseTokens(Tokens);
                options.AuditsWrites = auditsWrites;
            },
            _time
        );
    }
}
