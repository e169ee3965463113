using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Cluster.Replication.Secondary;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Cluster.Replication;

/// <summary>
/// Makes this node take its role in each new view: starts and ends the work of the primary or the learner, and chooses
/// the source of the node's reads. Node scheduler only, except for members that are marked otherwise.
/// </summary>
internal sealed class RoleManager
{
    private readonly NodeContext _context;
    private readonly Action<Batch> _onApplied;
    private readonly ReadSourceTracker _readSource;
    private volatile PrimaryRole? _primary;
    private volatile Learner? _learner;
    private bool _hasStopped;
    private FreshnessTimestamp _enteredAt; // when this node began to act in its view

    // The failed primary that this node replaces, with the last time at which that primary was known to be alive.
    // OnPrimaryReady uses this to log how long writes have waited, and then clears it.
    private (string Name, FreshnessTimestamp AliveAt)? _lostPrimary;

    /// <param name="context">The node's services.</param>
    /// <param name="cache">The node's local cache. It is cleared when the node joins or leaves the in-sync set.</param>
    /// <param name="onApplied">Called at the primary with each committed and applied batch.</param>
    public RoleManager(NodeContext context, LocalCache cache, Action<Batch> onApplied)
    {
        _context = context;
        _onApplied = onApplied;
        LocalCache = cache;
        var changes = new RecentChanges();
        Changes = changes;
        Listings = new StoreListings(context, changes);
        Backlog = new();
        Views = new ViewTracker(context, EnterActiveView);
        Reporter = new FailureReporter(context, Views);
        _readSource = new ReadSourceTracker(context.Time, Views, ChooseReadSourceKind);
        ReadLease = new ReadLease(context, Views, VerifyPrimaryAsync);
        Replication = new ReplicationHandler(context, this);
        Witness = new WitnessHandler(context, Views, ReadLease);
        LostWrites = new LostWritesCheck(context, Views);
        Scrubber = new Scrubber(context, this);
    }

    public ViewTracker Views { get; }

    public FailureReporter Reporter { get; }

    /// <summary>This node's role in the view that it acts in. Thread-safe.</summary>
    public NodeRole Role => Views.Role;

    /// <summary>The work of the primary; <see langword="null"/> in any other role.</summary>
    public PrimaryRole? Primary => _context.SchedulerOnly(_primary);

    /// <summary>See <see cref="ReplicaProgress.Lag"/>; null unless this node is the primary. Thread-safe.</summary>
    public long? ReplicaLag => _primary?.Replicas.Lag;

    /// <summary>The work of a learner; <see langword="null"/> in any other role. Thread-safe.</summary>
    public Learner? Learner => _learner;

    /// <summary>
    /// The read lease that this node holds as the primary, or has granted to the primary. Any thread.
    /// </summary>
    public ReadLease ReadLease { get; }

    public ReplicationHandler Replication => _context.SchedulerOnly(field);

    public WitnessHandler Witness => _context.SchedulerOnly(field);

    public LostWritesCheck LostWrites => _context.SchedulerOnly(field);

    /// <summary>Any thread, because the gauges read its results.</summary>
    public Scrubber Scrubber { get; }

    /// <summary>True if this node is a learner that receives new batches.</summary>
    public bool IsStreaming => Role == NodeRole.Learner && Learner is { IsStreaming: true };

    /// <summary>Serves reads while this node is not an in-sync master. Thread-safe.</summary>
    public LocalCache LocalCache { get; }

    /// <summary>The source of reads and its freshness. Thread-safe.</summary>
    public ReadSource ReadSource => _readSource.Current;

    public ReadSourceTracker ReadSourceTracker => _context.SchedulerOnly(_readSource);

    /// <summary>The latest changes of the data that this node serves.</summary>
    public RecentChanges Changes => _context.SchedulerOnly(field);

    /// <summary>Reads listings from the store, while this node is an in-sync master.</summary>
    public StoreListings Listings => _context.SchedulerOnly(field);

    /// <summary>The messages of the latest batches that this master has applied.</summary>
    public MessageBacklog Backlog => _context.SchedulerOnly(field);

    /// <summary>Raised after the data that this node serves may have changed.</summary>
    public event Action? DataChanged;

    /// <summary>Raised after this node has begun to act in a new view.</summary>
    public event Action? ViewEntered;

    /// <summary>
    /// Begins to serve reads as the primary. Called when this node has applied the whole log that it took over.
    /// </summary>
    public void OnPrimaryReady()
    {
        if (_lostPrimary is { } lost)
        {
            TimeSpan waited = lost.AliveAt.Age(_context.Time);
            _context.Log.TookOver(lost.Name, waited);
            _context.Events.TookOver(lost.Name, waited);
            _lostPrimary = null;
        }

        ReadSourceTracker.Update(ReadSource.CurrentAsOf);
    }

