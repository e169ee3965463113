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
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan IntactMasterWait = TimeSpan.FromSeconds(5);

    // The pause after an error of this node's disk. It is long, because each attempt reads all of the store.
    private static readonly TimeSpan ErrorPause = TimeSpan.FromMinutes(1);

    /// <summary>Looks for a store to repair until the node stops.</summary>
    public async Task RunAsync()
    {
        TimeSpan waited = TimeSpan.Zero;
        while (true)
        {
            await context.Delay(Period);
            if (FindDamaged() is not { } damaged || await FindHelpersAsync(damaged) is not { } nodes)
            {
                waited = TimeSpan.Zero;
            }
            else if (waited < IntactMasterWait)
            {
                waited += Period;
            }
            else if (IsWorthAttempt(damaged, nodes))
            {
                await RepairAsync(damaged, nodes);
                waited = TimeSpan.Zero;
            }
        }
    }

    // A second attempt can find more only if it asks a node that the last attempt did not ask.
    private static bool IsWorthAttempt(QuarantinedStore damaged, string[] nodes) =>
        damaged.Repair is null || nodes.Except(damaged.Repair.Asked).Any();

    private QuarantinedStore? FindDamaged() => context.Quarantine.All.LastOrDefault(NeedsRepair);

    private bool NeedsRepair(QuarantinedStore store)
    {
        if (!store.HasDamagedData || store.Repair is { IsComplete: true })
        {
            return false;
        }

        // A lone node knows no view after its restart, because only the damaged store has it.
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

    // Returns the names of all nodes; null if one of them is an intact master, or does not answer.
    private async Task<string[]?> FindHelpersAsync(QuarantinedStore damaged)
    {
        PingReply?[] replies = await context.PingOthersAsync();
        if (replies.Contains(null) || HasIntactMaster(damaged, replies))
        {
            return null;
        }

        IEnumerable<string> others = replies.Select(static reply => reply!.Id.Name).Order(StringComparer.Ordinal);
        return [context.Self.Name, .. others];
    }

    // An in-sync master is intact, unless its disk was rolled back: it then lacks writes that the damaged store had
    // applied.
    private bool HasIntactMaster(QuarantinedStore damaged, PingReply?[] replies)
    {
        // If the position of the damaged store cannot be read, only the registry can detect such a rollback.
        if (observer.Now.Refusal == WriteRefusal.StoreIsOlder)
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
        using var stop = CancellationTokenSource.CreateLinkedTokenSource(context.Stopping);
        Task<(RepairAttempt Attempt, bool IsUsed)> repair = context.Quarantine.RepairAsync(
            damaged,
            new RepairSource(context, versions, nodes, stop.Token),
            stop.Token
        );
        while (await Task.WhenAny(repair, Task.Delay(Period, context.Time)) != repair)
        {
            // An intact master may come back. Then this node syncs from it.
            if (HasIntactMaster(damaged, await context.PingOthersAsync()))
            {
                stop.Cancel();
                break;
            }
        }

        try
        {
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
