using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>
/// Operator actions and rare failures, step by step: hand-overs, forced elections, lost views, conflicting timelines.
/// </summary>
public sealed class ScenarioTests
{
    private static readonly TimeSpan SettlingTime = TimeSpan.FromSeconds(10);

    private readonly List<string> _logged = [];
    private readonly SimCluster _cluster;

    // The voters have hosts of their own here, so a single node can be left. Some scenarios need its writes.
    public ScenarioTests() =>
        _cluster = new SimCluster(seed: 5, new SimOptions { OnLogged = _logged.Add, AllowsOneDisk = true });

    [Fact]
    public void A_primary_that_steps_down_swaps_roles_with_the_other_master()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        MasterView before = View;

        Assert.True(Call(AnyNode, node => node.Admin.StepDownAsync(before.Primary.Name)).IsDone);

        Assert.Equal(
            (before.Epoch + 1, before.Other!, before.Primary, true),
            (View.Epoch, View.Primary, View.Other!, View.OtherInSync)
        );
        Put("key", 2);
        Assert.Equal(2, Get("key"));
        Assert.Equal(
            RefusalCode.NotAllowed,
            Call(AnyNode, node => node.Admin.StepDownAsync(NonMaster().Name)).Refusal?.Code
        );
        Assert.Equal(RefusalCode.UnknownNode, Call(AnyNode, node => node.Admin.StepDownAsync("unknown")).Refusal?.Code);
    }

    [Fact]
    public void A_primary_is_busy_while_its_successor_syncs_and_refuses_to_step_down_without_one()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        _cluster.SetSlownessOfAllDisks(TimeSpan.FromMilliseconds(200));
        Assert.True(Call(_cluster.Masters[1], static node => node.Admin.StepDownAsync(null)).IsDone);
        _cluster.RunFor(TimeSpan.FromMilliseconds(250)); // the primary stores the new view
        Assert.Equal(NodeRole.Learner, View.RoleOf(View.Other!));
        Assert.Equal(RefusalCode.Busy, StepDown().Refusal?.Code);

        _cluster.RunFor(SettlingTime);
        Kill(_cluster.Nodes.Except([_cluster.Masters[0]]));
        _cluster.RunFor(3 * SettlingTime);
        Assert.Equal(RefusalCode.NotAllowed, StepDown().Refusal?.Code);

        RoleResult StepDown() => Call(_cluster.Masters[0], static node => node.Admin.StepDownAsync(null));
    }

    [Fact]
    public void If_both_masters_step_down_at_once_only_the_one_that_loses_its_role_succeeds()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        (SimNode primary, SimNode secondary) = (_cluster.Masters[0], _cluster.Masters[1]);

        (bool isFirstDone, bool isSecondDone) = Call(primary, async node =>
        {
            Task<RoleResult> first = node.Calls.Admin.StepDownAsync();
            Task<RoleResult> second = secondary.Node!.Calls.Admin.StepDownAsync();
            return ((await first).IsDone, (await second).IsDone);
        });

        string primaryNow = View.Primary.Name;
        NodeRole roleNow = View.RoleOf(secondary.Name);
        Assert.True(
            isFirstDone == (primaryNow != primary.Name),
            $"the step-down of {primary.Name} returned {isFirstDone}, but the primary is {primaryNow}"
        );
        Assert.True(
            isSecondDone == (roleNow == NodeRole.Cache),
            $"the step-down of {secondary.Name} returned {isSecondDone}, but its role is {roleNow}"
        );
        Assert.True(isFirstDone || isSecondDone, "neither master stepped down");
    }

    [Fact]
    public void An_unresponsive_node_is_reported_differently_from_an_unknown_one()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        SimNode paused = _cluster.Nodes.Last(static node => node.IsResponsive);
        paused.Scheduler.Pause();

        Assert.Equal(
            ReadOutcome.Unavailable,
            Call(AnyNode, node => node.NamedNodeEntries.GetLocalAsync(paused.Name, "key")).Outcome
        );
        Assert.Equal(
            WriteOutcome.Unknown,
            Call(AnyNode, node => node.NamedNodeEntries.PutLocalAsync(paused.Name, "key", [1], null)).Outcome
        );
        Assert.Equal(
            WriteOutcome.Unknown,
            Call(AnyNode, node => node.NamedNodeEntries.DeleteLocalAsync(paused.Name, "key")).Outcome
        );
        Assert.Equal(
            RefusalCode.Unavailable,
            Call(AnyNode, node => node.NamedNodeEntries.GetKeysAsync(paused.Name, null)).Refusal?.Code
        );
        Assert.NotNull(Call(AnyNode, node => node.Admin.StepDownAsync(paused.Name)).Doubt);
        Assert.Null(Call(AnyNode, node => node.Admin.ReadBackupAsync(paused.Name, Guid.Empty)).Bytes);

        Assert.Equal(
            ReadOutcome.UnknownNode,
            Call(AnyNode, node => node.NamedNodeEntries.GetLocalAsync("unknown", "key")).Outcome
        );
        Assert.Equal(
            WriteOutcome.UnknownNode,
            Call(AnyNode, node => node.NamedNodeEntries.PutLocalAsync("unknown", "key", [1], null)).Outcome
        );
        Assert.Equal(
            RefusalCode.UnknownNode,
            Call(AnyNode, node => node.NamedNodeEntries.GetKeysAsync("unknown", null)).Refusal?.Code
        );
    }

    [Fact]
    public void An_attempt_at_a_primary_that_hangs_ends_with_the_failover()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        (SimNode writer, SimNode primary) = (NonMaster(), _cluster.Masters[0]);
        TimeSpan replacedAt = default;
        _cluster.Storage.ViewStored += _ => replacedAt = replacedAt == default ? _cluster.Elapsed : replacedAt;
        primary.Scheduler.Pause();

        WriteResult result = Call(writer, static node => node.WriteAsync(new Write("key", [2, 0, 0, 0])));

        Assert.Equal(WriteOutcome.Unknown, result.Outcome);
        Assert.InRange(_cluster.Elapsed - replacedAt, TimeSpan.Zero, TimeSpan.FromSeconds(0.6)); // virtual time
    }

    [Fact]
    public void A_master_that_is_cut_off_is_not_in_maintenance()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        (SimNode observer, SimNode secondary) = (NonMaster(), _cluster.Masters[1]);
        Assert.True(
            Call(observer, node => node.Admin.StartMaintenanceAsync(secondary.Name, TimeSpan.FromMinutes(10))).IsDone
        );
        _cluster.RunFor(SettlingTime);
        _cluster.Network.Separate(observer.Name, [secondary.Name]);

        MissingMaster missing = Assert.Single(
            Call(observer, static node => node.Admin.GetStatusAsync()).Masters!.Missing
        );

        Assert.Equal((secondary.Name, false), (missing.Name, missing.IsInMaintenance));
    }

    [Fact]
    public void A_stopping_primary_leaves_the_in_sync_set_first()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        SimNode stopping = _cluster.GetNode(View.Primary.Name);
        Call(stopping, async node =>
        {
            await node.StopAsync();
            return true;
        });

        Assert.DoesNotContain(View.InSyncSet, master => master.Name == stopping.Name);
        Kill(stopping);
        Put("key", 2);
        _cluster.RunFor(SettlingTime);
        Assert.True(View.OtherInSync, $"{View}");
    }

    [Fact]
    public void Nodes_that_stop_together_do_not_wait_for_each_other()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        MasterView before = View;
        Task[] stops = [.. _cluster.Nodes.Select(static node => node.Node!.StopAsync())];
        _cluster.RunFor(TimeSpan.FromSeconds(3));

        Assert.All(stops, static stop => Assert.True(stop.IsCompletedSuccessfully, $"{stop.Status}"));
        Assert.True(View.Epoch <= before.Epoch + 2, $"{before} -> {View}");
    }

    [Fact]
    public void A_node_that_stops_does_not_wait_long_for_silent_ones()
    {
        Put("key", 1);
        SimNode last = _cluster.Masters[0];
        Array.ForEach([.. _cluster.Nodes.Except([last])], static node => node.Scheduler.Pause());
        Task stop = last.Node!.StopAsync();
        _cluster.RunFor(TimeSpan.FromSeconds(6));
        Assert.True(stop.IsCompletedSuccessfully, $"{stop.Status}");
    }

    [Fact]
    public void A_forced_election_requires_that_no_master_is_left_and_data_loss_is_accepted()
    {
        Put("lost", 1);
        _cluster.RunFor(SettlingTime);
        SimNode third = NonMaster();
        RoleResult refused = Call(third, node => node.Admin.ForceElectionAsync(third.Name, acceptsDataLoss: true));
        Assert.Equal(RefusalCode.NotAllowed, refused.Refusal?.Code);

        SimNode[] masters = _cluster.Masters;
        Kill(masters);
        _cluster.RunFor(SettlingTime);
        Assert.Equal(WriteOutcome.Unavailable, Write("kept", 2).Outcome);
        Assert.Equal(
            RefusalCode.UnknownNode,
            Call(third, node => node.Admin.ForceElectionAsync("unknown", acceptsDataLoss: true)).Refusal?.Code
        );
        refused = Call(third, node => node.Admin.ForceElectionAsync(third.Name, acceptsDataLoss: false));
        Assert.Equal(RefusalCode.NotAllowed, refused.Refusal?.Code);
        Assert.Contains($"{third.Name} holds", refused.Refusal?.Text, StringComparison.Ordinal);

        MasterView before = View;
        Assert.True(Call(third, node => node.Admin.ForceElectionAsync(third.Name, acceptsDataLoss: true)).IsDone);
        Assert.True(
            View.IsForced && View.Timeline != before.Timeline && View.Primary.Name == third.Name,
            $"{before} -> {View}"
        );
        _cluster.RunFor(TimeSpan.FromSeconds(1));
        Put("kept", 3);
        Assert.Null(Get("lost"));

        // The former masters discard the abandoned timeline and sync in full.
        Array.ForEach(masters, _cluster.StartIfDown);
        _cluster.RunFor(SettlingTime);
        Array.ForEach(masters, master => Assert.Null(Get("lost", master)));
        Assert.True(View.OtherInSync && !View.IsSplitBrain, $"{View}");
        Array.ForEach(masters, master => Assert.Equal(3, Get("kept", master)));
    }

    [Fact]
    public void A_watcher_that_skipped_a_key_for_a_lost_change_must_list_again()
    {
        Put("first", 1);
        _cluster.RunFor(SettlingTime);
        MasterView before = View;
        (SimNode primary, SimNode secondary) = (
            _cluster.GetNode(before.Primary.Name),
            _cluster.GetNode(before.Other!.Name)
        );
        Kill(_cluster.Nodes.Except([primary, secondary]));

        Put("long", new byte[ChangesQuery.MaxBytes]);
        Put("key", 3);
        ResumeToken shown = Changes(View.Primary.Name, default).Value!.Through;
        _cluster.RunFor(SettlingTime);

        // Only the primary has the key's second value. A watcher that reads page by page has not reached it yet.
        Kill(secondary);
        _cluster.RunFor(SettlingTime);
        Put("key", 4);
        LogPosition first = Changes(primary.Name, ResumeToken.Start).Value!.Entries[0].Version;
        Reply<ChangesResult> page = Changes(primary.Name, first);
        Assert.Equal(["long"], page.Value!.Entries.Select(static entry => entry.Key));
        ResumeToken within = page.Value!.TokenAt(page.Value!.Through);

        Kill(primary);
        _cluster.StartIfDown(secondary);
        _cluster.RunFor(SettlingTime);
        Assert.True(
            Call(secondary, node => node.Admin.ForceElectionAsync(secondary.Name, acceptsDataLoss: true)).IsDone
        );
        _cluster.RunFor(SettlingTime); // it waits for the clocks of the other voters
        Assert.Equal(3, Get("key", secondary));

        Assert.Equal(RefusalCode.Gone, Changes(secondary.Name, within).Refusal?.Code);
        Assert.Null(Changes(secondary.Name, within.Position).Refusal);
        Assert.Null(Changes(secondary.Name, shown).Refusal);
    }

    [Fact, Trait("Category", "long")]
    public void A_damaged_store_is_kept_until_another_master_is_whole_after_a_later_write()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        (SimNode other, SimNode damaged) = (_cluster.Masters[0], _cluster.Masters[1]);
        Kill(_cluster.Nodes.Except([other]));
        damaged.DamageDisk(new HashSet<string>());
        _cluster.StartIfDown(damaged);
        _cluster.RunFor(TimeSpan.FromMinutes(4));
        Assert.Contains(damaged, _cluster.Masters);
        Assert.Single(damaged.QuarantinedStores);

        Put("key", 2);
        _cluster.RunFor(TimeSpan.FromMinutes(2));
        Assert.Single(damaged.QuarantinedStores);
        _ = other.Node!.Calls.Peer.ScrubAsync();
        _cluster.RunFor(TimeSpan.FromMinutes(4));
        Assert.Empty(damaged.QuarantinedStores);
    }

    [Fact, Trait("Category", "long")]
    public void A_damaged_store_with_lost_writes_is_reported_and_never_deleted()
    {
        SimNode newer = LoseWrites(restartsBefore: false);
        newer.DamageDisk(new HashSet<string>());
        _cluster.StartIfDown(newer);
        _cluster.RunFor(TimeSpan.FromMinutes(5));
        Assert.Equal(QuarantineReason.LostWrites, Assert.Single(newer.QuarantinedStores).Reason);
    }

    [Fact]
    public void A_secondary_says_that_it_drops_a_write_that_it_had_not_applied_yet()
    {
        _cluster.AllowLosses();
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        (SimNode primary, SimNode secondary) = (_cluster.Masters[0], _cluster.Masters[1]);
        int length = primary.DiskLength;
        _ = primary.Node!.WriteAsync(new Write("key", [2])).AsTask();
        for (int i = 0; i < 1000 && secondary.Disk.State.Pending.IsEmpty; i++)
        {
            _cluster.RunFor(TimeSpan.FromMilliseconds(1));
        }

        Array.ForEach([.. _cluster.Nodes], static node => node.KillProcess());
        Kill(_cluster.Nodes);
        LogPosition dropped = Assert.Single(secondary.Disk.State.Pending).Last;

        primary.RollBackDisk(length);
        Array.ForEach([.. _cluster.Nodes.Except([secondary])], _cluster.StartIfDown);
        _cluster.RunFor(SettlingTime);
        _cluster.StartIfDown(secondary);
        _cluster.RunFor(SettlingTime);
        Assert.Single(_logged, line =>
            line.Contains(
                $"{secondary.Name}: This node drops writes from {dropped} to {dropped}",
                StringComparison.Ordinal
            )
        );
    }

    /// <summary>The same epochs and sequences would make other writes look like the lost ones.</summary>
    [Fact]
    public void A_loss_is_reported_although_the_registry_has_forgotten_the_epochs_of_the_lost_writes()
    {
        SimNode newer = LoseWrites(restartsBefore: true);
        _cluster.StartIfDown(newer);
        _cluster.RunFor(3 * SettlingTime);
        Assert.Contains(_cluster.Nodes, static node =>
            node.QuarantinedStores.Any(static store => store.Reason == QuarantineReason.LostWrites)
        );
        Assert.All(_cluster.Nodes, node => Assert.Equal(Get("key"), Get("key", node)));
    }

    [Fact]
    public void A_master_that_returns_without_its_store_is_still_missing()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        SimNode third = NonMaster();
        SimNode[] masters = _cluster.Masters;
        Kill(masters);
        _cluster.RunFor(SettlingTime);
        MissingMaster[] before = Missing();
        Assert.Equal(
            masters.Select(static master => master.Name).Order(),
            before.Select(static one => one.Name).Order()
        );
        Assert.NotNull(third.Node!.Availability.Reason);

        masters[0].LoseDisk();
        _cluster.StartIfDown(masters[0]);
        _cluster.RunFor(SettlingTime);
        Assert.NotNull(third.Node!.Availability.Reason);
        Assert.Equal(before.ToHashSet(), Missing().ToHashSet());

        _cluster.StartIfDown(masters[1]);
        _cluster.RunFor(SettlingTime);
        Assert.Null(third.Node!.Availability.Reason);
        Assert.Empty(Missing());

        MissingMaster[] Missing() => Call(third, static node => node.Admin.GetStatusAsync()).Masters!.Missing;
    }

    [Fact]
    public void The_status_shows_the_keys_of_a_former_master_that_is_left_alone()
    {
        Put("one", 1);
        Put("two", 2);
        _cluster.RunFor(SettlingTime);
        SimNode former = _cluster.Masters[1];
        SimNode[] others = [.. _cluster.Nodes.Except([former])];
        Kill(former);
        _cluster.RunFor(SettlingTime);
        Put("three", 3);
        Kill(others);
        _cluster.StartIfDown(former);
        _cluster.RunFor(SettlingTime);
        Assert.NotNull(former.Node!.Availability.Reason);
        NodeStatus back = Call(former, static node => node.Admin.GetStatusAsync())
            .Nodes.Single(node => node.Name == former.Name);
        Assert.Equal((NodeRole.Cache, 2L), (back.Role, back.Keys));
    }

    [Fact, Trait("Category", "long")]
    public void The_first_view_is_reported_as_lost_only_if_it_is()
    {
        _cluster.RunFor(SettlingTime);
        Put("key", 1);
        Assert.All(_cluster.Nodes, node => Assert.False(SaysLost(node)));

        // The registry can restore the view only when both masters answer.
        _cluster.RunFor(SettlingTime);
        SimNode third = NonMaster();
        Kill(_cluster.Masters[1]);
        _cluster.Storage.Wipe();
        _cluster.RunFor(SettlingTime);
        Assert.True(SaysLost(third));

        bool SaysLost(SimNode node)
        {
            Call(node, static one => one.Admin.GetStatusAsync());
            return node.Node!.Availability.NoFailoverReason?.Contains("lost the view", StringComparison.Ordinal)
                == true;
        }
    }

    [Fact]
    public void After_the_view_is_lost_a_master_names_the_one_it_waits_for()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        SimNode[] masters = _cluster.Masters;
        Kill(_cluster.Nodes);

        _cluster.Storage.Wipe();
        _cluster.StartIfDown(masters[0]);
        _cluster.RunFor(SettlingTime);
        Assert.Equal(WriteOutcome.Unavailable, Write("key", 2).Outcome);
        Assert.Contains(masters[1].Name, masters[0].Node!.Availability.Reason, StringComparison.Ordinal);

        // The node is ready, so that a rolling start continues with the next one.
        Assert.Null(masters[0].Node!.NotReadyReason);

        _cluster.StartIfDown(masters[1]);
        _cluster.RunFor(SettlingTime);
        Assert.Null(masters[0].Node!.Availability.Reason);
        Put("key", 2);
    }

    [Fact]
    public void After_a_restart_with_an_older_view_nodes_name_the_master_that_the_registry_waits_for()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        MasterView older = View;
        (SimNode primary, SimNode secondary) = (_cluster.Masters[0], _cluster.Masters[1]);
        Kill(secondary);
        _cluster.RunFor(SettlingTime);
        Put("key", 2);
        Assert.True(
            View.OtherInSync && View.Primary.Name == primary.Name && View.Other!.Name != secondary.Name,
            $"{View}"
        );

        // The secondary of the older view is back, but it lacks the second write. No master may take over.
        Kill(_cluster.Nodes);
        _cluster.Storage.ReturnTo(older);
        SimNode[] others = [.. _cluster.Nodes.Except([primary])];
        Array.ForEach(others, _cluster.StartIfDown);
        _cluster.RunFor(SettlingTime);
        string reason = $"needs {primary.Name} to restore it";
        Assert.All(others, node => Assert.Contains(reason, node.Node!.Availability.Reason, StringComparison.Ordinal));
        Assert.Contains(reason, Write("key", 3).Detail, StringComparison.Ordinal);

        _cluster.StartIfDown(primary);
        _cluster.RunFor(SettlingTime);
        Assert.Equal(2, Get("key"));
        Put("key", 3);
    }

    [Fact]
    public void Errors_name_a_secondary_that_the_primary_has_lost()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        MasterView view = View;
        SimNode third = NonMaster();

        // Without its storage, the registry cannot remove the secondary.
        _cluster.Storage.IsDown = true;
        Kill(_cluster.Masters[1]);
        Assert.Equal(WriteOutcome.Unknown, Write("key", 2).Outcome);
        _cluster.RunFor(SettlingTime);

        string reason = third.Node!.Availability.Reason!;
        Assert.StartsWith(
            $"the primary {view.Primary.Name} has lost the secondary {view.Other!.Name}",
            reason,
            StringComparison.Ordinal
        );
        WriteResult write = Call(third, static node => node.WriteAsync(new Write("key", [3])));
        Assert.Equal((WriteOutcome.Unknown, reason), (write.Outcome, write.Detail));
        ReadResult read = Call(third, static node => node.GetAsync("key", new ReadOptions(IsStrong: true)));
        Assert.Equal((ReadOutcome.Unavailable, $"the current value is unknown: {reason}"), (read.Outcome, read.Detail));
        MultiGetResult many = Call(third, static node =>
            node.ReadManyAsync(new MultiGetRequest(["key"], new ReadOptions(IsStrong: true)))
        );
        Assert.Contains(reason, many.Read.Detail, StringComparison.Ordinal);
    }

    [Fact]
    public void A_master_in_maintenance_is_not_only_missing()
    {
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        (SimNode primary, SimNode stopped) = (_cluster.Masters[0], _cluster.Masters[1]);
        Assert.True(
            Call(primary, node => node.Admin.StartMaintenanceAsync(stopped.Name, TimeSpan.FromMinutes(10))).IsDone
        );
        Call(stopped, static async node =>
        {
            await node.StopAsync();
            return true;
        });
        Kill(stopped);
        _cluster.RunFor(SettlingTime);

        MissingMaster missing = Assert.Single(
            Call(primary, static node => node.Admin.GetStatusAsync()).Masters!.Missing
        );
        Assert.Equal((stopped.Name, true), (missing.Name, missing.IsInMaintenance));
    }

    [Fact]
    public void Masters_do_not_join_a_new_cluster_that_an_empty_node_has_started()
    {
        Put("old", 1);
        _cluster.RunFor(SettlingTime);
        SimNode[] masters = _cluster.Masters;
        Kill(_cluster.Nodes);

        // The registry's storage is lost too, and a node with an empty store starts first.
        SimNode fresh = _cluster.Nodes.Except(masters).First();
        _cluster.Storage.Wipe();
        fresh.LoseDisk();
        _cluster.StartIfDown(fresh);
        _cluster.RunFor(SettlingTime);
        Write("elects", 1);
        _cluster.RunFor(SettlingTime); // it waits for the clocks of the other voters
        Put("new", 2);

        Array.ForEach(masters, _cluster.StartIfDown);
        _cluster.RunFor(SettlingTime);
        Assert.All(masters, static master =>
            Assert.Contains("its data (1 key", master.JoinRefusal, StringComparison.Ordinal)
        );
        Assert.Equal((fresh.Name, false), (View.Primary.Name, View.IsSplitBrain));
        Assert.Equal(2, Get("new", fresh));

        // The operator keeps the old data: empty the other nodes and clear the registry.
        Kill(_cluster.Nodes);
        _cluster.Storage.Wipe();
        foreach (SimNode emptied in _cluster.Nodes.Where(node => node != masters[0]))
        {
            emptied.LoseDisk();
        }

        masters[0].StartNewCluster();
        Array.ForEach([.. _cluster.Nodes], _cluster.StartIfDown);
        _cluster.RunFor(SettlingTime);
        Assert.Equal(1, Get("old"));
        Assert.Null(Get("new"));
        _cluster.RunFor(SettlingTime);
        Assert.True(View.OtherInSync && View.Primary.Name == masters[0].Name, $"{View}");
    }

    private MasterView View => _cluster.Storage.View!;

    private SimNode AnyNode => _cluster.Nodes.First(static node => node.IsResponsive);

    private SimNode NonMaster() => _cluster.Nodes.First(node => View.RoleOf(node.Node!.Id) == NodeRole.Cache);

    // The secondary's disk and the registry's storage go back, and the cluster continues without the primary. Returns
    // that node.
    private SimNode LoseWrites(bool restartsBefore)
    {
        _cluster.AllowLosses();
        Put("key", 1);
        _cluster.RunFor(SettlingTime);
        SimNode[] masters = _cluster.Masters;
        (MasterView view, CommittedLog? committed, int length) = (
            View,
            _cluster.Storage.Committed,
            masters[1].DiskLength
        );
        Kill(_cluster.Nodes.Except(restartsBefore ? [] : masters));
        Array.ForEach(masters, _cluster.StartIfDown);
        _cluster.RunFor(SettlingTime);
        Put("key", 2);
        _cluster.RunFor(SettlingTime);

        Array.ForEach(masters, static master => master.KillProcess());
        Kill(masters);
        masters[1].RollBackDisk(length);
        _cluster.Storage.Forget(view, committed);
        Array.ForEach([.. _cluster.Nodes.Except([masters[0]])], _cluster.StartIfDown);
        _cluster.RunFor(2 * SettlingTime);
        Put("other", 1);
        Put("other", 2);
        return masters[0];
    }

    // The nodes stay down until the test starts them again.
    private void Kill(params IEnumerable<SimNode> nodes)
    {
        foreach (SimNode node in nodes)
        {
            _cluster.Kill(node, TimeSpan.FromHours(1));
        }

        // The registry runs on one of the nodes.
        foreach (
            SimRegistry registry in _cluster.Nodes.Any(static node => node.IsResponsive) ? [] : _cluster.Registries
        )
        {
            registry.Restart();
        }
    }

    private void Put(string key, int value) =>
        Assert.Contains(Write(key, value).Outcome, new[] { WriteOutcome.Created, WriteOutcome.Replaced });

    private void Put(string key, byte[] value) =>
        Assert.Contains(
            Call(AnyNode, node => node.WriteAsync(new Write(key, value))).Outcome,
            new[] { WriteOutcome.Created, WriteOutcome.Replaced }
        );

    private Reply<ChangesResult> Changes(string at, ResumeToken since) =>
        Call(_cluster.GetNode(at), node => node.ReadChangesAsync(new ChangesQuery(since, TimeSpan.Zero)));

    private WriteResult Write(string key, int value) =>
        Call(AnyNode, node => node.WriteAsync(new Write(key, BitConverter.GetBytes(value))));

    private int? Get(string key, SimNode? at = null)
    {
        ReadResult read = Call(at ?? AnyNode, node => node.GetAsync(key, new ReadOptions(IsStrong: true)));
        Assert.True(read.Outcome is ReadOutcome.Found or ReadOutcome.NotFound, $"{key}: {read}");
        return read.Entry is { } entry ? BitConverter.ToInt32(entry.Value!) : null;
    }

    private T Call<T>(SimNode node, Func<Node, ValueTask<T>> request) => _cluster.Call(node, request);

    private void Call(SimNode node, Func<Node, Task<bool>> request) =>
        _cluster.Call(node, running => new ValueTask<bool>(request(running)));
}