    /// <summary>Drops cached entries according to a page of the primary's invalidations.</summary>
    public void OnInvalidations(LocalCache.CacheState stateAtPoll, InvalidationPage page, FreshnessTimestamp pollSentAt)
    {
        switch (LocalCache.Advance(stateAtPoll, page, pollSentAt))
        {
            case LocalCache.AdvanceResult.Advanced:
                Changes.Add(page.Changes, page.Through);
                break;
            case LocalCache.AdvanceResult.Reset:
                Changes.Reset(page.Timeline, page.Through);
                break;
            default:
                return;
        }

        if (page.RequiresReset || !page.Changes.IsEmpty)
        {
            DataChanged?.Invoke();
        }
    }

    /// <summary>
    /// Adds an applied batch to the backlog and to the recent changes. A learner still serves from its local cache, so
    /// its recent changes come from <see cref="OnInvalidations"/> instead.
    /// </summary>
    public void OnApplied(Batch batch)
    {
        Backlog.Add(batch);
        if (Primary?.Broker.AwaitsSessions != true)
        {
            Backlog.Trim();
        }

        if (Role.IsInSyncMaster())
        {
            Changes.Add(batch);
            DataChanged?.Invoke();
        }
    }

    /// <summary>
    /// Clears <see cref="Changes"/> if it ends before <paramref name="applied"/>, because the changes in the gap are
    /// unknown. <see cref="Changes"/> then begins again at the store's applied position.
    /// </summary>
    public void ResetChangesIfBehind(LogPosition applied)
    {
        if (Changes.End.Sequence < applied.Sequence)
        {
            Changes.Reset(Views.Active!.Timeline, _context.State.Applied);
        }
    }

    /// <summary>Stops serving reads and ends the primary's work, so that waiting requests get an answer.</summary>
    public void Stop()
    {
        _hasStopped = true;
        Primary?.End();
        ReadSourceTracker.Update(FreshnessTimestamp.Never);
    }

    private void EnterActiveView(MasterView? former)
    {
        MasterView view = Views.Active!;
        NodeRole formerRole = former?.RoleOf(_context.Self) ?? NodeRole.Cache;
        NodeRole role = Role;
        bool isNewTimeline = former is not null && former.Timeline != view.Timeline;
        _context.Log.Acting(role, view);
        if (role == NodeRole.Secondary && Learner is { } learner)
        {
            _context.Log.InSync(view.Primary.Name, learner.Age, learner.EntriesReceived);
            _context.Events.InSync(learner.EntriesReceived, learner.Age);
        }
        else if (IsTakeover(former, formerRole, role))
        {
            OnBecamePrimary(former!.Primary, view);
        }

        _enteredAt = FreshnessTimestamp.Now(_context.Time);
        _learner = null;
        Witness.OnViewEntered(former, isNewTimeline);
        Backlog.Enter(view.Timeline, _context.State.Applied);
        if (role != NodeRole.Primary)
        {
            Primary?.End();
            _primary = null;
            _lostPrimary = null;
        }

        if (isNewTimeline || formerRole.IsInSyncMaster() != role.IsInSyncMaster())
        {
            // Clear the local cache first, so that no read finds a stale entry through the new read source.
            LocalCache.Clear();
            Changes.Reset(view.Timeline, _context.State.Applied);
            ReadSourceTracker.Update(FreshnessTimestamp.Never);
        }
        else
        {
            ReadSourceTracker.Update(ReadSource.CurrentAsOf);
        }

        if (role == NodeRole.Learner)
        {
            _learner = new Learner(_context, this, view);
            _context.Supervise(_learner.RunAsync());
        }
        else if (role == NodeRole.Primary)
        {
            ActAsPrimary(view);
        }
        else if (role == NodeRole.Cache)
        {
            _context.Supervise(LostWrites.RunAsync(view));
        }

        ViewEntered?.Invoke();
        DataChanged?.Invoke();
    }

    // A recovery from the witness has events of its own.
    private static bool IsTakeover(MasterView? former, NodeRole formerRole, NodeRole role) =>
        role == NodeRole.Primary && formerRole is (NodeRole.Secondary or NodeRole.Learner) && !former!.IsRecovering;

    private void OnBecamePrimary(MasterId former, MasterView view)
    {
        // A former primary that is still in sync has handed over its role. Otherwise it has failed.
        if (view.InSyncSet.Contains(former))
        {
            _context.Log.ReceivedRole(former.Name);
            _context.Events.ReceivedRole(former.Name);
        }
        else
        {
            _lostPrimary = (former.Name, FreshnessTimestamp.Later(ReadSource.CurrentAsOf, _enteredAt));
        }
    }

    private void ActAsPrimary(MasterView view)
    {
        if (Primary is null)
        {
            ResetChangesIfBehind(_context.State.Applied);
            _primary = new PrimaryRole(_context, this, view, _onApplied);
            _primary.Start();
        }
        else
        {
            Primary.Enter(view);
        }
    }

    private Task<bool> VerifyPrimaryAsync() => Primary?.Verifier.VerifyAsync() ?? Task.FromResult(false);

    private ReadSourceKind ChooseReadSourceKind()
    {
        if (_hasStopped)
        {
            return ReadSourceKind.None;
        }

        if (!Role.IsInSyncMaster() || !_context.State.IsFullySynced)
        {
            return ReadSourceKind.LocalCache;
        }

        return Primary is { State.IsReady: true } ? ReadSourceKind.StoreAsPrimary : ReadSourceKind.Store;
    }
}
