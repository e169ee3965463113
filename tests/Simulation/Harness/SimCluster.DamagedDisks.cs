using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Simulation.Harness;

/// <content>Masters whose disks are damaged at different places while all nodes are down.</content>
internal sealed partial class SimCluster
{
    /// <summary>The number of times at which both masters were damaged.</summary>
    public int Damages { get; private set; }

    /// <summary>
    /// Runs load while both masters are damaged repeatedly. Then checks that no acknowledged write is lost.
    /// </summary>
    public void RunDamagingDisks()
    {
        DamageDisks(every: TimeSpan.FromSeconds(5), times: 2);
        Run(TimeSpan.FromSeconds(35), localClients: 0, randomFaults: false);
    }

    /// <summary>Damages the same keys on both masters. No store without them may be elected.</summary>
    public void RunDamagingSameKeys()
    {
        Clients.Start(0);
        RunFor(Settling);
        MasterView view = RequireTwoMasters();
        DamageMasters(sameKeys: true);
        RunFor(TimeSpan.FromSeconds(15));
        _pump.Require(Storage.View == view, $"a store without some keys was elected: {view} -> {Storage.View}");
        _pump.Require(
            Masters.All(static master => master.QuarantinedStores[^1].Repair is { IsComplete: false, Missing: > 0 }),
            "no node lists the missing keys"
        );
    }

    // One of the masters can still read each key.
    private void DamageDisks(TimeSpan every, int times) => _pump.Schedule(every, () =>
        {
            if (Storage.View is { OtherInSync: true, IsSplitBrain: false } view && SurvivorsOf(view).Count() == 2)
            {
                DamageMasters(sameKeys: false);
                times--;
            }

            if (times > 0)
            {
                DamageDisks(every, times);
            }
        });

    private void DamageMasters(bool sameKeys)
    {
        Damages++;
        foreach (SimNode node in Nodes)
        {
            node.Kill();
        }

        SimNode[] masters = Masters;
        string[] keys =
        [
            .. masters
                .SelectMany(static master => SimBackup.EntriesOf(master.Disk))
                .Select(static entry => entry.Key)
                .Distinct()
                .Order(StringComparer.Ordinal),
        ];
        ILookup<int, string> damaged = keys.ToLookup(_ => _pump.Random.Next(3)); // 2: on neither

        // At least one of the same keys must be lost for good: one that exists, and that no pending batch still has.
        IEnumerable<LoggedEntry> pending = masters
            .SelectMany(static master => master.Disk.State.Pending)
            .SelectMany(static batch => batch.Entries);
        string[] lasting =
        [
            .. SimBackup
                .EntriesOf(masters[0].Disk)
                .Where(static entry => !entry.IsTombstone)
                .Select(static entry => entry.Key)
                .Except(pending.Select(static entry => entry.Key)),
        ];
        IEnumerable<string> same = damaged[0].Intersect(lasting).Any() ? damaged[0] : lasting.Take(1);
        for (int i = 0; i < masters.Length; i++)
        {
            masters[i].DamageDisk((sameKeys ? same : damaged[i]).ToHashSet(StringComparer.Ordinal));
        }

        foreach (SimNode node in Nodes)
        {
            _pump.Schedule(TimeSpan.FromMilliseconds(_pump.Random.Next(100, 2000)), () => StartIfDown(node));
        }
    }
}
