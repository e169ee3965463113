using Diststore.Cluster.Replication.Secondary;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;

namespace Diststore.Simulation.Harness;

/// <content>Disks that lose or change a part of the data without an error.</content>
internal sealed partial class SimCluster
{
    private static readonly TimeSpan ScrubTime = TimeSpan.FromMinutes(5);

    /// <summary>
    /// Corrupts the data of one master, which must then sync from the other one. Or corrupts that of both, which must
    /// then keep what they have.
    /// </summary>
    /// <param name="both">True to corrupt both masters.</param>
    /// <param name="hitsPages">True to corrupt only pages of collections; false for only users' keys.</param>
    public void RunCorruptingDisks(bool both, bool hitsPages = false)
    {
        if (hitsPages)
        {
            // The clients end before the corruption, because a command that meets a damaged page fails.
            CollectionClients.Start(0);
            CollectionClients.Start(1);
            RunFor(Settling);
            CollectionClients.IsStopped = true;
        }

        Clients.Start(0);
        Clients.Start(1);
        RunFor(Settling);
        RequireTwoMasters();
        SimNode[] masters = Masters;
        SimNode[] corrupted = both ? masters : [_pump.Pick(masters)];
        int[] generations = [.. masters.Select(static node => node.StoreGeneration)];
        foreach (SimNode node in corrupted)
        {
            node.CorruptDisk(key => hitsPages ? SystemKeys.IsPage(key) : !SystemKeys.IsSystem(key));
        }

        RunFor(TimeSpan.FromSeconds(_pump.Random.Next(5)));
        Clients.IsStopped = true;
        RunFor(ScrubTime);

        string context = $"corrupted: {string.Join(", ", corrupted.Select(static node => node.Name))}; {Storage.View}";
        for (int i = 0; i < masters.Length; i++)
        {
            bool isReplaced = masters[i].StoreGeneration > generations[i];
            _pump.Require(
                isReplaced == (!both && corrupted.Contains(masters[i])),
                $"{masters[i].Name} has replaced its store: {isReplaced}; {context}"
            );
        }

        _pump.Require(
            !both || masters.All(static node => node.Node!.StoreWarnings().Any()),
            $"a master does not say that its store is not whole; {context}"
        );
        if (!both)
        {
            masters = Masters;
            _pump.Require(masters.Length == 2, $"the corrupted store did not sync again; {context}");
            CheckDigests(masters, context);
            Clients.Keys.ToList().ForEach(key => CheckNotLost(key, Stored(masters[0], key), context));
            if (hitsPages)
            {
                CheckCollections();
            }
        }
    }

    // Each master is whole by its own digest, and no node reports a difference.
    private void CheckDigests(SimNode[] masters, string context)
    {
        foreach (SimNode master in masters)
        {
            ScrubResult result = Scrubber
                .ScrubAsync(master.Disk, TimeProvider.System, static _ => Task.CompletedTask)
                .Result;
            _pump.Require(
                result.Difference is null,
                $"the store of {master.Name} is not whole: {result.Difference}; {context}"
            );
        }

        (StoreState first, StoreState second) = (masters[0].Disk.State, masters[1].Disk.State);
        _pump.Require(
            first.Applied != second.Applied || first.Digest == second.Digest,
            $"the masters have different digests at {first.Applied}; {context}"
        );
        foreach (SimNode node in Nodes)
        {
            _pump.Require(
                !node.Node!.StoreWarnings().Any(),
                $"{node.Name}: {string.Join("; ", node.Node!.StoreWarnings())}; {context}"
            );
        }
    }
}
