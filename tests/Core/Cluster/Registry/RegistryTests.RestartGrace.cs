using Diststore.Cluster.Registry;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <content>Restart grace, maintenance, and returned masters.</content>
public sealed partial class RegistryTests
{
    private static readonly TimeSpan Grace = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Without_grace_another_learner_is_chosen_at_once_when_a_master_stops()
    {
        MasterRegistry registry = Pair(TimeSpan.Zero);
        await registry.LeaveAsync(_nodes.View!.Epoch, _nodes["b"].Id, stops: true);
        Assert.Equal((_nodes["c"].Id, null), (_nodes.View.Other, _nodes.View.RestartGrace));
    }

    [Fact]
    public async Task A_stopped_master_is_in_restart_grace_until_it_returns()
    {
        MasterRegistry registry = Pair(Grace);
        FakeNode b = _nodes["b"];
        await LeaveAsync(registry, b);
        Assert.Equal((null, "b"), (_nodes.View!.Other, _nodes.View.RestartGrace?.Name));

        await RoundsAsync(registry, 20);
        Assert.Null(_nodes.View.Other);

        FakeNode back = _nodes.Add("b", keys: 1, b.Id.StoreId);
        await RoundsAsync(registry, 1);
        Assert.Equal((back.Id, null), (_nodes.View.Other, _nodes.View.RestartGrace));
    }

    [Fact]
    public async Task A_restart_grace_ends_after_its_time_which_a_new_registry_counts_from_zero()
    {
        MasterRegistry registry = Pair(Grace);
        await LeaveAsync(registry, _nodes["b"]);
        await RoundsAsync(registry, 55);
        MasterRegistry next = Begin(Grace);
        await RoundsAsync(next, 55);
        Assert.Null(_nodes.View!.Other);

        await RoundsAsync(next, 7);
        Assert.Equal((_nodes["c"].Id, null), (_nodes.View.Other, _nodes.View.RestartGrace));
    }

    [Fact]
    public async Task Each_stop_gets_a_new_restart_grace_without_writes_in_between()
    {
        MasterRegistry registry = Pair(Grace);
        FakeNode b = _nodes["b"];
        for (int stop = 0; stop < 2; stop++)
        {
            await LeaveAsync(registry, b);
            await RoundsAsync(registry, 50);
            Assert.Null(_nodes.View!.Other);
            b = _nodes.Add("b", keys: 1, b.Id.StoreId);
            await RoundsAsync(registry, 1);
            await registry.AddToInSyncAsync(_nodes.View.Epoch, _nodes["a"].Id, b.Id, sequence: 0);
            await RoundsAsync(registry, 1);
            Assert.True(_nodes.View.OtherInSync);
        }
    }

    [Fact]
    public async Task A_repeated_request_shares_the_slow_write_of_its_view()
    {
        MasterRegistry registry = Begin(Grace);
        FakeNode a = _nodes.Add("a");
        FakeNode b = _nodes.Add("b");
        _nodes.Store(a, b, inSync: false);
        var mayEnd = new TaskCompletionSource();
        int writes = 0;
        _nodes.BeforeWrite = () =>
        {
            Interlocked.Increment(ref writes);
            return mayEnd.Task;
        };

        Task<MasterView?> first = registry.AddToInSyncAsync(5, a.Id, b.Id, sequence: 0);
        Task<MasterView?> repeated = registry.AddToInSyncAsync(5, a.Id, b.Id, sequence: 0);
        mayEnd.SetResult();

        Assert.All(await Task.WhenAll(first, repeated), static view => Assert.True(view!.OtherInSync));
        Assert.Equal(1, writes);
    }

    [Fact]
    public async Task A_write_that_hangs_delays_no_other_view()
    {
        MasterRegistry registry = Begin(Grace);
        FakeNode a = _nodes.Add("a");
        FakeNode b = _nodes.Add("b");
        _nodes.Store(a, b, inSync: false);
        var hasBegun = new TaskCompletionSource();
        var mayEnd = new TaskCompletionSource();
        _nodes.BeforeWrite = () => hasBegun.TrySetResult() ? mayEnd.Task : Task.CompletedTask;
        Task adding = registry.AddToInSyncAsync(5, a.Id, b.Id, sequence: 0);
        await hasBegun.Task;

        MasterView? view = await registry.RemoveFromInSyncAsync(5, a.Id).WaitAsync(Eventually.Timeout);

        Assert.Null(view!.Other);
        mayEnd.SetResult();
        await adding;
    }

    [Fact]
    public async Task A_master_must_hold_the_log_to_become_in_sync_or_primary()
    {
        MasterRegistry registry = Begin(Grace);
        FakeNode a = _nodes.Add("a", keys: 7);
        FakeNode b = _nodes.Add("b", keys: 5);
        _nodes.Store(a, b, inSync: false);
        Assert.False((await registry.AddToInSyncAsync(5, a.Id, b.Id, sequence: 6))!.OtherInSync);
        Assert.True((await registry.AddToInSyncAsync(5, a.Id, b.Id, sequence: 5))!.OtherInSync);
        Assert.Equal(a.Id, (await registry.HandOverAsync(6, a.Id, sequence: 6))!.Primary);
        Assert.Equal(b.Id, (await registry.HandOverAsync(6, a.Id, sequence: 5))!.Primary);
    }

