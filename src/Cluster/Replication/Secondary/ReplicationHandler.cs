using System.Collections.Immutable;
using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Secondary;

/// <summary>
/// Runs on the secondary or the learner, and handles the primary's replication requests: persists batches, and applies
/// what is committed. Each request names the incarnation that it is meant for, and carries the primary's view. If that
/// view is newer, this node adopts it before handling the request. A refusal carries the newest view that this node
/// knows. Node scheduler only.
/// </summary>
internal sealed class ReplicationHandler(NodeContext context, RoleManager roleManager)
{
    private Task _applying = Task.CompletedTask;
    private long _epochOfUnknownEntry;
    private (long Epoch, LogPosition Last, Task<AppendResult> Result)? _lastAppend;

    /// <summary>Persists a batch that continues the log, and applies the log up to the committed position.</summary>
    public async Task<ReplicateReply> ReplicateAsync(ReplicateRequest request)
    {
        if (!await AdoptAndCheckAsync(request.View, request.To) || !AcceptsBatches())
        {
            return Refuse();
        }

        // A request without a batch only brings the committed position. The reply repeats that position as persisted.
        if (request.Batch is null)
        {
            Task applying = ApplyAsync(request.View, request.Commit, request.Digest);
            context.Supervise(applying);
            if (context.LargeBatchGracePeriod.IsActive)
            {
                await applying; // the primary refuses writes until this reply, because they would wait here
            }

            return Accept(request.Commit);
        }

        // The store runs its operations in order. The append is started before ApplyAsync, so that the reply need not
        // wait until earlier batches are applied.
        Task<AppendResult> append = AppendAsync(request.View.Epoch, request.Batch);
        context.Supervise(ApplyAsync(request.View, request.Commit, request.Digest));
        AppendResult result;
        try
        {
            result = await append;
        }
        catch (StoreFailedException exception) when (exception.IsDiskFull)
        {
            return Refuse(); // the primary repeats the batch while both wait for room, and each exception is logged
        }

        if (result.Status == AppendStatus.UnknownEntry)
        {
            ReportUnknownEntry(request.View, request.Batch);
        }

        return result.Status == AppendStatus.Persisted ? Accept(request.Batch.Last) : Refuse();
    }

