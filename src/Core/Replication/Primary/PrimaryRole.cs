using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Core.Replication.ChangeFeed;
using Diststore.Core.Replication.Idempotency;
using Diststore.Core.Replication.Primary.Cleanup;
using Diststore.Core.Replication.Primary.Evaluation;
using Diststore.Core.Replication.Primary.Reads;
using Diststore.Core.Replication.Primary.Replica;
using Diststore.Core.Replication.Primary.Writes;

namespace Diststore.Core.Replication.Primary;

/// <summary>The primary role: orders, replicates, applies and acknowledges all writes. Node scheduler only.</summary>
/// <remarks>
/// This class connects the parts of the role, such as <see cref="Writes"/> and <see cref="Reads"/>. Each part owns its
/// state. One instance lives as long as the node stays primary, also across views.
/// </remarks>
internal sealed class PrimaryRole
{
    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly Action<Batch> _onApplied;
    private readonly AsyncCondition _readyOrEnded = new();
    private bool _isHandingOver; // if true, this node orders no more writes in this view

    /// <param name="context">The node's services.</param>
    /// <param name="roleManager">The node's role manager.</param>
    /// <param name="view">The first view in which this node is the primary.</param>
    /// <param name="onApplied">Called with each batch that was applied.</param>
    public PrimaryRole(NodeContext context, RoleManager roleManager, MasterView view, Action<Batch> onApplied)
    {
        _context = context;
        _roleManager = roleManager;
        _onApplied = onApplied;
        View = view;
        Log = new LogTail(context.State);
        WriteScheduler = new WriteScheduler(context, this);
        Evaluator = new BatchEvaluator(context, this);
        Writes = new WriteLoop(context, this, roleManager.ReadLease, OnApplied);
        Broker = new PubSubBroker(context, roleManager.Backlog, this);
        OtherMaster = new ReplicaProgress(context, roleManager, this);
        Verifier = new PrimaryVerifier(context, roleManager, this);
        Expiry = new ExpirySweep(context, this);
        Tasks = new DeferredTaskRunner(context, this);
        Eviction = new Eviction(context);
        IdempotencyExpiry = new IdempotencyExpiry(context, this);
        Watchers = new WatchHandler(context, this);
        Invalidations = new InvalidationSource(context, roleManager, this);
        Reads = new PrimaryReads(context, roleManager, this);
        Queries = new PrimaryQueries(context, this);
        Listings = new PrimaryListings(context, this);
        Deletes = new PrimaryDeletes(context, this);
    }

    /// <summary>The newest batches of the replicated log, in memory. The last one may not be committed yet.</summary>
    public LogTail Log { get; }

    public WriteScheduler WriteScheduler { get; }

    public BatchEvaluator Evaluator { get; }

    public WriteLoop Writes { get; }

    /// <summary>The other master: the secondary, or a learner.</summary>
    public ReplicaProgress OtherMaster { get; }

    public PrimaryVerifier Verifier { get; }

    public ExpirySweep Expiry { get; }

    public DeferredTaskRunner Tasks { get; }

    public Eviction Eviction { get; }

    public PrimaryReads Reads { get; }

    public PrimaryQueries Queries { get; }

    public PrimaryListings Listings { get; }

    public PrimaryDeletes Deletes { get; }

    public IdempotencyExpiry IdempotencyExpiry { get; }

    public InvalidationSource Invalidations { get; }

    public WatchHandler Watchers { get; }

    public PubSubBroker Broker { get; }

    /// <summary>The view in which this node is the primary.</summary>
    public MasterView View { get; private set; }

    /// <summary>
    /// The newest view that this node knows. It may be newer than <see cref="View"/>, and name another primary.
    /// Refusals carry it, so that the sender can find the current primary.
    /// </summary>
    public MasterView? NewestView => _roleManager.Views.Newest;

    /// <summary>The refusal of a request that this node cannot answer as the primary now.</summary>
    public Refusal NotPrimary => Refusal.NotPrimary(NewestView);

    /// <summary>True if the role has ended. It never resumes.</summary>
    public bool HasEnded { get; private set; }

    /// <summary>
    /// True if the read leases of earlier primaries have ended, and all their batches are applied. Only then may this
    /// node answer as the primary.
    /// </summary>
    public bool IsReady { get; private set; }

    /// <summary>
    /// True if this node's store has failed. As the last in-sync master, the node still serves reads.
    /// </summary>
    public bool HasStoreFailed { get; private set; }

