using System.Diagnostics.CodeAnalysis;
using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication.Primary.Replica;

/// <summary>
/// The primary's state machine for the secondary or the learner, and its link to the witness. A witness must
/// acknowledge every batch for as long as the view names it. Node scheduler only.
/// </summary>
/// <remarks>
/// It calls <c>wakeWrites</c> when the other master has persisted more, or is no longer the synchronous replica.
/// </remarks>
[SuppressMessage("Reliability", "CA1001", Justification = "A source without a timer needs no disposal.")]
internal sealed class ReplicaProgress(
    NodeContext context,
    PrimaryState primary,
    LogTail log,
    RegistryRequests registry,
    FailureReporter reporter,
    ViewTracker views,
    ReadLease readLease,
    ReadSourceTracker readSource,
    Action wakeWrites
)
{
    // The maximum size of one page of a sync.
    private const int SyncPageBytes = 1 << 20;

    private const long Unknown = -1; // a sequence

    private static readonly Refusal Compacted = new(RefusalCode.Gone, "tombstones that the learner needs were purged");

    private PeerLink[] _required = []; // the links that must acknowledge each batch
    private bool _isReportingWitness;
    private CancellationTokenSource _viewEnded = new();
    private long _attempt; // number of the learner's current sync attempt

    // The end of the log when the primary began to send its batches to the learner. Once the learner has persisted this
    // sequence, the registry is asked to add the learner to the in-sync set.
    private long _admissionSequence;

    // The sequence through which the other master is known to have all writes. Volatile.
    private long _confirmedSequence = Unknown;
    private string? _confirmedBy; // the name of that master

    private string? _dropReason; // set while the secondary is being dropped

    /// <summary>The current state. Only <see cref="TransitionTo"/> changes it.</summary>
    public ReplicaState State { get; private set; }

    /// <summary>
    /// The other master, if it must acknowledge every batch, and confirm that this node is still the primary; otherwise
    /// <see langword="null"/>. Its acknowledgement is required in three cases: it is in the in-sync set, the registry
    /// may have added it to that set, or it is a learner to which new batches are streamed.
    /// </summary>
    public MasterId? SynchronousReplica =>
        State is ReplicaState.None or ReplicaState.Syncing ? null : primary.View.Other;

    /// <summary>True if there is neither a synchronous replica nor a witness, so that no node can take over.</summary>
    public bool IsAlone => _required is [];

    /// <summary>
    /// The last sequence that the synchronous replica and the witness have persisted; -1 if unknown,
    /// <see cref="long.MaxValue"/> if this primary <see cref="IsAlone"/>.
    /// </summary>
    public long AcknowledgedSequence =>
        IsAlone ? long.MaxValue : _required.Min(static link => link.AcknowledgedSequence);

    /// <summary>True if writes wait for a master or a witness that does not answer, or that is being dropped.</summary>
    public bool IsMissing =>
        State == ReplicaState.Dropping
        || Array.Exists(_required, static link => link.HasFailed || link.Confirmations.IsSilent);

    /// <summary>The fullest disk that the synchronous replica and the witness have reported.</summary>
    public DiskSpace Space => _required is [] ? DiskSpace.Enough : _required.Max(static link => link.Space);

    /// <summary>The least free space that the synchronous replica and the witness have reported, if any.</summary>
    public long? FreeBytes => _required.Min(static link => link.FreeBytes);

    /// <summary>True if the synchronous replica's disk is below its reserve.</summary>
    public bool IsReplicaDiskLow => ReplicaLink?.IsDiskLow == true;

    /// <summary>Like <see cref="FreeBytes"/>, without the witness.</summary>
    public long? ReplicaFreeBytes => ReplicaLink?.FreeBytes;

    /// <summary>True if the synchronous replica may not have applied the last committed batch yet.</summary>
    public bool IsApplying => ReplicaLink?.CommitKnownToPeer < context.State.Applied.Sequence;

    /// <summary>
    /// The number of writes in the log that the other master has not confirmed; null if there is no other master, or
    /// if it is a learner that has not ended its full sync. Thread-safe.
    /// </summary>
    public long? Lag
    {
        get
        {
            // The end of the log is read first, so that newer writes do not count.
            long end = context.State.Last.Sequence;
            long confirmed = Volatile.Read(ref _confirmedSequence);
            return confirmed == Unknown ? null : Math.Max(0, end - confirmed);
        }
    }

    /// <summary>The sequence after which a learner still needs changes. Later tombstones must be kept.</summary>
    public long KeepTombstonesAfter { get; private set; } = long.MaxValue;

    private MasterView View => primary.View;

    // The link to the other master, while batches are sent.
    private PeerLink? ReplicaLink
    {
        get => Array.Find(_required, static link => !link.IsToWitness);
        set => _required = [.. new[] { value, WitnessLink }.OfType<PeerLink>()];
    }

    private PeerLink? WitnessLink
    {
        get => Array.Find(_required, static link => link.IsToWitness);
        set => _required = [.. new[] { ReplicaLink, value }.OfType<PeerLink>()];
    }

    public void Enter(MasterView view)
    {
        if (State == ReplicaState.Dropping && _dropReason is { } reason && !view.OtherInSync)
        {
            context.Log.Dropped(ReplicaLink!.Peer, reason, view.Epoch);
            context.Events.OutOfSync(ReplicaLink.Peer.Name, reason, view.Epoch);
        }

        if (view.OtherInSync || view.Other?.Name != _confirmedBy)
        {
            // A master in sync has all committed writes. A master that was just dropped skips this, and keeps its
            // confirmed sequence.
            _confirmedBy = view.Other?.Name;
            Volatile.Write(ref _confirmedSequence, view.OtherInSync ? context.State.Applied.Sequence : Unknown);
        }

        CancellationTokenSource formerView = _viewEnded;
        _viewEnded = new CancellationTokenSource();
        TransitionTo(ReplicaState.None);
        if (view.OtherInSync && view.Other is { } other)
        {
            readSource.StartAgingData();
            ReplicaLink = new PeerLink(context, view, other, log, this);
            TransitionTo(ReplicaState.InSync);
            context.Supervise(ReconcileLogAsync(ReplicaLink, view));
        }

        _isReportingWitness = false;
        WitnessLink = null;
        if (view.Witness is { } witness)
        {
            // The former master or the witness has each batch that this node has applied. The logs need no
            // reconciliation, because a batch replaces any that the witness has for the same sequences.
            readSource.StartAgingData();
            WitnessLink = new PeerLink(context, view, witness.Node, log, this) { IsToWitness = true };
            WitnessLink.StartAt(context.State.Applied.Sequence);
        }

        // End the calls of the former view, so that strong reads stop waiting for a master that this view has removed.
        formerView.Cancel();
    }

    /// <summary>
    /// Gives up the learner after the store of this node has failed, because this node could not persist a view with
    /// the learner in sync. If the registry may have added the learner already, the learner stays the synchronous
    /// replica.
    /// </summary>
    public void AbandonLearner()
    {
        if (State is not (ReplicaState.Admitting or ReplicaState.Dropping))
        {
            TransitionTo(ReplicaState.None);
        }
    }

    /// <summary>Stops replicating, because the primary role has ended.</summary>
    public void End()
    {
        TransitionTo(ReplicaState.None);
        _viewEnded.Cancel();
    }

    public ReplicaCalls CreateCalls(PeerLink link, MasterView view) =>
        new(context, reporter, view, link, reason => OnLost(link, reason), _viewEnded.Token);

    /// <summary>Wakes the links, so that they send a new batch or a new committed position.</summary>
    public void Wake() => Array.ForEach(_required, static link => link.Wake());

    /// <summary>
    /// Asks the synchronous replica and the witness whether the epoch is still the newest. Either may know a newer one:
    /// the registry may have added a streaming learner to the in-sync set, or have begun a recovery. If a reply has a
    /// newer view, this node adopts that view. After any other refusal, that node counts as lost.
    /// </summary>
    public async Task<bool> ConfirmAsync(MasterView view) =>
        !(await Task.WhenAll(_required.Select(link => ConfirmAsync(view, link)))).Contains(false);

    /// <summary>Starts or restarts a learner's sync.</summary>
    public Reply<SyncKind> StartSync(SyncStartRequest request)
    {
        if (!IsLearnerOfThisView(request.View, request.From))
        {
            return primary.NotPrimary;
        }

        if (State is ReplicaState.Admitting or ReplicaState.Dropping)
        {
            // The registry may be adding the learner to the in-sync set. In a new sync, the learner could drop data
            // that it has acknowledged.
            OnLost(ReplicaLink!, "it started over while it was being added to the in-sync set");
            return primary.NotPrimary;
        }

        TransitionTo(ReplicaState.Syncing);
        _attempt = request.Attempt;
        wakeWrites();
        StoreState state = context.State;
        bool needsOnlyChanges =
            request.SyncedThrough != LogPosition.Zero
            && request.Timeline == View.Timeline
            && request.SyncedThrough.Sequence >= state.CompactedThrough
            && state.Epochs.Contains(request.SyncedThrough, state.Applied);
        if (needsOnlyChanges)
        {
            KeepTombstonesAfter = request.SyncedThrough.Sequence;
            return SyncKind.Changes;
        }

        KeepTombstonesAfter = state.Applied.Sequence;
        Volatile.Write(ref _confirmedSequence, Unknown);
        return SyncKind.Full;
    }

    /// <summary>Reads a page of a full sync, in key order.</summary>
    public async Task<Reply<KeyPage>> ReadPageAsync(SyncPageRequest request)
    {
        if (!IsLearnerOfThisView(request.View, request.From))
        {
            return primary.NotPrimary;
        }

        // After the last page, the learner pulls all changes since the first page was read, so their tombstones must be
        // kept. If request.After is null, the first page is being read now. Otherwise request.FirstSequence is the
        // applied sequence at which the first page was read.
        KeepTombstonesAfter = request.After is null ? context.State.Applied.Sequence : request.FirstSequence;
        var scan = new KeyScan(request.After, MaxKeys: int.MaxValue, SyncPageBytes, Tombstones: true);
        KeyPage page = await context.Store.ScanAsync(scan);
        return page with { ReadAt = context.UtcNow };
    }

    public async Task<Reply<ChangePage>> ReadChangesAsync(SyncChangesRequest request)
    {
        if (!IsLearnerOfThisView(request.View, request.From))
        {
            return primary.NotPrimary;
        }

        if (request.Since < context.State.CompactedThrough)
        {
            return Compacted;
        }

        KeepTombstonesAfter = request.Since;
        Volatile.Write(ref _confirmedSequence, request.Since);
        ChangePage page = await context.Store.ReadChangesAsync(request.Since, SyncPageBytes);

        // Checked again, because tombstones may have been purged during the read.
        return request.Since < page.CompactedThrough ? Compacted : page with { ReadAt = context.UtcNow };
    }

    /// <summary>
    /// Starts to stream the batches after a learner's applied position, and makes the learner the synchronous replica.
    /// Once the learner has persisted the log up to its present end, <see cref="AdmitIfCaughtUp"/> asks the registry to
    /// add the learner to the in-sync set.
    /// </summary>
    public Reply<bool> StartStream(StreamRequest request)
    {
        bool canStream =
            IsLearnerOfThisView(request.View, request.From)
            && State is ReplicaState.Syncing or ReplicaState.Streaming
            && request.Attempt == _attempt
            && log.Epochs.Contains(request.Applied, log.Last)
            && log.Covers(request.Applied.Sequence);
        if (!canStream)
        {
            return primary.NotPrimary;
        }

        TransitionTo(ReplicaState.Streaming);
        ReplicaLink = new PeerLink(context, View, request.From, log, this);
        readSource.StartAgingData();
        _admissionSequence = log.Last.Sequence;
        KeepTombstonesAfter = long.MaxValue;
        ReplicaLink.StartAt(request.Applied.Sequence);
        AdmitIfCaughtUp();
        return true;
    }

    /// <inheritdoc cref="ISyncSource.CheckStreamAsync"/>
    public Reply<bool> CheckStream(StreamRequest request)
    {
        bool isStreaming =
            !primary.HasEnded
            && request.View.Epoch == View.Epoch
            && ReplicaLink?.Peer == request.From
            && request.Attempt == _attempt;
        return isStreaming ? true : primary.NotPrimary;
    }

    /// <summary>True if the link is still the one in use, and the primary role has not ended.</summary>
    public bool IsCurrent(PeerLink link) => !primary.HasEnded && _required.Contains(link);

    /// <summary>Records that a link's node has accepted a message.</summary>
    public void OnProgress()
    {
        // The lease needs both nodes, for the same reason as a confirmation.
        FreshnessTimestamp acceptedAsOf = FreshnessTimestamp.Always;
        foreach (PeerLink link in _required)
        {
            acceptedAsOf = acceptedAsOf.IsLaterThan(link.AcceptedAsOf) ? link.AcceptedAsOf : acceptedAsOf;
        }

        readLease.Extend(View, acceptedAsOf);
        UpdateWitnessTrouble("it has no room");
        Volatile.Write(
            ref _confirmedSequence,
            Math.Max(_confirmedSequence, ReplicaLink?.AcknowledgedSequence ?? Unknown)
        );
        wakeWrites();
        AdmitIfCaughtUp();
    }

    /// <summary>
    /// Handles a refusal. If the other master knows a newer view, adopts that view. Otherwise the other master counts
    /// as lost.
    /// </summary>
    public void OnRefused(PeerLink link, MasterView? peerView, string reason)
    {
        if (peerView?.Epoch > View.Epoch)
        {
            views.Adopt(peerView);
        }
        else
        {
            OnLost(link, reason);
        }
    }

    /// <summary>
    /// Handles the loss of the other master. A streaming learner stops being the synchronous replica, and must sync
    /// again. A master that is or may be in the in-sync set stays the synchronous replica until the registry has
    /// removed it. The same holds for the witness.
    /// </summary>
    public void OnLost(PeerLink link, string reason)
    {
        // With a failed store, this node could not persist a view without the other master, so it requests none.
        if (!IsCurrent(link) || primary.HasStoreFailed)
        {
            return;
        }

        if (link.IsToWitness)
        {
            link.HasFailed = true;
            link.Wake();
            UpdateWitnessTrouble(link.IsDiskLow ? "it has no room" : reason);
            return;
        }

        switch (State)
        {
            case ReplicaState.Streaming:
                TransitionTo(ReplicaState.Syncing);
                wakeWrites();
                break;
            case ReplicaState.InSync or ReplicaState.Admitting:
                _dropReason = State == ReplicaState.InSync ? reason : null;
                TransitionTo(ReplicaState.Dropping);
                context.Log.Dropping(link.Peer, reason);
                context.Supervise(DropAsync(View));
                break;
            default: // the other master is being dropped already
                break;
        }
    }

    private async Task<bool> ConfirmAsync(MasterView view, PeerLink link)
    {
        var request = new ConfirmRequest(view, link.Peer, link.IsToWitness);
        MasterReply? reply = await link.Confirmations.CallAsync(node => node.Replica.ConfirmEpochAsync(request));
        if (reply is { Granted: false })
        {
            OnRefused(link, reply.View, "it did not confirm the epoch");
        }

        return reply is { Granted: true };
    }

    private void UpdateWitnessTrouble(string reason)
    {
        primary.WitnessTrouble = WitnessLink switch
        {
            { IsDiskLow: true } => PrimaryProblems.WitnessFull,
            { HasFailed: true } => PrimaryProblems.SecondaryLost,
            _ => PrimaryProblems.None,
        };
        if (primary.WitnessTrouble != PrimaryProblems.None && !_isReportingWitness)
        {
            context.Supervise(ReportWitnessAsync(View, $"the witness {WitnessLink!.Peer.Name} is lost: {reason}"));
        }
    }

    // The registry drops the witness only if writes may be on one disk. That setting can change meanwhile.
    private async Task ReportWitnessAsync(MasterView view, string reason)
    {
        _isReportingWitness = true;
        await registry.DropWitnessAsync(view, reason, isWanted: () => primary.WitnessTrouble != PrimaryProblems.None);
        if (View == view)
        {
            _isReportingWitness = false;
        }
    }

    // Changes the state. Throws if the transition is not legal. Only a new view, the end of the role, or a store
    // failure leads back to None.
    private void TransitionTo(ReplicaState next)
    {
        bool isLegal = (State, next) switch
        {
            (_, ReplicaState.None) => true,
            // A new view has the other master in sync.
            (ReplicaState.None, ReplicaState.InSync) => true,
            // The learner starts or restarts its sync, or loses its stream.
            (ReplicaState.None or ReplicaState.Syncing or ReplicaState.Streaming, ReplicaState.Syncing) => true,
            // The learner requests the stream, perhaps again.
            (ReplicaState.Syncing or ReplicaState.Streaming, ReplicaState.Streaming) => true,
            // The learner has caught up.
            (ReplicaState.Streaming, ReplicaState.Admitting) => true,
            // The other master is lost.
            (ReplicaState.InSync or ReplicaState.Admitting, ReplicaState.Dropping) => true,
            _ => false,
        };
        if (!isLegal)
        {
            throw new InvalidOperationException($"The other master is {State} and cannot become {next}.");
        }

        State = next;
        readLease.End();
        if (next is ReplicaState.None or ReplicaState.Syncing)
        {
            ReplicaLink = null;
        }

        if (next == ReplicaState.None)
        {
            KeepTombstonesAfter = long.MaxValue;
        }
    }

    private bool IsLearnerOfThisView(MasterView view, MasterId from) =>
        primary.ServesLearner
        && !primary.HasStoreFailed
        && view.Epoch == View.Epoch
        && !View.OtherInSync
        && !View.IsSplitBrain
        && View.Other == from;

    // Called on a new view. Asks the secondary to drop the batches that are not in this primary's log, and starts the
    // link at the position where the secondary's log then ends.
    private async Task ReconcileLogAsync(PeerLink link, MasterView view)
    {
        var request = new ReconcileLogRequest(view, link.Peer, log.Epochs, log.Last);
        ReplicateReply? reply = null;
        while (reply is null && IsCurrent(link))
        {
            reply = await link.LogCalls.CallAsync(node => node.Replica.ReconcileLogAsync(request));
            if (reply is null)
            {
                await context.Delay(NodeContext.RetryPause);
            }
        }

        if (reply is null || !IsCurrent(link))
        {
            return;
        }

        if (reply.Persisted is { } end)
        {
            if (log.Epochs.Contains(end, log.Last))
            {
                link.StartAt(end.Sequence);
                wakeWrites();
                return;
            }

            context.Log.Diverged(link.Peer, end);
        }

        OnRefused(link, reply.View, "it refused the new view");
    }

    private void AdmitIfCaughtUp()
    {
        if (
            State == ReplicaState.Streaming
            && !primary.HasEnded
            && !primary.HasStoreFailed
            && ReplicaLink!.AcknowledgedSequence >= _admissionSequence
        )
        {
            TransitionTo(ReplicaState.Admitting);
            context.Log.Admitting(ReplicaLink.Peer, _admissionSequence);
            context.Supervise(AdmitAsync(View, ReplicaLink.Peer));
        }
    }

    private async Task AdmitAsync(MasterView view, MasterId learner)
    {
        // The learner is remembered before the registry is asked. If the registry adds the learner and then loses that
        // view, ViewRecovery.MissingForRecovery must know that the learner may have been in sync.
        await context.Store.RememberCandidateAsync(view.Epoch, learner);
        await registry.AddToInSyncAsync(view, learner, _admissionSequence, isWanted: () =>
            State == ReplicaState.Admitting
        );
    }

    private Task DropAsync(MasterView view) =>
        registry.RemoveFromInSyncAsync(view, isWanted: () => State == ReplicaState.Dropping);
}
