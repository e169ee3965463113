using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes.Repair;

/// <summary>
/// If no intact master is left, repairs a damaged store that this node has quarantined, with entries of the other
/// nodes. So two masters can repair each other if different parts of their disks are damaged. This node then restarts
/// with the repaired store. Node scheduler only.
/// </summary>
internal sealed class DamagedStoreRepair(
    NodeContext context,
    ViewTracker views,
    ClusterObserver observer,
    VersionReader versions
)
{
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromSeconds(1);

    // How long this node waits for an intact master to appear, before it begins a repair. With such a master, a normal
    // sync replaces the repair.
    private static readonly TimeSpan IntactMasterWait = TimeSpan.FromSeconds(5);

    // The pause after an error of this node's disk. It is long, because each attempt reads all of the store.
    private static readonly TimeSpan ErrorPause = TimeSpan.FromMinutes(1);

    /// <summary>Looks for a store to repair until the node stops.</summary>
    public async Task RunAsync()
    {
        TimeSpan waitedForIntactMaster = TimeSpan.Zero;
        while (true)
        {
            await context.Delay(CheckPeriod);
            if (FindStoreToRepair() is not { } damaged || await FindNodesToAskAsync(damaged) is not { } nodes)
            {
                waitedForIntactMaster = TimeSpan.Zero;
            }
            else if (waitedForIntactMaster < IntactMasterWait)
            {
                waitedForIntactMaster += CheckPeriod;
            }
            else if (IsWorthAttempt(damaged, nodes))
            {
                await RepairAsync(damaged, nodes);
                waitedForIntactMaster = TimeSpan.Zero;
            }
        }
    }

    // damaged.Repair describes the last attempt, if there was one. Another attempt can find more only if it asks a node
    // that the last attempt did not ask.
    private static bool IsWorthAttempt(QuarantinedStore damaged, string[] nodes) =>
        damaged.Repair is null || nodes.Except(damaged.Repair.Asked).Any();

    private QuarantinedStore? FindStoreToRepair() => context.Quarantine.All.LastOrDefault(NeedsRepair);

    // True if the store is damaged, is not completely repaired yet, and is a member of the in-sync set.
    private bool NeedsRepair(QuarantinedStore store)
    {
        if (!store.HasDamagedData || store.Repair is { IsComplete: true })
        {
            return false;
        }

        // In a cluster of one node, only the damaged store has the view. So the node knows no view after its restart.
        if (views.Newest is not { } view)
        {
            return true;
        }

        // If the store's id cannot be read, the name of this node identifies it.
        if (store.StoreId == Guid.Empty)
        {
            return view.InSyncSet.Any(master => master.Name == context.Name);
        }

        return view.InSyncSet.Any(master => master.StoreId == store.StoreId);
    }

    // Returns the names of all nodes, this one first. Returns null if no repair should begin, because an intact master
    // exists, or because a node does not answer and could be an intact master.
    private async Task<string[]?> FindNodesToAskAsync(QuarantinedStore damaged)
    {
        PingReply?[] replies = await context.PingOthersAsync();
        if (replies.Contains(null) || HasIntactMaster(damaged, replies))
        {
            return null;
        }

        IEnumerable<string> others = replies.Select(static reply => reply!.Id.Name).Order(StringComparer.Ordinal);
        return [context.Name, .. others];
    }

    // An in-sync master counts as intact if its log reaches the position that the damaged store had applied. The log is
    // shorter if the master's disk was reset to an older state, for instance from a disk snapshot.
    private bool HasIntactMaster(QuarantinedStore damaged, PingReply?[] replies)
    {
        // StoreIsOlder means that the registry has found that the in-sync store lacks acknowledged writes. This check
        // is needed because damaged.Applied may be unreadable.
        if (observer.LatestAvailability.Refusal == WriteRefusal.StoreIsOlder)
        {
            return false;
        }

        return IsInSync(context.Self) || replies.Any(reply => reply?.Last >= damaged.Applied && IsInSync(reply.Id));
    }

    private bool IsInSync(MasterId node) =>
        views.Newest is { } view && view.InSyncSet.Any(master => master.StoreId == node.StoreId);

    private async Task RepairAsync(QuarantinedStore damaged, string[] nodes)
    {
        context.Log.Repairing(damaged.Name, string.Join(", ", nodes));
        context.Events.Repairing();
        using var stopRepair = CancellationTokenSource.CreateLinkedTokenSource(context.Stopping);
        Task<(RepairAttempt Attempt, bool IsUsed)> repair = context.Quarantine.RepairAsync(
            damaged,
            new RepairSource(context, versions, nodes, stopRepair.Token),
            stopRepair.Token
        );
        while (!await repair.EndsWithinAsync(CheckPeriod, context.Time))
        {
            // If an intact master has come back, a normal sync replaces the repair.
            if (HasIntactMaster(damaged, await context.PingOthersAsync()))
            {
                stopRepair.Cancel();
                break;
            }
        }

        try
        {
            // needsRestart is the task's IsUsed: the repaired store replaces the node's store at the next start.
            // context.Fail causes the restart.
            (RepairAttempt attempt, bool needsRestart) = await repair;
            if (attempt.IsComplete)
            {
                context.Log.Repaired(damaged.Name);
                context.Events.Repaired();
            }
            else
            {
                context.Log.RepairedInPart(damaged.Name, attempt.Lost);
                context.Events.RepairedInPart(attempt.Lost);
            }

            if (needsRestart)
            {
                context.Fail(
                    new StoreQuarantinedException($"the repaired store of {damaged.Name} replaces its empty one")
                );
            }
        }
        catch (Exception e) when (!context.Stopping.IsCancellationRequested)
        {
            string reason = e is OperationCanceledException ? "an intact master is back" : ExceptionText.ReasonOf(e);
            context.Log.RepairEnded(damaged.Name, reason);
            if (e is not (OperationCanceledException or TimeoutException))
            {
                await context.Delay(ErrorPause);
            }
        }
    }
}
