using Diststore.Cluster.Registry;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <summary>The registry's decisions for fake nodes, round by round.</summary>
public sealed partial class RegistryTests
{
    private readonly Nodes _nodes = new();
    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly TaskScheduler _scheduler = new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler;
    private readonly MasterRegistry _registry;

    public RegistryTests() => _registry = Begin();

    [Theory]
    [InlineData("a")]
    [InlineData("b")]
    public async Task A_master_is_removed_after_three_refused_pings_in_a_comparison(string name)
    {
        MasterView view = _nodes.Store(_nodes.Add("a", keys: 1), _nodes.Add("b", keys: 1), inSync: true);
        _nodes[name].Misses = 4; // the ping of the round, a ping that writes, and two plain ones
        await _registry.TickAsync();
        Assert.Equal(view, _nodes.View);

        _nodes[name].Misses = 5;
        await _registry.TickAsync();
        Assert.NotEqual(name, Assert.Single(_nodes.View!.InSyncSet).Name);
    }

    [Fact]
    public async Task A_new_registry_replaces_a_reported_primary_that_has_left_without_further_pings()
    {
        _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b", keys: 1);
        MasterView view = _nodes.Store(_nodes["a"], b, inSync: true);
        _nodes.Remove("a");

        // The clock does not advance, so a second ping would never be sent.
        await _registry.ReportAsync(view.Epoch, "b").WaitAsync(TimeSpan.FromSeconds(30));

        Assert.Equal((view.Epoch + 1, b.Id), (_nodes.View!.Epoch, _nodes.View.Primary));
    }

    [Fact]
    public async Task Idle_masters_seldom_get_write_pings_and_other_nodes_never()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b", keys: 1);
        FakeNode c = _nodes.Add("c");
        MasterView view = _nodes.Store(a, b, inSync: true);
        for (int i = 0; i < 120; i++)
        {
            await RoundAsync();
        }

