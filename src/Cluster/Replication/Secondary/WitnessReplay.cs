using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Secondary;

/// <summary>
/// Brings the store of the former master up to date from the witness's log, in one view. A sync would not do: it drops
/// pending batches, and can turn into a full one. If the primary were lost meanwhile, no whole data would be left. Node
/// scheduler only.
/// </summary>
internal sealed class WitnessReplay(NodeContext context, ViewTracker views, MasterView view)
{
    // After this time without a page, the registry lets this node sync from the primary instead.
    private static readonly TimeSpan MaxSilence = TimeSpan.FromSeconds(5);

    private long _offset;
    private long? _askedAt; // a timestamp; set until the witness has answered
    private bool _isImpossible;

    /// <summary>
    /// True if the log is damaged or does not continue this store, or if the witness is out of reach.
    /// </summary>
    public bool HasFailed =>
        _isImpossible || (!view.IsRecovering && _askedAt is { } askedAt && context.TimeSince(askedAt) > MaxSilence);

    /// <summary>Replays the next page. Returns null if it was not replayed, and the caller has to try again.</summary>
    public async Task<WitnessPage?> NextAsync()
    {
        if (_isImpossible)
        {
            return null;
        }

        _askedAt ??= context.Timestamp;
        string witness = view.Witness!.Node.Name;
        var request = new WitnessRead(view, _offset, context.State.Applied.Sequence);
        Reply<WitnessPage>? reply = await context.CallAsync(
            witness,
            () => context.Transport.CallInChunksAsync<Reply<WitnessPage>>(context.Transport.Node(witness), request),
            CallTimeouts.LargeCommand
        );
        views.Adopt(reply?.Refusal?.View);
        if (reply?.Value is not { } page)
        {
            _isImpossible = reply?.Refusal?.Code == RefusalCode.Gone;
            return null;
        }

        _askedAt = null;
        if (!views.IsNewest(view))
        {
            return null;
        }

        _isImpossible = !await TryWriteAsync(page);
        _offset = page.NextOffset;
        return _isImpossible ? null : page;
    }

    // Applies only what the witness knows as committed. The rest stays pending, because the lost primary may return and
    // go on without it.
    private async Task<bool> TryWriteAsync(WitnessPage page)
    {
        if (
            context.State is not { IsFullySynced: true, SyncedThrough: null }
            || context.State.Timeline != view.Timeline
        )
        {
            return false;
        }

        // The appends are not awaited one by one, so that they share fsyncs.
        List<Task<AppendResult>> appends = [];
        LogPosition last = context.State.Last;
        foreach (Batch batch in page.Batches)
        {
            if (batch.Before != last)
            {
                await Task.WhenAll(appends);
                if (!await DropConflictsAsync(batch))
                {
                    continue;
                }
            }

            appends.Add(context.Store.AppendAsync(view.Epoch, batch).AsTask());
            last = batch.Last;
        }

        AppendResult[] results = await Task.WhenAll(appends);
        if (results.Any(static result => result.Status != AppendStatus.Persisted))
        {
            return false;
        }

        // Each batch comes with the committed position before it. So a gap between this store and the log shows here.
        StoreState state = await context.Store.ApplyAsync(page.Commit);
        return state.Epochs.Find(page.Commit, state.Applied) != LogPresence.Missing;
    }

    // Drops the pending batches that this batch replaces. Returns false if the store has the batch already, or if the
    // batch was never committed, and the store has applied another one in its place. Pending batches without a conflict
    // stay: the primary may have acknowledged them before the witness's log began.
    private async Task<bool> DropConflictsAsync(Batch batch)
    {
        StoreState state = context.State;
        EpochHistory own = state.EpochsWithPending;
        bool branchesOff = batch.Before.Sequence >= state.Applied.Sequence && own.Contains(batch.Before, state.Last);
        if (!branchesOff || own.Contains(batch.Last, state.Last))
        {
            return false;
        }

        await context.Store.ReconcileLogAsync(view.Epoch, own, end: batch.Before);
        return true;
    }
}
