using System.Diagnostics;
using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>Healthy nodes that lose their connections, their name server or their file descriptors.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class ConnectionFaultTests(ITestOutputHelper output)
{
    private const int RedisPort = 6379; // free, because each test has its own network

    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(10);

    [Theory]
    [InlineData(true, true)]
    [InlineData(false, false)]
    public async Task Writes_resume_after_a_firewall_forgets_the_connections(bool hasKey, bool includesGateway)
    {
        using NetworkNamespace network = CreateNetwork();
        var shape = new ClusterShape
        {
            Nodes = 3,
            Network = network,
            Key = hasKey ? ProcessCluster.Key : null,
        };
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(shape);
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Redis:Port={RedisPort}");
        using Wire client = await ConnectAsync(network, IPAddress.Loopback);
        int count = 0;
        await IncrementAsync(client, ++count, cluster);
        await cluster.WaitForRegistryOnThirdNodeAsync();

        int[] ports = [cluster.SiloPort, cluster.VoterPort];
        network.ForgetConnections(includesGateway ? [.. ports, cluster.SiloGatewayPort] : ports);
        var clock = Stopwatch.StartNew();
        await IncrementAsync(client, ++count, cluster);
        TimeSpan pause = clock.Elapsed;
        output.WriteLine($"writes resumed after {pause.TotalSeconds:0.0} s");
        Assert.True(pause < MaxPause || Stalls.WasOneWithin(pause), $"{pause}\n{cluster.Tails()}");

        // Late suspicions could still remove a node, so the client goes on.
        while (clock.Elapsed < 1.5 * MaxPause)
        {
            await IncrementAsync(client, ++count, cluster);
        }

        await cluster.WaitUntilCompleteAsync();
        output.WriteLine($"{await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout)}");
    }

    [Fact]
    public async Task A_failover_needs_no_name_server_and_check_names_a_slow_one()
    {
        using NetworkNamespace network = CreateNetwork();
        network.Name(Enumerable.Range(1, 3).Select(static n => ($"n{n}.test", IPAddress.Parse($"127.1.2.{n}"))));
        network.AskNameServerFirst();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Network = network,
                Settings = ["Cluster:Join=n1.test,n2.test,n3.test"],
            }
        );
        using GatewayProcess gateway = await cluster.StartGatewayAsync(
            $"Redis:Port={RedisPort}",
            $"Cluster:Join=n1.test:{cluster.SiloGatewayPort}"
        );
        using Wire client = await ConnectAsync(network, IPAddress.Loopback);
        await IncrementAsync(client, 1, cluster);
        (ClusterView view, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();

        using (await network.StartSilentNameServerAsync())
        {
            network.ForgetConnections([cluster.VoterPort], resets: true); // only new connections need a name
            cluster[view.Primary!].Kill();
            await IncrementAsync(client, 2, cluster);
            await WaitForCheckAsync(third, text =>
                text.Contains($"{third.Name}: the name server", StringComparison.Ordinal)
            );
        }

        await WaitForCheckAsync(third, static text => !text.Contains("name server", StringComparison.Ordinal));
    }

    [Fact]
    public async Task Idle_connections_leave_descriptors_for_the_store_and_the_cluster()
    {
        const int Descriptors = 1024;
        const int StoreFiles = 512;
        using NetworkNamespace network = CreateNetwork();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                Network = network,
                Prefix = static _ => ["prlimit", $"--nofile={Descriptors}"],
                Settings = [$"Redis:Port={RedisPort}"],
            }
        );
        using GatewayProcess gateway = await cluster.StartGatewayAsync($"Redis:Port={RedisPort}");
        using Wire client = await ConnectAsync(network, IPAddress.Loopback);
        await IncrementAsync(client, 1, cluster);
        SiloProcess primary = await cluster.WaitForRoleAsync(NodeRole.Primary);
        using Wire direct = await ConnectAsync(network, primary.Address);
        await IncrementAsync(direct, 2, cluster);

        Wire[] idle = await Task.WhenAll(Enumerable.Range(0, 800).Select(_ => ConnectAsync(network, primary.Address)));
        try
        {
            using Wire late = await ConnectAsync(network, primary.Address);
            await IncrementAsync(late, 3, cluster);
            await IncrementAsync(direct, 4, cluster);
            await IncrementAsync(client, 5, cluster);
            int open = Directory.GetFileSystemEntries($"/proc/{primary.Process.Id}/fd").Length;
            output.WriteLine($"{open} descriptors are open");
            Assert.InRange(open, 0, Descriptors - StoreFiles);
            await primary.WaitForLogAsync("may open only 1024 files");
            await WaitForCheckAsync(primary, static text =>
                text.Contains("file descriptors", StringComparison.Ordinal)
            );
        }
        finally
        {
            Array.ForEach(idle, static wire => wire.Dispose());
        }
    }

    private static NetworkNamespace CreateNetwork()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        return NetworkNamespace.Create();
    }

    private static Task<Wire> ConnectAsync(NetworkNamespace network, IPAddress address) =>
        NetworkNamespace.ConnectRedisAsync(network, new IPEndPoint(address, RedisPort));

    private static async Task IncrementAsync(Wire client, int expected, ProcessCluster cluster)
    {
        await client.WriteAsync(Wire.Encode("INCR count"));
        string? reply = await client.ReadAsync();
        if (reply != $":{expected}")
        {
            Assert.Fail($"write {expected}: {reply ?? "the connection was closed"}\n{cluster.Tails()}");
        }
    }

    private async Task WaitForCheckAsync(SiloProcess node, Func<string, bool> isExpected)
    {
        using var directory = new TempDirectory();
        IReadOnlyList<string> command = node.Network!.Wrap([.. Programs.Cli, "check", "--url", node.Http.Url]);
        string found = await Eventually.GetAsync<string>(
            async () =>
            {
                (int exitCode, string text) = await ChildProcess.RunAsync(directory.Path, command);
                return exitCode == 1 && isExpected(text) ? (text, null) : (null, text);
            },
            Eventually.Timeout
        );
        output.WriteLine(found);
    }
}
