using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Secondary;

/// <summary>
/// Runs on the <see cref="Witness"/>. To the primary, it is a secondary that never applies: it persists each batch,
/// confirms the epoch, and grants the read lease. To the former master, it serves its log. Each reply says whether it has room
/// for more. Node scheduler only.
/// </summary>
internal sealed class WitnessHandler(NodeContext context, ViewTracker views, ReadLease readLease)
{
    private Task _writing = Task.CompletedTask;
    private (long LogId, LogPosition Last) _lastWritten;
    private (long LogId, LogPosition Position) _commit; // also from messages without a batch, which are not persisted
    private long _failedLogId;

    /// <summary>The witness of the view that this node acts in, if it is this node.</summary>
    public Witness? Own => views.Active?.IsWitness(context.Self) == true ? views.Active.Witness : null;

    /// <summary>The highest position that this witness knows to be committed; zero on other nodes.</summary>
    public LogPosition Commit
    {
        get
        {
            LogPosition stored = Log.State.Id == Own?.LogId ? Log.State.Commit : default;
            return _commit.LogId == Own?.LogId && _commit.Position > stored ? _commit.Position : stored;
        }
    }

    private IWitnessLog Log => context.Store.WitnessLog;

    /// <summary>Drops a log that the active view does not name. After a forced election, it is set aside.</summary>
    public void OnViewEntered(MasterView? former, bool isNewTimeline)
    {
        bool keepsLog = Own is { } own && (former is null || former.Witness?.LogId == own.LogId);
        if (!keepsLog && (Log.State != WitnessLogState.None || !_writing.IsCompleted))
        {
            _writing = ReportFailureAsync(Log.ClearAsync(setsAside: isNewTimeline), logId: 0);
        }
    }

    /// <summary>Persists a batch of the primary, or only notes its committed position.</summary>
    public async Task<ReplicateReply> ReplicateAsync(ReplicateRequest request)
    {
        await views.AdoptAndWaitAsync(request.View);

        // The primary repeats a batch after each timeout. Without this wait, a disk that hangs would collect copies.
        while (request.Batch is { } waiting && !_writing.IsCompleted)
        {
            TimeSpan limit = 2 * (context.Settings.ReplyTimeout + context.Settings.GracePeriodFor(waiting));
            await _writing.WaitAsync(limit, context.Time);
        }

        // No await may separate this check from the append. Otherwise a recovery could read the log in between.
        if (!TryGrant(request.View))
        {
            return new ReplicateReply(Persisted: null, views.Newest);
        }

        long logId = Own!.LogId;
        _commit = (logId, request.Commit > Commit ? request.Commit : Commit);
        if (request.Batch is { } batch && _lastWritten != (logId, batch.Last))
        {
            // The store and the voter on the same disk need the rest of its reserve.
            if (context.Store.RecentSpace == DiskSpace.Full)
            {
                return new ReplicateReply(Persisted: null, Space: DiskSpace.Full);
            }
            _writing = ReportFailureAsync(AppendAsync(logId, batch, request.Commit), logId);
            await _writing;
        }

        LogPosition persisted = request.Batch?.Last ?? request.Commit;
        bool isLow = context.IsDiskLow || (Log.State.Id == logId && Log.State.IsFull);
        DiskSpace space = isLow ? DiskSpace.Low : DiskSpace.Enough;
        return _failedLogId == logId
            ? new ReplicateReply(Persisted: null)
            : new ReplicateReply(persisted, Space: space, FreeBytes: context.Store.RecentFreeBytes);
    }

    /// <summary>Confirms that this node knows no newer epoch than the primary's.</summary>
    public async Task<MasterReply> ConfirmAsync(ConfirmRequest request)
    {
        await views.AdoptAndWaitAsync(request.View);
        return new MasterReply(TryGrant(request.View), views.Newest);
    }

    /// <summary>
    /// Returns a page of the log. This node first adopts the reader's view, so after a read for a recovery, the lost
    /// primary can add nothing to the log.
    /// </summary>
    public async Task<Reply<WitnessPage>> ReadAsync(WitnessRead request)
    {
        await views.AdoptAndWaitAsync(request.View);
        if (!views.IsActiveAndNewest(request.View.Epoch) || Own is not { } witness)
        {
            return Refusal.NotPrimary(views.Newest);
        }

        // The former master cannot know these leases. The lost primary may still answer strong reads with one.
        if (witness.IsRecovering)
        {
            await readLease.WaitUntilGrantsHaveEndedAsync();
        }

        // The log may be dropped during the wait, and would then read as empty.
        if (Own?.LogId != witness.LogId)
        {
            return Refusal.NotPrimary(views.Newest);
        }

        try
        {
            LogPosition commit = Commit;
            WitnessPage page = await Log.ReadAsync(witness.LogId, request.Offset, request.After);
            return page.IsComplete ? page with { Commit = commit } : page;
        }
        catch (IOException exception)
        {
            OnFailed(witness.LogId, exception);
            return new Refusal(RefusalCode.Gone, exception.Message);
        }
    }

    /// <summary>
    /// Returns a write to the log that is under way or begins now, to prove that the disk works; null unless this node
    /// is the witness. The store would not do, because it can stall in a full sync.
    /// </summary>
    public Task? ProveDisk()
    {
        if (Own is not { } witness || !views.IsNewest(views.Active!))
        {
            return null;
        }

        if (_writing.IsCompleted)
        {
            _writing = ReportFailureAsync(Log.AppendAsync(witness.LogId, batch: null, default), witness.LogId);
        }

        return _writing;
    }

    private bool TryGrant(MasterView view)
    {
        if (!views.IsActiveAndNewest(view.Epoch) || Own is not { } witness || _failedLogId == witness.LogId)
        {
            return false;
        }

        readLease.Grant();
        return true;
    }

    private async Task AppendAsync(long logId, Batch batch, LogPosition commit)
    {
        WitnessLogState log = Log.State.Id == logId ? Log.State : WitnessLogState.None;
        if (log.Bytes > 0 && batch.Before.Sequence > log.End)
        {
            throw new IOException($"the log has lost the batches between {log.End} and {batch.Before.Sequence}");
        }

        context.LargeBatchGracePeriod.Begin(batch);
        await Log.AppendAsync(logId, batch, commit);
        _lastWritten = (logId, batch.Last);
    }

    private async Task ReportFailureAsync(Task write, long logId)
    {
        try
        {
            await write;
        }
        catch (IOException exception)
        {
            OnFailed(logId, exception);
        }
    }

    // A repeated fsync can report success for data that the first one has lost, so the log takes no further batch.
    private void OnFailed(long logId, IOException exception)
    {
        if (_failedLogId != logId || logId == 0)
        {
            _failedLogId = Math.Max(_failedLogId, logId);
            context.Log.WitnessFailed(exception.Message);
            context.Events.WitnessFailed(exception.Message);
        }
    }
}
