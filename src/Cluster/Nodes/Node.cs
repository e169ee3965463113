using System.Diagnostics.Metrics;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Handlers;
using Diststore.Cluster.Nodes.Health;
using Diststore.Cluster.Nodes.LocalOnly;
using Diststore.Cluster.Nodes.Polling;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Nodes.Repair;
using Diststore.Cluster.Nodes.WhoHas;
using Diststore.Cluster.Nodes.Writes;
using Diststore.Cluster.Replication;
using Diststore.Cluster.Replication.Primary;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Core.Storage;
using Microsoft.Extensions.Logging;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// One node, assembled from its parts. It serves the clients of its process. <see cref="Admin"/> serves operators,
/// and <see cref="Calls"/> other nodes.
/// </summary>
/// <remarks>
/// Thread-safe. Look-ups in this node's own data run on the caller's thread, all else on the node's scheduler, which
/// owns all state that is not marked as thread-safe.
/// </remarks>
public sealed class Node : IDiststore, IMessageBus, IRedisLocator
{
    // A node that reaches no other one sends its clients away after this time.
    private static readonly TimeSpan MaxIsolation = TimeSpan.FromSeconds(3);

    // The parts of the node. Use a part only on the node's scheduler, unless the part or the used member is marked as
    // thread-safe.
    private readonly NodeContext _context;
    private readonly ActiveRequests _activeRequests; // thread-safe
    private readonly DatagramReceiver _datagrams; // thread-safe
    private readonly RoleManager _roleManager;
    private readonly OwnDataLookup _ownDataLookup; // thread-safe
    private readonly InvalidationSender _invalidations;
    private readonly InvalidationPoller _poller;
    private readonly ClusterObserver _observer;
    private readonly ReadDispatcher _reads; // thread-safe
    private readonly BoundedListings _listings; // thread-safe
    private readonly CacheRefresher _refresher;
    private readonly PrimaryClient _primaryClient; // thread-safe
    private readonly PrimaryLocator _locator;
    private readonly WritePath _writes;
    private readonly PeriodicCleanup _cleanup;
    private readonly DamagedStoreRepair _repair;
    private readonly GatewayInvalidationFeed _gatewayFeed;
    private readonly RoleChanges _roleChanges;
    private readonly StatusReporter _statusReporter;
    private readonly NodeFailure _failure = new(); // thread-safe
    private volatile string? _notReadyReason = "the node is starting";

