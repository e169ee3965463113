using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>A node that is cut off from the primary alone, or from all nodes.</summary>
public sealed class RelayTests
{
    private const string Relays = "does not reach the primary";
    private const string CallsDirectly = "calls the primary directly again";

    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(10);

    private readonly List<string> _logged = [];
    private readonly SimCluster _cluster;

    // The voters have hosts of their own here, so a single node can be left. Some scenarios need its writes.
    public RelayTests() =>
        _cluster = new SimCluster(seed: 5, new SimOptions { OnLogged = _logged.Add, AllowsOneDisk = true });

    private SimNode Primary => _cluster.Masters[0];

    private SimNode[] WithoutRole => [.. _cluster.Nodes.Except(_cluster.Masters)];

    [Fact]
    public void A_node_that_is_cut_off_from_the_primary_alone_serves_every_request()
    {
        SimNode cut = ElectMasters();
        int views = _cluster.Views;
        Cut(cut, Primary);

        Assert.Equal(WriteOutcome.Replaced, Put(cut, "key", 2));
        Assert.Equal(WriteOutcome.Created, Put(cut, "other", 1));
        var strong = new ReadOptions(IsStrong: true);
        Assert.Equal([2], _cluster.Call(cut, node => node.GetAsync("key", strong)).Entry!.Value);
        Assert.Equal(ReadOutcome.NotFound, _cluster.Call(cut, static node => node.GetAsync("missing")).Outcome);
        Assert.Equal(
            ReadOutcome.Found,
            _cluster.Call(cut, node => node.NamedNodeEntries.GetLocalAsync(Primary.Name, "key")).Outcome
        );
        Assert.Equal(["*2", "key", "other"], Send(cut, "KEYS *"));
        Assert.Equal(["*2", "\u0002", "\u0001"], Send(cut, "MGET key other"));
        Assert.Equal([":0"], Send(cut, "PUBLISH channel message"));
        var changes = new ChangesQuery(default, TimeSpan.Zero);
        Assert.NotEqual(
            RefusalCode.Unavailable,
            _cluster.Call(cut, node => node.ReadChangesAsync(changes)).Refusal?.Code
        );

        Assert.Null(cut.Node!.NotReadyReason);
        Assert.True(cut.Node.Availability.IsWritable);
        Assert.Equal(["+PONG"], Send(cut, "PING"));
        Assert.Contains(_cluster.Call(cut, static node => node.Admin.GetStatusAsync()).Warnings!, Has(Relays));
        _cluster.RunFor(TimeSpan.FromMinutes(2));
        Assert.Equal(views, _cluster.Views);
        Assert.Single(_logged, Has(Relays));
    }

    [Fact]
    public void The_cached_entries_of_such_a_node_stay_current()
    {
        SimNode cut = ElectMasters();
        Assert.Equal([1], _cluster.Call(cut, static node => node.GetAsync("key")).Entry!.Value);
        Cut(cut, Primary);
        Assert.NotNull(FindCached());

        Put(Primary, "key", 2);
        _cluster.RunFor(SimCluster.MaxStaleness);

        Assert.Equal([2], FindCached()?.Entry?.Value);

        ReadResult? FindCached() =>
            _cluster.Call(cut, static node => node.ReadBatchAsync(["key"], BatchLimits.MaxResponseBytes))[0];
    }

    [Fact]
    public void The_node_calls_the_primary_directly_when_the_link_is_back()
    {
        SimNode cut = ElectMasters();
        Cut(cut, Primary);

        _cluster.Network.HealLinks();
        _cluster.RunFor(SettlingTime);

        Assert.Single(_logged, Has(CallsDirectly));
        _cluster.Network.Separate(cut.Name, _cluster.Nodes.Except([Primary, cut]).Select(static node => node.Name));
        Assert.Equal(WriteOutcome.Replaced, Put(cut, "key", 2));
    }

