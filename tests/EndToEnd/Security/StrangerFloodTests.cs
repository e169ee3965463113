using System.Collections.Concurrent;
using System.Diagnostics;
using System.Net;
using System.Net.Security;
using System.Net.Sockets;
using System.Text;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Server.Connections.Tls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Security;

/// <summary>Floods by a client without any secret, and a crowd of ordinary clients that looks like one.</summary>
[Trait("Category", "nightly")]
[Collection(nameof(Alone))]
public sealed class StrangerFloodTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const string Token = "the-token-of-the-good-client";
    private const int MaxGrowthMiB = 256;

    private static readonly string[] HeapLimit = ["env", "DOTNET_GCHeapHardLimit=0x30000000"]; // 768 MiB
    private static readonly IPEndPoint Stranger = IPEndPoint.Parse("127.1.9.9:0");
    private static readonly SslClientAuthenticationOptions AnyServer = new()
    {
        TargetHost = "localhost",
        CertificateChainPolicy = TlsHandshakes.OfflinePolicy(),
        RemoteCertificateValidationCallback = static (_, shown, _, _) => shown is not null,
    };

    private readonly int[] _ports = Ports.Free(2, [IPAddress.Loopback]);
    private readonly ConcurrentBag<IDisposable> _clients = [];
    private readonly List<string> _problems = [];
    private CertificateFolder _certificates = null!;
    private ProcessCluster _cluster = null!;
    private ClusterView _view = null!;

    private int HttpsPort => _ports[0];

    private int RedisPort => _ports[1];

    private SiloProcess Primary => _cluster[_view.Primary!];

    private string[] Settings =>
        [
            $"Security:Tokens={Token}",
            $"Https:Port={HttpsPort}",
            $"Redis:Port={RedisPort}",
            $"Https:CertificateFile={_certificates.Certificate.Path}",
            $"Https:KeyFile={_certificates.Key.Path}",
        ];

    public async ValueTask InitializeAsync()
    {
        using TrialAuthority authority = CertificateFolder.NewAuthority();
        _certificates = new CertificateFolder(authority);
        _cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Settings = Settings,
                Prefix = static _ => HeapLimit,
                GatewayPrefix = HeapLimit,
            }
        );
        await _cluster[1].Http.PutUntilDoneAsync("first", "1", _cluster.Tails);
        (_view, _) = await _cluster.WaitForRegistryOnThirdNodeAsync();
    }

    public async ValueTask DisposeAsync()
    {
        CloseClients();
        await _cluster.DisposeAsync();
        _certificates.Dispose();
    }

    [Fact]
    public async Task Unfinished_requests_harm_neither_a_node_nor_a_gateway()
    {
        using GatewayProcess gateway = await _cluster.StartGatewayAsync(Settings);
        string http = $"GET /v1/kv/{new string('k', 51_000)} HTTP/1.1\r\nHost: x\r\nA: {new string('a', 15_000)}";
        string redis = $"*2\r\n$4\r\nAUTH\r\n$16000\r\n{new string('a', 15_000)}";
        var atNode = new IPEndPoint(Primary.Address, new Uri(Primary.Http.Url).Port);
        var atGateway = new IPEndPoint(IPAddress.Loopback, _cluster.GatewayPort);
        SiloProcess secondary = _cluster[_view.Secondary!];
        var atRedis = new IPEndPoint(secondary.Address, RedisPort);

        await WatchAsync("HTTP, node", Primary.Process, atNode, () => LeaveUnfinishedAsync(atNode, http));
        await WatchAsync("HTTP, gateway", gateway.Process, atGateway, () => LeaveUnfinishedAsync(atGateway, http));
        await WatchAsync("Redis, node", secondary.Process, atRedis, () => LeaveUnfinishedAsync(atRedis, redis));
        await WatchAsync("HTTP, many evictions at once", Primary.Process, atNode, async () =>
        {
            await LeaveUnfinishedAsync(atNode, "G", count: 9500);
            await LeaveUnfinishedAsync(atNode, http, count: 200);
        });

        Assert.True(_problems.Count == 0, $"{string.Join('\n', _problems)}\n{_cluster.Tails()}");
    }

    [Fact]
    public async Task Repeated_handshakes_at_any_port_do_not_depose_the_primary()
    {
        byte[] hello = await RecordClientHelloAsync();
        (string, int)[] ports =
        [
            ("Silo:Port", _cluster.SiloPort),
            ("Silo:GatewayPort", _cluster.SiloGatewayPort),
            ("Cluster:Port", _cluster.VoterPort),
            ("Https:Port", HttpsPort),
            ("Redis:Port", RedisPort),
        ];
        foreach ((string name, int port) in ports)
        {
            var target = new IPEndPoint(Primary.Address, port);
            await WatchAsync(name, Primary.Process, target, () => RepeatHelloAsync(target, hello));
        }

        Assert.True(_problems.Count == 0, $"{string.Join('\n', _problems)}\n{_cluster.Tails()}");
    }

    [Fact]
    public async Task Thousands_of_clients_of_one_address_get_into_a_restarted_gateway_at_their_first_attempt()
    {
        foreach (bool usesTls in (bool[])[false, true])
        {
            using GatewayProcess gateway = await _cluster.StartGatewayAsync(Settings);

            // This process is slower than 4,000 programs. The pause makes their first messages arrive together.
            gateway.Process.Pause();
            List<Task> writes = [];
            while (writes.Count < 4000)
            {
                writes.Add(WriteAsync(await Wire.ConnectAsync(RedisPort), usesTls));
            }

            gateway.Process.Resume();
            var watch = Stopwatch.StartNew();
            await Task.WhenAll(writes);
            output.WriteLine($"TLS {usesTls}: all have written after {watch.Elapsed.TotalSeconds:F1} s");
            CloseClients();
        }
    }

    private static async Task<byte[]> RecordClientHelloAsync()
    {
        using var sent = new MemoryStream();
        await using var tls = new SslStream(sent);
        await Assert.ThrowsAsync<IOException>(() => tls.AuthenticateAsClientAsync(AnyServer)); // no server answers
        return sent.ToArray();
    }

    // Each of 1,500 clients connects again as soon as the server has answered, or has closed its connection.
    private static async Task RepeatHelloAsync(IPEndPoint target, byte[] hello)
    {
        using var end = new CancellationTokenSource(TimeSpan.FromSeconds(15));
        int[] answers = await Task.WhenAll(Enumerable.Range(0, 1500).Select(_ => Task.Run(RepeatAsync)));
        Assert.True(answers.Sum() > 0, "the server has answered no hello");

        async Task<int> RepeatAsync()
        {
            int answered = 0;
            while (!end.IsCancellationRequested)
            {
                try
                {
                    using Socket socket = NewSocket();
                    await socket.ConnectAsync(target, end.Token);
                    await socket.SendAsync(hello, end.Token);
                    answered += await socket.ReceiveAsync(new byte[1], end.Token);
                }
                catch (Exception exception) when (exception is SocketException or OperationCanceledException)
                {
                    // The server has evicted the connection, or the time is over.
                }
            }

            return answered;
        }
    }

    private static Socket NewSocket()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp)
        {
            LingerState = new LingerOption(enable: true, seconds: 0), // frees the port at once
        };
        socket.Bind(Stranger);
        return socket;
    }

    // Opens all connections first, so that their bytes arrive faster than the server can parse them.
    private async Task LeaveUnfinishedAsync(IPEndPoint target, string request, int count = 9900)
    {
        byte[] bytes = Encoding.ASCII.GetBytes(request);
        Socket[] sockets = [.. Enumerable.Range(0, count).Select(static _ => NewSocket())];
        Array.ForEach(sockets, _clients.Add);
        foreach (Socket socket in sockets)
        {
            await socket.ConnectAsync(target);
        }

        // The server may evict a connection during its send.
        await Task.WhenAll(sockets.Select(socket => Record.ExceptionAsync(() => socket.SendAsync(bytes)).AsTask()));
        await Task.Delay(TimeSpan.FromSeconds(8), TimeProvider.System); // the duration of the attack
    }

    // During a flood, a good client connects and writes again and again.
    private async Task WatchAsync(string name, ChildProcess server, IPEndPoint target, Func<Task> flood)
    {
        await WriteAsync(await Wire.ConnectAsync(RedisPort, target.Address), usesTls: true);
        long before = server.MemoryMiB("VmRSS");
        TimeSpan slowest = TimeSpan.Zero;
        Task flooding = Task.Run(flood).WaitAsync(2 * Eventually.Timeout);
        using var pace = new PeriodicTimer(TimeSpan.FromMilliseconds(500));
        while (await pace.WaitForNextTickAsync() && !flooding.IsCompleted)
        {
            var watch = Stopwatch.StartNew();
            await WriteAsync(await Wire.ConnectAsync(RedisPort, target.Address), usesTls: true);
            slowest = watch.Elapsed > slowest ? watch.Elapsed : slowest;
        }

        await flooding;
        CloseClients();
        long grown = server.MemoryMiB("VmHWM") - before;
        ClusterView view = await _cluster.WaitForTwoMastersAsync(Primary, Eventually.Timeout);
        string result =
            $"{name}: grew by {grown} MiB, {view.Epoch - _view.Epoch} new views, "
            + $"slowest client {slowest.TotalSeconds:F1} s";
        output.WriteLine(result);
        if (grown >= MaxGrowthMiB || view.Epoch != _view.Epoch)
        {
            _problems.Add(result);
        }

        _view = view;
    }

    private async Task WriteAsync(Wire client, bool usesTls)
    {
        _clients.Add(client);
        if (usesTls)
        {
            await client.BeginTlsAsync(AnyServer).WaitAsync(2 * Eventually.Timeout);
        }

        Assert.Equal(["+OK", "+OK"], await client.SendAsync($"AUTH {Token}", "SET key value"));
    }

    private void CloseClients()
    {
        while (_clients.TryTake(out IDisposable? client))
        {
            client.Dispose();
        }
    }
}
