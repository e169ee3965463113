using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Simulation.Harness;

/// <content>A master whose disk returns to an earlier state while all nodes are down.</content>
internal sealed partial class SimCluster
{
    /// <summary>
    /// The number of rounds in which a master with an old disk became the primary, so that writes were lost.
    /// </summary>
    public int Losses { get; private set; }

    /// <summary>Lets the masters apply other writes in place of those that a disk has lost.</summary>
    public void AllowLosses() => _applied.CanLoseWrites = true;

    /// <summary>
    /// Ends all nodes right after a write, rolls back the disk of a master, and starts all but the other one. If writes
    /// are lost, each node that had applied them has to report it when it is back, and to keep its data.
    /// </summary>
    public void RunRollingBackDisks(int rounds)
    {
        AllowLosses();
        for (int i = 0; i < 3; i++)
        {
            Clients.Start(i);
        }

        for (int i = 0; i < rounds; i++)
        {
            RunFor(Settling);
            RollBackOneDisk();
        }

        Clients.IsStopped = true;
        RunFor(Settling);
        MasterView view = RequireTwoMasters();
        foreach (string key in Clients.Keys)
        {
            Entry?[] stored = [.. Masters.Select(master => Live(Stored(master, key)))];
            _pump.Require(
                Equals(stored[0], stored[1]),
                $"the masters differ in {key}: {stored[0]} and {stored[1]}; {view}"
            );
        }
    }

    private void RollBackOneDisk()
    {
        RequireTwoMasters();
        SimNode[] masters = Masters;
        SimNode old = _pump.Pick(masters),
            other = masters.Single(master => master != old);
        int length = old.DiskLength;
        int acknowledged = Clients.AcknowledgedWrites;
        for (int i = 0; i < 1000 && Clients.AcknowledgedWrites < acknowledged + 5; i++)
        {
            RunFor(TimeSpan.FromMilliseconds(_pump.Random.Next(1, 20)));
        }

        // Orderly: a process that exits leaves what it has written to the operating system.
        foreach (SimNode node in Nodes)
        {
            node.KillProcess();
        }

        // The registry runs on one of the nodes. Only its storage may still know the latest writes.
        foreach (SimRegistry registry in Registries)
        {
            registry.Restart();
        }

        Dictionary<SimNode, (LogPosition Applied, int Quarantined)> states = Nodes.ToDictionary(
            static node => node,
            static node => (node.Disk.State.Applied, node.QuarantinedStores.Count)
        );
        old.RollBackDisk(length);
        (EpochHistory epochs, LogPosition end) = (old.Disk.State.EpochsWithPending, old.Disk.State.Last);
        foreach (SimNode node in Nodes.Except([other]))
        {
            StartIfDown(node);
        }

        _network.Membership.Remove(other.Name);
        RunFor(TimeSpan.FromSeconds(_pump.Random.Next(7, 12)));

        // A refused store stays the primary of the stored view if it was that before, but as its former process.
        bool isElected = Storage.View!.Primary == old.Node!.Id;
        StartIfDown(other);
        RunFor(Settling);
        Losses += isElected && !epochs.Contains(states[other].Applied, end) ? 1 : 0;
        foreach ((SimNode node, (LogPosition applied, int quarantined)) in states)
        {
            bool isLost = isElected && node != old && !epochs.Contains(applied, end);
            _pump.Require(
                node.QuarantinedStores.Count == quarantined + (isLost ? 1 : 0)
                    && (!isLost || node.QuarantinedStores[^1].Applied == applied),
                $"{node.Name} had applied {applied}, {old.Name} went back to {end}, and {node.QuarantinedStores.Count - quarantined} stores were quarantined; {Storage.View}"
            );
        }
    }
}
