using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Simulation.Harness;

namespace Diststore.Simulation.Scenarios;

/// <summary>Elections in which the committed position decides, step by step. They throw if a rule is broken.</summary>
internal static class CommittedPositionScenarios
{
    private const string Key = "key";
    private static readonly TimeSpan Settling = TimeSpan.FromSeconds(8);

    /// <summary>
    /// The registries lose a primary that still commits writes. A cache node receives their pings late, so it
    /// reports a newer position than the secondary had when it replied. The secondary is intact.
    /// <see cref="SimCluster"/> requires that no registry refuses it.
    /// </summary>
    public static void ElectDuringWrites(int seed)
    {
        SimCluster cluster = Start(seed);
        for (int i = 0; i < 4; i++)
        {
            MasterView view = Settle(cluster);
            SimNode primary = cluster.GetNode(view.Primary.Name);
            (cluster.Network.SlowHost, cluster.Network.SlowdownMilliseconds) = (
                cluster.Nodes.First(node => view.RoleOf(node.Node!.Id) == NodeRole.Cache).Name,
                (0, 450)
            );
            cluster.Network.Separate(primary.Name, SimCluster.RegistryNames);
            var writer = new SimScheduler(primary.Pump, "writer", 301);
            for (int writes = 0; writes < 3000 && cluster.Storage.View == view; writes++)
            {
                writer.Post(() => primary.Node!.WriteAsync(new Write(Key, [2])).AsTask());
                cluster.RunFor(TimeSpan.FromMilliseconds(2));
            }

            Require(cluster, cluster.Storage.View!.Primary == view.Other, $"{view.Other} did not become the primary");
            cluster.Network.SlowHost = null;
            cluster.Network.HealLinks();
        }
    }

    /// <summary>
    /// A primary persists a write that the secondary never gets, replies to a ping, and ends. No client got an answer,
    /// so the secondary is intact, too.
    /// </summary>
    public static void ElectWithoutPendingWrite(int seed)
    {
        SimCluster cluster = Start(seed);
        MasterView view = Settle(cluster);
        SimNode primary = cluster.GetNode(view.Primary.Name);
        cluster.Network.Separate(primary.Name, [view.Other!.Name]);
        new SimScheduler(primary.Pump, "writer", 301).Post(() =>
            primary.Node!.WriteAsync(new Write(Key, [2])).AsTask()
        );

        // Longer than the time between two pings, but too short for the primary to continue alone.
        cluster.RunFor(TimeSpan.FromMilliseconds(800));
        Require(
            cluster,
            cluster.Storage.View == view && primary.Disk.State.Last > primary.Disk.State.Applied,
            "no write is pending"
        );
        cluster.Kill(primary, TimeSpan.FromHours(1));
        cluster.Network.HealLinks();
        cluster.RunFor(Settling);
        Require(cluster, cluster.Storage.View!.Primary == view.Other, $"{view.Other} did not become the primary");
    }

    /// <summary>
    /// A primary persists a transaction that the secondary never gets, and is replaced. The new primary acknowledges
    /// one write. Then both end, and the disk of the first one returns to its state before it rejoined. That log has
    /// the higher sequence, but lacks the write.
    /// </summary>
    public static void RollBackToLongerLog(int seed)
    {
        // A third node would take the place of the former primary.
        SimCluster cluster = Start(seed, nodes: 2);
        MasterView view = Settle(cluster);
        SimNode former = cluster.GetNode(view.Primary.Name),
            next = cluster.GetNode(view.Other!.Name);
        cluster.Network.Separate(former.Name, [next.Name, .. SimCluster.RegistryNames]);
        Write[] writes = [.. Enumerable.Range(0, 9).Select(static i => new Write($"other-{i}", [1]))];
        new SimScheduler(former.Pump, "writer", 301).Post(() =>
            former.Node!.WriteAsync(new Transaction(writes, [])).AsTask()
        );
        cluster.RunFor(Settling);
        Require(
            cluster,
            cluster.Call(next, static node => node.WriteAsync(new Write(Key, [2]))).IsAcknowledged,
            "no write after the failover"
        );
        cluster.Network.HealLinks();
        cluster.RunFor(Settling + Settling);
        Require(cluster, cluster.Storage.View!.OtherInSync, $"{former.Name} is not in sync again");

        LogPosition known = cluster.Storage.Committed!.Position;
        StopAll(cluster);
        former.RollBackDisk(former.PickDiskState(known) ?? 0);
        LogPosition end = former.Disk.State.Last;
        Require(cluster, end.Sequence > known.Sequence, $"the log of {former.Name} ends at {end}, not after {known}");
        cluster.StartIfDown(former);
        cluster.RunFor(Settling + Settling);
        Require(
            cluster,
            former.Node!.Availability.Refusal == WriteRefusal.StoreIsOlder,
            $"{former.Name} ends at {end} and lacks {known}, but is accepted"
        );
        cluster.StartIfDown(next);
        cluster.RunFor(Settling);
        ReadResult read = cluster.Call(former, static node => node.GetAsync(Key, new ReadOptions(IsStrong: true)));
        Require(cluster, read.Entry?.Value is [2], $"the acknowledged write is lost: {read}");
    }

    /// <summary>
    /// Both masters stop. One disk returns to an earlier state, and some keys of the other one cannot be read. All that
    /// was acknowledged is still there: the damaged store has the newer writes, and the older one has the damaged keys.
    /// </summary>
    public static void RepairBesideOlderStore(int seed)
    {
        SimCluster cluster = Start(seed);
        MasterView view = Settle(cluster);
        SimNode damaged = cluster.GetNode(view.Primary.Name),
            older = cluster.GetNode(view.Other!.Name);
        int length = older.DiskLength;
        Require(
            cluster,
            cluster.Call(damaged, static node => node.WriteAsync(new Write("newer", [2]))).IsAcknowledged,
            "no write"
        );
        cluster.RunFor(Settling);
        StopAll(cluster);
        older.RollBackDisk(length);
        damaged.DamageDisk(new HashSet<string>([Key], StringComparer.Ordinal), opens: seed % 2 == 0);
        Array.ForEach([.. cluster.Nodes], cluster.StartIfDown);
        cluster.RunFor(Settling + Settling + Settling);
        foreach ((string key, byte value) in new[] { (Key, (byte)1), ("newer", (byte)2) })
        {
            ReadResult read = cluster.Call(older, node => node.GetAsync(key, new ReadOptions(IsStrong: true)));
            Require(
                cluster,
                read.Entry?.Value is [var found] && found == value,
                $"{key} is lost: {read}; {older.Node!.Availability}"
            );
        }
    }

    private static SimCluster Start(int seed, int nodes = 4)
    {
        var cluster = new SimCluster(seed, new SimOptions { Nodes = nodes });
        cluster.Call(cluster.Nodes[0], static node => node.WriteAsync(new Write(Key, [1])));
        return cluster;
    }

    private static MasterView Settle(SimCluster cluster)
    {
        cluster.RunFor(Settling);
        return cluster.RequireTwoMasters();
    }

    // Only the registry's storage then knows the latest committed position.
    private static void StopAll(SimCluster cluster)
    {
        foreach (SimNode node in cluster.Nodes)
        {
            cluster.Kill(node, TimeSpan.FromHours(1));
        }

        Array.ForEach([.. cluster.Registries], static registry => registry.Restart());
    }

    private static void Require(SimCluster cluster, bool condition, string message) =>
        cluster.Nodes[0].Pump.Require(condition, $"{message}; {cluster.Storage.View}");
}