    /// <summary>
    /// Creates a node. <see cref="Start"/> starts it. The caller owns the open <paramref name="store"/>. The
    /// <paramref name="scheduler"/> must run one task at a time, and only its tasks use <paramref name="random"/>.
    /// </summary>
    public Node(
        NodeSettings settings,
        IStore store,
        ITransport transport,
        TaskScheduler scheduler,
        TimeProvider time,
        Random random,
        ILogger<Node> logger,
        IMeterFactory? meters = null,
        EventRecorder? events = null,
        HostServices? services = null
    )
    {
        var disk = new DiskMonitor(settings.Timeouts, time);
        _context = new NodeContext
        {
            Settings = settings,
            Services = services ?? new HostServices(),
            Store = new FailureReportingStore(store, disk, _failure.OnReadFailed, _failure.OnWriteFailed),
            Disk = disk,
            Transport = transport,
            Scheduler = scheduler,
            Time = time,
            Clock = new ClusterClock(time),
            Random = random,
            Log = logger,
            Events = events ?? EventRecorder.None,
            Instruments = new NodeInstruments(settings.Name, meters),
            Self = new MasterId(settings.Name, store.Id, RandomIds.Create(random)),
            Fail = _failure.OnError,
        };
        _activeRequests = new ActiveRequests(_context);
        var channel = new DatagramChannel(settings.Name, settings.ClusterKeys, transport);
        _invalidations = new InvalidationSender(_context, channel);
        var cache = new LocalCache(settings.LocalCacheMaxBytes, NodeSettings.LocalCacheTimeToLive, time);

        // The node's role, and its contact with the primary.
        _roleManager = new RoleManager(_context, cache, _invalidations.OnApplied);
        _failure.Attach(_context, _roleManager);
        _locator = new PrimaryLocator(_context, _roleManager.Views, _roleManager.Reporter);
        _observer = new ClusterObserver(_context, _roleManager.Views, _locator);
        var monitor = new DatagramMonitor(_context, _roleManager, channel);
        _poller = new InvalidationPoller(_context, _roleManager, _locator, monitor);
        _gatewayFeed = new GatewayInvalidationFeed(_context, _roleManager, _poller);
        var asPrimary = new PrimaryHandler(_context, _roleManager, _gatewayFeed);
        _primaryClient = new PrimaryClient(
            _context,
            _roleManager.Views,
            _locator,
            _observer,
            _activeRequests,
            asPrimary
        );

        // Reads.
        _ownDataLookup = new OwnDataLookup(_context, _roleManager, cache);
        var queries = new PendingQueries(_context, channel, monitor);
        var responder = new WhoHasResponder(channel, _roleManager, _ownDataLookup, _context);
        _datagrams = new DatagramReceiver(_context, channel, _roleManager, responder, queries, monitor, _gatewayFeed);
        var fetchHandler = new FetchHandler(_roleManager, _ownDataLookup);
        var fetcher = new PeerFetcher(_context, fetchHandler);
        var readPath = new ReadPath(_context, _roleManager, _locator, _observer, queries, monitor, fetcher, _poller);
        var multiGetFetcher = new MultiGetFetcher(_locator, fetcher, _poller, readPath);
        var localOnlySearch = new LocalOnlySearch(_context, readPath, queries, monitor);
        _reads = CreateReadDispatcher(readPath, multiGetFetcher, localOnlySearch);
        var pages = new CachedListings(cache, Name, settings.MaxStaleness, time, query =>
            ListAtPrimaryAsync(query, default)
        );
        _listings = new BoundedListings(_context, _roleManager, _activeRequests, pages);
        _refresher = new CacheRefresher(cache, time, () => transport.Members.Count, multiGetFetcher.RefreshAsync);

        // Writes.
        _writes = new WritePath(_context, _roleManager, _locator, _primaryClient, _observer);

        // Upkeep, operators and other nodes.
        _cleanup = new PeriodicCleanup(_context, _roleManager, cache);
        var versionReader = new VersionReader(_context, cache);
        _repair = new DamagedStoreRepair(_context, _roleManager.Views, _observer, versionReader);
        _roleChanges = new RoleChanges(_context, _roleManager, _activeRequests);
        _statusReporter = new StatusReporter(_context, _roleManager, cache, _observer, _roleChanges, monitor);
        var asPeer = new PeerHandler(_context, _roleManager, _statusReporter, fetchHandler, versionReader);
        var asNamed = new NamedNodeHandler(_context, _roleManager, _roleChanges, _poller, _reads);
        Calls = new PeerCalls(asPeer, asPrimary, asPeer, asPrimary, asNamed, asNamed);
        var namedNodes = new NamedNodeClient(_context, Calls);
        NamedNodeEntries = namedNodes;
        Admin = new ClusterAdmin(this, _context, namedNodes, _activeRequests, _locator, _roleChanges, _statusReporter);

        SubscribeParts();
        if (_context.Instruments.Meter is { } meter)
        {
            new NodeGauges(meter, this, _roleManager, _context).Observe();
        }
    }

    /// <summary>
    /// Raised once, on any thread, when the node stops because of an error, for instance a failed store.
    /// </summary>
    public event Action<Exception>? Failed
    {
        add => _failure.Failed += value;
        remove => _failure.Failed -= value;
    }

    /// <summary>Answers the calls of other nodes and of the registry.</summary>
    public PeerCalls Calls { get; }

    /// <summary>Answers operators.</summary>
    public IClusterAdmin Admin { get; }

    /// <summary>Answers the requests for the entries of a node that the user names.</summary>
    public INamedNodeEntries NamedNodeEntries { get; }

    /// <summary>The node's name, its store id and its current incarnation.</summary>
    public MasterId Id => _context.Self;

    /// <summary>The node's name.</summary>
    public string Name => _context.Name;

