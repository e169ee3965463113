using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Replication.Primary.Reads;

/// <summary>Serves strong listings on the primary. Node scheduler only.</summary>
internal sealed class PrimaryListings(
    NodeContext context,
    PrimaryState primary,
    PrimaryVerifier verifier,
    BatchEvaluator evaluator,
    Eviction eviction,
    StoreListings store
)
{
    public async Task<Reply<ListResult>> ListAsync(ListQuery query)
    {
        if (!await verifier.VerifyForReadAsync())
        {
            return primary.NotPrimary;
        }

        Reply<ListResult> page =
            query.Fields == ListFields.Totals
                ? await ReadTotalsAsync()
                : await store.ReadAsync(query, primary.View.Timeline, context.UtcNow);
        return primary.HasEnded ? primary.NotPrimary : page;
    }

    private async ValueTask<ListResult> ReadTotalsAsync()
    {
        Entry? flushCounts = await context.Store.ReadAsync(SystemKeys.FlushCounts);
        StoreState state = context.State;
        var totals = new KeyTotals(
            state.KeyCounts,
            state.LiveBytes,
            context.ClusterSettings.DataMaxBytes,
            eviction.EvictedKeys,
            primary.View.WriteDisks,
            [.. context.ClusterSettings.EvictableDatabases],
            evaluator.EventFlags,
            evaluator.ExpiredKeys,
            Math.Max(evaluator.PeakBytes, state.LiveBytes),
            primary.View.Timeline,
            FlushCounts.Decode(flushCounts?.Value),
            state.Flushes.Count
        );
        return new ListResult(Keys: [], Next: null, state.Applied, Totals: totals);
    }
}
