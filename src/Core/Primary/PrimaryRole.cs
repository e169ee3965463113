using Microsoft.Extensions.Logging;

namespace Diststore.Core.Primary;

/// <summary>The primary role: orders, replicates, applies and acknowledges all writes. Node scheduler only.</summary>
/// <remarks>Connects the parts; each owns its state. One instance lives as long as the node stays primary.</remarks>
internal sealed class PrimaryRole
{
    private readonly NodeContext _context;
    private readonly Partition _partition;
    private readonly Action<Batch> _onApplied;
    private readonly PrimaryStatus _status;
    private readonly PrimaryLog _log;
    private readonly PrimaryVerifier _verifier;
    private readonly WriteSequencer _writes;
    private readonly ExpirySweep _expiry;

    /// <param name="context">The node's services.</param>
    /// <param name="partition">The partition that this node is the primary of.</param>
    /// <param name="view">The first view in which this node is the primary.</param>
    /// <param name="onApplied">Called with each batch that was applied.</param>
    public PrimaryRole(NodeContext context, Partition partition, MasterView view, Action<Batch> onApplied)
    {
        _context = context;
        _partition = partition;
        _onApplied = onApplied;
        _status = new PrimaryStatus(context, partition, view);
        _log = new PrimaryLog(context, _status, AdvanceCommit, OnLogApplied);
        OtherMaster = new ReplicaProgress(context, partition, _status, _log, AdvanceCommit);
        _verifier = new PrimaryVerifier(context, partition, _status, OtherMaster);
        _writes = new WriteSequencer(context, _status, _log, OtherMaster, _verifier, OnBatchApplied);
        _expiry = new ExpirySweep(context, _status, _writes);
        IdempotencyExpiry = new IdempotencyExpiry(context, _status, _log, _writes);
        Watchers = new WatchHandler(context, _status, _log);
        Invalidations = new InvalidationSource(context, partition, _status, _log, _verifier);
        Reads = new PrimaryReads(context, partition, _status, _log, _verifier, _expiry, Invalidations);
        Listings = new PrimaryListings(context, _status, _verifier);
        Deletes = new PrimaryDeletes(context, _status, _writes);
    }

    /// <summary>The other master: the secondary, or a learner.</summary>
    public ReplicaProgress OtherMaster { get; }

    /// <summary>Reads that need the primary.</summary>
    public PrimaryReads Reads { get; }

    /// <summary>Lists keys.</summary>
    public PrimaryListings Listings { get; }

    /// <summary>Deletes keys by prefix.</summary>
    public PrimaryDeletes Deletes { get; }

    /// <summary>Expires idempotency records.</summary>
    public IdempotencyExpiry IdempotencyExpiry { get; }

    /// <summary>Serves invalidations to other nodes.</summary>
    public InvalidationSource Invalidations { get; }

    /// <summary>Serves the change feed.</summary>
    public WatchHandler Watchers { get; }

    /// <summary>Whether all batches of earlier primaries are applied. Only then may it answer as the primary.</summary>
    public bool IsReady => _status.IsReady;

    /// <summary>Whether its store has failed. As the last in-sync master it then still serves reads.</summary>
    public bool HasStoreFailed => _status.FailureReason is not null;

    /// <summary>Why it cannot acknowledge writes now.</summary>
    public PrimaryProblems Problems =>
        _status.Problems
        | _writes.Problems
        | (OtherMaster.State == ReplicaState.Dropping ? PrimaryProblems.SecondaryLost : PrimaryProblems.None)
        | (_log.IsStalled ? PrimaryProblems.Stalled : PrimaryProblems.None)
        | (_verifier.NeedsRegistry && _partition.ReadSource.Age(_context.Time) > _context.Settings.StallLimit
            ? PrimaryProblems.RegistryNeeded : PrimaryProblems.None);

    /// <summary>Starts the background loops.</summary>
    public void Start()
    {
        _context.RunInBackground(_writes.RunAsync());
        _context.RunInBackground(_expiry.RunAsync());
        _context.RunInBackground(IdempotencyExpiry.RunAsync());
    }

