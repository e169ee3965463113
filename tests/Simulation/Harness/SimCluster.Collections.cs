using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Simulation.Workloads;

namespace Diststore.Simulation.Harness;

/// <summary><content>Redis collections in pages.</content></summary>
internal sealed partial class SimCluster
{
    private static readonly TimeSpan TaskTime = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan LargeCommandsTime = TimeSpan.FromSeconds(30); // for those that still wait

    /// <summary>The numbers of trees that had pages, of those that were dropped, and of other tasks.</summary>
    public (int Paged, int Dropped, int Cut, int Indexes) Trees
    {
        get
        {
            int paged = _applied.Keys.Where(SystemKeys.IsPage).DistinctBy(static key => key.Split('/')[0]).Count();
            return (paged, Count(TaskKind.DropTree), Count(TaskKind.DeleteSubtrees), Count(TaskKind.CleanIndex));

            int Count(TaskKind kind) => _applied.Keys.Count(key => SystemKeys.TaskKindOf(key) == kind);
        }
    }

    /// <summary>Like <see cref="Run"/>, with clients of collections and little other load.</summary>
    public void RunCollections(TimeSpan faultDuration)
    {
        CollectionClients.Start(0);
        CollectionClients.Start(1);
        Run(faultDuration, clients: 1, localClients: 0, gatewayClients: 0, bankClients: 0);
    }

    /// <summary>
    /// Runs clients of collections that send many large commands, half of the time under random faults if so asked.
    /// Returns the number of views that were created after the two masters were in sync.
    /// </summary>
    public int RunLargeCommands(TimeSpan duration, bool hasFaults)
    {
        Clients.Start(0);
        RunFor(TaskTime);
        int viewsBefore = Views;
        CollectionClients.SendsLargeCommands = true;
        CollectionClients.Start(0);
        CollectionClients.Start(1);
        if (hasFaults)
        {
            _faults.Start(until: _pump.Elapsed + duration);
        }

        RunFor(duration);
        _faults.Heal();
        RunFor(Recovery);
        CollectionClients.IsStopped = true;
        RunFor(LargeCommandsTime);
        Run(_pump.Elapsed, clients: 0, localClients: 0, gatewayClients: 0, bankClients: 0, randomFaults: false);
        return Views - viewsBefore;
    }

    // Comes after all other checks, because it lets keys expire.
    private void AwaitTasks()
    {
        // A task has the time of the primary that wrote it, which may have been wrong by hours.
        Time.MustBeRight = false;
        foreach (SimNode node in Nodes)
        {
            node.JumpWallClock(TimeSpan.FromDays(2));
        }

        RunFor(TimeSpan.FromSeconds(3)); // until the primary follows the clocks
        RunFor(TaskTime);
    }

    private void CheckCollections()
    {
        AwaitTasks();
        foreach (SimNode master in Masters)
        {
            new SimTrees(_pump, master.Disk).Check();
            CollectionClients.CheckJobs(
                SimCollectionClients.Queues.SelectMany(new SimTrees(_pump, master.Disk).ElementsOf)
            );
        }
    }
}
