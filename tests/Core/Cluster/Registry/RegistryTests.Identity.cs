using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <content>Nodes that belong to another cluster.</content>
public sealed partial class RegistryTests
{
    private static readonly Guid OtherCluster = Guid.NewGuid();

    [Fact]
    public async Task A_node_of_another_cluster_gets_no_role_and_causes_no_conflict()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        MasterView view = _nodes.Store(a, null, inSync: false);
        Foreign("b", keys: 9);
        for (int i = 0; i < 5; i++)
        {
            await RoundAsync();
        }

        Assert.Equal(view, _nodes.View);

        FakeNode c = _nodes.Add("c");
        await RoundAsync();
        Assert.Equal((c.Id, false), (_nodes.View!.Other, _nodes.View.IsSplitBrain));
    }

    [Fact]
    public async Task A_node_that_is_not_eligible_is_neither_elected_nor_forced()
    {
        _nodes.Add("a").IsEligible = false;
        Assert.Null(await _registry.ElectAsync(writer: "a"));

        FakeNode b = _nodes.Add("b");
        MasterView first = (await _registry.ElectAsync(writer: "a"))!;
        Assert.Equal((b.Id, null), (first.Primary, first.Other));

        b.IsSilent = true;
        RoleResult refused = await _registry.ForceElectionAsync("a", acceptsDataLoss: true);
        Assert.Equal((RefusalCode.NotAllowed, first), (refused.Refusal?.Code, _nodes.View));
    }

    [Fact]
    public async Task An_empty_node_is_not_elected_beside_data_on_one_that_is_not_eligible()
    {
        _nodes.Add("a", keys: 1).IsEligible = false;
        _nodes.Add("b");
        Assert.Null(await _registry.ElectAsync(writer: "b"));
    }

    [Fact]
    public async Task No_election_is_forced_for_a_node_of_another_cluster()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b");
        _nodes.Store(a, null, inSync: false);
        Foreign("c", keys: 9);
        a.IsSilent = true;

        Assert.Equal(
            RefusalCode.UnknownNode,
            (await _registry.ForceElectionAsync("c", acceptsDataLoss: true)).Refusal?.Code
        );
        Assert.True((await _registry.ForceElectionAsync("b", acceptsDataLoss: true)).IsDone);
        Assert.Equal((b.Id, _nodes.Cluster), (_nodes.View!.Primary, _nodes.View.ClusterIdentity));
    }

    [Theory]
    [InlineData("a")]
    [InlineData("b")]
    public async Task Nodes_with_data_of_different_clusters_elect_no_masters_until_one_is_emptied(string emptied)
    {
        FakeNode a = Foreign("a", keys: 3);
        FakeNode b = Foreign("b", keys: 5);
        b.Cluster = _nodes.Cluster;
        b.Remembers = b.Remembers! with { ClusterIdentity = b.Cluster };
        await RoundAsync();
        Assert.Null(await ElectAsync(writer: "a"));
        Assert.Null(_nodes.View);

        FakeNode other = emptied == "a" ? b : a;
        _nodes.Add(emptied);
        await RoundAsync();
        Assert.Equal((other.Id, other.Cluster), (_nodes.View!.Primary, _nodes.View.ClusterIdentity));
    }

    [Fact]
    public async Task The_first_election_takes_the_identity_of_the_only_store_with_data_and_otherwise_draws_one()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        _nodes.Add("b");
        a.Cluster = OtherCluster; // a restored backup: no view
        MasterView? first = await ElectAsync(writer: "b");
        Assert.Equal((a.Id, OtherCluster), (first!.Primary, first.ClusterIdentity));

        _nodes.View = null;
        _nodes.Add("a");
        Guid drawn = (await ElectAsync(writer: "b"))!.ClusterIdentity;
        Assert.DoesNotContain(drawn, new[] { Guid.Empty, OtherCluster });
    }

    [Fact]
    public async Task Running_masters_decide_the_cluster_after_the_view_was_lost()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        MasterView lost = _nodes.Store(a, null, inSync: false);
        (a.Role, a.Cluster) = (NodeRole.Primary, _nodes.Cluster);
        _nodes.View = null;
        Foreign("b", keys: 9);

        await RoundAsync();
        Assert.Equal(
            (a.Id, lost.Timeline, _nodes.Cluster),
            (_nodes.View!.Primary, _nodes.View.Timeline, _nodes.View.ClusterIdentity)
        );
    }

    [Fact]
    public async Task Conflicting_timelines_of_one_cluster_wait_for_an_operator()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        _nodes.Store(a, null, inSync: false);
        FakeNode b = _nodes.Add("b", keys: 2);
        b.Remembers = new MasterView(
            3,
            Guid.NewGuid(),
            b.Id,
            null,
            OtherInSync: false,
            ClusterIdentity: _nodes.Cluster
        );
        await RoundAsync();
        Assert.True(_nodes.View!.IsSplitBrain);

        Assert.True((await _registry.ForceElectionAsync("b", acceptsDataLoss: true)).IsDone);
        Assert.Equal(
            (b.Id, false, _nodes.Cluster),
            (_nodes.View.Primary, _nodes.View.IsSplitBrain, _nodes.View.ClusterIdentity)
        );
    }

    /// <summary>A registry in the memory of the last master loses its view with it.</summary>
    [Fact]
    public async Task No_first_masters_are_elected_with_empty_stores_while_a_node_keeps_a_damaged_one()
    {
        FakeNode a = _nodes.Add("a");
        StoreState damaged = StoreState.Empty with { Applied = new LogPosition(1, 1), Entries = 1 };
        a.Quarantined =
        [
            QuarantinedStore.Of(
                QuarantineReason.Damaged,
                "a reason",
                DateTimeOffset.UnixEpoch,
                Guid.NewGuid(),
                damaged
            ),
        ];
        Assert.Null(await ElectAsync(writer: "a"));

        _nodes.Add("b", keys: 1); // for instance a restored backup
        Assert.Equal("b", (await ElectAsync(writer: "a"))!.Primary.Name);
    }

    // A single node with data on disk that has restarted often.
    private FakeNode Foreign(string name, long keys)
    {
        FakeNode node = _nodes.Add(name, keys);
        node.Cluster = OtherCluster;
        node.Remembers = new MasterView(
            9000,
            Guid.NewGuid(),
            node.Id,
            null,
            OtherInSync: false,
            ClusterIdentity: OtherCluster
        );
        return node;
    }
}
