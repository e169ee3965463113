using Diststore.Cluster.Registry;
using Diststore.Core.Model;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <content>Three voters, of which one votes while its node starts or stops. The storage then has its
/// majority.</content>
public sealed partial class RegistryTests
{
    private static readonly VoterReport ThreeVoters = new(1, [new("a", true), new("b", true), new("c", true)]);

    [Fact]
    public async Task A_failover_waits_for_the_node_of_a_voter_that_starts_and_makes_it_the_witness()
    {
        MasterView view = _nodes.Store(AddVoter("a", keys: 1), AddVoter("b", keys: 1), inSync: true);
        await RoundAsync();
        _nodes.Remove("a");
        await RoundsAsync(_registry, 10);
        Assert.Equal(view, _nodes.View);

        FakeNode c = AddVoter("c");
        await RoundAsync();
        Assert.Equal((_nodes["b"].Id, c.Id), (_nodes.View!.Primary, _nodes.View.Witness?.Node));
    }

    [Fact]
    public async Task A_failover_goes_on_without_a_witness_if_that_node_never_joins()
    {
        _nodes.Store(AddVoter("a", keys: 1), AddVoter("b", keys: 1), inSync: true);
        await RoundAsync();
        _nodes.Remove("a");
        await RoundsAsync(_registry, (int)(new RegistrySettings().MaxWaitForVoters / MasterRegistry.TickPeriod) + 2);

        Assert.Equal((_nodes["b"].Id, null), (_nodes.View!.Primary, _nodes.View.Partner));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_first_failover_after_an_upgrade_demands_two_disks(bool hasWitness)
    {
        _nodes.Store(_nodes.Add("a", keys: 1), _nodes.Add("b", keys: 1), inSync: true);
        _nodes.Remove("a");
        _nodes["b"].Voters = ThreeVoters;
        if (hasWitness)
        {
            AddVoter("c").IsEligible = false;
        }

        for (int round = 0; round < 1000 && _nodes.View!.Primary.Name == "a"; round++)
        {
            await RoundsAsync(_registry, 1);
        }

        MasterView view = _nodes.View!;
        Assert.Equal(("b", hasWitness, true), (view.Primary.Name, view.Witness is not null, view.NeedsTwoDisks));
        Assert.Equal(view, await _registry.DropWitnessAsync(view.Epoch, "a call to it has failed"));
    }

    [Fact]
    public async Task The_vote_of_a_secondary_that_stops_does_not_remove_it()
    {
        MasterView view = _nodes.Store(AddVoter("a", keys: 1), AddVoter("b", keys: 1), inSync: true);
        await RoundAsync();
        _nodes["b"].IsLeaving = true;

        Assert.Equal(view, await _registry.RemoveFromInSyncAsync(view.Epoch, view.Primary));
    }

    [Fact]
    public async Task A_witness_that_restarts_or_fails_keeps_its_role()
    {
        FakeNode c = await MakeWitnessAsync();
        MasterView view = _nodes.View!;

        _nodes.Remove("c");
        await RoundAsync();
        Assert.Equal(view, await _registry.DropWitnessAsync(view.Epoch, "lost"));

        FakeNode back = AddVoter("c", store: c.Id.StoreId);
        back.IsEligible = false;
        await RoundAsync();
        MasterView? renewed = await _registry.DropWitnessAsync(view.Epoch, "lost");
        Assert.Equal(view.Witness! with { Node = back.Id }, renewed!.Witness);
        Assert.Equal(renewed, await _registry.DropWitnessAsync(renewed.Epoch, "refused"));
    }

    [Fact]
    public async Task The_witness_is_a_node_with_room_that_is_no_voter()
    {
        _nodes.Store(AddVoter("a", keys: 1), AddVoter("b", keys: 1), inSync: true);
        AddVoter("e");
        _nodes.Add("d").Space = DiskSpace.Low;
        FakeNode c = _nodes.Add("c");
        await RoundAsync();

        _nodes.Remove("b");
        await RoundAsync();

        Assert.Equal(c.Id, _nodes.View!.Witness?.Node);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_new_registry_keeps_a_witness_that_stops_or_restarts(bool isBack)
    {
        FakeNode c = await MakeWitnessAsync();
        MasterView view = _nodes.View!;
        _nodes.Remove("c");
        FakeNode expected = isBack ? AddVoter("c", store: c.Id.StoreId) : c;
        expected.IsEligible = false;

        MasterView? next = await Begin().DropWitnessAsync(view.Epoch, "lost");

        Assert.Equal(view.Witness! with { Node = expected.Id }, next!.Witness);
    }

    [Fact]
    public async Task A_new_registry_keeps_a_secondary_that_leaves_while_the_third_node_is_away()
    {
        MasterView view = _nodes.Store(AddVoter("a", keys: 1), AddVoter("b", keys: 1), inSync: true);
        _nodes["b"].IsLeaving = true;

        Assert.Equal(view, await _registry.LeaveAsync(view.Epoch, view.Other!, stops: true));
    }

    // Loses the secondary b, and returns the witness c.
    private async Task<FakeNode> MakeWitnessAsync()
    {
        _nodes.Store(AddVoter("a", keys: 1), AddVoter("b", keys: 1), inSync: true);
        FakeNode c = AddVoter("c");
        c.IsEligible = false;
        await RoundAsync();
        _nodes.Remove("b");
        await RoundAsync();
        return c;
    }

    private FakeNode AddVoter(string name, long keys = 0, Guid? store = null)
    {
        FakeNode node = _nodes.Add(name, keys, store);
        node.Voters = ThreeVoters;
        return node;
    }
}
