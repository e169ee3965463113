using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.ChangeFeed;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>Hands the primary role to the secondary. Node scheduler only.</summary>
internal sealed class Handover(
    NodeContext context,
    PrimaryState primary,
    LogTail log,
    RegistryRequests registry,
    WatchHandler watchers
)
{
    /// <summary>
    /// Stops ordering, waits until all ordered writes are applied, and then asks the registry for the new view.
    /// </summary>
    /// <remarks>
    /// After the request to the registry, this node orders nothing until it sees a higher epoch. The registry may have
    /// granted the request even if its reply was lost.
    /// </remarks>
    /// <returns>False if there is no secondary, or the view changed before the request.</returns>
    public async Task<bool> RunAsync()
    {
        MasterView view = primary.View;
        await primary.WaitUntilReadyAsync();
        if (!MayHandOver())
        {
            return false;
        }

        // Only a new view ends a handover, so a handover must not start while the registry is down. This read tests
        // whether the registry answers.
        MasterView? stored = await registry.ReadAsync();
        if (stored is null || !MayHandOver())
        {
            return false;
        }

        primary.BeginHandover();
        context.Log.HandingOver(view.Other!);
        while (IsUnchanged() && context.State.Applied.Sequence < log.Last.Sequence)
        {
            // No watcher is involved here. WaitForChangeAsync simply returns when a batch is applied or the role ends.
            await watchers.WaitForChangeAsync(context.Settings.ReplyTimeout);
        }

        if (!IsUnchanged())
        {
            return false;
        }

        await registry.HandOverAsync(view);
        return true;

        bool IsUnchanged() => !primary.HasEnded && primary.View == view;

        bool MayHandOver() => primary.View == view && view.OtherInSync && primary.MayOrderWrites;
    }
}