    [Fact]
    public async Task A_restart_grace_ends_after_its_time_without_another_learner()
    {
        MasterRegistry registry = Pair(Grace);
        _nodes.Remove("c");
        await LeaveAsync(registry, _nodes["b"]);
        await RoundsAsync(registry, 65);
        Assert.Equal((null, null), (_nodes.View!.RestartGrace, _nodes.View.Other));
    }

    [Fact]
    public async Task Maintenance_of_one_master_keeps_the_restart_grace_of_the_other()
    {
        MasterRegistry registry = Pair(Grace);
        await LeaveAsync(registry, _nodes["b"]);
        await registry.StartMaintenanceAsync("a", TimeSpan.FromSeconds(60));
        Assert.Equal("b", _nodes.View!.RestartGrace?.Name);
        await registry.StartMaintenanceAsync("a", TimeSpan.Zero);
        MasterView view = _nodes.View;
        Assert.Equal(("b", null), (view.RestartGrace?.Name, view.Maintenance));

        Assert.True((await registry.StartMaintenanceAsync("a", TimeSpan.Zero)).IsDone);
        Assert.Equal(view, _nodes.View);
    }

    [Theory]
    [InlineData("steps down")]
    [InlineData("min in sync")]
    [InlineData("other leaves")]
    [InlineData("floor")]
    [InlineData("other store")]
    public async Task No_restart_grace_if_the_other_master_cannot_continue_alone(string why)
    {
        MasterRegistry registry = Pair(Grace, minInSync: why == "min in sync" ? 2 : 1);
        FakeNode b = _nodes["b"];
        _nodes["a"].IsLeaving = why == "other leaves";
        await LeaveAsync(registry, b, stops: why != "steps down");
        if (why == "floor")
        {
            _nodes["a"].Floor = 2; // what it held was up to 1
        }
        else if (why == "other store")
        {
            _nodes.Add("b");
        }

        await RoundsAsync(registry, 5);
        Assert.NotNull(_nodes.View!.Other);
        Assert.Null(_nodes.View.RestartGrace);
    }

    [Fact]
    public async Task A_maintenance_sets_the_time_of_the_restart_grace()
    {
        MasterRegistry registry = Pair(TimeSpan.Zero);
        RoleResult reply = await registry.StartMaintenanceAsync("b", TimeSpan.FromMinutes(10));
        Assert.True(reply.IsDone);
        await RoundsAsync(registry, 10);

        await LeaveAsync(registry, _nodes["b"]);
        Assert.InRange(_nodes.View!.RestartGrace!.Duration, TimeSpan.FromMinutes(9.9), TimeSpan.FromMinutes(10));

        // The master does not return.
        Assert.True((await registry.StartMaintenanceAsync("b", TimeSpan.Zero)).IsDone);
        await RoundsAsync(registry, 2);
        Assert.Equal(_nodes["c"].Id, _nodes.View.Other);
        Assert.Null(_nodes.View.Maintenance);
    }

    [Fact]
    public async Task Both_masters_may_be_in_maintenance_until_it_ends()
    {
        MasterRegistry registry = Pair(TimeSpan.Zero);
        await registry.StartMaintenanceAsync("a", TimeSpan.FromSeconds(10));
        await registry.StartMaintenanceAsync("b", TimeSpan.FromSeconds(60));
        Assert.Equal(2, Maintenance.All(_nodes.View!.Maintenance).Count());

        await RoundsAsync(registry, 25);
        Assert.Equal(
            [_nodes["b"].Id.StoreId],
            Maintenance.All(_nodes.View.Maintenance).Select(static one => one.StoreId)
        );
        await RoundsAsync(registry, 100);
        Assert.Null(_nodes.View.Maintenance);
    }

    [Theory]
    [InlineData("c", RefusalCode.NotAllowed)]
    [InlineData("typo", RefusalCode.UnknownNode)]
    public async Task Only_a_master_can_be_in_maintenance(string node, RefusalCode outcome)
    {
        MasterRegistry registry = Pair(TimeSpan.Zero);
        MasterView view = _nodes.View!;
        Assert.Equal(outcome, (await registry.StartMaintenanceAsync(node, TimeSpan.FromSeconds(1))).Refusal?.Code);
        Assert.Equal(view, _nodes.View);
    }

    [Fact]
    public async Task The_end_of_a_maintenance_is_done_already_if_the_node_is_no_master()
    {
        MasterRegistry registry = Pair(TimeSpan.Zero);
        MasterView view = _nodes.View!;

        Assert.True((await registry.StartMaintenanceAsync("c", TimeSpan.Zero)).IsDone);
        RoleResult mistyped = await registry.StartMaintenanceAsync("typo", TimeSpan.Zero);

        Assert.Equal(RefusalCode.UnknownNode, mistyped.Refusal?.Code);
        Assert.Equal(view, _nodes.View);
    }

