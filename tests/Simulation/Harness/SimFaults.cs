using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Simulation.Harness;

/// <summary>Injects random faults, mostly into the masters and mostly right after a change of the view.</summary>
internal sealed partial class SimFaults(
    Pump pump,
    SimNetwork network,
    SimViewStorage storage,
    SimCluster cluster,
    SimOptions options
)
{
    private static readonly TimeSpan MeanInterval = TimeSpan.FromMilliseconds(700); // between two faults

    // A run loses either disks or the registry's view. The cluster may not recover from both at once.
    private readonly bool _losesDisks = pump.Random.Next(2) == 0 || options.LosesDisksOften;

    private readonly HashSet<Guid> _destroyed = []; // the ids of stores

    private TimeSpan _until;
    private TimeSpan _quietUntil;

    // True after a restore, until a second master holds the data.
    private bool _awaitsReplication;

    // The disk that was destroyed last, until two other disks have all data.
    private (SimNode Node, SimDisk Disk)? _lost;

    public void Start(TimeSpan until)
    {
        _until = until;
        network.SlowRate = 0.002;
        storage.LostReplyRate = 0.02;
        storage.ViewStored += OnView;
        cluster.Clients.WriteAcknowledged = OnAcknowledged;
        cluster.QueueClients.Popped = node => InterruptJob(node, probability: 0.03, TimeSpan.Zero);
        cluster.QueueClients.UnackedPops.Swept = OnPopRequeued;
        pump.Schedule(TimeSpan.FromSeconds(1), InjectNext);
        pump.Schedule(TimeSpan.FromSeconds(1), InjectNextAtGateway);
        (storage as SimVoters)?.Disturb(until);
        if (options.Restores)
        {
            pump.Schedule(TimeSpan.FromSeconds(pump.Random.Next(1, 8)), TakeBackup);
        }

        for (int i = 0; options.LosesDisksOften && i < 8; i++)
        {
            pump.Schedule(until * pump.Random.NextDouble(), () => LoseDisk(PickVictim()));
        }

        if (options.RollsBackDisk)
        {
            pump.Schedule(TimeSpan.FromSeconds(pump.Random.Next(1, 6)), RollBackDiskWhenStable);
        }
    }

    public void Heal()
    {
        (storage.IsDown, storage.LostReplyRate) = (false, 0);
        (network.LossRate, network.DatagramLossRate, network.SlowRate, network.SlowHost) = (0, 0, 0, null);
        Quiesce();
        foreach (SimNode node in cluster.Nodes)
        {
            cluster.StartIfDown(node);
            node.SetWriteErrorRate(0);

            // A graceful stop would end seconds later, and leave clients waiting for most of the recovery.
            if (node.HasFailed || node.Node!.IsStopping)
            {
                cluster.Restart(node);
            }
        }
    }

    private void InjectNext()
    {
        if (pump.Elapsed < _until)
        {
            pump.Schedule(pump.Exponential(MeanInterval), InjectNext);
            InjectUnlessQuiet();
        }
    }

    // Faults during a failover find the most bugs.
    private void OnView(MasterView view)
    {
        CheckLostDisk(view);
        if (_awaitsReplication && view.OtherInSync)
        {
            (_awaitsReplication, _quietUntil) = (false, pump.Elapsed);
        }

        if (pump.Elapsed >= _until || pump.Elapsed < _quietUntil)
        {
            return;
        }

        double x = pump.Random.NextDouble();
        if (x < 0.08)
        {
            // The primary does not know the new view yet.
            Isolate(cluster.GetNode(view.Primary.Name));
        }
        else if (x < 0.16)
        {
            // The former primary resumes before the new one has started.
            pump.Schedule(pump.Exponential(TimeSpan.FromMilliseconds(10)), ResumeAll);
        }
        else if (x < 0.35)
        {
            pump.Schedule(pump.Exponential(TimeSpan.FromMilliseconds(60)), InjectUnlessQuiet);
        }
    }

    // Kills the primary when the other master has persisted the write, but does not know yet that it is committed.
    private void OnAcknowledged()
    {
        bool injects = pump.Elapsed < _until && pump.Elapsed >= _quietUntil && pump.Random.NextDouble() < 0.005;
        if (injects && storage.View is { } view && cluster.GetNode(view.Primary.Name) is { IsUp: true } primary)
        {
            cluster.Kill(primary, TimeSpan.FromMilliseconds(pump.Pick([700, 4000])));
        }
    }

    private void OnPopRequeued()
    {
        if (storage.View is { } view)
        {
            InterruptJob(cluster.GetNode(view.Primary.Name), probability: 0.3, TimeSpan.FromMilliseconds(10));
        }
    }

    // Kills or pauses a node that is handing a job to a worker, or back to its queue.
    private void InterruptJob(SimNode node, double probability, TimeSpan meanDelay) =>
        pump.Schedule(pump.Exponential(meanDelay), () =>
        {
            if (pump.Elapsed >= _until || pump.Elapsed < _quietUntil || pump.Random.NextDouble() >= probability)
            {
                return;
            }

            if (pump.Random.Next(3) == 0)
            {
                Pause(node.Scheduler);
            }
            else
            {
                Crash(node);
            }
        });

    private void InjectUnlessQuiet()
    {
        if (pump.Elapsed >= _quietUntil)
        {
            Inject(PickVictim());
        }
    }

    private void Inject(SimNode node)
    {
        switch (pump.Random.NextDouble())
        {
            case < 0.18:
                Crash(node);
                break;
            case < 0.21:
                CrashPrimaryBehindOther(pump.Elapsed + TimeSpan.FromMilliseconds(300));
                break;
            case < 0.30:
                Pause(node.Scheduler);
                break;
            case < 0.33:
                PausePeriodically(node.Scheduler, times: pump.Random.Next(5, 20));
                break;
            case < 0.38:
                SlowDownDisks(node);
                break;
            case < 0.50:
                CutLinks(node);
                break;
            case < 0.53:
                LeaveOnlyOtherMaster(node);
                break;
            case < 0.58:
                SlowThenIsolate(node);
                break;
            case < 0.74:
                network.HealLinks();
                break;
            case < 0.78:
                LoseMessages();
                break;
            case < 0.81:
                Pause(pump.Pick(cluster.Registries).Scheduler);
                break;
            case < 0.82:
                pump.Pick(cluster.Registries).Restart();
                break;
            case < 0.86:
                FailWrites(node);
                break;
            case < 0.88:
                JumpClock(node);
                break;
            case < 0.93:
                StepDown(node);
                break;
            case < 0.95:
                RestartGracefully(node);
                break;
            case < 0.98:
                StopStorage();
                break;
            default:
                LoseDiskOrView(node);
                break;
        }
    }

    // Prefers the masters.
    private SimNode PickVictim()
    {
        if (storage.View is { } view && pump.Random.NextDouble() < 0.6)
        {
            MasterId[] masters = view.Other is null ? [view.Primary] : [view.Primary, view.Other];
            return cluster.GetNode(pump.Pick(masters).Name);
        }

        return pump.Pick(cluster.Nodes);
    }

    private void Crash(SimNode node)
    {
        if (!node.IsUp)
        {
            return;
        }

        cluster.Kill(node, TimeSpan.FromMilliseconds(pump.Pick([100, 700, 4000])));
        if (
            pump.Random.NextDouble() < 0.25
            && storage.View is { Other: { } other }
            && cluster.GetNode(other.Name) is { IsUp: true } second
        )
        {
            cluster.Kill(second, TimeSpan.FromMilliseconds(pump.Pick([100, 700, 4000])));
        }
    }

    // Ends network faults, slow disks and pauses, and suspends fault injection for a while.
    private void Quiesce()
    {
        _quietUntil = pump.Elapsed + TimeSpan.FromSeconds(5);
        network.HealLinks();
        cluster.SetSlownessOfAllDisks(TimeSpan.Zero);
        ResumeAll();
    }

    private void ResumeAll()
    {
        foreach (SimHost host in cluster.Nodes.Concat<SimHost>(cluster.Registries))
        {
            host.Scheduler.Resume();
        }
    }

    // Destroys a disk at any moment, unless the cluster has told its operator that the data is only there.
    private void LoseDisk(SimNode node)
    {
        // A witness that was chosen just after the loss of its disk would make this loss a second one.
        bool isWitnessDestroyed = storage.View?.Witness is { } witness && _destroyed.Contains(witness.Node.StoreId);
        if (
            _lost is null
            && !isWitnessDestroyed
            && node.IsUp
            && storage.View is { } view
            && !IsOnlyOn(node.Drive, view)
        )
        {
            _destroyed.Add(node.Drive.Content.Id);
            _lost = (node, node.Drive);
            cluster.Kill(node, TimeSpan.FromMilliseconds(pump.Pick([100, 700, 4000])));
            node.LoseDisk();
        }
    }

    private void CheckLostDisk(MasterView view)
    {
        if (_lost is not var (node, disk))
        {
            return;
        }

        if (IsOnlyOn(disk, view))
        {
            // The registry had seen that disk work, and decided to rely on it alone. So the loss was a second fault.
            pump.Schedule(TimeSpan.Zero, () =>
            {
                node.KillProcess();
                node.ReturnDisk(disk);
                cluster.StartIfDown(node);
            });
            _lost = null;
        }
        else if (view.OtherInSync && view.InSyncSet.All(master => master.StoreId != disk.Content.Id))
        {
            _lost = null;
        }
    }

    private static bool IsOnlyOn(SimDisk disk, MasterView view) =>
        view is { OtherInSync: false, Witness: null } && view.Primary.StoreId == disk.Content.Id;

    private void TakeBackup()
    {
        if (
            storage.View is { } view
            && cluster.GetNode(view.Primary.Name) is { IsUp: true, Disk: { State: { IsFullySynced: true } state } disk }
            && state.Applied != LogPosition.Zero
        )
        {
            var backup = SimBackup.Of(disk, pump.Random);
            pump.Schedule(TimeSpan.FromSeconds(pump.Random.Next(1, 8)), () => RestoreWhenStable(backup));
            return;
        }

        pump.Schedule(TimeSpan.FromMilliseconds(200), TakeBackup);
    }

    // Follows the manual: stop all nodes, start one with the backup, and the others and the registry's storage empty.
    private void RestoreWhenStable(SimBackup backup)
    {
        Quiesce();
        pump.Schedule(TimeSpan.FromSeconds(3), () =>
        {
            if (pump.Elapsed >= _until)
            {
                return;
            }

            if (!IsStable())
            {
                RestoreWhenStable(backup);
                return;
            }

            (_awaitsReplication, _quietUntil) = (true, TimeSpan.MaxValue);
            SimNode restored = pump.Pick(cluster.Nodes);
            foreach (SimNode node in cluster.Nodes)
            {
                cluster.Kill(node, TimeSpan.FromMilliseconds(700));
                node.LoseDisk();
            }

            restored.Restore(backup);
            storage.Wipe();
            foreach (SimRegistry registry in cluster.Registries)
            {
                registry.Restart();
            }
        });
    }

    private bool IsStable() =>
        storage.View is { OtherInSync: true } view
        && cluster.Nodes.All(static node => node.IsResponsive)
        && view.InSyncSet.All(id =>
            cluster.GetNode(id.Name) is var node && node.Node!.Id == id && node.Disk.State.View == view
        );

    // Kills the primary while the other master has persisted more of the log. Sometimes that master is paused too, and
    // returns later with writes that no other node has.
    private void CrashPrimaryBehindOther(TimeSpan until)
    {
        if (pump.Elapsed > until || storage.View is not { OtherInSync: true, Other: { } other } view)
        {
            return;
        }

        SimNode primary = cluster.GetNode(view.Primary.Name),
            secondary = cluster.GetNode(other.Name);
        if (!primary.IsResponsive || !secondary.IsResponsive || secondary.Disk.State.Last <= primary.Disk.State.Last)
        {
            pump.Schedule(TimeSpan.FromMilliseconds(0.2), () => CrashPrimaryBehindOther(until));
            return;
        }

        cluster.Kill(primary, TimeSpan.FromMilliseconds(100));
        if (pump.Random.Next(2) == 0)
        {
            secondary.Scheduler.Pause();
            pump.Schedule(TimeSpan.FromSeconds(9), secondary.Scheduler.Resume);
            _quietUntil = pump.Elapsed + TimeSpan.FromSeconds(pump.Pick([0, 10]));
        }
    }
}