    /// <inheritdoc/>
    public string? NotReadyReason
    {
        get
        {
            if ((_failure.HasFailed ? "the node has failed" : _notReadyReason) is { } reason)
            {
                return reason;
            }

            if (_observer.IsIsolated)
            {
                return "the node reaches no other node";
            }

            if (_roleManager.Views.ConflictingView is not null)
            {
                return "its data is on a different timeline from the masters' view; an operator must force an election";
            }

            // If the node were ready before its voter votes again, a rolling restart could stop a second voter. If
            // the majority is lost already, the node stays ready for reads.
            return Availability.IsRegistryReachable ? _context.Services.VoterProblem() : null;
        }
    }

    /// <inheritdoc cref="IClusterAdmin.Availability"/>
    public Availability Availability => _observer.LatestAvailability;

    /// <inheritdoc/>
    public TimeSpan TimeWithoutPrimary
    {
        get
        {
            // Polls notice a lost primary first. But they also fail if it is only slow, so pings must fail too.
            TimeSpan ofPolls = _poller.FailingTime;
            TimeSpan ofPings = _observer.IsIsolated ? ofPolls : _observer.PrimarySilence;
            return ofPolls.AtMost(ofPings);
        }
    }

    /// <inheritdoc/>
    public bool IsIsolated => _observer.IsIsolated && _poller.FailingTime >= MaxIsolation;

    /// <summary>The newest view that this node knows. Any thread.</summary>
    public MasterView? KnownView => _roleManager.Views.Newest;

    /// <inheritdoc cref="ClusterObserver.LastReplies"/>
    public IReadOnlyList<PingReply> LastReplies => _observer.LastReplies;

    /// <inheritdoc cref="SilentMasters.TakeStartOf"/>
    public DateTimeOffset? TakeStartOfSilence(string master) => _observer.SilentMasters.TakeStartOf(master);

    /// <summary>The cluster's time; null while this node does not know it. Thread-safe.</summary>
    public DateTimeOffset? ClusterTime => _context.Clock.Certain;

    /// <inheritdoc cref="NodeContext.UtcNow"/>
    internal DateTimeOffset UtcNow => _context.UtcNow;

    /// <summary>The node's role. Any thread.</summary>
    public NodeRole Role => _roleManager.Role;

    /// <summary>True if the node is stopping. Gateways then call another one. Any thread.</summary>
    public bool IsStopping => _roleChanges.IsStopping;

    /// <inheritdoc cref="LocalCache.RefreshQueue"/>
    internal RefreshQueue RefreshQueue => _roleManager.LocalCache.RefreshQueue;

    /// <inheritdoc cref="ClusterObserver.OwnLimp"/>
    internal LimpingMaster? OwnLimp => _observer.OwnLimp;

    /// <summary>
    /// The progress of a learner's sync; <see langword="null"/> in any other role, or if the primary does not answer.
    /// Thread-safe.
    /// </summary>
    public SyncEstimate? SyncProgress => _statusReporter.SyncProgress;

    /// <summary>
    /// Checks that this node's data belongs to the cluster that it joins. Waits while the registry cannot be read. Call
    /// it once, before <see cref="Start"/>.
    /// </summary>
    /// <returns><see langword="null"/> if the node may join, otherwise the reason.</returns>
    public Task<string?> JoinAsync() => _context.InvokeAsync(new ClusterJoin(_context).RunAsync);

    /// <summary>Starts the node's background loops. Call it once, when the transport works.</summary>
    public void Start() => _ = _context.InvokeAsync(StartLoops);

    /// <summary>
    /// Stops the node gracefully. The node sends gateways to other nodes, reports itself as not ready, and hands over
    /// its role as a master. It then waits a limited time for the requests in progress, and ends its loops. Requests
    /// that have not ended by that time have an unknown outcome.
    /// </summary>
    public Task StopAsync()
    {
        _roleChanges.OnStopping();
        ReportStopping();
        return _context.InvokeAsync(async () =>
        {
            await _roleChanges.TryLeaveMastersAsync();
            await _activeRequests.DrainAsync(_context.Settings.WriteTimeout);
            _roleManager.Primary?.End();
            _context.Stop();
        });
    }