    /// <summary>
    /// True if this primary may add writes to its log. It must be ready, must not be handing over, and must know no
    /// newer view. Its store must work, and the view must not be marked as split brain. The size of the in-sync set
    /// does not matter here.
    /// </summary>
    public bool MayOrderWrites => !IsInTransition && !HasStoreFailed && !View.IsSplitBrain;

    /// <summary>
    /// True if this primary may order writes, and the in-sync set is also large enough to acknowledge them.
    /// </summary>
    public bool CanAcknowledgeWrites => MayOrderWrites && HasEnoughInSync;

    /// <summary>
    /// The reason to refuse a write as it arrives, without queueing it; <see langword="null"/> if writes may be queued.
    /// Only lasting problems count. During a change of the view, a write waits in the queue instead.
    /// </summary>
    public string? ReasonToRefuseOnArrival
    {
        get
        {
            if (HasStoreFailed)
            {
                return RefusalText.DiskFailed;
            }

            return View.IsSplitBrain ? RefusalText.SplitBrain : null;
        }
    }

    /// <summary>
    /// The reason why no write may be acknowledged in this view, not even a committed write; <see langword="null"/> if
    /// writes may be acknowledged.
    /// </summary>
    public string? ReasonNotToAcknowledge
    {
        get
        {
            if (View.IsSplitBrain)
            {
                return RefusalText.SplitBrain;
            }

            return HasEnoughInSync ? null : RefusalText.TooFewInSync;
        }
    }

    /// <summary>The reasons why this primary cannot acknowledge writes now.</summary>
    public PrimaryProblems Problems =>
        Evaluator.Problems
        | ProblemIf(Writes.IsStalled, PrimaryProblems.Stalled)
        | ProblemIf(HasStoreFailed, PrimaryProblems.DiskFailed)
        | ProblemIf(!HasEnoughInSync, PrimaryProblems.TooFewInSync)
        | ProblemIf(IsInTransition, PrimaryProblems.Changing)
        | ProblemIf(OtherMaster.State == ReplicaState.Dropping, PrimaryProblems.SecondaryLost);

    // True while this node takes over the role, hands it over, or knows a newer view that it has not entered yet.
    private bool IsInTransition => !IsReady || _isHandingOver || NewestView != View;

    private bool HasEnoughInSync => View.InSyncSet.Count() >= _context.Settings.MinInSync;

    /// <summary>Enters the first view and starts the background loops.</summary>
    public void Start()
    {
        // The view must be entered before the write loop starts, because entering makes the secondary the synchronous
        // replica. Otherwise the loop would commit the pending batches of earlier primaries without the secondary.
        Enter(View);
        _context.RunInBackground(Writes.RunAsync());
        _context.RunInBackground(Expiry.RunAsync());
        _context.RunInBackground(IdempotencyExpiry.RunAsync());
        foreach (TaskKind kind in Enum.GetValues<TaskKind>().Except([TaskKind.None]))
        {
            _context.RunInBackground(Tasks.RunAsync(kind));
        }
    }

    /// <summary>Enters a view in which this node is the primary.</summary>
    public void Enter(MasterView view)
    {
        View = view;
        _isHandingOver = false;
        Invalidations.Enter();
        OtherMaster.Enter(view);
        Broker.Wake();
        Writes.Wake();
    }

    /// <summary>Records that all batches of earlier primaries are applied, unless the role has ended before.</summary>
    public void SetReady()
    {
        if (!HasEnded)
        {
            IsReady = true;
            Broker.Start();
            _roleManager.OnPrimaryReady();
            _readyOrEnded.NotifyAll();
        }
    }

    /// <summary>Waits until this primary is ready or its role has ended, but at most one reply timeout.</summary>
    public async Task WaitUntilReadyAsync()
    {
        if (!IsReady && !HasEnded)
        {
            await _readyOrEnded.WaitAsync(_context.Settings.ReplyTimeout, _context.Time, _context.Stopping);
        }
    }

    /// <summary>
    /// Returns whether the log of this primary contains the position in the request. Batches that this node has not
    /// applied yet count too, because another master may have applied them already.
    /// </summary>
    public Reply<LogPresence> FindInLog(LogRequest request)
    {
        if (!IsReady || request.View.Epoch != View.Epoch || View.IsSplitBrain)
        {
            return NotPrimary;
        }

        return Log.Epochs.Find(request.Applied, Log.Last);
    }

