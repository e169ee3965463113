using System.Diagnostics.Metrics;
using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes.Discovery;
using Diststore.Core.Nodes.Health;
using Diststore.Core.Nodes.Polling;
using Diststore.Core.Nodes.Reads;
using Diststore.Core.Nodes.Repair;
using Diststore.Core.Nodes.Writes;
using Diststore.Core.Replication;
using Diststore.Core.Replication.Primary;
using Diststore.Core.Storage;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Nodes;

/// <summary>
/// One node: its store, its role as a master, its local cache, and its answers to users and other nodes.
/// </summary>
/// <remarks>
/// Thread-safe. Look-ups in this node's own data run on the caller's thread, all else on the node's scheduler, which
/// owns all mutable state.
/// </remarks>
public sealed class Node : IDiststore, INodeAccess, IMessageBus, IRedisLocator, IPeer
{
    /// <summary>
    /// Limits the concurrent multi-gets (reads of many keys) that call other nodes. Each multi-get keeps two things in
    /// memory: the response for its client, and the reply of one called node.
    /// </summary>
    internal const int MaxMultiGets = 16;

    private const string StoppedMessage = ActiveRequests.StoppedMessage;

    // A node that reaches no other one sends its clients away after this time.
    private static readonly TimeSpan MaxIsolation = TimeSpan.FromSeconds(3);

    // The parts of the node. Use a part only on the node's scheduler, unless the part or the used member is marked as
    // thread-safe.
    private readonly NodeContext _context;
    private readonly ActiveRequests _activeRequests; // thread-safe
    private readonly DatagramReceiver _datagrams; // thread-safe
    private readonly RoleManager _roleManager;
    private readonly LocalLookup _localLookup; // thread-safe
    private readonly KeyLister _keyLister; // thread-safe
    private readonly InvalidationPoller _poller;
    private readonly LocalOnlyEntries _localOnlyEntries;
    private readonly ClusterObserver _observer;
    private readonly FetchHandler _fetchHandler;
    private readonly ReadDispatcher _reads; // thread-safe
    private readonly QueryPath _queryPath;
    private readonly SnapshotPath _snapshotPath; // thread-safe
    private readonly WritePath _writes;
    private readonly PrefixDeletes _prefixDeletes;
    private readonly BackupSessions _backups;
    private readonly PeriodicCleanup _cleanup;
    private readonly VersionReader _versionReader;
    private readonly DamagedStoreRepair _repair;
    private readonly GatewayInvalidationFeed _gatewayFeed;
    private readonly NamedNodeRouter _namedNodeRouter; // thread-safe
    private readonly RoleChanges _roleChanges;
    private readonly StatusReporter _statusReporter;
    private readonly AsyncCondition _viewEntered = new();
    private volatile string? _notReadyReason = "the node is starting";
    private bool _hasFailed;