    [Fact]
    public void The_node_chooses_another_relay_if_it_loses_the_first_one()
    {
        SimNode cut = ElectMasters();
        Cut(cut, Primary);

        Cut(cut, _cluster.Masters[1]);

        Assert.Equal(WriteOutcome.Replaced, Put(cut, "key", 2));
    }

    [Fact]
    public void A_call_never_passes_two_relays()
    {
        SimNode far = ElectMasters();
        SimNode near = WithoutRole[1];
        Cut(near, Primary);

        Cut(far, _cluster.Masters);

        Assert.Equal(WriteOutcome.Replaced, Put(near, "key", 2));
        Assert.Equal(WriteOutcome.Unavailable, Put(far, "key", 3));
        Assert.Null(far.Node!.NotReadyReason);
    }

    [Fact]
    public void A_write_whose_reply_is_lost_is_repeated_only_with_an_idempotency_token()
    {
        SimNode cut = ElectMasters();
        _cluster.Network.Cut(Primary.Name, cut.Name);
        long before = Primary.Disk.State.Applied.Sequence;

        Assert.Equal(WriteOutcome.Unknown, Put(cut, "key", 2));
        _cluster.RunFor(SettlingTime);
        Assert.Equal(before + 1, Primary.Disk.State.Applied.Sequence);

        _cluster.Network.HealLinks();
        _cluster.RunFor(SettlingTime);
        _cluster.Network.Cut(Primary.Name, cut.Name);
        Assert.Equal([":1"], Send(cut, "INCR number"));
    }

    [Fact]
    public void A_write_without_a_reply_reports_the_primary()
    {
        // Only the write is lost. A lost poll would report the primary too.
        SimNode writer = ElectMasters();
        _cluster.Network.Reporters.Clear();
        _cluster.Network.LoseNextCall(writer.Name, Primary.Name);

        Assert.Equal(WriteOutcome.Unknown, Put(writer, "key", 2));

        Assert.Equal([writer.Name], _cluster.Network.Reporters);
    }

    [Fact]
    public void A_node_that_reaches_no_other_node_is_not_ready()
    {
        SimNode cut = ElectMasters();

        Cut(cut, [.. _cluster.Nodes.Except([cut])]);
        Assert.Equal("the node reaches no other node", cut.Node!.NotReadyReason);

        _cluster.Network.HealLinks();
        _cluster.RunFor(SettlingTime);
        Assert.Null(cut.Node.NotReadyReason);
    }

    [Fact]
    public void A_secondary_that_is_cut_off_says_so_and_does_not_blame_the_cluster()
    {
        ElectMasters();
        SimNode cut = _cluster.Masters[1];
        _cluster.Network.Separate(cut.Name, SimCluster.RegistryNames);
        Cut(cut, [.. _cluster.Nodes.Except([cut])]);

        Assert.Equal(WriteOutcome.Replaced, Put(Primary, "key", 2));
        Availability status = _cluster.Call(cut, static node => node.Admin.GetStatusAsync()).Availability;
        Assert.Equal((RefusalText.Isolated, RefusalText.Isolated), (status.Reason, status.NoFailoverReason));
        _cluster.Network.HealLinks();
        _cluster.RunFor(SettlingTime);
        Assert.Single(_logged, Has("reaches no other node"));
        Assert.DoesNotContain(_logged, Has("Writes are refused"));
    }

    [Fact]
    public void A_primary_that_reaches_neither_nodes_nor_the_registry_is_not_ready_and_says_that_it_loads()
    {
        ElectMasters();
        SimNode primary = Primary;
        _cluster.Network.Separate(primary.Name, SimCluster.RegistryNames);

        Cut(primary, [.. _cluster.Nodes.Except([primary])]);

        Assert.NotNull(primary.Node!.NotReadyReason);
        Assert.StartsWith("-LOADING ", Send(primary, "PING")[0], StringComparison.Ordinal);
    }

    [Fact]
    public void The_last_node_is_ready_while_it_is_the_only_master_in_sync()
    {
        ElectMasters();
        SimNode primary = Primary;
        foreach (SimNode other in _cluster.Nodes.Except([primary]))
        {
            _cluster.Kill(other, TimeSpan.FromHours(1));
        }

        _cluster.RunFor(SettlingTime);

        Assert.Null(primary.Node!.NotReadyReason);
        Assert.Equal(["+PONG"], Send(primary, "PING"));
    }

