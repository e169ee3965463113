using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Security;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Server.Connections.Tls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Runbooks;

/// <summary>Crowds of ordinary clients at two gateways that have just started, behind the runbook's HAProxy.</summary>
[Trait("Category", "nightly"), Trait("Part", "runbooks")]
[Collection(nameof(Alone))]
public sealed class ProxyCrowdTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const string Token = "the-token-of-the-good-client";
    private const int SilentConnections = 450; // as docs/reference/limits.md promises

    private static readonly IPAddress Proxy = IPAddress.Parse("127.1.3.30");
    private static readonly IPAddress[] Gateways = [IPAddress.Parse("127.1.3.31"), IPAddress.Parse("127.1.3.32")];
    private static readonly SslClientAuthenticationOptions AnyServer = new()
    {
        TargetHost = "localhost",
        CertificateChainPolicy = TlsHandshakes.OfflinePolicy(),
        RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is not null,
    };

    private readonly int[] _ports = Ports.Free(3, [Proxy, .. Gateways]);
    private readonly ConcurrentStack<IDisposable> _owned = new();
    private readonly List<GatewayProcess> _gateways = [];
    private ProcessCluster? _cluster;
    private ChildProcess _proxy = null!;

    private int HttpsPort => _ports[0];

    private int RedisPort => _ports[1];

    private int HealthPort => _ports[2];

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        output.WriteLine(_proxy?.Tail() ?? "HAProxy has not started");
        _gateways.ForEach(gateway => output.WriteLine(gateway.Process.Tail()));
        while (_owned.TryPop(out IDisposable? owned))
        {
            owned.Dispose();
        }

        await (_cluster?.DisposeAsync() ?? ValueTask.CompletedTask);
    }

    [Fact]
    public async Task Pools_that_authenticate_at_their_first_use_cut_no_client()
    {
        await StartAsync();
        Wire bystander = await ConnectAndWriteAsync();

        var watch = Stopwatch.StartNew();
        Wire[] pool = await Task.WhenAll(Enumerable.Range(0, SilentConnections).Select(_ => ConnectAsync()));
        output.WriteLine($"the pool is open after {watch.Elapsed.TotalSeconds:F1} s");

        await Task.WhenAll(pool.Select(WriteAsync));
        Assert.Equal("+PONG", await bystander.AskAsync("PING"));
        Assert.DoesNotContain("is DOWN", _proxy.Output, StringComparison.Ordinal);
    }

    [Fact]
    public async Task The_clients_of_a_killed_gateway_all_move_to_the_other_at_their_first_attempt()
    {
        await StartAsync();
        Wire[] clients = await ConnectCrowdAsync();
        string info = await clients[0].AskAsync("INFO server");
        int used = _gateways.FindIndex(gateway =>
            info.Contains($"process_id:{gateway.Process.Id}\r", StringComparison.Ordinal)
        );

        _gateways[used].Process.Kill();
        Array.ForEach(clients, static client => client.Dispose());
        clients = await ConnectCrowdAsync();

        string[] replies = await Task.WhenAll(clients.Select(static client => client.AskAsync("PING")));
        Assert.All(replies, static reply => Assert.Equal("+PONG", reply));
        string healthy = used == 0 ? "gw2" : "gw1";
        Assert.DoesNotContain($"{healthy} is DOWN", _proxy.Output, StringComparison.Ordinal);
    }

    private async Task StartAsync()
    {
        Assert.SkipWhen(Programs.Find("haproxy") is null, "haproxy is not installed");
        TempDirectory directory = Own(new TempDirectory());
        CertificateFolder certificates = Own(new CertificateFolder(Own(CertificateFolder.NewAuthority())));
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 1, Settings = [$"Security:Tokens={Token}"] }
        );
        foreach (IPAddress address in Gateways)
        {
            string[] settings =
            [
                .. _cluster.GatewaySettings,
                "Security:RequireTokens=true",
                $"Http:HealthPort={HealthPort}",
                $"Https:Port={HttpsPort}",
                $"Redis:Port={RedisPort}",
                $"Https:CertificateFile={certificates.Certificate.Path}",
                $"Https:KeyFile={certificates.Key.Path}",
            ];
            string folder = Directory.CreateDirectory(directory[$"{address}"]).FullName;
            _gateways.Add(Own(await GatewayProcess.StartAsync(address, _cluster.GatewayPort, folder, settings)));
        }

        await File.WriteAllTextAsync(directory["haproxy.cfg"], await ReadConfigurationAsync());
        _proxy = Own(
            ChildProcess.Start(directory.Path, "haproxy", [Programs.Find("haproxy")!, "-db", "-f", "haproxy.cfg"])
        );
        await Eventually.TrueAsync(
            async () => (await Record.ExceptionAsync(ConnectAndWriteAsync))?.Message,
            Eventually.Timeout,
            () => _proxy.Tail()
        );
    }

    // Returns the runbook's configuration, with the addresses of this test, and without the lines that need root.
    private async Task<string> ReadConfigurationAsync()
    {
        string[] page = await File.ReadAllLinesAsync(Path.Combine(Programs.Root(), "docs/runbooks/set-up.md"));
        IEnumerable<string> lines = page.Select(static line => line.Trim())
            .SkipWhile(static line => line != "global")
            .TakeWhile(static line => line != "END")
            .Where(static line => line.Split(' ')[0] is not ("chroot" or "user" or "group" or "log"));
        return $"{string.Join('\n', lines)}\n"
            .Replace("10.0.0.", "127.1.3.", StringComparison.Ordinal)
            .Replace(":8443", $":{HttpsPort}", StringComparison.Ordinal)
            .Replace(":6379", $":{RedisPort}", StringComparison.Ordinal)
            .Replace("port 8081", $"port {HealthPort}", StringComparison.Ordinal);
    }

    private async Task<Wire[]> ConnectCrowdAsync()
    {
        // This process is slower than 3,000 programs. The pause makes their first messages arrive together.
        _proxy.Pause();
        List<Task<Wire>> writes = [];
        while (writes.Count < 3000)
        {
            writes.Add(ShakeHandsAndWriteAsync(await OpenAsync()));
        }

        _proxy.Resume();
        var watch = Stopwatch.StartNew();
        Wire[] clients = await Task.WhenAll(writes);
        output.WriteLine($"all have written after {watch.Elapsed.TotalSeconds:F1} s");
        return clients;
    }

    private async Task<Wire> OpenAsync() => Own(await Wire.ConnectAsync(RedisPort, Proxy));

    private async Task<Wire> ConnectAsync() => await ShakeHandsAsync(await OpenAsync());

    private async Task<Wire> ConnectAndWriteAsync() => await ShakeHandsAndWriteAsync(await OpenAsync());

    private static async Task<Wire> ShakeHandsAndWriteAsync(Wire client)
    {
        await WriteAsync(await ShakeHandsAsync(client));
        return client;
    }

    private static async Task<Wire> ShakeHandsAsync(Wire client)
    {
        await client.BeginTlsAsync(AnyServer).WaitAsync(2 * Eventually.Timeout);
        return client;
    }

    private static async Task WriteAsync(Wire client) =>
        Assert.Equal(["+OK", "+OK"], await client.SendAsync($"AUTH {Token}", "SET key value"));

    private T Own<T>(T disposable)
        where T : IDisposable
    {
        _owned.Push(disposable);
        return disposable;
    }
}