    /// <summary>
    /// Hands the primary role to the secondary. First stops ordering, and waits until all ordered writes are applied.
    /// </summary>
    /// <remarks>
    /// After the request to the registry, this node orders nothing until it sees a higher epoch. The registry may have
    /// granted the request even if its reply was lost.
    /// </remarks>
    /// <returns>False if there is no secondary, or the view changed before the request.</returns>
    public async Task<bool> HandOverAsync()
    {
        MasterView view = View;
        await WaitUntilReadyAsync();
        if (!MayHandOver())
        {
            return false;
        }

        // Only a new view ends a handover, so a handover must not start while the registry is down. This read tests
        // whether the registry answers.
        MasterView? stored = await _context.CallRegistryAsync(static registry => registry.ReadAsync());
        if (stored is null || !MayHandOver())
        {
            return false;
        }

        _isHandingOver = true;
        _context.Log.HandingOver(view.Other!);
        while (IsUnchanged() && _context.State.Applied.Sequence < Log.Last.Sequence)
        {
            // No watcher is involved here. WaitForChangeAsync simply returns when a batch is applied or the role ends.
            await Watchers.WaitForChangeAsync(_context.Settings.ReplyTimeout);
        }

        if (!IsUnchanged())
        {
            return false;
        }

        await AskRegistryUntilNewViewAsync(
            view,
            isWanted: static () => true,
            registry => registry.HandOverAsync(view.Epoch, _context.Self, _context.State.Last.Sequence)
        );
        return true;

        bool IsUnchanged() => !HasEnded && View == view;

        bool MayHandOver() => View == view && view.OtherInSync && MayOrderWrites;
    }

    /// <summary>
    /// Returns true if the registry answers and still stores the view of this primary. Adopts a newer stored view.
    /// </summary>
    public async Task<bool> IsViewStillStoredAsync()
    {
        MasterView current = View;
        MasterView? stored = await _context.CallRegistryAsync(static registry => registry.ReadAsync());
        _roleManager.Views.Adopt(stored);

        return stored?.Epoch == current.Epoch;
    }

    /// <summary>
    /// Repeats a request to the registry until this node sees a higher epoch, or <paramref name="isWanted"/> returns
    /// false. The request is repeated even after a reply with the current epoch, because an earlier request may still
    /// be carried out.
    /// </summary>
    public async Task AskRegistryUntilNewViewAsync(
        MasterView current,
        Func<bool> isWanted,
        Func<IRegistry, Task<MasterView?>> ask
    )
    {
        while (!HasEnded && !HasStoreFailed && View == current && NewestView == current && isWanted())
        {
            MasterView? stored = await _context.CallRegistryAsync(ask);
            _roleManager.Views.Adopt(stored);

            if (NewestView == current)
            {
                await _context.Delay(NodeContext.RetryPause);
            }
        }
    }

    /// <summary>Ends the role, and completes all waiting requests.</summary>
    public void End()
    {
        HasEnded = true;
        IsReady = false;
        _readyOrEnded.NotifyAll();
        Writes.FailAll("the primary changed before the write was acknowledged", WriteOutcome.NotPrimary);
        Watchers.Wake();
        Broker.Wake();
        OtherMaster.End();
    }

    /// <summary>
    /// Handles a store that can no longer write. The last in-sync master cannot hand over its role, so it refuses
    /// writes and still serves reads. It admits no learner and asks the registry for no change, because it could not
    /// persist a new view.
    /// </summary>
    /// <returns>False if there is another in-sync master.</returns>
    public bool TryContinueReadOnly(StoreFailedException reason)
    {
        if (View.OtherInSync || HasEnded)
        {
            return false;
        }

        if (!HasStoreFailed)
        {
            HasStoreFailed = true;
            _context.Log.StoreFailed(reason);
            OtherMaster.AbandonLearner();
        }

        Writes.FailAll(RefusalText.DiskFailed, WriteOutcome.Unavailable);
        return true;
    }

    private static PrimaryProblems ProblemIf(bool condition, PrimaryProblems problem) =>
        condition ? problem : PrimaryProblems.None;

    private void OnApplied(Batch batch)
    {
        IdempotencyExpiry.OnApplied(batch);
        Tasks.OnApplied(batch);
        _roleManager.OnApplied(batch);
        _onApplied(batch);
        Broker.OnApplied(batch);
        Watchers.Wake();
        OtherMaster.Wake();
    }
}
