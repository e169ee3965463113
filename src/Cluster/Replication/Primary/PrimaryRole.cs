using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.ChangeFeed;
using Diststore.Cluster.Replication.Idempotency;
using Diststore.Cluster.Replication.Primary.Cleanup;
using Diststore.Cluster.Replication.Primary.Costs;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Cluster.Replication.Primary.Reads;
using Diststore.Cluster.Replication.Primary.Replica;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary;

/// <summary>The primary role: orders, replicates, applies and acknowledges all writes. Node scheduler only.</summary>
/// <remarks>
/// This class builds the parts of the role, and passes events on to them. A part may use only the arguments of its
/// constructor. One instance lives as long as the node stays primary, also across views.
/// </remarks>
internal sealed class PrimaryRole
{
    private readonly NodeContext _context;
    private readonly RoleManager _roleManager;
    private readonly Action<Batch> _onApplied;
    private readonly LogTail _log;
    private readonly BatchEvaluator _evaluator;
    private readonly ExpirySweep _expiry;
    private readonly DeferredTaskRunner _tasks;
    private readonly ClockVote _clockVote;
    private readonly WriteLoop _writes;
    private readonly ScriptKiller _scriptKiller;
    private readonly long _createdAt;

    /// <param name="context">The node's services.</param>
    /// <param name="roleManager">The node's role manager.</param>
    /// <param name="view">The first view in which this node is the primary.</param>
    /// <param name="onApplied">Called with each batch that was applied.</param>
    public PrimaryRole(NodeContext context, RoleManager roleManager, MasterView view, Action<Batch> onApplied)
    {
        _context = context;
        _createdAt = context.Timestamp;
        _roleManager = roleManager;
        _onApplied = onApplied;
        ViewTracker views = roleManager.Views;
        ReadLease readLease = roleManager.ReadLease;
        ReadSourceTracker readSource = roleManager.ReadSourceTracker;
        State = new PrimaryState(context, views, view);

        // Replication. If a part needs one that is created later, it gets a callback.
        _log = new LogTail(context.State);
        var registry = new RegistryRequests(context, State, views);
        Replicas = new ReplicaProgress(
            context,
            State,
            _log,
            registry,
            roleManager.Reporter,
            views,
            readLease,
            readSource,
            WakeWrites
        );
        Verifier = new PrimaryVerifier(context, State, Replicas, registry, views, readLease, readSource);

        // Messages and changes, for the processes that poll this primary.
        Broker = new PubSubBroker(context, State, Verifier, roleManager.Backlog);
        Watchers = new WatchHandler(context, State, registry);
        Invalidations = new InvalidationSource(context, State, _log, Verifier, roleManager.Changes, readSource);

        // The queue of writes, and the parts that add writes of their own.
        Costs = new WriteCosts(context);
        _scriptKiller = new ScriptKiller(Costs.Commands, context.Random);
        WriteScheduler = new WriteScheduler(context, State, Costs.Commands);
        var timeJumps = new TimeJumpDetector(context);
        _expiry = new ExpirySweep(context, State, WriteScheduler, timeJumps);
        IdempotencyExpiry = new IdempotencyExpiry(context, State, WriteScheduler);
        var requeueClock = new RequeueClock(context, WriteScheduler.Large, () => Problems);
        _tasks = new DeferredTaskRunner(context, State, WriteScheduler, requeueClock);

        // The write loop.
        _clockVote = new ClockVote(context, State);
        Handover = new Handover(context, State, _log, registry, Watchers);
        var historyShare = new HistoryShare(context, Replicas);
        _evaluator = new(
            context,
            State,
            _log,
            Replicas,
            Broker,
            Handover,
            historyShare,
            timeJumps,
            Costs.Commands,
            WriteScheduler.HasDiskDebt
        );
        var eviction = new Eviction(context);
        var reclaimer = new SpaceReclaimer(context, State, WriteScheduler, _evaluator, _tasks, historyShare, eviction);
        _writes = new WriteLoop(
            context,
            State,
            _log,
            WriteScheduler,
            reclaimer,
            _evaluator,
            Replicas,
            Verifier,
            Broker,
            readLease,
            Costs,
            _scriptKiller,
            OnReady,
            OnApplied
        );

        // Reads.
        Reads = new PrimaryReads(context, State, Verifier, _expiry, Invalidations, readSource);
        Queries = new PrimaryQueries(context, State, Verifier, _expiry, Broker, Costs, _scriptKiller);
        Listings = new PrimaryListings(context, State, Verifier, _evaluator, eviction, roleManager.Listings);
    }

    /// <summary>The time since this node became the primary.</summary>
    public TimeSpan Age => _context.TimeSince(_createdAt);