    /// <summary>Returns this node for the request of a gateway. Thread-safe.</summary>
    /// <exception cref="NodeNotFoundException">The node is stopping. The gateway then calls another one.</exception>
    public Node EnsureServing() => IsStopping ? throw new NodeNotFoundException($"{Name} is shutting down") : this;

    /// <summary>Reports the node as not ready from now on, while it still serves requests. Thread-safe.</summary>
    public void ReportStopping() => _notReadyReason = "the node is stopping";

    /// <inheritdoc/>
    public RedisLocations Locate() => _statusReporter.Locate();

    /// <summary>
    /// Returns this node's state for a gateway, as soon as the node knows an epoch above <paramref name="knownEpoch"/>,
    /// or else after <see cref="MemberList.PollWait"/>. Without a view, the epoch is 0.
    /// </summary>
    public Task<ResponderState> WaitForViewAsync(long knownEpoch) =>
        _context.InvokeAsync(() => _statusReporter.WaitForViewAsync(knownEpoch, () => NotReadyReason));

    /// <inheritdoc/>
    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => _reads.GetAsync(key, options, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<WriteResult> WriteAsync(CommandRequest request, CancellationToken cancellationToken = default)
    {
        var whenStopped = new WriteResult(
            WriteOutcome.Unavailable,
            Version: default,
            Name,
            ActiveRequests.StoppedMessage
        );

        // ServeAsync gets CancellationToken.None: after a cancellation the caller still waits for the result, which
        // says whether the write was done.
        return new(
            _activeRequests.ServeAsync(
                () => _writes.WriteAsync(request, cancellationToken),
                whenStopped,
                CancellationToken.None
            )
        );
    }

    /// <inheritdoc/>
    public ValueTask<Reply<PipelineResult[]>> QueryAsync(CommandRequest request)
    {
        if (request.IsLarge)
        {
            return _primaryClient.AskAsync(primary => primary.QueryAsync(request), CallTimeouts.LargeCommand, request);
        }

        return _reads.TryQuery(request) is { } results
            ? new(new Reply<PipelineResult[]>(results, Node: _context.Name))
            : _primaryClient.AskAsync(primary => primary.QueryAsync(request), _locator.Timeout);
    }

    /// <inheritdoc/>
    public ValueTask<Reply<ListResult>> ListAsync(ListQuery query, CancellationToken cancellationToken = default) =>
        query.IsStrong ? ListAtPrimaryAsync(query, cancellationToken) : _listings.ListAsync(query);

    /// <inheritdoc/>
    public ValueTask<Reply<ChangesResult>> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) =>
        _primaryClient.AskAsync(
            primary => primary.ReadChangesAsync(query),
            ChangesQuery.MaxWait + _context.Settings.ReplyTimeout,
            minEpoch: query.Since.TimelineBound.Epoch,
            cancellationToken: cancellationToken
        );

    /// <inheritdoc/>
    public ValueTask<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        _primaryClient.AskAsync(
            primary => primary.CallBrokerAsync(request),
            PubSubBroker.MaxDrainTime + _context.Settings.ReplyTimeout
        );

