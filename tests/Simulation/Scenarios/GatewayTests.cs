using Diststore.Cluster.Gateways;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>How a gateway chooses its nodes, and goes on if they fail. All times are virtual.</summary>
public sealed class GatewayTests
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan Step = TimeSpan.FromMilliseconds(5);

    private readonly List<string> _log = [];
    private SimCluster _cluster = null!;
    private int _keys;

    public static TheoryData<int> Seeds => [.. Enumerable.Range(0, 8)];

    private SimGateway Gateway => _cluster.Gateway;

    private SimNode Primary => _cluster.Masters[0];

    private string[] Linked =>
        [.. Gateway.Pool.Links.Where(static link => link.List is not null).Select(static link => link.Name)];

    [Fact]
    public void It_uses_the_masters_and_four_other_nodes_and_keeps_them()
    {
        Start(nodes: 20);
        int connections = Gateway.Connections;
        _cluster.RunFor(20 * Second);

        Assert.Equal(connections, Gateway.Connections);
        Assert.Equal(KnownMembers.MaxChosen, Gateway.Pool.Links.Count);
        Assert.All(_cluster.Masters, master => Assert.Contains(master.Name, Linked));
        Assert.All(Linked, _ => Assert.Equal(Primary.Name, Await(CreateAsync()).Node));
        var asked = Linked.Select(_ => Await(Gateway.GetAsync("key-1", new ReadOptions(NoStore: true))).Node);
        Assert.Equal(Linked.Order(), asked.Order());
    }

    [Fact]
    public void It_gets_the_members_only_after_they_have_changed()
    {
        Start(nodes: 4);
        NodeLink<SimNodeConnection> link = Gateway.Pool.Links.Single(link => link.Name == Primary.Name);
        int before = CountMembersSent();

        _cluster.RunFor(5 * Second);
        Assert.Equal((before, 4), (CountMembersSent(), link.List!.Members.Length));

        _cluster.Kill(_cluster.Nodes.Except(_cluster.Masters).First(), TimeSpan.FromHours(1));
        _cluster.RunFor(20 * Second);
        Assert.Equal((before + 3, 3), (CountMembersSent(), link.List!.Members.Length));

        // The call only reads the counter of the connection, and sends nothing.
        int CountMembersSent() =>
            Await(link.CallAsync(static node => Task.FromResult(node.MembersSent), Second).AsTask()).Reply;
    }

    [Theory, MemberData(nameof(Seeds))]
    public void A_write_is_done_once_if_the_primary_is_killed_or_frozen(int seed)
    {
        Start(seed);
        Task<WriteResult>[] writes = [CreateAsync(), CreateAsync(hasKey: false)];
        _cluster.RunFor(TimeSpan.FromMilliseconds(seed));
        if (seed % 2 == 0)
        {
            _cluster.Kill(Primary, TimeSpan.FromHours(1));
        }
        else
        {
            Primary.Scheduler.Pause();
        }

        Assert.All(writes, write => Assert.Equal(WriteOutcome.Created, Await(write).Outcome));
    }

    [Theory, MemberData(nameof(Seeds))]
    public void Without_replies_of_the_primary_it_writes_through_another_node_within_a_second(int seed)
    {
        Start(seed);
        _cluster.Network.Cut(Primary.Name, Gateway.Name);
        Task<WriteResult> withoutKey = CreateAsync(hasKey: false);

        WriteResult result = Await(CreateAsync(), within: Second);

        Assert.True(result is { Outcome: WriteOutcome.Created, IsReplay: true }, $"{result}");
        Assert.Equal(WriteOutcome.Created, Await(CreateAsync(hasKey: false), Second / 4).Outcome);
        Assert.Equal(WriteOutcome.Created, Await(withoutKey).Outcome);
        _cluster.RunFor(10 * Second);
        _cluster.Network.HealLinks();
        _cluster.RunFor(4 * Second);
        Assert.Equal(Primary.Name, Await(CreateAsync()).Node);
    }

    [Fact]
    public void A_write_without_a_key_is_done_soon_after_its_frozen_primary_was_replaced()
    {
        Start();
        SimNode frozen = Primary;
        frozen.Scheduler.Pause();
        Task<WriteResult> write = CreateAsync(hasKey: false);
        RunUntil(() => Primary != frozen, 4 * Second);

        Assert.False(write.IsCompleted);
        Assert.Equal(WriteOutcome.Created, Await(write, Second).Outcome);
    }

    [Fact]
    public void The_link_to_a_node_closes_when_the_node_is_declared_dead()
    {
        Start();
        SimNode cache = _cluster.Nodes.Except(_cluster.Masters).First();
        cache.Scheduler.Pause();
        NodeLink<SimNodeConnection> link = Gateway.Pool.Links.Single(link => link.Name == cache.Name);
        Gateway.Scheduler.Post(async () => await link.CallAsync(node => node.PollAsync(0, null), GatewayTimeouts.Call));

        _cluster.Network.Membership.Remove(cache.Name);

        RunUntil(() => link.Closed.IsCancellationRequested, Second);
    }

    [Fact]
    public void Planned_handovers_give_no_unknown_outcome()
    {
        Start();
        List<Task<WriteResult>> writes = [];
        for (int handover = 0; handover < 10; handover++)
        {
            SimNode former = Primary;
            former.Scheduler.Post(() => former.Node!.Calls.Admin.StepDownAsync());
            for (int i = 0; i < 200; i++)
            {
                writes.Add(CreateAsync(hasKey: false));
                _cluster.RunFor(Step);
            }

            Assert.NotSame(former, Primary);
        }

        Assert.All(writes, write => Assert.Equal(WriteOutcome.Created, Await(write).Outcome));
    }

    [Fact]
    public void One_reachable_address_among_many_is_enough_even_behind_NAT()
    {
        Start();
        SimNode cache = _cluster.Nodes.Except(_cluster.Masters).First();
        Gateway.Join = [.. Enumerable.Range(0, 20).Select(static number => $"outside-{number}")];
        Gateway.FindNode = endpoint => endpoint == "outside-13" ? cache : null;
        Gateway.Restart();
        RunUntil(() => Gateway.Pool.NotReadyReason is null, 25 * Second);
        int connections = Gateway.Connections;

        _cluster.RunFor(30 * Second);

        Assert.Equal(WriteOutcome.Created, Await(CreateAsync()).Outcome);
        Assert.Equal(connections, Gateway.Connections);
    }

    [Fact]
    public void It_is_not_ready_without_nodes_and_finds_them_at_new_addresses()
    {
        Start();
        foreach (SimNode node in _cluster.Nodes)
        {
            node.Endpoint += "-moved";
            _cluster.Kill(node, 10 * Second);
        }

        _cluster.RunFor(4 * Second);
        Assert.Equal("no node of the cluster answers", Gateway.Pool.NotReadyReason);
        Assert.True(Gateway.Pool.Availability.HasLostPrimary);

        // The failover timeout of 15 s counts from the moment at which the gateway has noticed the outage.
        _cluster.RunFor(4 * Second);
        Assert.Equal(WriteOutcome.Unavailable, Await(CreateAsync(hasKey: false), within: 12 * Second).Outcome);

        Gateway.Join = [_cluster.Nodes[0].Endpoint];
        _cluster.RunFor(10 * Second);
        Assert.Equal(_cluster.Nodes.Count, Linked.Length);
        Assert.Equal(WriteOutcome.Created, Await(CreateAsync()).Outcome);
    }

    [Fact]
    public void A_long_write_is_not_sent_again_because_its_link_is_silent()
    {
        Start();
        _cluster.Network.Cut(Gateway.Name, Primary.Name);
        Task<WriteResult> write = Gateway.WriteAsync(new Write("long", new byte[Write.LargeWriteBytes]), hasKey: true);

        _cluster.RunFor(3 * Second);

        Assert.False(write.IsCompleted);
    }

    [Fact]
    public void After_the_loss_of_all_connections_it_connects_again_at_once()
    {
        Start();
        string? reasonAfterLoss = null;
        Gateway.Scheduler.Post(() =>
        {
            Gateway.Pool.Links.ToList().ForEach(static link => link.Close());
            reasonAfterLoss = Gateway.Pool.NotReadyReason; // the gateway can be back within one step
        });
        RunUntil(() => reasonAfterLoss is not null, Second);
        RunUntil(() => Gateway.Pool.NotReadyReason is null, Second / 4);
    }

    [Fact]
    public void A_pause_of_the_gateway_closes_no_link()
    {
        Start();
        int connections = Gateway.Connections;
        Gateway.Scheduler.Pause();
        _cluster.RunFor(20 * Second);
        Gateway.Scheduler.Resume();

        Assert.Equal(WriteOutcome.Created, Await(CreateAsync(hasKey: false)).Outcome);
        _cluster.RunFor(5 * Second);
        Assert.Equal(connections, Gateway.Connections);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public void It_ignores_a_standalone_node_while_its_cluster_is_lost_and_says_so_once(bool isInJoin)
    {
        Start();
        SimNode lone = _cluster.Nodes.Except(_cluster.Masters).First();
        Gateway.Join = isInJoin ? [Primary.Endpoint, lone.Endpoint] : [Primary.Endpoint];
        _cluster.Network.Separate(Gateway.Name, _cluster.Nodes.Except([lone]).Select(static node => node.Name));
        _cluster.Kill(lone, Second);
        ReportAlone(lone, isStandalone: true);
        _cluster.RunFor(10 * Second);

        Assert.Equal(WriteOutcome.Unavailable, Await(CreateAsync(hasKey: false)).Outcome);
        Assert.NotNull(Gateway.Pool.NotReadyReason);
        Assert.Single(_log, static line => line.Contains("is a separate store", StringComparison.Ordinal));
        _cluster.Network.HealLinks();
        _cluster.RunFor(5 * Second);
        Assert.Equal(Primary.Name, Await(CreateAsync()).Node);
    }

    [Fact]
    public void It_keeps_trying_its_addresses_while_one_node_claims_to_be_the_whole_cluster()
    {
        Start();
        SimNode lone = _cluster.Nodes.Except(_cluster.Masters).First();
        Gateway.Join = [Primary.Endpoint, lone.Endpoint];
        _cluster.Network.Separate(Gateway.Name, _cluster.Nodes.Except([lone]).Select(static node => node.Name));
        ReportAlone(lone, isStandalone: false);
        _cluster.RunFor(10 * Second);

        _cluster.Network.HealLinks();
        _cluster.RunFor(5 * Second);

        Assert.Equal(Primary.Name, Await(CreateAsync()).Node);
    }

    [Theory]
    [InlineData(null, true, WriteOutcome.Created)]
    [InlineData("[::1]:30000", true, WriteOutcome.Created)]
    [InlineData("not yet installed", true, WriteOutcome.Unavailable)]
    [InlineData("not yet installed", false, WriteOutcome.Unavailable)]
    public void A_standalone_node_serves_a_gateway_with_one_address_and_can_grow(
        string? second,
        bool isOneName,
        WriteOutcome whileAlone
    )
    {
        Start();
        SimNode lone = Primary;
        ReportAlone(lone, isStandalone: true);
        Gateway.Join = second is null ? [lone.Endpoint] : [lone.Endpoint, second];
        Gateway.JoinsOneName = isOneName;
        Gateway.Restart();
        _cluster.RunFor(5 * Second);
        Assert.Equal(whileAlone, Await(CreateAsync(hasKey: false), within: 20 * Second).Outcome);

        lone.ChangeMemberList = static list => list;
        _cluster.RunFor(5 * Second);

        Assert.Equal(_cluster.Nodes.Count, Linked.Length);
        Assert.Equal(WriteOutcome.Created, Await(CreateAsync()).Outcome);
    }

    private static void ReportAlone(SimNode node, bool isStandalone) =>
        node.ChangeMemberList = list =>
            list with
            {
                Version = 0,
                Members = Array.FindAll(list.Members, member => member.Name == node.Name),
                IsStandalone = isStandalone,
            };

    private void Start(int seed = 1, int nodes = 4)
    {
        _cluster = new SimCluster(seed, new SimOptions { Nodes = nodes, OnLogged = _log.Add });
        _cluster.RunFor(Second);
        _cluster.Call(_cluster.Nodes[^1], node => node.WriteAsync(new Write($"key-{++_keys}", [1])));
        Gateway.Start();
        _cluster.RunFor(10 * Second);
        _cluster.RequireTwoMasters();
        Assert.Equal(WriteOutcome.Created, Await(CreateAsync()).Outcome);
    }

    // Each write has a new key. So a write that is done twice has the outcome Replaced.
    private Task<WriteResult> CreateAsync(bool hasKey = true) =>
        Gateway.WriteAsync(new Write($"key-{++_keys}", [1]), hasKey);

    private T Await<T>(Task<T> task, TimeSpan? within = null)
    {
        RunUntil(() => task.IsCompleted, within ?? (10 * Second));
        return task.GetAwaiter().GetResult();
    }

    private void RunUntil(Func<bool> condition, TimeSpan within)
    {
        TimeSpan deadline = _cluster.Elapsed + within;
        while (!condition())
        {
            Assert.True(_cluster.Elapsed < deadline, $"it took more than {within}");
            _cluster.RunFor(Step);
        }
    }
}