    public PrimaryState State { get; }

    public Handover Handover { get; }

    public WriteScheduler WriteScheduler { get; }

    public WriteCosts Costs { get; }

    /// <summary>The other master: the secondary, or a learner.</summary>
    public ReplicaProgress Replicas { get; }

    public PrimaryVerifier Verifier { get; }

    public PrimaryReads Reads { get; }

    public PrimaryQueries Queries { get; }

    public PrimaryListings Listings { get; }

    public IdempotencyExpiry IdempotencyExpiry { get; }

    public InvalidationSource Invalidations { get; }

    public WatchHandler Watchers { get; }

    public PubSubBroker Broker { get; }

    /// <summary>The reasons why this primary cannot acknowledge writes now.</summary>
    public PrimaryProblems Problems =>
        _evaluator.Problems
        | ProblemIf(_writes.IsStalled, PrimaryProblems.Stalled)
        | ProblemIf(State.HasStoreFailed, PrimaryProblems.DiskFailed)
        | ProblemIf(!State.HasEnoughInSync, PrimaryProblems.TooFewInSync)
        | ProblemIf(State.IsInTransition, PrimaryProblems.Changing)
        | ProblemIf(Replicas.IsMissing, PrimaryProblems.SecondaryLost)
        | ProblemIf(State.LacksSecondDisk, PrimaryProblems.NoSecondDisk)
        | State.WitnessTrouble;

    /// <summary>Enters the first view and starts the background loops.</summary>
    public void Start()
    {
        // The view must be entered before the write loop starts, because entering makes the secondary the synchronous
        // replica. Otherwise the loop would commit the pending batches of earlier primaries without the secondary.
        Enter(State.View);
        _context.Supervise(WriteAsync());
        _context.Supervise(_clockVote.RunAsync());
        _context.Supervise(new SecondDiskWatch(_context, State, WriteScheduler).RunAsync());
        _context.Supervise(_expiry.RunAsync());
        _context.Supervise(IdempotencyExpiry.RunAsync());
        foreach (TaskKind kind in Enum.GetValues<TaskKind>().Except([TaskKind.None]))
        {
            _context.Supervise(_tasks.RunAsync(kind));
        }
    }

    public void Enter(MasterView view)
    {
        State.Enter(view);
        Replicas.Enter(view);
        Broker.Wake();
        _writes.Wake();
    }

    /// <summary>
    /// Returns whether the log of this primary contains the position in the request. Batches that this node has not
    /// applied yet count too, because another master may have applied them already.
    /// </summary>
    public Reply<LogPresence> FindInLog(LogRequest request)
    {
        if (!State.ServesLearner || request.View.Epoch != State.View.Epoch || State.View.IsSplitBrain)
        {
            return State.NotPrimary;
        }

        return _log.Epochs.Find(request.Applied, _log.Last);
    }

    /// <summary>Ends the role, and completes all waiting requests.</summary>
    public void End()
    {
        State.End();
        _scriptKiller.StopScripts(); // their results are discarded, and they would keep the thread from the next role
        _writes.FailAll("the primary changed before the write was acknowledged", WriteOutcome.NotPrimary);
        Watchers.Wake();
        Broker.Wake();
        Replicas.End();
    }

    /// <summary>
    /// Handles a store that can no longer write, while no other master can take over. The primary refuses writes and
    /// still serves reads. It admits no learner and asks the registry for no change, because it could not persist a new
    /// view.
    /// </summary>
    public void ContinueReadOnly(StoreFailedException reason)
    {
        if (!State.HasStoreFailed)
        {
            State.SetStoreFailed();
            _context.Log.StoreFailed(reason);
            Replicas.AbandonLearner();
        }

        _writes.FailAll(RefusalText.DiskFailed, WriteOutcome.Unavailable);
    }

    private static PrimaryProblems ProblemIf(bool condition, PrimaryProblems problem) =>
        condition ? problem : PrimaryProblems.None;

    private async Task WriteAsync()
    {
        await _clockVote.StartAsync();
        await _writes.RunAsync();
    }

    private void WakeWrites() => _writes.Wake();

    private void OnReady()
    {
        if (!State.HasEnded)
        {
            State.SetReady();
            Broker.Start();
            _roleManager.OnPrimaryReady();
            State.WakeWaiters();
        }
    }

    private void OnApplied(Batch batch)
    {
        IdempotencyExpiry.OnApplied(batch);
        _tasks.OnApplied(batch);
        _roleManager.OnApplied(batch);
        _onApplied(batch);
        Broker.OnApplied(batch);
        Watchers.Wake();
        Replicas.Wake();
    }
}