    /// <summary>Creates a node. <see cref="Start"/> starts it.</summary>
    /// <param name="settings">The node's settings.</param>
    /// <param name="store">The node's open store. The caller owns it.</param>
    /// <param name="transport">Reaches the other nodes and the registry.</param>
    /// <param name="scheduler">The node's own scheduler. It must run one task at a time.</param>
    /// <param name="time">The clock.</param>
    /// <param name="random">Creates ids. Node scheduler only.</param>
    /// <param name="logger">The node's log.</param>
    /// <param name="meters">Creates the node's meter. Without it the node records no metrics.</param>
    /// <param name="events">Records the node's events; optional.</param>
    public Node(
        NodeSettings settings,
        IStore store,
        ITransport transport,
        TaskScheduler scheduler,
        TimeProvider time,
        Random random,
        ILogger<Node> logger,
        IMeterFactory? meters = null,
        EventRecorder? events = null
    )
    {
        _context = new NodeContext
        {
            Settings = settings,
            Store = new FailureReportingStore(store, OnReadFailed, OnWriteFailed),
            Transport = transport,
            Scheduler = scheduler,
            Time = time,
            Random = random,
            Log = logger,
            Events = events ?? EventRecorder.None,
            Instruments = new NodeInstruments(settings.Name, meters),
            Self = new MasterId(settings.Name, store.Id, RandomIds.Create(random)),
            Fail = OnFailure,
        };
        _activeRequests = new ActiveRequests(_context);
        var channel = new DatagramChannel(settings.Name, settings.ClusterKeys, transport);
        var invalidations = new InvalidationSender(_context, channel);
        var cache = new LocalCache(settings.LocalCacheMaxBytes, NodeSettings.LocalCacheTimeToLive, time);

        // Some parts need a part that is created later. They get a callback, which runs only after this constructor.
        _localOnlyEntries = new LocalOnlyEntries(_context) { RequestPoll = PollSoon };
        _roleManager = new RoleManager(_context, cache, _localOnlyEntries, invalidations.OnApplied)
        {
            OnViewEntered = OnViewEntered,
            OnDataChanged = OnDataChanged,
        };
        _localLookup = new LocalLookup(_context, _roleManager, cache);
        _keyLister = new KeyLister(_context, _roleManager, cache);
        var locator = new PrimaryLocator(_context, _roleManager.Views);
        _observer = new ClusterObserver(_context, _roleManager.Views, locator, PingMemberAsync);
        _poller = new InvalidationPoller(_context, _roleManager, locator);
        _gatewayFeed = new GatewayInvalidationFeed(_context, _roleManager, _poller);
        var queries = new PendingQueries(_context, channel);
        var responder = new WhoHasResponder(channel, _roleManager, _localLookup, _context);
        _datagrams = new DatagramReceiver(_context, channel, _roleManager, responder, queries, _gatewayFeed);
        _fetchHandler = new FetchHandler(_roleManager, _localLookup);
        var fetcher = new PeerFetcher(_context, _fetchHandler);
        var readPath = new ReadPath(_context, _roleManager, locator, _observer, queries, fetcher);
        _queryPath = new QueryPath(_context, _roleManager, locator, _observer);
        var multiGetLimiter = new ConcurrencyLimiter(MaxMultiGets, MultiGet.MaxWaiting, settings.ReplyTimeout, time);
        _snapshotPath = new SnapshotPath(_context, _roleManager, locator, _activeRequests);
        var multiGet = new MultiGet(Name, multiGetLimiter);
        _reads = new ReadDispatcher(
            _context,
            _roleManager,
            _activeRequests,
            _localLookup,
            _poller,
            _observer,
            readPath,
            _snapshotPath,
            multiGet
        );
        _backups = new BackupSessions(_context);
        _cleanup = new PeriodicCleanup(_context, _roleManager, cache);
        _versionReader = new VersionReader(_context, cache);
        _repair = new DamagedStoreRepair(_context, _roleManager.Views, _observer, _versionReader);
        _writes = new WritePath(_context, _roleManager, locator, _observer);
        _prefixDeletes = new PrefixDeletes(_context, _roleManager, locator, _observer, _poller, _writes.AnswerTimeout);
        _namedNodeRouter = new NamedNodeRouter(_context, this, _writes.AnswerTimeout);
        _roleChanges = new RoleChanges(_context, _roleManager, _writes.AnswerTimeout);
        _statusReporter = new StatusReporter(_context, _roleManager, cache, _observer, _roleChanges);
        if (_context.Instruments.Meter is { } meter)
        {
            new NodeGauges(meter, this, store, _roleManager, settings).Observe();
        }
    }

    /// <summary>
    /// Raised once, on any thread, when the node stops because of an error, for instance a failed store.
    /// </summary>
    public event Action<Exception>? Failed;

    /// <summary>The node's name, its store id and its current incarnation.</summary>
    public MasterId Id => _context.Self;

    /// <summary>The node's name.</summary>
    public string Name => _context.Name;