        Assert.Equal(view, _nodes.View);
        Assert.InRange(a.WritesAsked, 3, 8); // in a minute
        Assert.InRange(b.WritesAsked, 3, 8);
        Assert.Equal(0, c.WritesAsked);
    }

    [Theory]
    [InlineData("a")]
    [InlineData("b")]
    public async Task A_master_with_a_hanging_disk_is_detected_without_writes(string hanging)
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b", keys: 1);
        MasterView view = _nodes.Store(a, b, inSync: true);
        await RoundAsync();
        _nodes[hanging].CannotWrite = true;
        for (int i = 0; i < 30; i++)
        {
            await RoundAsync();
        }

        Assert.Equal((hanging == "a" ? b : a).Id, _nodes.View!.Primary);
        Assert.Null(_nodes.View.Other);
        Assert.True(_nodes.View.Epoch > view.Epoch);
    }

    [Theory]
    [InlineData("web", true)]
    [InlineData("c", false)]
    public async Task The_first_election_waits_for_a_silent_node_unless_it_is_cache_only(string silent, bool isElected)
    {
        _nodes.Add("a");
        _nodes.Add("b");
        _nodes.Add(silent).IsSilent = true;

        Assert.Equal(isElected, await ElectAsync(writer: "a") is not null);
    }

    [Fact]
    public async Task A_node_that_cannot_write_gets_no_role()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        _nodes.Add("b", keys: 3).CannotWrite = true;
        FakeNode c = _nodes.Add("c");
        _nodes.Store(a, null, inSync: false);
        for (int i = 0; i < 5; i++)
        {
            await RoundAsync();
        }

        Assert.Equal(c.Id, _nodes.View!.Other);
    }

    [Fact]
    public async Task The_store_id_identifies_a_renamed_node_after_the_masters_restarted()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        _nodes.Store(a, null, inSync: false);
        _nodes.Remove("a");
        FakeNode renamed = _nodes.Add("renamed", keys: 1, a.Id.StoreId);

        for (int i = 0; i < 3; i++)
        {
            await _registry.TickAsync();
        }

        Assert.Equal(renamed.Id, _nodes.View!.Primary);
    }

    [Fact]
    public async Task The_store_id_identifies_a_renamed_node_after_the_view_was_lost()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b", keys: 1);
        MasterView lost = _nodes.Store(a, b, inSync: true);
        _nodes.View = null;
        _nodes.Remove("a");
        FakeNode renamed = _nodes.Add("renamed", keys: 1, a.Id.StoreId);
        (renamed.Remembers, b.Remembers) = (lost, lost);

        await _registry.TickAsync();

        Assert.Equal(lost.Timeline, _nodes.View?.Timeline);
        Assert.True(_nodes.View!.Epoch >= lost.Epoch + 11_000); // beyond an unseen restart of all masters
    }

    [Theory]
    [InlineData(2, false)] // two pings are missed
    [InlineData(0, true)] // it answers, though it cannot write
    public async Task No_election_is_forced_while_a_member_in_sync_answers(int missed, bool cannotWrite)
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        _nodes.Add("b");
        MasterView view = _nodes.Store(a, null, inSync: false);
        (a.Misses, a.CannotWrite) = (2 * missed, cannotWrite); // a ping each for writing and for reading

        RoleResult reply = await _registry.ForceElectionAsync("b", acceptsDataLoss: true);

        Assert.Equal(RefusalCode.NotAllowed, reply.Refusal?.Code);
        Assert.Contains("a was in sync and answers", reply.Refusal?.Text, StringComparison.Ordinal);
        Assert.Equal(view, _nodes.View);
    }

    [Fact]
    public async Task After_a_lost_view_an_operator_can_force_only_the_remaining_member()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b", keys: 1);
        FakeNode c = _nodes.Add("c");
        MasterView lost = _nodes.Store(a, b, inSync: true);
        _nodes.View = null;
        (a.Remembers, b.Remembers, c.Remembers) = (lost, lost, lost);
        RoleResult both = await _registry.ForceElectionAsync("b", acceptsDataLoss: true);
        Assert.Equal(RefusalCode.NotAllowed, both.Refusal?.Code); // it is taken up by itself

        a.IsSilent = true;
        await _registry.TickAsync();
        Assert.Null(_nodes.View);
        RoleResult other = await _registry.ForceElectionAsync("c", acceptsDataLoss: true);
        Assert.Equal(RefusalCode.NotAllowed, other.Refusal?.Code);
        Assert.Contains("b was in sync and answers; choose that node", other.Refusal?.Text, StringComparison.Ordinal);
        RoleResult unsure = await _registry.ForceElectionAsync("b", acceptsDataLoss: false);
        Assert.Equal(RefusalCode.NotAllowed, unsure.Refusal?.Code);

        Assert.True((await _registry.ForceElectionAsync("b", acceptsDataLoss: true)).IsDone);
        Assert.Equal(b.Id, _nodes.View!.Primary);
        Assert.NotEqual(lost.Timeline, _nodes.View.Timeline);
        Assert.True(_nodes.View.Epoch >= lost.Epoch + 11_000); // beyond an unseen restart of all masters
    }

    [Fact]
    public async Task An_election_can_be_forced_after_all_members_in_sync_missed_three_pings()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b");
        _nodes.Store(a, null, inSync: false);
        a.IsSilent = true;

        RoleResult reply = await _registry.ForceElectionAsync("b", acceptsDataLoss: true);

        Assert.Equal((true, b.Id), (reply.IsDone, _nodes.View!.Primary));
    }

    [Fact]
    public async Task A_learner_that_takes_pages_is_kept_although_its_position_does_not_move()
    {
        FakeNode b = Learning();
        for (int i = 0; i < 60; i++)
        {
            b.PagesTaken++;
            await RoundAsync();
        }

        Assert.Equal(b.Id, _nodes.View!.Other);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)] // whole, not admitted, starting again and again
    public async Task A_stalled_learner_is_replaced(bool whole)
    {
        FakeNode b = Learning();
        b.HasBeenIntact = whole;
        int rounds = 0;
        while (_nodes.View!.Other == b.Id && rounds++ < 60)
        {
            b.PagesTaken += whole ? 1 : 0;
            await RoundAsync();
        }

        Assert.InRange(rounds, 19, 23); // ten seconds, a round each half
        Assert.Equal(_nodes["c"].Id, _nodes.View.Other);
    }

    [Fact]
    public async Task An_outage_of_the_registry_does_not_count_as_a_stall()
    {
        FakeNode b = Learning();
        b.HasBeenIntact = true;
        for (int i = 0; i < 8; i++)
        {
            _time.Advance(TimeSpan.FromSeconds(30));
            await RoundAsync();
        }

        Assert.Equal(b.Id, _nodes.View!.Other);
    }

    [Fact]
    public async Task A_read_only_storage_is_reported_as_not_writable()
    {
        MasterView view = _nodes.Store(_nodes.Add("a", keys: 1), null, inSync: false);
        Assert.Equal(new StorageReport(view, IsWritable: true), await _registry.CheckStorageAsync());
        foreach (bool isReadOnly in new[] { true, true, false, true })
        {
            _nodes.RefusalReason = isReadOnly ? "read only" : null;
            _time.Advance(TimeSpan.FromSeconds(1));
            Assert.Equal(new StorageReport(view, !isReadOnly), await _registry.CheckStorageAsync());
        }
    }

    [Fact]
    public async Task The_checks_of_many_nodes_read_the_storage_no_more_often_than_the_registry()
    {
        MasterView view = _nodes.Store(_nodes.Add("a", keys: 1), null, inSync: false);
        for (int round = 1; round <= 4; round++)
        {
            await RoundAsync();
            for (int node = 0; node < 100; node++)
            {
                Assert.Equal(new StorageReport(view, IsWritable: true), await _registry.CheckStorageAsync());
            }

            Assert.Equal(round, _nodes.Reads);
        }
    }

    [Fact]
    public async Task An_empty_storage_that_refuses_the_lost_view_is_reported_as_not_writable()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        _nodes.Store(a, null, inSync: false);
        _nodes.View = null;
        Assert.True((await _registry.CheckStorageAsync()).IsWritable);

        _nodes.RefusalReason = "out of memory";
        await RoundAsync();
        Assert.Equal(new StorageReport(null, IsWritable: false), await _registry.CheckStorageAsync());

        _nodes.RefusalReason = null;
        await RoundAsync();
        Assert.Equal(new StorageReport(_nodes.View, IsWritable: true), await _registry.CheckStorageAsync());
        Assert.NotNull(_nodes.View);
    }

    [Fact]
    public async Task A_check_of_the_storage_does_not_disturb_a_decision()
    {
        _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b", keys: 1);
        MasterView view = _nodes.Store(_nodes["a"], null, inSync: false);
        _nodes["a"].IsSilent = true;
        Task<RoleResult> forcing = _registry.ForceElectionAsync("b", acceptsDataLoss: true);
        Assert.False(forcing.IsCompleted); // it asks the silent node again
        _nodes.View = view;
        for (int i = 0; i < FailureDetector.MissedPingsLimit; i++)
        {
            _time.Advance(TimeSpan.FromSeconds(1));
        }

        Assert.True((await forcing).IsDone);
        Assert.Equal(b.Id, _nodes.View!.Primary);
    }

    private FakeNode Learning()
    {
        _nodes.Add("a", keys: 1);
        FakeNode b = _nodes.Add("b", keys: 1);
        _nodes.Add("c", keys: 1);
        _nodes.Store(_nodes["a"], b, inSync: false);
        return b;
    }

    private Task RoundAsync()
    {
        _time.Advance(MasterRegistry.TickPeriod);
        return _registry.TickAsync();
    }

    // Calls the registry on one scheduler, as nodes do. It is not thread-safe.
    private Task<MasterView?> ElectAsync(string? writer) =>
        Task
            .Factory.StartNew(
                () => _registry.ElectAsync(writer),
                CancellationToken.None,
                TaskCreationOptions.None,
                _scheduler
            )
            .Unwrap();

    private MasterRegistry Begin(TimeSpan grace = default, int minInSync = 1, ILogger<MasterRegistry>? log = null) =>
        new(_nodes, _nodes, _time, new Random(1), log ?? NullLogger<MasterRegistry>.Instance, () =>
            new RegistrySettings(minInSync, grace) { IsCacheOnly = static name => name == "web" }
        );
}
