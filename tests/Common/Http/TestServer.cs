using System.Globalization;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.HttpApi;
using Diststore.HttpApi.Settings;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;

namespace Diststore.Tests.Common.Http;

/// <summary>The API on a real Kestrel over a <see cref="FakeStore"/>.</summary>
public sealed class TestServer : IAsyncDisposable
{
    private readonly WebApplication _app;

    private TestServer(WebApplication app, FakeStore store, TestLog log)
    {
        _app = app;
        Log = log;
        Store = store;
        string address = app.Urls.First();
        Port = new Uri(address).Port;
        Client = new HttpClient(new SocketsHttpHandler { UseProxy = false }) { BaseAddress = new Uri(address) };
    }

    internal FakeStore Store { get; }

    internal FakeStats Stats => (FakeStats)Services.GetRequiredService<IClusterStats>();

    internal TestLog Log { get; }

    public IServiceProvider Services => _app.Services;

    public ConfigurationCopy Configuration => Services.GetRequiredService<ConfigurationCopy>();

    public int Port { get; }

    /// <summary>The port for health checks, if the server has one.</summary>
    public int PortForHealth => new Uri(_app.Urls.ElementAt(1)).Port;

    public HttpClient Client { get; }

    /// <summary>Starts a server. With <paramref name="outage"/>, the reason why its node is down.</summary>
    internal static async Task<TestServer> StartAsync(
        Action<ServerOptions>? configure = null,
        TimeProvider? time = null,
        CertificateFiles? certificates = null,
        string? outage = null,
        Action<WebApplication>? addRoutes = null,
        bool hasHealthPort = false,
        HttpApiOptions? http = null
    )
    {
        WebApplicationBuilder builder = WebApplication.CreateSlimBuilder();
        var log = new TestLog();
        builder.Logging.ClearProviders().AddProvider(log).AddFilter("Microsoft.AspNetCore", LogLevel.Warning);

        // The timeout of a handshake runs on the system's clock.
        var options = new ServerOptions { Name = FakeStore.Name, TlsHandshakeTimeout = Eventually.Timeout };
        configure?.Invoke(options);
        builder.Services.AddDiststoreServer(options, certificates);
        builder.Services.AddHttpApi(http ?? new HttpApiOptions(), options.Configuration.RequiresTokens);
        builder.Services.AddSingleton(time ?? AwakeTime.Clock);
        builder.Services.AddSingleton<IClusterStats>(static services => new FakeStats(
            services.GetRequiredService<IRequestStats>()
        ));
        builder.ListenOn([IPAddress.Loopback], 0, certificates);
        HealthPort.Listen(builder, hasHealthPort ? [IPAddress.Loopback] : [], port: 0);
        var store = new FakeStore();
        builder
            .Services.AddSingleton<IClusterEvents>(store)
            .AddSingleton<IDiststore>(store)
            .AddSingleton<INamedNodeEntries>(store)
            .AddSingleton<IClusterAdmin>(store);
        WebApplication app = builder.Build();
        if (outage is null)
        {
            app.UseDiststore();
            addRoutes?.Invoke(app);
        }
        else
        {
            app.UseOutage(FakeStore.Name, () => outage);
        }

        await app.StartAsync();
        return new TestServer(app, store, log);
    }

    /// <summary>Sends a raw request and reads the response.</summary>
    public async Task<Answer> SendAsync(string request, byte[]? body = null)
    {
        using var client = new TcpClient();
        await client.ConnectAsync(IPAddress.Loopback, Port);
        NetworkStream stream = client.GetStream();
        await stream.WriteAsync(Encoding.Latin1.GetBytes(request));
        await stream.WriteAsync(body ?? []);
        return await Answer.ReadAsync(stream);
    }

    /// <summary>Sends a request with a raw target.</summary>
    public Task<Answer> SendAsync(string method, string target, string headers = "", string body = "") =>
        SendAsync(
            $"{method} {target} HTTP/1.1\r\nHost: x\r\nConnection: close\r\n"
                + (body.Length > 0 ? $"Content-Length: {body.Length}\r\n" : "")
                + headers
                + "\r\n"
                + body
        );

    public Task StopAsync() => _app.StopAsync();

    public async ValueTask DisposeAsync()
    {
        Client.Dispose();
        await _app.DisposeAsync();
    }
}

/// <summary>The activity of a cluster in which the server is the only node, unless a test sets another one.</summary>
internal sealed class FakeStats(IRequestStats? requests = null) : IClusterStats
{
    public ClusterStats? Cluster { get; set; }