    /// <inheritdoc/>
    public string? NotReadyReason
    {
        get
        {
            if (_notReadyReason is { } reason)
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
            return Availability.IsRegistryReachable ? _context.Settings.VoterProblem() : null;
        }
    }

    /// <inheritdoc/>
    public Availability Availability => _observer.LatestAvailability;

    /// <inheritdoc/>
    public TimeSpan TimeWithoutPrimary
    {
        get
        {
            // Polls notice a lost primary first. But they also fail if it is only slow, so pings must fail too.
            TimeSpan ofPolls = _poller.FailingTime;
            TimeSpan ofPings = _observer.IsIsolated ? ofPolls : _observer.PrimarySilence;
            return ofPolls < ofPings ? ofPolls : ofPings;
        }
    }

    /// <inheritdoc/>
    public bool IsIsolated => _observer.IsIsolated && _poller.FailingTime >= MaxIsolation;

    /// <summary>The newest view that this node knows. Any thread.</summary>
    public MasterView? KnownView => _roleManager.Views.Newest;

    /// <summary>The node's role. Any thread.</summary>
    public NodeRole Role => _roleManager.Role;

    /// <summary>True if the node is stopping. Gateways then call another one. Any thread.</summary>
    public bool IsStopping => _roleChanges.IsStopping;

    /// <summary>The reasons to doubt that the store is intact. Thread-safe.</summary>
    internal IEnumerable<string> StoreWarnings => _roleManager.Scrubber.Warnings;

    /// <summary>
    /// The progress of a learner's sync; <see langword="null"/> in any other role, or if the primary does not answer.
    /// Thread-safe.
    /// </summary>
    public SyncEstimate? SyncProgress =>
        _roleManager.Learner is { } learner && _observer.PrimaryReply is { } primary
            ? learner.Progress.Estimate(primary.Keys, primary.Applied.Sequence)
            : null;

    private RoleResult StoppedRoleResult => new(RoleOutcome.Unavailable, Name, StoppedMessage);

    /// <summary>
    /// Checks that this node's data belongs to the cluster that it joins. Waits while the registry cannot be read. Call
    /// it once, before <see cref="Start"/>.
    /// </summary>
    /// <returns><see langword="null"/> if the node may join, otherwise the reason.</returns>
    public Task<string?> JoinAsync() => _context.OnSchedulerAsync(new ClusterJoin(_context).RunAsync);

    /// <summary>Starts the node's background loops. Call it once, when the transport works.</summary>
    public void Start() => _ = _context.RunOnSchedulerAsync(StartLoops);

    /// <summary>
    /// Stops the node gracefully. The node sends gateways to other nodes, reports itself as not ready, and hands over
    /// its role as a master. It then waits a limited time for the requests in progress, and ends its loops. Requests
    /// that have not ended by that time have an unknown outcome.
    /// </summary>
    public Task StopAsync()
    {
        _roleChanges.OnStopping();
        ReportStopping();
        return _context.OnSchedulerAsync(async () =>
        {
            await _roleChanges.TryLeaveMastersAsync();
            await _activeRequests.DrainAsync(_writes.AnswerTimeout);
            _roleManager.Primary?.End();
            _context.Stop();
            return true;
        });
    }

    /// <summary>Reports the node as not ready from now on, while it still serves requests. Thread-safe.</summary>
    public void ReportStopping() => _notReadyReason = "the node is stopping";

    /// <inheritdoc/>
    public RedisLocations Locate()
    {
        string? primary = KnownView?.Primary.Name;
        PingReply[] others = [.. _observer.LastReplies.Where(reply => reply.Id.Name != Name)];
        bool isRelayed = _context.Relay?.Primary == primary;
        return new RedisLocations(
            HasView: primary is not null,
            Primary: isRelayed ? null : Array.Find(others, reply => reply.Id.Name == primary)?.RedisUrl,
            Others: [.. others.Select(static reply => reply.RedisUrl).OfType<string>()]
        );
    }

