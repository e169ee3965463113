using Diststore.Cluster.Replication;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Scenarios;

/// <summary>
/// Scenarios in which masters hang or are slow. The programs at the gateway must see nothing but a pause. All times
/// are virtual.
/// </summary>
internal sealed class SickMasters
{
    private static readonly TimeSpan Second = TimeSpan.FromSeconds(1);

    private readonly SimCluster _cluster;
    private readonly Pump _pump;
    private readonly SimPrograms _programs;
    private readonly SimNode _primary;
    private readonly SimNode _secondary;
    private readonly SimNode _cache;
    private readonly MasterView _view;

    private SickMasters(int seed)
    {
        var options = new SimOptions
        {
            UsesVoters = true,
            Registries = 1,
            HasLargeCommands = true,
        };
        _cluster = FailoverScenarios.StartCluster(seed, options);
        _pump = _cluster.Gateway.Pump;
        _programs = new SimPrograms(_pump) { AllowsNoFailure = true };
        _cluster.Gateway.Start();
        _cluster.RunFor(Second * (2 + _pump.Random.NextDouble()));
        _view = _cluster.RequireTwoMasters();
        _primary = _cluster.Masters[0];
        _secondary = _cluster.Masters[1];
        _cache = _cluster.Nodes.Except(_cluster.Masters).First();
        _secondary.CommandThread.HasLongDelays = false;
        _primary.CommandThread.HasLongDelays = false;
    }

    /// <summary>The scenarios, by name.</summary>
    public static Dictionary<string, Action<SickMasters>> All { get; } =
        new()
        {
            [nameof(FrozenPrimary)] = static run => run.FrozenPrimary(),
            [nameof(FrozenSecondary)] = static run => run.FrozenSecondary(),
            [nameof(HungDisk)] = static run => run.HungDisk(),
            [nameof(HungReads)] = static run => run.HungReads(),
            [nameof(HungDiskInLargeBatch)] = static run => run.HungDiskInLargeBatch(),
            [nameof(FreezeAfterLargeBatch)] = static run => run.FreezeAfterLargeBatch(),
            [nameof(SlowScan)] = static run => run.SlowScan(),
            [nameof(AllDisksHang)] = static run => run.AllDisksHang(),
            [nameof(PrimaryDiskStaysHung)] = static run => run.PrimaryDiskStaysHung(),
            [nameof(HungPrimaryDropsSecondary)] = static run => run.HungPrimaryDropsSecondary(),
            [nameof(EquallySlowDisks)] = static run => run.EquallySlowDisks(),
            [nameof(PrimaryDiesOnSlowDisks)] = static run => run.PrimaryDiesOnSlowDisks(),
            [nameof(PingsAtSlowDisk)] = static run => run.PingsAtSlowDisk(),
            [nameof(ShortStalls)] = static run => run.ShortStalls(),
            [nameof(RepeatedStalls)] = static run => run.RepeatedStalls(),
            [nameof(SharedPause)] = static run => run.SharedPause(),
            [nameof(PausedRegistry)] = static run => run.PausedRegistry(),
            [nameof(StallOfNewPrimary)] = static run => run.StallOfNewPrimary(),
            [nameof(BriefCutAtRegistry)] = static run => run.BriefCutAtRegistry(),
            [nameof(CutBetweenMasters)] = static run => run.CutBetweenMasters(),
            [nameof(FloodAfterTakeover)] = static run => run.FloodAfterTakeover(),
        };

    public static void Run(string scenario, int seed) => All[scenario](new SickMasters(seed));

    // Another frozen node must not delay the failover.
    private void FrozenPrimary()
    {
        _primary.Scheduler.Pause();
        _cluster.Nodes.Except(_cluster.Masters).Last().Scheduler.Pause();
        TimeSpan? repliedAt = null;
        _cache.Scheduler.Post(async () =>
        {
            await ClientAt(_cache).SendAsync("INCR count");
            repliedAt = _pump.Elapsed;
        });

        Await("the failover", 1.2 * Second, () => _secondary.Node!.Role == NodeRole.Primary);
        Await("the waiting write", 0.24 * Second, () => repliedAt is not null);
        RequireReply(_cache, "PUBLISH news hello", 0.5 * Second);
    }

