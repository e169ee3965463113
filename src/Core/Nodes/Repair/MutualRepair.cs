using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Nodes.Reads;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Repair;

/// <summary>
/// Repairs a damaged store that this node keeps, if no whole master is left. So masters whose disks are damaged at
/// different places repair each other. The node then starts again with the repaired store. Node scheduler only.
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

    // After an error of this node's disk. Each attempt reads the whole store.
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
            else if (damaged.Repair is not { } last || nodes.Except(last.Asked).Any())
            {
                await RepairAsync(damaged, nodes);
                waited = TimeSpan.Zero;
            }
        }
    }

    // A store whose id cannot be read is that of this node. Without a view, as after the restart of a lone node, the
    // store remembers it.
    private QuarantinedStore? FindDamaged() =>
        context.Quarantine.All.LastOrDefault(store =>
            store is { HasDamagedData: true, Repair: not { IsComplete: true } }
            && views.Newest?.InSyncSet.Any(master =>
                store.StoreId == Guid.Empty ? master.Name == context.Self.Name : master.StoreId == store.StoreId
            ) != false
        );

    // Returns the names of all nodes; null if one of them is a whole master, or does not answer.
    private async Task<string[]?> FindHelpersAsync(QuarantinedStore damaged)
    {
        PingReply?[] replies = await context.PingOthersAsync();
        return replies.Contains(null) || HasIntactMaster(damaged, replies)
            ? null
            : [context.Self.Name, .. replies.Select(static reply => reply!.Id.Name).Order(StringComparer.Ordinal)];
    }

    // A master in sync is whole, unless its disk was rolled back: it then lacks writes that the damaged store had
    // applied. If the position of the damaged store cannot be read, only the registry may know that.
    private bool HasIntactMaster(QuarantinedStore damaged, PingReply?[] replies)
    {
        bool IsInSync(MasterId node) => views.Newest?.InSyncSet.Any(master => master.StoreId == node.StoreId) == true;
        return observer.Now.Refusal != WriteRefusal.StoreIsOlder
            && (IsInSync(context.Self) || replies.Any(reply => reply?.Last >= damaged.Applied && IsInSync(reply.Id)));
    }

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
            // A whole master may come back. Then this node syncs from it.
            if (HasIntactMaster(damaged, await context.PingOthersAsync()))
            {
                stop.Cancel();
                break;
            }
        }

        try
        {
            (RepairAttempt attempt, bool isUsed) = await repair;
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

            if (isUsed)
            {
                context.Fail(
                    new StoreQuarantinedException($"the repaired store of {damaged.Name} replaces its empty one")
                );
            }
        }
        catch (Exception e) when (!context.Stopping.IsCancellationRequested)
        {
            context.Log.RepairEnded(
                damaged.Name,
                e is OperationCanceledException ? "a whole master is back" : e.Message
            );
            if (e is not (OperationCanceledException or TimeoutException))
            {
                await context.Delay(ErrorPause);
            }
        }
    }
}