    /// <summary>
    /// Returns this node's state for a gateway, as soon as the node knows an epoch above <paramref name="knownEpoch"/>,
    /// or else after <see cref="MemberList.PollWait"/>. Without a view, the epoch is 0.
    /// </summary>
    public Task<ResponderState> WaitForViewAsync(long knownEpoch) =>
        _context.OnSchedulerAsync(async () =>
        {
            if ((KnownView?.Epoch ?? 0) <= knownEpoch)
            {
                await _viewEntered.WaitAsync(MemberList.PollWait, _context.Time, CancellationToken.None);
            }

            string[] self = _context.Settings.RequiresToken ? [Name] : [];
            string[] primary = _observer.PrimaryReply is { RequiresToken: true } reply ? [reply.Id.Name] : [];
            bool hasStarted = _statusReporter.HasStarted;
            return new ResponderState(Id, hasStarted, NotReadyReason, KnownView, Availability, [.. self, .. primary]);
        });

    // Requests of users and gateways: keys.

    /// <inheritdoc/>
    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => _reads.GetAsync(key, options, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<WriteResult> WriteAsync(PrimaryRequest request, CancellationToken cancellationToken = default)
    {
        var whenStopped = new WriteResult(WriteOutcome.Unavailable, Version: default, Name, StoppedMessage);

        // ServeAsync gets CancellationToken.None: after a cancellation the caller still waits for the result, which
        // says whether the write was done.
        return ServeAsync(() => _writes.WriteAsync(request, cancellationToken), whenStopped, CancellationToken.None);
    }

    /// <inheritdoc/>
    public ValueTask<QueryResult> QueryAsync(CommandRequest request) =>
        ServeAsync(
            () => _queryPath.QueryAsync(request),
            new QueryResult(Pipelines: null, StoppedMessage),
            CancellationToken.None
        );

    /// <inheritdoc/>
    public ValueTask<PrefixDeleteResult> DeleteAsync(PrefixDelete asked, CancellationToken cancellationToken = default)
    {
        var whenStopped = new PrefixDeleteResult(
            WriteOutcome.Unavailable,
            Deleted: 0,
            HasMore: true,
            Name,
            StoppedMessage
        );
        return ServeAsync(() => _prefixDeletes.DeleteAsync(asked), whenStopped, cancellationToken);
    }

    /// <inheritdoc/>
    public ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default)
    {
        ListResult whenStopped = ListResult.Unavailable(Name, StoppedMessage);
        return ServeAsync(() => _queryPath.ListAsync(query, cancellationToken), whenStopped, cancellationToken);
    }

    /// <inheritdoc/>
    public ValueTask<ChangesResult> ReadChangesAsync(ChangesQuery query, CancellationToken cancellationToken = default)
    {
        var whenStopped = new ChangesResult(ChangesOutcome.Unavailable, [], Name, StoppedMessage);
        return ServeAsync(() => _queryPath.ReadChangesAsync(query, cancellationToken), whenStopped, cancellationToken);
    }

    /// <inheritdoc/>
    public ValueTask<MessageReply> CallBrokerAsync(MessageRequest request)
    {
        var whenStopped = new MessageReply(MessageOutcome.Unavailable);
        return ServeAsync(() => _queryPath.CallBrokerAsync(request), whenStopped, CancellationToken.None);
    }

    /// <inheritdoc/>
    public ValueTask<BackupStart> StartBackupAsync(CancellationToken cancellationToken = default)
    {
        var whenStopped = new BackupStart(BackupOutcome.Unavailable, Name, Guid.Empty);
        return ServeAsync(_queryPath.StartBackupAsync, whenStopped, cancellationToken);
    }