    private void FrozenSecondary()
    {
        _secondary.Scheduler.Pause();
        _cluster.RunFor(ReadLease.Duration);
        RequireReply(_primary, "GET key", 0.9 * Second);
    }

    private void HungDisk()
    {
        StartPrograms();
        SimNode sick = _pump.Pick(_cluster.Masters);
        sick.Drive.Slowness = TimeSpan.MaxValue;
        AwaitRemoval(sick, 2 * Second);
        RequireWarning(sick, "hangs in writes");
        CheckPrograms();
    }

    private void HungReads()
    {
        StartPrograms();
        _primary.Drive.HangsInReads = true;
        _primary.Scheduler.Post(() => _primary.Node!.Calls.Peer.ReadVersionsAsync([new KeyVersion("key", default)]));
        AwaitRemoval(_primary, 4 * Second);
        RequireWarning(_primary, "hangs in reads");
        CheckPrograms();
        _pump.Require(!_cluster.Masters.Contains(_primary), "a node whose reads hang is a master again");
    }

    // The disks are compared when the grace period has ended, and not before.
    private void HungDiskInLargeBatch()
    {
        _secondary.Drive.Slowness = TimeSpan.MaxValue;
        SendLargeBatch(megabytes: 40);
        RequireSameView(9 * Second);
        AwaitRemoval(_secondary, 4 * Second);
    }

    // The grace period of the remaining master lasts longer than its work.
    private void FreezeAfterLargeBatch()
    {
        SendLargeBatch(megabytes: 13);
        Await("the large batch", 10 * Second, () => _secondary.Disk.State.Entries > 1);
        _primary.Scheduler.Pause();
        AwaitRemoval(_primary, 2.2 * Second);
    }

    private void SlowScan()
    {
        _primary.Drive.HangsInListings = true;
        _primary.Scheduler.Post(() =>
            _primary.Node!.Calls.Primary.ListAsync(new ListQuery(Prefix: "", After: null, Limit: 1))
        );
        RequireSameView(8 * Second);
        AwaitRemoval(_primary, 4 * Second);
    }

    private void AllDisksHang()
    {
        StartPrograms();
        _cluster.SetSlownessOfAllDisks(TimeSpan.MaxValue);
        _cluster.RunFor(4 * Second);
        _cluster.SetSlownessOfAllDisks(TimeSpan.Zero);
        CheckPrograms();
        RequireSameView(Second);
    }

    private void PrimaryDiskStaysHung()
    {
        StartPrograms();
        _cluster.SetSlownessOfAllDisks(TimeSpan.MaxValue);
        _cluster.RunFor(4 * Second);
        _cluster.SetSlownessOfAllDisks(TimeSpan.Zero);
        _primary.Drive.Slowness = TimeSpan.MaxValue;
        AwaitRemoval(_primary, 3 * Second);
        CheckPrograms();
    }

    // The primary's request, as after a failed call.
    private void HungPrimaryDropsSecondary()
    {
        _primary.Drive.Slowness = TimeSpan.MaxValue;
        var registry = new SimRegistryProxy(_cluster.Network, _primary, _cluster.Registries[0].Name);
        _primary.Scheduler.Post(() => registry.RemoveFromInSyncAsync(_view.Epoch, _view.Primary));
        AwaitRemoval(_primary, 3 * Second);
    }

    // Some seeds have fsyncs that take longer than the reply timeout.
    private void EquallySlowDisks()
    {
        _cluster.Clients.Start(0);
        _cluster.SetSlownessOfAllDisks(Second * _pump.Pick([0.4, 0.9, 1.5, 2.5]));
        RequireSameView(20 * Second);
    }

