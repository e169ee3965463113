using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes;

/// <summary>
/// Checks before a node joins that its store belongs to this cluster. A store of another cluster forgets that cluster
/// if it holds no data; otherwise the node must not join. Node scheduler only.
/// </summary>
internal sealed class ClusterJoin(NodeContext context)
{
    // While a cluster starts, the registry is unavailable for a moment.
    private const int AttemptsBeforeLog = 8;

    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(250);

    /// <summary>Waits for the registry. Returns the reason if this node must not join.</summary>
    public async Task<string?> RunAsync()
    {
        StoreState state = context.Store.State;
        MasterView? view = await ReadViewAsync() ?? await FindViewOfMastersAsync();
        if (view is null)
        {
            // If the node was the only master and has no data, no other store has data of its cluster either.
            bool wasAlone =
                state.View is not null && state.View.InSyncSet.All(master => master.StoreId == context.Self.StoreId);
            if (wasAlone && state.Last == LogPosition.Zero)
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
        string unit = state.Entries == 1 ? "key" : "keys";
        string origin = state.View is { } remembered
            ? $"last written under the primary {remembered.Primary.Name}"
            : "restored from a backup, or chosen as the source of a new cluster";
        return $"its data ({state.Entries} {unit}, {origin}) belongs to another cluster; "
            + $"the primary of this cluster is {view.Primary.Name}";
    }

    private async Task<MasterView?> ReadViewAsync()
    {
        for (int attempt = 1; ; attempt++)
        {
            (bool hasReplied, MasterView? view) = await context.ReadViewAsync();
            if (hasReplied)
            {
                return view;
            }

            if (attempt == AttemptsBeforeLog)
            {
                context.Log.WaitingForRegistry();
            }

            await context.Delay(RetryPause);
        }
    }

    // The registry may have lost the view while its masters still run.
    private async Task<MasterView?> FindViewOfMastersAsync()
    {
        PingReply?[] replies = await context.PingOthersAsync();
        return replies
            .Where(static reply => reply is { Role: not NodeRole.Copies })
            .Select(static reply => reply!.View)
            .MaxBy(static view => view?.Epoch);
    }

    // The store may still hold tombstones and internal rows. A full sync with one empty page removes them.
    // If the store adopts a view meanwhile, the node belongs to that cluster and the store refuses the remaining steps.
    private async Task ForgetClusterAsync(StoreState former)
    {
        IStore store = context.Store;
        context.Log.ForgettingCluster(former.View);
        if (former.Last != LogPosition.Zero || !former.IsFullySynced)
        {
            await store.StartSyncAsync(former.HighestEpoch, SyncKind.Full, Guid.Empty);
            var emptyPage = new KeyPage([], HasMore: false, LogPosition.Zero, CompactedThrough: 0);
            PageOutcome outcome;
            do
            {
                outcome = await store.WritePageAsync(former.HighestEpoch, after: null, emptyPage);
            } while (outcome == PageOutcome.Partial);
        }

        await store.ForgetViewAsync(former.HighestEpoch, Guid.Empty);
    }
}