    /// <summary>
    /// Drops pending batches that are not in the primary's log, and returns the end of this node's log.
    /// </summary>
    public async Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request)
    {
        if (!await AdoptAndCheckAsync(request.View, request.To) || roleManager.Role != NodeRole.Secondary)
        {
            return Refuse();
        }

        bool isEpochCurrent = await context.Store.ReconcileLogAsync(request.View.Epoch, request.Epochs, request.End);
        return isEpochCurrent ? new ReplicateReply(context.State.Last) : Refuse();
    }

    /// <summary>
    /// Applies the log through a committed write of which a client of this node is about to learn, because the client
    /// may read the key here next. Otherwise this node would apply the write only with the next batch.
    /// </summary>
    public async Task ApplyThroughAsync(LogPosition write)
    {
        Batch? pending = context.State.Pending.Find(batch => batch.First <= write && write <= batch.Last);
        if (pending is null || roleManager.Views.Active is not { } view)
        {
            return;
        }

        // If the store now fails or hangs, the write is still done. So the wait has a timeout, and ignores errors.
        // FailureReportingStore reports a failure of the store to the node.
        Task applied = ApplyAsync(view, pending.Last);
        await applied.WaitAsync(context.Settings.ReplyTimeout, context.Time, context.Stopping).IgnoreFailure();
    }

    /// <summary>Confirms that this node knows no newer epoch than the primary's.</summary>
    public async Task<MasterReply> ConfirmAsync(ConfirmRequest request)
    {
        if (!await AdoptAndCheckAsync(request.View, request.To) || !AcceptsBatches())
        {
            return new MasterReply(Granted: false, roleManager.Views.Newest);
        }

        return new MasterReply(Granted: true, View: null);
    }

    /// <summary>
    /// Handles the primary's reply to a poll for invalidations: applies the log through the committed position in the
    /// reply. This master's data is then current as of the time at which the poll was sent, less the age in the reply.
    /// Returns <see langword="false"/> if the reply is of another epoch, or if this store lacks committed batches.
    /// </summary>
    public async Task<bool> OnInvalidationsAsync(
        MasterView view,
        InvalidationReply reply,
        FreshnessTimestamp pollSentAt
    )
    {
        if (reply.View.Epoch != view.Epoch)
        {
            return false;
        }

        LogPosition committed = reply.Page.Through;
        try
        {
            await ApplyAsync(view, committed);
        }
        catch (StoreFailedException exception) when (exception.IsDiskFull)
        {
            return false; // the node waits for room, and its reads go to the primary meanwhile
        }

        bool isCurrent = roleManager.Views.IsActiveIn(view) && context.State.Applied.Sequence >= committed.Sequence;
        if (isCurrent)
        {
            roleManager.ResetChangesIfBehind(committed);
            roleManager.ReadSourceTracker.SetFreshAsOf(pollSentAt.Minus(reply.Page.Age, context.Time));
        }

        return isCurrent;
    }

    // Adopts the primary's view if it is newer. Returns true if the request is addressed to this incarnation, and the
    // primary's view is the newest that this node knows. The primary then has a read lease.
    private async Task<bool> AdoptAndCheckAsync(MasterView view, MasterId addressee)
    {
        if (addressee != context.Self)
        {
            return false;
        }

        await roleManager.Views.AdoptAndWaitAsync(view);
        if (!roleManager.Views.IsActiveAndNewest(view.Epoch))
        {
            return false;
        }

        roleManager.ReadLease.Grant();
        return true;
    }

    // The primary repeats a batch after each timeout. A repeat joins the append that is under way, for a limited time.
    // Otherwise a disk that hangs would collect copies of the batch, and each would renew its grace period. If that
    // append has just succeeded, the repeat gets its result too, and does not wait behind other writes to a slow disk.
    private Task<AppendResult> AppendAsync(long epoch, Batch batch)
    {
        if (_lastAppend is { } last && last.Epoch == epoch && last.Last == batch.Last && CanJoin(last.Result))
        {
            TimeSpan limit = 2 * (context.Settings.ReplyTimeout + context.Settings.GracePeriodFor(batch));
            return last.Result.WaitAsync(limit, context.Time);
        }

        context.LargeBatchGracePeriod.Begin(batch);
        Task<AppendResult> result = context.Store.AppendAsync(epoch, batch).AsTask();
        _lastAppend = (epoch, batch.Last, result);
        return result;

        bool CanJoin(Task<AppendResult> append) =>
            append is { IsCompletedSuccessfully: true, Result.Status: AppendStatus.Persisted }
                ? context.State.Last == batch.Last
                : !append.IsCompleted;
    }

    // Reports once in each view, because the primary repeats the batch until the registry has removed this node.
    private void ReportUnknownEntry(MasterView view, Batch batch)
    {
        if (_epochOfUnknownEntry != view.Epoch)
        {
            _epochOfUnknownEntry = view.Epoch;
            context.Log.UnknownEntryRefused(view.Primary.Name, UnknownEntries.Find(batch)!);
        }
    }

    private bool AcceptsBatches() =>
        context.State.IsFullySynced && (roleManager.Role == NodeRole.Secondary || roleManager.IsStreaming);

    // Applies the log up to the committed position. Calls run one after the other. So when a call completes, every
    // batch that the store has applied was also added to the recent changes (RoleManager.Changes).
    private Task ApplyAsync(MasterView view, LogPosition commit, AppliedDigest digest = default)
    {
        _applying = ApplyAfterAsync(_applying, view, commit, digest);
        return _applying;
    }

    // Waits for the previous call, and then applies. Does nothing if this node has entered another view meanwhile,
    // because a committed position of another epoch may belong to another log.
    private async Task ApplyAfterAsync(Task previous, MasterView view, LogPosition commit, AppliedDigest digest)
    {
        await previous.IgnoreFailure();
        if (roleManager.Views.Active?.Epoch != view.Epoch)
        {
            return;
        }

        StoreState state = context.State;
        if (state.Applied.Sequence < commit.Sequence)
        {
            ImmutableList<Batch> pending = state.Pending;
            pending.ForEach(context.LargeBatchGracePeriod.Begin);
            state = await context.Store.ApplyAsync(commit);
            foreach (Batch batch in pending)
            {
                if (batch.Last.Sequence > state.Applied.Sequence)
                {
                    break;
                }

                roleManager.OnApplied(batch);
            }
        }

        roleManager.Scrubber.Compare(digest, state);
    }

    private ReplicateReply Accept(LogPosition persisted) =>
        new(persisted, Space: context.Store.RecentSpace, FreeBytes: context.Store.RecentFreeBytes);

    private ReplicateReply Refuse() => new(Persisted: null, roleManager.Views.Newest);
}
