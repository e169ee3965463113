using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// A gateway whose nodes freeze, die, restart and move. Clients write through the gateway and through a node at the
/// same time, and the tests compare their longest pauses.
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "failovers")]
public sealed class GatewayFailoverTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int RedisPort = 6379;

    private static readonly IPEndPoint GatewayRedis = new(IPAddress.Loopback, RedisPort);

    // How much longer than a node the gateway may pause: after a fault, and if a cache node starts or stops.
    private static readonly TimeSpan MarginAtFault = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan MarginOfNoise = TimeSpan.FromSeconds(0.4);

    private readonly List<CounterWriter> _writers = [];
    private Lan _lan = null!;
    private ProcessCluster _cluster = null!;
    private GatewayProcess _gateway = null!;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        using (_lan)
        await using (_cluster)
        using (_gateway)
        {
            output.WriteLine(_gateway?.Process.Tail() ?? "");
            await Task.WhenAll(_writers.Select(static writer => writer.DisposeAsync().AsTask()));
        }
    }

    // After these restarts, one Orleans client for all silos would have bound every grain to the third node.
    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task After_restarts_it_goes_on_whichever_node_freezes(bool hasOneJoinAddress)
    {
        await StartClusterAsync();
        await StartGatewayAsync(hasOneJoinAddress ? ["10.77.0.98", $"{_cluster[3].Address}", "10.77.0.99"] : null);
        foreach (int number in new[] { 1, 2, 1 })
        {
            await StopAsync(_cluster[number]);
            await _cluster.StartAgainAsync();
            await RolesAsync();
        }

        await FreezeAsync("the third node", _cluster[3]);
        await FreezeAsync("the primary", (await RolesAsync()).Primary);
        await FreezeAsync("the secondary", (await RolesAsync()).Secondary);
        await FreezeAsync("the cache node", (await RolesAsync()).Cache);
    }

    [Fact]
    public async Task It_goes_on_if_only_its_own_packets_to_and_from_the_primary_are_dropped()
    {
        await StartClusterAsync();
        await StartGatewayAsync();
        (SiloProcess primary, _, SiloProcess cache) = await RolesAsync();

        await CompareAsync("the link is cut", cache, () => Lan.Cut(_lan.Server, primary.Network!));

        _lan.Heal();
        await WaitForDirectWritesAsync(primary);
        AssertNoErrors();
    }

    [Fact]
    public async Task One_reachable_node_is_enough()
    {
        await StartClusterAsync();
        (SiloProcess primary, SiloProcess secondary, SiloProcess cache) = await RolesAsync();
        Lan.Cut(_lan.Server, primary.Network!);
        Lan.Cut(_lan.Server, secondary.Network!);
        await StartGatewayAsync();

        Assert.Equal(200, (await _gateway.Http.FetchAsync($"/getlocal/first?node={secondary.Name}")).Status);
        await CompareAsync("the primary freezes", cache, primary.Process.Pause);

        cache.Process.Pause();
        await Eventually.TrueAsync("the gateway is not ready", async () =>
            (await _gateway.Http.FetchAsync("/health/ready")).Status == 503
        );
        using Wire client = await ConnectAsync();
        Assert.Equal("-LOADING no node of the cluster answers", await client.AskAsync("PING"));
    }

    [Fact]
    public async Task It_finds_all_nodes_at_new_addresses()
    {
        await StartClusterAsync(onOneMachine: true);
        string[] names = [.. _cluster.Nodes.Select(static node => node.Name)];
        _lan.Server.Name(_cluster.Nodes.Select(static node => (node.Name, node.Address)));
        await StartGatewayAsync(names);
        await Task.WhenAll(_cluster.Nodes.Select(StopAsync));

        string port = _cluster.VoterOf(_cluster[1]).Split(':')[1];
        string join = $"Cluster:Join={string.Join(',', names.Select(name => $"{name}:{port}"))}";
        SiloProcess[] moved =
        [
            .. names.Select((name, i) => _cluster.Another(name, $"127.1.3.{i + 1}", settings: join)),
        ];
        _lan.Server.Name(moved.Select(static node => (node.Name, node.Address)));
        Array.ForEach(moved, static node => node.Start());
        await moved[0].WaitUntilReadyAsync();
        await moved[0].Http.PutUntilDoneAsync("moved", "1");
        long began = TimeProvider.System.GetTimestamp();
        await _gateway.Http.PutUntilDoneAsync("moved", "2");
        TimeSpan delay = TimeProvider.System.GetElapsedTime(began);
        output.WriteLine($"PAUSE after the move: the gateway writes {delay.TotalSeconds:F2} s after a node");
        Assert.InRange(delay, TimeSpan.Zero, MarginAtFault);

        await Task.WhenAll(moved.Select(static node => node.WaitUntilReadyAsync()));
        await Eventually.TrueAsync("two masters", async () => (await moved[0].Http.ClusterAsync()).HasTwoMasters);
        ClusterView view = await moved[0].Http.ClusterAsync();
        SiloProcess primary = moved.Single(node => node.Name == view.Primary);
        await CompareAsync("the moved primary freezes", moved.First(node => node != primary), primary.Process.Pause);
    }

    [Fact]
    public async Task Writes_take_effect_once_and_get_their_replies_if_the_primary_is_killed()
    {
        await StartClusterAsync();
        await StartGatewayAsync();
        _writers.Add(CounterWriter.OverHttp(_gateway.Http, hasIdempotencyKeys: false));
        for (int round = 0; round < 3; round++)
        {
            await _cluster.StartAgainAsync();
            (SiloProcess primary, _, SiloProcess cache) = await RolesAsync();
            await WaitForDirectWritesAsync(primary);
            await CompareAsync("the primary is killed", cache, primary.Kill);
        }

        AssertNoErrors();
    }

    [Fact]
    public async Task Planned_handovers_give_no_error_even_without_idempotency_keys()
    {
        await StartClusterAsync();
        await StartGatewayAsync();
        _writers.AddRange(
            Enumerable.Range(0, 8).Select(_ => CounterWriter.OverHttp(_gateway.Http, hasIdempotencyKeys: false))
        );
        for (int handover = 0; handover < 10; handover++)
        {
            string target = $"/v1/cluster/step-down?node={(await RolesAsync()).Primary.Name}";
            Assert.Equal(200, (await _gateway.Http.SendAsync(HttpMethod.Post, target)).Status);
            await TakeLongestPauseAsync();
        }

        await StopAsync((await RolesAsync()).Primary);
        await TakeLongestPauseAsync();
        AssertNoErrors();
    }

    [Fact]
    public async Task A_cache_node_delays_no_write_and_disconnects_no_subscriber()
    {
        await StartClusterAsync();
        await StartGatewayAsync();
        (SiloProcess primary, SiloProcess secondary, SiloProcess cache) = await RolesAsync();
        await WaitForDirectWritesAsync(primary);
        using Wire subscriber = await ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE channel");

        await CompareAsync("a cache node stops", secondary, () => StopAsync(cache), MarginOfNoise);
        await CompareAsync("a cache node starts", secondary, _cluster.StartAgainAsync, MarginOfNoise);
        await CompareAsync("a cache node is killed", secondary, () => LoseAsync(cache.Kill), MarginOfNoise);
        await CompareAsync("a cache node starts", secondary, _cluster.StartAgainAsync, MarginOfNoise);
        await CompareAsync("a cache node freezes", secondary, () => LoseAsync(cache.Process.Pause), MarginOfNoise);

        using Wire publisher = await ConnectAsync();
        Assert.Equal(":1", await publisher.AskAsync("PUBLISH channel text"));
        Assert.Equal("[message channel text]", await subscriber.ReadAsync());
        AssertNoErrors();

        Task LoseAsync(Action fault)
        {
            fault();
            return Eventually.TrueAsync("the node is lost", async () =>
                (await primary.Http.ClusterAsync()).Nodes.Count == 2
            );
        }
    }

    private static async Task StopAsync(SiloProcess node)
    {
        node.Process.Terminate();
        await node.Process.WaitForExitAsync(Eventually.Timeout);
    }

    private async Task StartClusterAsync(bool onOneMachine = false)
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        _lan = Lan.Create(3);
        var shape = new ClusterShape
        {
            Nodes = 3,
            Network = _lan.Server,
            Lan = onOneMachine ? null : _lan,
        };
        _cluster = await ProcessCluster.StartAsync(shape);
        await _cluster[1].Http.PutUntilDoneAsync("first", "1");
        await RolesAsync();
    }

    private async Task StartGatewayAsync(string[]? hosts = null)
    {
        hosts ??= [.. _cluster.Nodes.Select(static node => $"{node.Address}")];
        string join = string.Join(',', hosts.Select(host => $"{host}:{_cluster.SiloGatewayPort}"));
        _gateway = await _cluster.StartGatewayAsync($"Redis:Port={RedisPort}", $"Cluster:Join={join}");
        _writers.Add(CounterWriter.OverHttp(_gateway.Http));
        _writers.Add(await CounterWriter.OverRedisAsync(_lan.Server, GatewayRedis));
    }

    private async Task<(SiloProcess Primary, SiloProcess Secondary, SiloProcess Cache)> RolesAsync()
    {
        (ClusterView view, SiloProcess third) = await _cluster.WaitForRegistryOnThirdNodeAsync();
        return (_cluster[view.Primary!], _cluster[view.Secondary!], third);
    }

    private async Task FreezeAsync(string role, SiloProcess node)
    {
        await CompareAsync($"{role} freezes", _cluster.Nodes.First(other => other != node), node.Process.Pause);
        node.Kill();
        await _cluster.StartAgainAsync();
    }

    private Task CompareAsync(string what, SiloProcess node, Action fault) =>
        CompareAsync(what, node, () => Task.Run(fault), MarginAtFault);

    private async Task CompareAsync(string what, SiloProcess node, Func<Task> change, TimeSpan margin)
    {
        await using CounterWriter atNode = CounterWriter.OverHttp(node.Http);
        await Task.WhenAll(atNode.TakeLongestPauseAsync(), TakeLongestPauseAsync());

        await change();

        TimeSpan ofGateway = await TakeLongestPauseAsync();
        TimeSpan ofNode = await atNode.TakeLongestPauseAsync();
        string text = $"PAUSE if {what}: gateway {ofGateway.TotalSeconds:F2} s, node {ofNode.TotalSeconds:F2} s";
        output.WriteLine(text);
        Assert.True(ofGateway < ofNode + margin, $"{text}\n{_cluster.Tails()}");
    }

    private async Task<TimeSpan> TakeLongestPauseAsync() =>
        (await Task.WhenAll(_writers.Select(static writer => writer.TakeLongestPauseAsync()))).Max();

    private Task WaitForDirectWritesAsync(SiloProcess primary) =>
        Eventually.TrueAsync("writes go to the primary", async () =>
            (await _gateway.Http.PutAsync("direct", "1")).Node == primary.Name
        );

    private void AssertNoErrors() =>
        Assert.Equal("", string.Concat(_writers.SelectMany(static writer => writer.Errors)));

    private async Task<Wire> ConnectAsync() => await NetworkNamespace.ConnectRedisAsync(_lan.Server, GatewayRedis);
}