    public HotKeys? Hot { get; set; }

    /// <summary>Called for each request for the activity.</summary>
    public Action? Asked { get; set; }

    public Task<ClusterStats> GetStatsAsync()
    {
        Asked?.Invoke();
        return Task.FromResult(
            Cluster
                ?? new ClusterStats(
                    FakeStore.Name,
                    [new MemberStats(requests!.Read(withKeys: false), IsGateway: false, IsReachable: true)]
                )
        );
    }

    public Task<HotKeys> GetHotKeysAsync()
    {
        ProcessStats own = requests!.Read(withKeys: true);
        HotKey[] keys =
        [
            .. own.Keys.Take(HotKeys.MaxKeys).Select(static key => new HotKey(key.Key, key.Requests, [FakeStore.Name])),
        ];
        return Task.FromResult(Hot ?? new HotKeys(FakeStore.Name, own.KeyRequests, keys, []));
    }
}

/// <summary>A response that was read from a raw socket.</summary>
public sealed record Answer(int Status, string Headers, string Body)
{
    /// <summary>Returns the value of a header; null if it is missing.</summary>
    public string? Header(string name)
    {
        string start = name + ": ";
        return Headers
            .Split("\r\n")
            .SingleOrDefault(line => line.StartsWith(start, StringComparison.OrdinalIgnoreCase))
            ?[start.Length..];
    }

    public static async Task<Answer> ReadAsync(Stream stream)
    {
        using var deadline = new CancellationTokenSource(Eventually.Timeout);
        var all = new MemoryStream();
        byte[] buffer = new byte[64 * 1024];
        int read;
        while (!IsWhole(all) && (read = await ReadSomeAsync(stream, buffer, deadline.Token)) > 0)
        {
            all.Write(buffer, 0, read);
        }

        return Parse(all.ToArray());
    }

    /// <summary>Parses a response with whole headers. Decodes a chunked body.</summary>
    public static Answer Parse(ReadOnlySpan<byte> response)
    {
        int end = response.IndexOf("\r\n\r\n"u8);
        Assert.True(end > 0, $"no HTTP answer: {Encoding.UTF8.GetString(response)}");
        string headers = Encoding.UTF8.GetString(response[..end]);
        ReadOnlySpan<byte> body = response[(end + 4)..];
        if (headers.Contains("\r\nTransfer-Encoding: chunked", StringComparison.Ordinal))
        {
            body = JoinChunks(body);
        }

        return new Answer(int.Parse(headers.AsSpan(9, 3), provider: null), headers, Encoding.UTF8.GetString(body));
    }

    // Returns the data of the chunks (RFC 9112, section 7.1). If the body was cut, returns the part that has arrived.
    private static byte[] JoinChunks(ReadOnlySpan<byte> body)
    {
        var data = new MemoryStream();
        while (true)
        {
            int lineLength = body.IndexOf("\r\n"u8);
            if (lineLength < 0)
            {
                return data.ToArray();
            }

            int size = int.Parse(body[..lineLength], NumberStyles.AllowHexSpecifier, provider: null);
            body = body[(lineLength + 2)..];
            data.Write(body[..Math.Min(size, body.Length)]);
            if (size == 0 || body.Length < size + 2)
            {
                return data.ToArray();
            }

            body = body[(size + 2)..];
        }
    }

    // Reads up to Content-Length. After a rejected body the server does not close the connection at once.
    private static bool IsWhole(MemoryStream all)
    {
        ReadOnlySpan<byte> text = all.GetBuffer().AsSpan(0, (int)all.Length);
        int end = text.IndexOf("\r\n\r\n"u8);
        int length = end < 0 ? -1 : text[..end].IndexOf("Content-Length: "u8);
        if (length < 0)
        {
            return false;
        }

        ReadOnlySpan<byte> digits = text[(length + "Content-Length: ".Length)..];
        return int.Parse(digits[..digits.IndexOf((byte)'\r')], provider: null) <= text.Length - end - 4;
    }

    private static async Task<int> ReadSomeAsync(Stream stream, byte[] buffer, CancellationToken cancellationToken)
    {
        try
        {
            return await stream.ReadAsync(buffer, cancellationToken);
        }
        catch (IOException)
        {
            // The server closed the connection during the request. Use the data that arrived before the reset.
            return 0;
        }
    }
}
