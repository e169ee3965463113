using Diststore.Core.Model.Entries;

namespace Diststore.Simulation;

/// <content>Redis collections in pages.</content>
internal sealed partial class SimCluster
{
    private static readonly TimeSpan DueRowTime = TimeSpan.FromSeconds(5);

    /// <summary>The numbers of trees that had pages, of those that were dropped, and of other due rows.</summary>
    public (int Paged, int Dropped, int Cut, int Indexes) Trees
    {
        get
        {
            string[] works =
            [
                .. _applied.Keys.Where(InternalKeys.IsDueRow).Select(static key => InternalKeys.ReadDueRow(key).Work),
            ];
            int paged = _applied.Keys.Where(InternalKeys.IsPage).DistinctBy(static key => key.Split('/')[0]).Count();
            int dropped = works.Count(static work => work.Length == 0);
            int indexes = works.Count(static work => work == "index");
            return (paged, dropped, works.Length - dropped - indexes, indexes);
        }
    }

    /// <summary>Like <see cref="Run"/>, with clients of collections and little other load.</summary>
    public void RunCollections(TimeSpan faultDuration)
    {
        CollectionClients.Start(0);
        CollectionClients.Start(1);
        Run(faultDuration, clients: 1, localClients: 0, gatewayClients: 0, bankClients: 0);
    }

    // Comes after all other checks, because it lets keys expire.
    private void AwaitDueRows()
    {
        foreach (SimNode master in Masters)
        {
            // A due row has the time of the primary that wrote it, and the wall clocks differ by hours.
            master.JumpWallClock(TimeSpan.FromDays(2));
        }

        RunFor(DueRowTime);
    }

    private void CheckCollections()
    {
        AwaitDueRows();
        foreach (SimNode master in Masters)
        {
            new SimTrees(_pump, master.Disk).Check();
            CollectionClients.CheckJobs(
                SimCollectionClients.Queues.SelectMany(new SimTrees(_pump, master.Disk).ElementsOf)
            );
        }
    }
}
