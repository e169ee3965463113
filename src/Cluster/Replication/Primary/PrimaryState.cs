using Diststore.Cluster.Context;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>
/// The view and the flags of the primary role, which say what its parts may do now. Only <see cref="PrimaryRole"/> and
/// <see cref="Handover"/> change them, unless a member says otherwise. Node scheduler only.
/// </summary>
internal sealed class PrimaryState(NodeContext context, ViewTracker views, MasterView firstView)
{
    private readonly AsyncCondition _readyOrEnded = new();
    private bool _isHandingOver;

    public MasterView View { get; private set; } = firstView;

    /// <summary>
    /// The newest view that this node knows. It may be newer than <see cref="View"/>, and name another primary.
    /// Refusals carry it, so that the sender can find the current primary.
    /// </summary>
    public MasterView? NewestView => views.Newest;

    /// <summary>The refusal of a request that this node cannot answer as the primary now.</summary>
    public Refusal NotPrimary => Refusal.NotPrimary(NewestView);

    /// <summary>True if the role has ended. It never resumes.</summary>
    public bool HasEnded { get; private set; }

    /// <summary>
    /// True if the read leases of earlier primaries have ended, and all their batches are applied. Only then may this
    /// node answer as the primary.
    /// </summary>
    public bool IsReady { get; private set; }

    /// <summary>True if this node's store accepts no more writes. The node still serves reads.</summary>
    public bool HasStoreFailed { get; private set; }

    /// <summary>
    /// Why the witness takes no batches now: <see cref="PrimaryProblems.SecondaryLost"/> or
    /// <see cref="PrimaryProblems.WitnessFull"/>. <see cref="Replica.ReplicaProgress"/> sets it.
    /// </summary>
    public PrimaryProblems WitnessTrouble { get; set; }

    /// <summary>True if writes wait until the witness works again, or a secondary is in sync.</summary>
    public bool LacksSecondDisk => NeedsTwoDisks && (View.Partner is null || WitnessTrouble != PrimaryProblems.None);

    /// <summary>True if <see cref="LacksSecondDisk"/> has lasted. <see cref="SecondDiskWatch"/> sets it.</summary>
    public bool HasLackedSecondDisk { get; set; }

    /// <summary>
    /// True if a learner may sync. A new primary cannot become ready while its witness is away, and only a new secondary
    /// may end that.
    /// </summary>
    public bool ServesLearner => IsReady || (!HasEnded && WitnessTrouble != PrimaryProblems.None);

    /// <summary>
    /// True if this primary may add writes to its log. It must be ready, must not be handing over, and must know no
    /// newer view. Its store and its second disk must work, and the view must not be marked as split brain. The size of
    /// the in-sync set does not matter here.
    /// </summary>
    public bool MayOrderWrites =>
        !IsInTransition
        && !HasStoreFailed
        && !View.IsSplitBrain
        && !IsOnOneDisk
        && WitnessTrouble == PrimaryProblems.None;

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

            if (View.IsSplitBrain)
            {
                return RefusalText.SplitBrain;
            }

            return HasLackedSecondDisk && LacksSecondDisk ? RefusalText.OfSecondDisk(View, WitnessTrouble) : null;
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

            // A batch that was in flight when the view lost its second disk is committed without one.
            if (IsOnOneDisk)
            {
                return RefusalText.OfSecondDisk(View, WitnessTrouble);
            }

            return HasEnoughInSync ? null : RefusalText.TooFewInSync;
        }
    }

    /// <summary>
    /// True while this node takes over the role, hands it over, or knows a newer view that it has not entered yet.
    /// </summary>
    public bool IsInTransition => !IsReady || _isHandingOver || NewestView != View;

    public bool HasEnoughInSync => View.InSyncSet.Count() >= context.ClusterSettings.MinInSync;

    private bool NeedsTwoDisks =>
        View.NeedsTwoDisks && !context.ClusterSettings.AllowsOneDisk && !context.Services.IsStandalone;

    private bool IsOnOneDisk => View.Partner is null && NeedsTwoDisks;

    /// <summary>Waits until this primary is ready or its role has ended, but at most one reply timeout.</summary>
    public async Task WaitUntilReadyAsync()
    {
        if (!IsReady && !HasEnded)
        {
            await _readyOrEnded.WaitAsync(context.Settings.ReplyTimeout, context.Time, context.Stopping);
        }
    }

    /// <summary>Enters a view in which this node is the primary. This ends a handover.</summary>
    public void Enter(MasterView view)
    {
        View = view;
        _isHandingOver = false;
        WitnessTrouble = PrimaryProblems.None;
    }

    /// <summary>Sets <see cref="IsReady"/>. Waiting requests also need <see cref="WakeWaiters"/>.</summary>
    public void SetReady() => IsReady = true;

    /// <summary>Ends each <see cref="WaitUntilReadyAsync"/>. Its callers may continue inside this call.</summary>
    public void WakeWaiters() => _readyOrEnded.NotifyAll();

    /// <summary>Stops the ordering of writes for the rest of this view.</summary>
    public void BeginHandover() => _isHandingOver = true;

    public void SetStoreFailed() => HasStoreFailed = true;

    public void End()
    {
        HasEnded = true;
        IsReady = false;
        WakeWaiters();
    }
}