    [Fact]
    public async Task A_maintenance_can_be_ended_while_the_returned_master_syncs()
    {
        MasterRegistry registry = Pair(TimeSpan.Zero);
        FakeNode b = _nodes["b"];
        await registry.StartMaintenanceAsync("b", TimeSpan.FromMinutes(10));
        await LeaveAsync(registry, b);
        _nodes.Add("b", keys: 1, b.Id.StoreId);
        await RoundsAsync(registry, 1);

        Assert.True((await registry.StartMaintenanceAsync("b", TimeSpan.Zero)).IsDone);

        Assert.Null(_nodes.View!.Maintenance);
    }

    [Fact]
    public async Task An_event_rounds_the_time_of_a_restart_grace()
    {
        Pair(TimeSpan.Zero);
        List<EventDraft> events = [];
        var recorder = new EventRecorder("a", events.Add);
        var log = NullLogger<MasterRegistry>.Instance;
        var registry = new MasterRegistry(_nodes, _nodes, _time, new Random(1), log, events: recorder);
        await registry.StartMaintenanceAsync("b", TimeSpan.FromMinutes(10));
        await RoundsAsync(registry, 2);

        await LeaveAsync(registry, _nodes["b"]);

        Assert.Contains("b stops, for at most 10 min", events.Select(static draft => draft.Detail));
    }

    [Fact]
    public async Task A_returned_master_replaces_a_learner_in_full_sync()
    {
        MasterRegistry registry = LearnerAndReturned(out FakeNode learner, out FakeNode back);
        await RoundsAsync(registry, 3);
        Assert.Equal(learner.Id, _nodes.View!.Other); // it may need only changes itself

        learner.SyncsFully = true;
        await RoundsAsync(registry, 1);
        Assert.Equal(back.Id, _nodes.View.Other);

        // The primary requests a full sync nevertheless, so the node is dropped.
        back.SyncsFully = true;
        back.SyncsFrom = LogPosition.Zero;
        await RoundsAsync(registry, 1);
        Assert.Equal(learner.Id, _nodes.View.Other);
        await RoundsAsync(registry, 15);
        Assert.Equal(learner.Id, _nodes.View.Other);
    }

    [Theory]
    [InlineData("streams")]
    [InlineData("floor")]
    [InlineData("timeline")]
    [InlineData("leaves")]
    [InlineData("stepped down")]
    public async Task A_returned_master_does_not_replace_a_learner_without_need(string why)
    {
        MasterRegistry registry = LearnerAndReturned(out FakeNode learner, out FakeNode back);
        learner.SyncsFully = true;
        learner.IsStreaming = why == "streams";
        _nodes["a"].Floor = why == "floor" ? 6 : 5;
        back.Timeline = why == "timeline" ? Guid.NewGuid() : back.Timeline;
        back.IsLeaving = why == "leaves";
        back.HasSteppedDown = why == "stepped down";

        await RoundsAsync(registry, 5);

        Assert.Equal(learner.Id, _nodes.View!.Other);
    }

    private MasterRegistry LearnerAndReturned(out FakeNode learner, out FakeNode back)
    {
        _nodes.Add("a", keys: 9);
        learner = _nodes.Add("l", keys: 2);
        back = _nodes.Add("back", keys: 1);
        MasterView view = _nodes.Store(_nodes["a"], learner, inSync: false);
        (back.Timeline, back.SyncsFrom) = (view.Timeline, new LogPosition(1, 5));
        back.Reached = [view.Primary];
        return Begin();
    }

    [Fact]
    public async Task No_maintenance_begins_if_writes_need_two_masters()
    {
        MasterRegistry registry = Pair(Grace, minInSync: 2);
        RoleResult reply = await registry.StartMaintenanceAsync("b", TimeSpan.FromMinutes(10));
        Assert.Equal(RefusalCode.NotAllowed, reply.Refusal?.Code);
        Assert.Contains("Masters:MinInSync=2", reply.Refusal?.Text, StringComparison.Ordinal);
        Assert.True((await registry.StartMaintenanceAsync("b", TimeSpan.Zero)).IsDone);
    }

    private MasterRegistry Pair(TimeSpan grace, int minInSync = 1)
    {
        _nodes.Add("a", keys: 1);
        _nodes.Add("b", keys: 1);
        _nodes.Add("c");
        _nodes.Store(_nodes["a"], _nodes["b"], inSync: true);
        return Begin(grace, minInSync);
    }

    private async Task LeaveAsync(MasterRegistry registry, FakeNode node, bool stops = true)
    {
        await registry.LeaveAsync(_nodes.View!.Epoch, node.Id, stops);
        _nodes.Remove(node.Id.Name);
    }

    private async Task RoundsAsync(MasterRegistry registry, int rounds)
    {
        for (int i = 0; i < rounds; i++)
        {
            _time.Advance(MasterRegistry.TickPeriod);
            foreach (FakeNode node in _nodes.All)
            {
                node.PagesTaken++;
            }

            await registry.TickAsync();
        }
    }
}
