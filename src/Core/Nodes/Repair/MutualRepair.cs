using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Nodes.Reads;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Repair;

/// <summary>
/// Repairs a damaged store that this node has quarantined, if no intact master is left. So two masters can repair each
/// other if different parts of their disks are damaged. The node then restarts with the repaired store. Node scheduler
/// only.
/// </summary>
internal sealed class MutualRepair(
    NodeContext context,
    ViewTracker views,
    ClusterObserver observer,
    VersionReader versions
)
{
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromSeconds(1);

    // A repair begins only after no intact master was seen for this time. If one appears, this node syncs from it.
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

        // The only node of a cluster knows no view after its restart, because only the damaged store has the view.
        if (views.Newest is not { } view)
        {
            return true;
        }

        // If the store's id cannot be read, the name of this node identifies it.
        if (store.StoreId == Guid.Empty)
        {
            return view.InSyncSet.Any(master => master.Name == context.Self.Name);
        }

        return view.InSyncSet.Any(master => master.StoreId == store.StoreId);
    }

    // Returns the names of all nodes, this one first. Returns null if no repair should begin: a node is an intact
    // master, or does not answer and could be one.
    private async Task<string[]?> FindNodesToAskAsync(QuarantinedStore damaged)
    {
        PingReply?[] replies = await context.PingOthersAsync();
        if (replies.Contains(null) || HasIntactMaster(damaged, replies))
        {
            return null;
        }

        IEnumerable<string> others = replies.Select(static reply => reply!.Id.Name).Order(StringComparer.Ordinal);
        return [context.Self.Name, .. others];
    }

    // An in-sync master counts as intact, unless its disk was reset to an older state, for instance from a disk
    // snapshot. Its log then ends before the position that the damaged store had applied.
    private bool HasIntactMaster(QuarantinedStore damaged, PingReply?[] replies)
    {
        // The registry has refused an in-sync store that lacks acknowledged writes. The comparison below would miss
        // that if the applied position of the damaged store cannot be read.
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
        while (await Task.WhenAny(repair, Task.Delay(CheckPeriod, context.Time)) != repair)
        {
            // An intact master may come back. Then this node syncs from it.
            if (HasIntactMaster(damaged, await context.PingOthersAsync()))
            {
                stopRepair.Cancel();
                break;
            }
        }

        try
        {
            // If the repaired store is to be used, it replaces the node's store at the next start. So the node must
            // restart, and context.Fail causes that.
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
            string reason = e is OperationCanceledException ? "an intact master is back" : e.Message;
            context.Log.RepairEnded(damaged.Name, reason);
            if (e is not (OperationCanceledException or TimeoutException))
            {
                await context.Delay(ErrorPause);
            }
        }
    }
}
