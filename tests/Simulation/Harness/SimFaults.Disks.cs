using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;

namespace Diststore.Simulation.Harness;

/// <content>Disks that return to an earlier state.</content>
internal sealed partial class SimFaults
{
    private static readonly TimeSpan EarlyStart = TimeSpan.FromMilliseconds(700),
        LateStart = TimeSpan.FromSeconds(12);

    /// <summary>The length of a run in which a disk is rolled back.</summary>
    public static TimeSpan RollbackDuration { get; } = TimeSpan.FromSeconds(35);

    /// <summary>The number of disks that were rolled back to a state before the committed position.</summary>
    public int RolledBackDisks { get; private set; }

    /// <summary>Checks of a node that refuses writes because only the older store is there.</summary>
    public int RefusalsSeen { get; private set; }

    // Kills both masters. One of them is back at once, with an earlier state of its disk, the other one later.
    private void RollBackDiskWhenStable()
    {
        Quiesce();
        pump.Schedule(TimeSpan.FromSeconds(3), () =>
        {
            if (pump.Elapsed >= _until)
            {
                return;
            }

            if (!IsStable() || storage.Committed is not { } stored || stored.Timeline != storage.View!.Timeline)
            {
                RollBackDiskWhenStable();
                return;
            }

            // If all nodes die, only the stored position remains. Otherwise those that are left know a newer one.
            SimNode[] masters = cluster.Masters;
            LogPosition known = stored.Position;
            SimNode[] killed = pump.Random.Next(2) == 0 ? [.. cluster.Nodes] : masters;
            foreach (SimNode left in cluster.Nodes.Except(killed))
            {
                left.Scheduler.Post(async () =>
                    known =
                        await left.Node!.Calls.Peer.PingAsync(write: false) is { Committed: var own } && own > known
                            ? own
                            : known
                );
            }

            MasterView view = storage.View;
            _quietUntil = TimeSpan.MaxValue;
            pump.Schedule(TimeSpan.FromMilliseconds(pump.Random.Next(20, 600)), () =>
            {
                if (storage.View == view)
                {
                    KillAndRollBackDisk(killed, pump.Pick(masters), masters, known);
                }
                else
                {
                    RollBackDiskWhenStable();
                }
            });
        });
    }

    private void KillAndRollBackDisk(SimNode[] killed, SimNode older, SimNode[] masters, LogPosition known)
    {
        MasterView view = storage.View!;
        bool isLate = pump.Random.Next(2) == 0;
        foreach (SimNode node in killed)
        {
            bool isOther = node != older && masters.Contains(node);
            cluster.Kill(node, isOther && isLate ? LateStart : EarlyStart);
        }

        Array.ForEach([.. cluster.Registries], static registry => registry.Restart());
        _awaitsReplication = true;
        pump.Schedule(EarlyStart - TimeSpan.FromMilliseconds(1), () =>
        {
            // A master may have removed the other one just before it died. Its disk is then the only one with all
            // writes.
            if (storage.View == view && older.PickDiskState(known) is { } length)
            {
                older.RollBackDisk(length);
                RolledBackDisks++;
                if (isLate)
                {
                    pump.Schedule(LateStart - TimeSpan.FromSeconds(1), () => CheckRefused(older, known));
                }
            }
        });
    }

    private void CheckRefused(SimNode older, LogPosition known)
    {
        WriteRefusal? refusal = older.Node?.Availability.Refusal;
        pump.Require(
            refusal == WriteRefusal.StoreIsOlder,
            $"{older.Name} lacks writes before {known}, but says {refusal}; {storage.View}"
        );
        RefusalsSeen++;
    }
}