    /// <summary>Enters a view in which this node is the primary, for the first time or again.</summary>
    public void Enter(MasterView view)
    {
        _status.Enter(view);
        Invalidations.Enter();
        OtherMaster.Enter(view);
        AdvanceCommit();

        // Writes that were held back in the former view may be waiting, and no new write may come to start the loop.
        _writes.Wake();
    }

    /// <summary>Orders a write. Completes when it is acknowledged or refused, or its outcome is unknown.</summary>
    public Task<WriteReply> WriteAsync(WriteRequest request) => _writes.WriteAsync(request);

    /// <summary>Verifies that this node is still the primary; see <see cref="PrimaryVerifier.VerifyAsync"/>.</summary>
    public Task<bool> ConfirmAsync() => _verifier.VerifyAsync();

    /// <summary>
    /// Returns whether this log has a position. Uncommitted batches count, because another master may have applied them already.
    /// </summary>
    public LogReply FindInLog(LogRequest request) =>
        _status.IsActing && _status.IsReady && request.View.Epoch == _status.View.Epoch && !_status.View.IsContested
            ? new LogReply(_log.Epochs.Find(request.Applied, _log.Last), null)
            : new LogReply(LogPresence.Unknown, _status.Newest);

    /// <summary>
    /// Hands the primary role to the secondary. First stops ordering, and waits until all
    /// ordered writes are acknowledged.
    /// </summary>
    /// <remarks>
    /// After the request to the registry, this node orders nothing until it sees a higher epoch. The registry may have
    /// granted the request even if its reply was lost.
    /// </remarks>
    /// <returns>False if there is no secondary, or the view changed before the request.</returns>
    public async Task<bool> HandOverAsync()
    {
        MasterView view = _status.View;

        // Do not start without the registry: only a new view ends a handover.
        if (!MayHandOver() || await _context.CallRegistryAsync(static r => r.ReadAsync()) is null || !MayHandOver())
        {
            return false;
        }

        _status.BeginHandOver();
        _context.Log.HandingOver(view.Other!);
        while (IsUnchanged() && !_writes.IsIdle)
        {
            await Watchers.WaitForChangeAsync(_context.Settings.ReplyTimeout);
        }

        if (!IsUnchanged())
        {
            return false;
        }

        await _status.UntilHigherEpochAsync(view, static () => true, r => r.HandOverAsync(view.Epoch, _context.Self, _context.Store.State.Last.Sequence));
        return true;

        bool IsUnchanged() => !_status.HasEnded && _status.View == view;

        bool MayHandOver() => _status.View == view && view.OtherInSync && _status.MayOrder;
    }

    /// <summary>Ends the role, and completes all waiting requests.</summary>
    public void End()
    {
        _status.End();
        _writes.FailAll("the primary changed before the write was acknowledged", WriteOutcome.NotPrimary);
        Watchers.Wake();
        OtherMaster.End();
    }

    /// <summary>
    /// Handles a store that can no longer write. The last in-sync master cannot hand over its role, so it refuses
    /// writes and still serves reads. It admits no learner and requests no view, because it could not persist one.
    /// </summary>
    /// <returns>False if there is another in-sync master.</returns>
    public bool TryContinueReadOnly(StoreFailedException reason)
    {
        if (_status.View.OtherInSync || _status.HasEnded)
        {
            return false;
        }

        if (!HasStoreFailed)
        {
            _status.SetFailed(RefusalText.DiskFailed);
            _context.Log.StoreFailed(reason);
            OtherMaster.AbandonLearner();
        }

        _writes.FailAll(_status.FailureReason!, WriteOutcome.Unavailable);
        return true;
    }

    // Called when a master has persisted more, when fewer acknowledgements are required, and on a new view.
    private void AdvanceCommit()
    {
        if (!_status.IsActing)
        {
            return;
        }

        if (!_status.IsReady && _log.IsTakeoverApplied)
        {
            _status.SetReady();
            _writes.Wake();
        }

        _writes.TraceProgress(_log.Persisted, OtherMaster.Acknowledged);
        _log.Commit(OtherMaster.Acknowledged);
    }

    private void OnLogApplied()
    {
        _writes.AnswerApplied();
        Watchers.Wake();
        OtherMaster.Pump();
    }

    private void OnBatchApplied(Batch batch)
    {
        IdempotencyExpiry.OnApplied(batch);
        _partition.OnApplied(batch);
        _onApplied(batch);
    }
}