    /// <inheritdoc/>
    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) =>
        new(
            _activeRequests.ServeAsync(
                () => _gatewayFeed.HandleForClientsAsync(request),
                whenStopped: null,
                cancellationToken
            )
        );

    /// <summary>
    /// Returns changed keys to a gateway. Waits a while for the first change. Returns <see langword="null"/> if this
    /// node serves no data now.
    /// </summary>
    public ValueTask<GatewayInvalidationReply?> GetGatewayInvalidationsAsync(GatewayInvalidationRequest request) =>
        new(
            _activeRequests.ServeAsync(
                () => _gatewayFeed.HandleAsync(request),
                whenStopped: null,
                CancellationToken.None
            )
        );

    /// <inheritdoc/>
    public ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    ) => _reads.ReadManyAsync(query, cancellationToken);

    /// <summary>
    /// Reads many keys for a gateway, each as <see cref="GetAsync"/> would. Returns the results in the order of the
    /// keys, as many as fit into one message, and at least one. Each result has a <see cref="ReadResult.Origin"/> (the
    /// timeline and log position of the read), because a gateway cannot cache the entry without it.
    /// </summary>
    public ValueTask<ReadResult[]> ReadFirstAsync(MultiGetRequest query) => _reads.ReadFirstForGatewayAsync(query);

    /// <summary>Reads many keys for a gateway, all from one state of the primary.</summary>
    public Task<Reply<Entry?[]>> ReadSnapshotAsync(MultiGetRequest query) => _reads.ReadSnapshotAsync(query.Keys);

    /// <summary>
    /// Reads replicated keys for a gateway, with one element for each key. That is <see langword="null"/> if other nodes
    /// have not answered within a few milliseconds, or if the entry no longer fits into <paramref name="maxBytes"/>. One
    /// entry always fits.
    /// </summary>
    public ValueTask<ReadResult?[]> ReadBatchAsync(IReadOnlyList<string> keys, long maxBytes) =>
        _reads.ReadBatchAsync(keys, maxBytes);

    /// <summary>
    /// Returns the header of each key that this node holds, as an in-sync master or in the local cache; otherwise null.
    /// Thread-safe.
    /// </summary>
    public ValueTask<EntryHeader?[]> HoldsAsync(IReadOnlyList<string> keys) => _ownDataLookup.HoldsAsync(keys);

    /// <summary>Returns the state of the disk. Thread-safe. Blocks while the disk hangs.</summary>
    public DiskStats ReadDiskStats() => _context.Store.ReadDiskStats();

    /// <summary>Handles a datagram from the live node <paramref name="sender"/>. Any thread.</summary>
    public void ReceiveDatagram(string sender, ReadOnlySpan<byte> datagram) => _datagrams.Receive(sender, datagram);

    private ValueTask<Reply<ListResult>> ListAtPrimaryAsync(ListQuery query, CancellationToken cancellationToken) =>
        _primaryClient.AskAsync(primary => primary.ListAsync(query), cancellationToken: cancellationToken);

    private ReadDispatcher CreateReadDispatcher(ReadPath readPath, MultiGetFetcher fetcher, LocalOnlySearch search)
    {
        TimeProvider time = _context.Time;
        var multiGets = new ConcurrencyLimiter(
            MultiGet.MaxAtNode,
            MultiGet.MaxWaiting,
            _context.Settings.ReplyTimeout,
            time
        );
        var shared = new SharedFetches(_roleManager.LocalCache, Name, _context.Settings.MaxStaleness);
        return new ReadDispatcher(
            _context,
            _roleManager,
            _activeRequests,
            _ownDataLookup,
            _poller,
            readPath,
            new SnapshotBatcher(_primaryClient.AskForSnapshotAsync, Name, _locator.Timeout, time),
            new MultiGet(Name, multiGets, shared),
            fetcher,
            search
        );
    }

    // These events let a part notify parts that were created after it.
    private void SubscribeParts()
    {
        _roleManager.ViewEntered += _statusReporter.OnViewEntered;
        _roleManager.ViewEntered += _poller.ResetFailingTime;
        _roleManager.ViewEntered += _poller.PollSoon;
        _roleManager.DataChanged += _gatewayFeed.OnChanged;
        _observer.RoundEnded += new LowDiskStepDown(_context, _roleManager, _roleChanges).Check;
    }

    private void StartLoops()
    {
        _notReadyReason = null;
        _statusReporter.HasStarted = true;
        _roleManager.Views.Adopt(_context.State.View);

        _context.Supervise(_observer.RunAsync(_statusReporter.PingAsync));
        _context.Supervise(_poller.RunAsync());
        _context.Supervise(_refresher.RunAsync(_context.Stopping));
        _context.Supervise(_invalidations.RunHeartbeatsAsync(_roleManager.Views));
        _context.Supervise(_cleanup.RunAsync());
        _context.Supervise(_cleanup.RunIdempotencyPurgeAsync());
        _context.Supervise(_repair.RunAsync());
        _context.Supervise(_roleManager.Scrubber.RunAsync());
    }
}