    [Fact]
    public void Redis_clients_see_that_a_node_has_lost_its_primary()
    {
        _cluster.RunFor(SettlingTime);
        Assert.Equal(0, _cluster.Views);
        Assert.Equal(["+PONG", "# Persistence", "loading:0"], Send(_cluster.Nodes[0], "PING", "INFO persistence"));
        SimNode cut = ElectMasters();

        Cut(cut, [.. _cluster.Nodes.Except([cut])]);
        Assert.StartsWith("-LOADING ", Send(cut, "PING")[0], StringComparison.Ordinal);
        Assert.StartsWith("-LOADING ", Send(cut, "PING text")[0], StringComparison.Ordinal);
        Assert.Contains("loading:1", Send(cut, "INFO"));

        _cluster.Network.HealLinks();
        _cluster.RunFor(SettlingTime);
        Assert.Equal(["+PONG", "# Persistence", "loading:0"], Send(cut, "PING", "INFO persistence"));
    }

    [Fact, Trait("Category", "long")]
    public void Sentinel_names_the_primary_unless_the_node_relays_or_is_isolated_for_3_s()
    {
        SimNode cut = ElectMasters();
        Assert.All(_cluster.Nodes.Except([Primary]), node => Assert.Equal(Primary.Name, AskSentinel(node)));
        Assert.Null(Primary.Node!.Locate().Primary);

        Cut(cut, Primary);
        Assert.Null(cut.Node!.Locate().Primary);
        Assert.Equal(TimeSpan.Zero, cut.Node.TimeWithoutPrimary);

        _cluster.Network.Separate(cut.Name, _cluster.Nodes.Except([cut]).Select(static node => node.Name));
        _cluster.RunFor(TimeSpan.FromSeconds(2.5));
        Assert.False(cut.Node.IsIsolated);
        _cluster.RunFor(TimeSpan.FromSeconds(1));
        Assert.True(cut.Node.IsIsolated);

        _cluster.Network.HealLinks();
        _cluster.RunFor(SettlingTime);
        Assert.Equal(Primary.Name, AskSentinel(cut));
    }

    [Fact]
    public void Sentinel_names_the_new_primary_and_an_isolated_primary_names_none()
    {
        SimNode other = ElectMasters();
        SimNode former = Primary;
        _cluster.Network.Separate(former.Name, SimCluster.RegistryNames);
        _cluster.Network.Separate(former.Name, _cluster.Nodes.Except([former]).Select(static node => node.Name));

        _cluster.RunFor(TimeSpan.FromSeconds(4));

        Assert.True(former.Node!.IsIsolated);
        Assert.NotEqual(former, Primary);
        Assert.Equal(Primary.Name, AskSentinel(other));
    }

    private string AskSentinel(SimNode at) => Send(at, "SENTINEL get-master-addr-by-name any")[1];

    private static Predicate<string> Has(string words) => line => line.Contains(words, StringComparison.Ordinal);

    // Returns a node without a role.
    private SimNode ElectMasters()
    {
        Assert.Equal(WriteOutcome.Created, Put(_cluster.Nodes[0], "key", 1));
        _cluster.RunFor(SettlingTime);
        _cluster.RequireTwoMasters();
        return WithoutRole[0];
    }

    private void Cut(SimNode node, params SimNode[] others)
    {
        _cluster.Network.Separate(node.Name, others.Select(static other => other.Name));
        _cluster.RunFor(SettlingTime);
    }

    private WriteOutcome Put(SimNode at, string key, byte value) =>
        _cluster.Call(at, node => node.WriteAsync(new Write(key, [value]))).Outcome;

    private string[] Send(SimNode at, params string[] commands) =>
        _cluster.Call(at, node => new ValueTask<string[]>(_cluster.RedisClients.SendOnceAsync(node, commands)));
}