    private void PrimaryDiesOnSlowDisks()
    {
        _cluster.SetSlownessOfAllDisks(Second * _pump.Pick([0.4, 0.6]));

        // A node allows for slow disks only after a ping has reported a slow fsync. One check of the registry can time
        // out before that, and its result stands until the next one has ended.
        TimeSpan adaptedAt = _pump.Elapsed + (6 * Second);
        while (_pump.Elapsed < adaptedAt + (10 * Second))
        {
            RequireReply(_cache, "INCR count", 4 * Second);
            _pump.Require(
                _pump.Elapsed < adaptedAt || _cache.Node!.Availability.IsRegistryReachable,
                "a slow registry counts as failed"
            );
        }

        _cluster.Kill(_primary, backAfter: 60 * Second);
        RequireReply(_cache, "INCR count", 10 * Second);
        Await("a second master", 30 * Second, () => _cluster.Storage.View!.OtherInSync);
    }

    // Each batch is late and starts a comparison, whose pings must not need fsyncs of their own.
    private void PingsAtSlowDisk()
    {
        _secondary.Drive.Slowness = 0.4 * Second;
        int writes = 0;
        _primary.Scheduler.Post(async () =>
        {
            while ((await _primary.Node!.WriteAsync(new Write("key", [1]))).IsAcknowledged)
            {
                writes++;
            }
        });

        RequireSameView(10 * Second);
        _pump.Require(writes >= 19, $"only {writes} of 25 fsyncs were for writes");
    }

    private void ShortStalls()
    {
        _cluster.Clients.Start(0);
        for (int i = 0; i < 3; i++)
        {
            Pause(0.4 * Second, _pump.Pick(_cluster.Masters));
            RequireSameView(Second * (4 + _pump.Random.NextDouble()));
        }
    }

    // The process gets little CPU time, and once too little to answer.
    private void RepeatedStalls()
    {
        SimNode starved = _pump.Pick(_cluster.Masters);
        for (int i = 0; i < 8; i++)
        {
            Pause(0.4 * Second, starved);
            _cluster.RunFor(0.05 * Second);
        }

        Pause(Second, starved);
        RequireSameView(Second);
    }

    // One master resumes a little before the other.
    private void SharedPause()
    {
        Pause(Second * (2 + (12 * _pump.Random.NextDouble())), _primary, _secondary);
        Pause(0.3 * Second, _pump.Pick(_cluster.Masters));
        RequireSameView(3 * Second);
    }

    // The whole machine stands still during a comparison, and the registry resumes first.
    private void PausedRegistry()
    {
        _primary.Scheduler.Pause();
        _cluster.RunFor(0.4 * Second);
        Pause(2 * Second, _secondary, _cluster.Registries[0]);
        Pause(0.05 * Second, _primary);
        RequireSameView(3 * Second);
    }

    private void StallOfNewPrimary()
    {
        _cluster.Call(_primary, static node => node.Admin.StepDownAsync(null));
        _cluster.RunFor(Second);
        MasterView view = _cluster.RequireTwoMasters();
        Pause(0.85 * Second, _secondary);
        _cluster.RunFor(2 * Second);
        _pump.Require(_cluster.Storage.View == view, "a new primary was replaced after a short stall");
    }

    // As if the registry's machine lost packets.
    private void BriefCutAtRegistry()
    {
        _cluster.Network.Separate(_cluster.Registries[0].Name, [_pump.Pick(_cluster.Masters).Name]);
        _cluster.RunFor(1.6 * Second);
        _cluster.Network.HealLinks();
        RequireSameView(3 * Second);
    }

    private void CutBetweenMasters()
    {
        StartPrograms();
        _cluster.Network.Separate(_primary.Name, [_secondary.Name]);
        AwaitRemoval(_secondary, 3.5 * Second);
        CheckPrograms();
    }