    /// <inheritdoc/>
    public ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken = default)
    {
        var whenStopped = new ClusterStatus(Masters: null, Nodes: [], Name, Availability);
        return ServeAsync(_statusReporter.CollectAsync, whenStopped, cancellationToken);
    }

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
    public ValueTask<ReadResult[]> GetManyAsync(MultiGetRequest query) => _reads.GetManyForGatewayAsync(query);

    /// <summary>Reads many keys for a gateway, all from one state of the primary.</summary>
    public Task<SnapshotReply> GetSnapshotAsync(MultiGetRequest query) => _snapshotPath.ReadAsync(query.Keys);

    /// <summary>
    /// Finds replicated keys on this node without any call. Returns one element for each key. The element is
    /// <see langword="null"/> if this node has no fresh entry, or if the entry no longer fits into
    /// <paramref name="maxBytes"/>. The first entry always fits. Thread-safe; takes no lock.
    /// </summary>
    public ValueTask<ReadResult?[]> FindManyLocallyAsync(IReadOnlyList<string> keys, long maxBytes) =>
        _reads.FindManyLocallyAsync(keys, maxBytes);

    // Requests of operators, and requests in which the user names the node that must handle them.

    /// <summary>
    /// Returns the header of each key that this node holds, as an in-sync master or in the local cache; otherwise null.
    /// Thread-safe.
    /// </summary>
    public ValueTask<EntryHeader?[]> HoldsAsync(IReadOnlyList<string> keys) => _localLookup.HoldsAsync(keys);

    /// <summary>Returns the state of the disk. Thread-safe.</summary>
    public DiskStats ReadDiskStats() => _context.Store.ReadDiskStats();

    /// <inheritdoc/>
    public ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken = default) =>
        _namedNodeRouter.StepDownAsync(node, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken = default
    ) => CallRegistryAsync(registry => registry.ForceElectionAsync(node, acceptsDataLoss), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken = default
    ) => CallRegistryAsync(registry => registry.StartMaintenanceAsync(node, time), cancellationToken);

    /// <inheritdoc/>
    public Task<RoleResult> StepDownAsync() =>
        _activeRequests.ServeAsync(_roleChanges.StepDownAsync, StoppedRoleResult, CancellationToken.None);

    /// <inheritdoc/>
    public ValueTask<ReadResult> GetLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) => _namedNodeRouter.GetLocalAsync(node, key, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    ) => _namedNodeRouter.WriteAsync(node, peer => peer.PutLocalAsync(key, value, contentType), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<WriteResult> DeleteLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) => _namedNodeRouter.WriteAsync(node, peer => peer.DeleteLocalAsync(key), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<KeysResult> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken = default
    ) => _namedNodeRouter.GetKeysAsync(node, after, cancellationToken);

    /// <inheritdoc/>
    public ValueTask<BackupPart> ReadBackupAsync(string node, Guid id, CancellationToken cancellationToken = default) =>
        _namedNodeRouter.ReadBackupAsync(node, id, cancellationToken);

    /// <inheritdoc/>
    public ValueTask EndBackupAsync(string node, Guid id) => _namedNodeRouter.EndBackupAsync(node, id);

    // Requests of other nodes and of the registry.

    /// <summary>Handles a datagram from the live node <paramref name="sender"/>. Any thread.</summary>
    public void ReceiveDatagram(string sender, ReadOnlySpan<byte> datagram) => _datagrams.Receive(sender, datagram);

    /// <inheritdoc/>
    public Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request, CancellationToken cancellationToken = default) =>
        _context.OnSchedulerAsync(() =>
        {
            if (_roleManager.Primary is { } primary)
            {
                return primary.Writes.WriteAsync(request, cancellationToken);
            }

            return Task.FromResult(
                new WriteReply(WriteOutcome.NotPrimary, Version: default, _roleManager.Views.Newest)
            );
        });

    /// <inheritdoc/>
    public Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request) =>
        AsPrimaryAsync(
            primary => primary.Deletes.DeleteAsync(request),
            newestView => new PrefixDeleteReply(WriteOutcome.NotPrimary, Deleted: 0, request.After, newestView)
        );

    /// <inheritdoc/>
    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) =>
        _context.OnSchedulerAsync(() => _roleManager.Replication.ReplicateAsync(request));

    /// <inheritdoc/>
    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) =>
        _context.OnSchedulerAsync(() => _roleManager.Replication.ReconcileLogAsync(request));

    /// <inheritdoc/>
    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) =>
        _context.OnSchedulerAsync(() => _roleManager.Replication.ConfirmAsync(request));

    /// <inheritdoc/>
    public Task<MasterReply> ScrubAsync() =>
        _context.OnSchedulerAsync(() =>
        {
            _roleManager.Scrubber.RequestPass();
            return Task.FromResult(new MasterReply(Granted: true, View: null));
        });

    /// <inheritdoc/>
    public Task AnnounceAsync(MasterView view) => _context.RunOnSchedulerAsync(() => _roleManager.Views.Adopt(view));

    /// <inheritdoc/>
    public Task<LogReply> FindInLogAsync(LogRequest request) =>
        AsPrimaryAsync(
            primary => Task.FromResult(primary.FindInLog(request)),
            static newestView => new LogReply(LogPresence.Unknown, newestView)
        );

    /// <inheritdoc/>
    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted) =>
        _context.OnSchedulerAsync(() => _versionReader.ReadAsync(wanted));

    /// <inheritdoc/>
    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) =>
        _context.OnSchedulerAsync(() => _versionReader.ReadQuarantinedIndexAsync(after));

    /// <inheritdoc/>
    public Task<SyncStartReply> StartSyncAsync(SyncStartRequest request) =>
        AsPrimaryAsync(
            primary => Task.FromResult(primary.OtherMaster.StartSync(request)),
            newestView => new SyncStartReply(SyncKind.Refused, newestView)
        );

    /// <inheritdoc/>
    public Task<SyncPageReply> ReadPageAsync(SyncPageRequest request) =>
        AsPrimaryAsync(
            primary => primary.OtherMaster.ReadPageAsync(request),
            newestView => new SyncPageReply(Page: null, newestView)
        );

    /// <inheritdoc/>
    public Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request) =>
        AsPrimaryAsync(
            primary => primary.OtherMaster.ReadChangesAsync(request),
            newestView => new SyncChangesReply(Page: null, IsCompacted: false, newestView)
        );

    /// <inheritdoc/>
    public Task<MasterReply> StartStreamAsync(StreamRequest request) =>
        AsPrimaryAsync(
            primary => Task.FromResult(primary.OtherMaster.StartStream(request)),
            newestView => new MasterReply(Granted: false, newestView)
        );

    /// <inheritdoc/>
    public Task<MasterReply> CheckStreamAsync(StreamRequest request) =>
        AsPrimaryAsync(
            primary =>
            {
                bool isStreaming = primary.OtherMaster.IsStreamingTo(request);
                return Task.FromResult(new MasterReply(isStreaming, _roleManager.Views.Newest));
            },
            newestView => new MasterReply(Granted: false, newestView)
        );

    /// <inheritdoc/>
    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests) =>
        _context.OnSchedulerAsync(() => _fetchHandler.HandleAsync(requests));

    /// <inheritdoc/>
    public Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query) =>
        _context.OnSchedulerAsync(() => _snapshotPath.ReadAsPrimaryAsync(query));

    /// <inheritdoc/>
    public Task<LocalReply> FetchLocalAsync(string key) =>
        _context.OnSchedulerAsync(async () => new LocalReply(await _context.Store.ReadLocalOnlyAsync(key)));

    /// <inheritdoc/>
    public Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request) =>
        AsPrimaryAsync(
            primary => primary.Invalidations.HandleAsync(request),
            static newestView => new InvalidationReply(newestView)
        );

    /// <inheritdoc/>
    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) => ServeAsync(() => _gatewayFeed.HandleAsync(request), whenStopped: null, cancellationToken);

    /// <inheritdoc/>
    public Task<GatewayInvalidationReply?> PollOnPrimaryAsync(GatewayInvalidationRequest request) =>
        AsPrimaryAsync(_ => _gatewayFeed.HandleAsync(request), static _ => null);

    /// <inheritdoc/>
    public Task<ListResult?> ListFromPrimaryAsync(ListQuery query) =>
        AsPrimaryAsync<ListResult?>(primary => primary.Listings.ListAsync(query), static _ => null);

    /// <inheritdoc/>
    public Task<QueryResult?> QueryOnPrimaryAsync(CommandRequest request) =>
        AsPrimaryAsync(primary => primary.Queries.RunAsync(request), static _ => null);

    /// <inheritdoc/>
    public Task<MessageReply> CallBrokerOnPrimaryAsync(MessageRequest request) =>
        AsPrimaryAsync(
            primary => primary.Broker.HandleAsync(request),
            static newestView => new MessageReply(MessageOutcome.Unavailable, View: newestView)
        );

    /// <inheritdoc/>
    public Task<WatchReply> WatchAsync(ChangesQuery query) =>
        AsPrimaryAsync(
            primary => primary.Watchers.WatchAsync(query),
            newestView => new WatchReply(Page: null, HasResumeTokenExpired: false, newestView)
        );

    /// <inheritdoc/>
    public Task<BackupStart> StartBackupAsync() =>
        _context.OnSchedulerAsync(async () =>
        {
            if (_roleManager.Primary is { } primary)
            {
                await primary.WaitUntilReadyAsync();
            }

            // The backup must have every acknowledged write. A secondary applies the last batch only when it learns
            // that the batch is committed. It learns this from a poll of the primary.
            bool isCurrent = await _poller.RefreshAsync();
            if (isCurrent && _roleManager.ReadSource.IsFromStore)
            {
                return _backups.Start();
            }

            return new BackupStart(BackupOutcome.Unavailable, Name, Guid.Empty);
        });

    /// <inheritdoc/>
    public Task<BackupPart> ReadBackupAsync(Guid id) => _context.OnSchedulerAsync(() => _backups.ReadAsync(id));

    /// <inheritdoc/>
    public Task<bool> EndBackupAsync(Guid id) => _context.OnSchedulerAsync(() => Task.FromResult(_backups.End(id)));

    /// <inheritdoc/>
    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        _context.OnSchedulerAsync(() =>
            _localOnlyEntries.PutAsync(new Entry(key, value, contentType, LogPosition.Zero))
        );

    /// <inheritdoc/>
    public Task<WriteResult> DeleteLocalAsync(string key) =>
        _context.OnSchedulerAsync(async () =>
        {
            bool wasDeleted = await _localOnlyEntries.DeleteAsync(key);
            if (wasDeleted)
            {
                return new WriteResult(WriteOutcome.Deleted, Version: default, Name);
            }

            return new WriteResult(
                WriteOutcome.NotFound,
                Version: default,
                Name,
                "this node does not have this key local-only"
            );
        });

    /// <inheritdoc/>
    public Task<ReadResult> GetLocalAsync(string key) => _reads.GetLocalAsync(key);

    /// <inheritdoc/>
    public Task<KeysResult> GetKeysAsync(string? after) => _keyLister.ReadAsync(after);

    /// <inheritdoc/>
    public Task<PingReply> PingAsync(bool write) =>
        _context.OnSchedulerAsync(() => _statusReporter.HandlePingAsync(write));

    /// <summary>Runs one tombstone collection now. For tests.</summary>
    internal Task CollectTombstonesAsync() =>
        _context.OnSchedulerAsync(async () =>
        {
            await _cleanup.CollectTombstonesAsync();
            return true;
        });

    /// <summary>Expires and purges idempotency records now. For tests.</summary>
    internal Task PurgeIdempotencyRecordsAsync() =>
        _context.OnSchedulerAsync(async () =>
        {
            if (_roleManager.Primary is { } primary)
            {
                await primary.IdempotencyExpiry.ExpireAsync();
            }

            await _cleanup.PurgeIdempotencyRecordsAsync();
            return true;
        });

    private void StartLoops()
    {
        _notReadyReason = null;
        _statusReporter.HasStarted = true;
        _roleManager.Views.Adopt(_context.State.View);

        _context.RunInBackground(_observer.RunAsync());
        _context.RunInBackground(_poller.RunAsync());
        _context.RunInBackground(_cleanup.RunAsync());
        _context.RunInBackground(_cleanup.RunIdempotencyPurgeAsync());
        _context.RunInBackground(_repair.RunAsync());
        _context.RunInBackground(_roleManager.Scrubber.RunAsync());
    }

    private ValueTask<T> ServeAsync<T>(Func<Task<T>> request, T whenStopped, CancellationToken cancellationToken) =>
        new(_activeRequests.ServeAsync(request, whenStopped, cancellationToken));

    private ValueTask<RoleResult> CallRegistryAsync(
        Func<IRegistry, Task<OperatorReply>> call,
        CancellationToken cancellationToken
    ) => ServeAsync(() => _roleChanges.CallRegistryAsync(call), StoppedRoleResult, cancellationToken);

    // Calls handle if this node is the primary. Otherwise calls refuse with the newest known view, so that the reply
    // can tell the caller which node is the primary.
    private Task<T> AsPrimaryAsync<T>(Func<PrimaryRole, Task<T>> handle, Func<MasterView?, T> refuse) =>
        _context.OnSchedulerAsync(() => _roleManager.AsPrimaryAsync(handle, refuse));

    // Polls the primary now, without waiting for the poller's next period. The primary then learns sooner that this
    // node has entered a view or has a new local-only entry.
    private void PollSoon() => _context.RunInBackground(_poller.RefreshAsync());

    private void OnViewEntered()
    {
        _viewEntered.NotifyAll();
        _poller.ResetFailingTime();
        PollSoon();
    }

    private void OnDataChanged() => _gatewayFeed.OnChanged();

    private Task<PingReply?> PingMemberAsync(string member) => _statusReporter.PingAsync(member);

    // FailureReportingStore calls this after a failed disk read. The node stops, because it must never report an
    // unreadable key as "not found".
    private void OnReadFailed(StoreFailedException reason) =>
        _ = _context.RunOnSchedulerAsync(() => StopWithError(reason));

    // FailureReportingStore calls this after a failed disk write.
    private void OnWriteFailed(StoreFailedException reason) =>
        _ = _context.RunOnSchedulerAsync(() => ContinueReadOnlyOrStop(reason));

    // The last in-sync master cannot hand over its role, so it refuses writes and still serves reads. Any other node
    // stops.
    private void ContinueReadOnlyOrStop(StoreFailedException reason)
    {
        if (_roleManager.Primary is { } primary && primary.TryContinueReadOnly(reason))
        {
            return;
        }

        StopUnlessReadOnlyPrimary(reason);
    }

    // The parts of the node report a fatal error here, through NodeContext.Fail. Any thread.
    private void OnFailure(Exception reason) =>
        _ = _context.RunOnSchedulerAsync(() => StopUnlessReadOnlyPrimary(reason));

    private void StopUnlessReadOnlyPrimary(Exception reason)
    {
        // The store of a read-only primary has already failed to write, so further store failures are only logged.
        bool isReadOnlyPrimary =
            _roleManager.Primary is { HasStoreFailed: true } && _roleManager.Views.Newest?.Primary == _context.Self;
        if (reason is StoreFailedException && isReadOnlyPrimary)
        {
            _context.Log.OperationFailed(reason.Message);
            return;
        }

        StopWithError(reason);
    }

    private void StopWithError(Exception reason)
    {
        if (_hasFailed || _context.Stopping.IsCancellationRequested)
        {
            return;
        }

        _hasFailed = true;
        _notReadyReason = "the node has failed";
        _context.Log.Failed(reason);
        _roleManager.Stop();
        _context.Stop();
        Failed?.Invoke(reason);
    }
}
