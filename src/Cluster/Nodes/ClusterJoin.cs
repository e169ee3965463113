using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Checks before a node joins that its store belongs to this cluster. A store of another cluster is reset if it holds
/// no data. If it holds data, the node must not join. Node scheduler only.
/// </summary>
internal sealed class ClusterJoin(NodeContext context)
{
    // While a cluster starts, the registry is unavailable for a moment. So the wait is logged only after this many
    // attempts.
    private const int AttemptsBeforeLoggingWait = 8;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// Waits for the registry, and checks the store. Returns <see langword="null"/> if this node may join, otherwise
    /// the reason.
    /// </summary>
    public async Task<string?> RunAsync()
    {
        StoreState state = context.State;
        MasterView? view = await ReadViewAsync() ?? await FindViewOfMastersAsync();
        if (view is null)
        {
            // No view exists, so a first election will follow. If this node was the only in-sync master of its former
            // cluster and its log is empty, that cluster had no data. The node can then start as a new one.
            bool wasOnlyInSyncMaster =
                state.View is not null && state.View.InSyncSet.All(master => master.StoreId == context.Self.StoreId);
            if (wasOnlyInSyncMaster && state.Last == LogPosition.Zero)
            {
                await ForgetClusterAsync(state);
            }

            return null;
        }

        if (!ClusterIdentity.Differ(state.ClusterIdentity, view.ClusterIdentity))
        {
            return null;
        }

        if (state.Entries > 0 || state.Pending.Count > 0)
        {
            return DescribeForeignData(state, view);
        }

        await ForgetClusterAsync(state);
        return null;
    }

    private static string DescribeForeignData(StoreState state, MasterView view)
    {
        string origin = state.View is { } remembered
            ? $"last written under the primary {remembered.Primary.Name}"
            : "restored from a backup, or chosen as the source of a new cluster";
        return $"its data ({KeyCountText.Of(state.Entries)}, {origin}) belongs to another cluster; "
            + $"the primary of this cluster is {view.Primary.Name}";
    }

    // Asks the registry until it replies. Returns null if the registry has no view.
    private async Task<MasterView?> ReadViewAsync()
    {
        for (int attempt = 1; ; attempt++)
        {
            (bool hasReplied, MasterView? view) = await context.ReadViewAsync();
            if (hasReplied)
            {
                return view;
            }

            if (attempt == AttemptsBeforeLoggingWait)
            {
                context.Log.WaitingForRegistry();
            }

            await context.Delay(RetryPause);
        }
    }

    // Returns the newest view that a running master has, in case the registry has lost the view. Every role except
    // Cache is a master's role.
    private async Task<MasterView?> FindViewOfMastersAsync()
    {
        PingReply?[] replies = await context.PingOthersAsync();
        return replies
            .Where(static reply => reply is { Role: not NodeRole.Cache })
            .Select(static reply => reply!.View)
            .MaxBy(static view => view?.Epoch);
    }

    // Resets a store without entries, so that it belongs to no cluster. Tombstones and system keys may remain, so
    // this method writes a full sync that consists of one empty page. If the store adopts a view above
    // former.HighestEpoch meanwhile, the node belongs to that view's cluster, and the store refuses the remaining
    // steps.
    private async Task ForgetClusterAsync(StoreState former)
    {
        IStore store = context.Store;
        context.Log.ForgettingCluster(former.View);
        if (former.Last != LogPosition.Zero || !former.IsFullySynced)
        {
            await store.StartSyncAsync(former.HighestEpoch, SyncKind.Full, timeline: Guid.Empty);
            var emptyPage = new KeyPage([], HasMore: false, LogPosition.Zero, CompactedThrough: 0);

            // One call removes only a limited number of rows. Partial means that more are left.
            PageOutcome outcome;
            do
            {
                outcome = await store.WritePageAsync(former.HighestEpoch, after: null, emptyPage);
            } while (outcome == PageOutcome.Partial);
        }

        await store.ForgetViewAsync(former.HighestEpoch, cluster: Guid.Empty);
    }
}