    // A publisher sends more than the backlog holds, while a session has not found the new primary yet.
    private void FloodAfterTakeover()
    {
        var poll = new MessageRequest(MessageRequestKind.Poll, RandomIds.Create(_pump.Random), IsUrgent: true);
        MessageReply position = _cluster.Call(_cache, node => node.CallBrokerAsync(poll)).Value!;
        poll = poll with { Timeline = position.Timeline, Position = position.Position };
        _primary.Scheduler.Pause();
        Await("the failover", 2 * Second, () => _secondary.Node!.Role == NodeRole.Primary);
        string publish = $"PUBLISH news {new string('x', 1_000_000)}";
        _secondary.Scheduler.Post(async () =>
        {
            SimClient publisher = ClientAt(_secondary);
            for (int i = 0; i < 40; i++)
            {
                await publisher.SendAsync(publish);
            }
        });

        _cluster.RunFor(0.85 * Second);
        _cluster.Call(_cache, node => node.CallBrokerAsync(poll));
        _cluster.RunFor(0.3 * Second);
        RequireReply(_cache, "INCR count", Second);
        _pump.Require(!_cluster.Call(_cache, node => node.CallBrokerAsync(poll)).IsRefused, "messages were lost");
    }

    private SimClient ClientAt(SimNode node) =>
        new(SimRedisClients.ServicesOn(node.Node!, node.Clock, _pump, SimRedisClients.UsualTimes));

    // Its grace period is one second for each 4 MiB.
    private void SendLargeBatch(int megabytes)
    {
        string[] sets = [.. Enumerable.Range(0, megabytes).Select(static i => $"SETRANGE large-{i} 1000000 x")];
        _primary.Scheduler.Post(() => ClientAt(_primary).SendAsync(["MULTI", .. sets, "EXEC"]));
    }

    private void StartPrograms()
    {
        _programs.Start(_cluster.Gateway.Store!, _cluster.Gateway.Scheduler, _cluster.Gateway.Clock);
        _cluster.RunFor(Second);
    }

    private void CheckPrograms()
    {
        _cluster.RunFor(5 * Second);
        _programs.RequireRepliesSince(_pump.Now - Second.Ticks);
        _programs.IsStopped = true;
        _cluster.RunFor(2 * Second);
        _programs.Check();
    }

    private void Pause(TimeSpan time, params SimHost[] hosts)
    {
        Array.ForEach(hosts, static host => host.Scheduler.Pause());
        _cluster.RunFor(time);
        Array.ForEach(hosts, static host => host.Scheduler.Resume());
    }

    private void Await(string what, TimeSpan limit, Func<bool> hasHappened)
    {
        TimeSpan deadline = _pump.Elapsed + limit;
        while (!hasHappened())
        {
            _pump.Require(_pump.Elapsed < deadline, $"{what} takes more than {limit}; {_cluster.Storage.View}");
            _cluster.RunFor(Second / 100);
        }
    }

    private void AwaitRemoval(SimNode sick, TimeSpan limit) =>
        Await($"the removal of {sick.Name}", limit, () => !_cluster.Masters.Contains(sick));

    private void RequireReply(SimNode node, string command, TimeSpan limit)
    {
        string[]? replies = null;
        node.Scheduler.Post(async () => replies = await ClientAt(node).SendAsync(command));
        Await(command, limit, () => replies is not null);
        _pump.Require(!replies![0].StartsWith('-'), $"{command} has got {replies[0]}");
    }

    private void RequireSameView(TimeSpan time)
    {
        _cluster.RunFor(time);
        _pump.Require(_cluster.Storage.View == _view, $"a false alarm has led to {_cluster.Storage.View}");
    }

    private void RequireWarning(SimNode node, string text)
    {
        PingReply reply = _cluster.Call(node.Name, () => node.Node!.Calls.Peer.PingAsync(write: false));
        string warnings = string.Join("; ", reply.Details.Warnings ?? []);
        _pump.Require(warnings.Contains(text, StringComparison.Ordinal), $"{node.Name} warns only of '{warnings}'");
    }
}
