using System.Diagnostics.CodeAnalysis;
using System.Diagnostics.Metrics;
using System.Runtime.CompilerServices;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Nodes;

/// <summary>One node: its store, its role as a master, its copies, and its answers to users and other nodes.</summary>
/// <remarks>
/// Thread-safe. Look-ups in this node's own data run on the caller's thread, all else on the node's scheduler, which owns
/// all mutable state. User requests are in this file, <c>Node.StrongReads.cs</c>, <c>Node.Many.cs</c> and <c>Node.Named.cs</c>.
/// Requests from other nodes are in <c>Node.Peer.cs</c>, role changes in <c>Node.Roles.cs</c>.
/// </remarks>
public sealed partial class Node : IDiststore, INodeAccess, IMessageBus, IPeer
{
    private readonly NodeContext _context;
    private readonly TaskScheduler _scheduler;
    private readonly DatagramChannel _channel;
    private readonly CopyCache _copies; // thread-safe
    private readonly Partition _partition;
    private readonly LocalLookup _localLookup; // thread-safe
    private readonly NodeKeys _keys; // thread-safe
    private readonly InvalidationPoller _poller;
    private readonly LocalOnlyEntries _locals;
    private readonly PrimaryLocator _locator;
    private readonly ClusterObserver _observer;
    private readonly PendingQueries _queries;
    private readonly WhoHasResponder _responder;
    private readonly FetchHandler _fetchHandler;
    private readonly ReadPath _reads;
    private readonly SnapshotSessions _snapshots;
    private readonly SnapshotPath _snapshotReads;
    private readonly MultiGet _multiGet;
    private readonly WritePath _writes;
    private readonly PrefixDeletes _deletes;
    private readonly BackupSessions _backups;
    private readonly PeriodicCleanup _cleanup;
    private readonly VersionReader _versions;
    private readonly MutualRepair _repair;
    private readonly GatewayInvalidationFeed _gatewayFeed;
    private readonly MessageHub _messages;
    private readonly IDiskMonitor? _disk;
    private readonly ConcurrencyLimiter _namedCalls; // limits calls to nodes that a user has named
    private volatile string? _notReadyReason = "the node is starting";
    private bool _hasFailed;
    private bool _hasStarted;
    private bool _hasSteppedDown; // at an operator's request
    private volatile bool _isStopping;
    private int _activeRequests; // user requests in progress; any thread
    private readonly StrongBox<int> _activeQueries = new(); // who-has queries in progress; any thread
    private readonly StrongBox<int> _activeDatagrams = new(); // other datagrams in progress; any thread

    /// <summary>Creates a node. <see cref="Start"/> starts it.</summary>
    /// <param name="settings">The node's settings.</param>
    /// <param name="store">The node's open store. The caller owns it.</param>
    /// <param name="transport">Reaches the other nodes and the registry.</param>
    /// <param name="scheduler">The node's own scheduler. It must run one task at a time.</param>
    /// <param name="time">The clock.</param>
    /// <param name="random">Creates ids. Node scheduler only.</param>
    /// <param name="logger">The node's log.</param>
    /// <param name="meters">Creates the node's meter. Without it the node records no metrics.</param>
    public Node(
        NodeSettings settings,
        IStore store,
        ITransport transport,
        TaskScheduler scheduler,
        TimeProvider time,
        Random random,
        ILogger<Node> logger,
        IMeterFactory? meters = null)
    {
        ArgumentNullException.ThrowIfNull(settings);
        ArgumentNullException.ThrowIfNull(store);
        _scheduler = scheduler;
        _disk = store as IDiskMonitor;
        _context = new NodeContext
        {
            Settings = settings,
            Store = new FailureReportingStore(store, OnReadFailed, OnWriteFailed),
            BackupSource = store as IBackupSource,
            KeptStores = store as IKeptStores,
            Transport = transport,
            Time = time,
            Random = random,
            Log = logger,
            Instruments = new NodeInstruments(settings.Name, meters),
            Self = new MasterId(settings.Name, store.Id, RandomIds.Create(random), store.IsDurable),
            Fail = reason => FailOnScheduler(() => OnFailure(reason)),
        };
        _channel = new DatagramChannel(settings.Name, settings.ClusterKeys, transport);
        _copies = new CopyCache(settings.CopiesMaxBytes, NodeSettings.CopiesTimeToLive, time);

        // The parts call each other in cycles. These callbacks close them, and run only after this constructor.
        _locals = new LocalOnlyEntries(_context) { OnReportNeeded = RefreshNow };
        _partition = new Partition(_context, _copies, _locals, _channel.SendInvalidation) { OnViewEntered = OnViewEntered, OnDataChanged = OnDataChanged };
        _localLookup = new LocalLookup(_context, _partition, _copies);
        _keys = new NodeKeys(_context, _partition, _copies);
        _locator = new PrimaryLocator(_context, _partition.Views);
        _observer = new ClusterObserver(_context, _partition.Views, _locator, PingAsync);
        _poller = new InvalidationPoller(_context, _partition, _locator) { OnRound = OnPollRound };
        _gatewayFeed = new GatewayInvalidationFeed(_context, _partition, _poller);
        _messages = new MessageHub(_context, _partition, _locator);
        _queries = new PendingQueries(_context, _channel);
        _responder = new WhoHasResponder(_channel, _partition, _localLookup, _context);
        _fetchHandler = new FetchHandler(_partition, _localLookup);
        var fetcher = new PeerFetcher(_context, _fetchHandler);
        _reads = new ReadPath(_context, _partition, _locator, _observer, _queries, fetcher);
        _snapshots = new SnapshotSessions(_context, _partition);
        var multiGets = new ConcurrencyLimiter(MaxMultiGets, MultiGet.MaxWaiting, settings.ReplyTimeout, time);
        _snapshotReads = new SnapshotPath(_context, _locator, _observer, _snapshots, multiGets);
        _multiGet = new MultiGet(Name, multiGets);
        _backups = new BackupSessions(_context);
        _cleanup = new PeriodicCleanup(_context, _partition, _copies);
        _versions = new VersionReader(_context, _copies);
        _repair = new MutualRepair(_context, _partition.Views, _observer, _versions);
        _writes = new WritePath(_context, _partition, _locator, _observer);
        _deletes = new PrefixDeletes(_context, _partition, _locator, _observer, _poller, _writes.AnswerTimeout);
        _namedCalls = new ConcurrencyLimiter(MaxNamedCalls, MaxNamedCallsWaiting, _writes.AnswerTimeout / 2, _context.Time);
        _context.Instruments.Observe(this, store, settings.DataMaxBytes, _copies, _partition, settings.Voters);
    }

    /// <summary>Raised once when the node ends because of an error, for instance a failed store. Any thread.</summary>
    public event Action<Exception>? Failed;

    /// <summary>The node's name, its store and its current incarnation.</summary>
    public MasterId Id => _context.Self;

    /// <summary>The node's name.</summary>
    public string Name => _context.Settings.Name;

    /// <inheritdoc/>
    public string? NotReadyBecause => _notReadyReason
        ?? (_partition.Views.ConflictingView is null ? null
            : "its data has another history than the masters' view; an operator must force an election");

    /// <inheritdoc/>
    public Availability Availability => _observer.Now;

    /// <summary>The newest view that this node knows. Any thread.</summary>
    public MasterView? KnownView => _partition.Views.Newest;

    /// <summary>The node's role. Any thread.</summary>
    public NodeRole Role => _partition.Role;

    /// <summary>
    /// Checks that this node's data belongs to the cluster that it joins. Waits while the registry cannot be read. Call
    /// it once, before <see cref="Start"/>.
    /// </summary>
    /// <returns><see langword="null"/> if the node may join, otherwise the reason.</returns>
    public Task<string?> JoinAsync() => OnSchedulerAsync(new ClusterJoin(_context).RunAsync);

    /// <summary>Starts the node's background loops. Call it once, when the transport works.</summary>
    public void Start() =>
        _ = OnSchedulerAsync(() =>
        {
            _notReadyReason = null;
            _hasStarted = true;
            if (_context.Store.State.View is { } stored)
            {
                _partition.Views.Adopt(stored);
            }

            _context.RunInBackground(_observer.RunAsync());
            _context.RunInBackground(_poller.RunAsync());
            _context.RunInBackground(_cleanup.RunAsync());
            _context.RunInBackground(_cleanup.RunPurgeAsync());
            _context.RunInBackground(_repair.RunAsync());
            _context.RunInBackground(_partition.Scrubber.RunAsync());
            return Task.FromResult(true);
        });

    /// <inheritdoc/>
    public ValueTask<ReadResult> GetAsync(string key, ReadOptions options = default, CancellationToken cancellation = default)
    {
        if (options.IsStrong)
        {
            return GetStrongAsync(key, options, cancellation);
        }

        ValueTask<LookupResult> lookup = _localLookup.FindAsync(key);
        if (!lookup.IsCompletedSuccessfully)
        {
            return new ValueTask<ReadResult>(AwaitLookupAsync(lookup, key, options, cancellation));
        }

        LookupResult found = lookup.Result;
        return Hit(found, options) is { } hit
            ? new ValueTask<ReadResult>(hit)
            : new ValueTask<ReadResult>(ForwardReadAsync(key, options, ForwardingReason(found), cancellation));
    }

    /// <summary>
    /// Reads a key as <see cref="GetAsync"/> does by default, but only from this node's memory. Returns <see langword="false"/> if it is
    /// not there, or if the data is older than <see cref="NodeSettings.MaxStaleness"/>. Takes no lock. A hit allocates nothing.
    /// </summary>
    public bool TryGet(string key, [NotNullWhen(true)] out Entry? entry, out TimeSpan age)
    {
        LookupResult found = _localLookup.Find(key);
        (entry, age) = found.Satisfies(default, _context.Settings.MaxStaleness) ? (found.Entry, found.Age) : (null, TimeSpan.Zero);
        return entry is not null;
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> WriteAsync(Transaction transaction, CancellationToken cancellation = default) =>
        new(ServeAsync(
            () => _writes.WriteAsync(transaction, cancellation), new WriteResult(WriteOutcome.Unavailable, default, Name, Stopped), CancellationToken.None));

    /// <inheritdoc/>
    public ValueTask<PrefixDeleteResult> DeleteAsync(PrefixDelete asked, CancellationToken cancellation = default) =>
        new(ServeAsync(() => _deletes.DeleteAsync(asked), new PrefixDeleteResult(WriteOutcome.Unavailable, 0, true, Name, Stopped), cancellation));

    /// <inheritdoc/>
    public ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellation = default) =>
        new(ServeAsync(() => ForwardListAsync(query, cancellation), new ListResult(false, [], null, default, Name, Stopped), cancellation));

    /// <inheritdoc/>
    public ValueTask<ChangesResult> ReadChangesAsync(ChangesQuery query, CancellationToken cancellation = default) =>
        new(ServeAsync(
            () => ForwardReadChangesAsync(query, cancellation), new ChangesResult(ChangesOutcome.Unavailable, [], Name, Stopped), cancellation));

    /// <inheritdoc/>
    public ValueTask<MessageReply> ExchangeAsync(MessageRequest request) =>
        new(ServeAsync(() => _messages.SendAsync(request), new MessageReply(MessageOutcome.Unknown), CancellationToken.None));

    /// <inheritdoc/>
    public ValueTask<BackupStart> StartBackupAsync(CancellationToken cancellation = default) =>
        new(ServeAsync(StartBackupOnMasterAsync, new BackupStart(BackupOutcome.Unavailable, Name, default), cancellation));

    /// <inheritdoc/>
    public ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellation = default) =>
        new(ServeAsync(CollectStatusAsync, new ClusterStatus([], [], Name, Availability), cancellation));

    private Forwarding ForwardingReason(in LookupResult found) =>
        found.Entry is null ? Forwarding.Miss
        : found.Age > _context.Settings.MaxStaleness ? Forwarding.Stale
        : Forwarding.Request;

    private ReadResult? Hit(in LookupResult found, in ReadOptions options) => found.ToResult(options, _context.Settings.MaxStaleness, Name);

    private async Task<ReadResult> AwaitLookupAsync(ValueTask<LookupResult> lookup, string key, ReadOptions options, CancellationToken cancellation)
    {
        try
        {
            LookupResult found = await lookup;
            return Hit(found, options) ?? await ForwardReadAsync(key, options, ForwardingReason(found), cancellation);
        }
        catch (StoreFailedException)
        {
            return new ReadResult(ReadOutcome.Unavailable, null, Name, "this node's store has failed; try another node");
        }
    }

    private Task<ReadResult> ForwardReadAsync(string key, ReadOptions options, Forwarding reason, CancellationToken cancellation) =>
        ServeAsync(() => _reads.GetAsync(key, options, reason), new ReadResult(ReadOutcome.Unavailable, null, Name, Stopped), cancellation);

    // Stops trying when the caller cancels.
    private async Task<ListResult> ForwardListAsync(ListQuery query, CancellationToken cancellation)
    {
        ListResult? page = await _locator.CallPrimaryAsync<ListResult>(
            async view =>
            {
                ListResult? answer = await _context.CallAsync(
                    view.Primary.Name, peer => peer.ListFromPrimaryAsync(query), _context.Settings.ReplyTimeout);
                return answer ?? PrimaryAttempt<ListResult>.Failed(null);
            },
            cancellation: cancellation);
        return page is null ? new ListResult(false, [], null, default, Name, Availability.NoAnswerReason) : page with { Node = Name };
    }

    private async Task<ChangesResult> ForwardReadChangesAsync(ChangesQuery query, CancellationToken cancellation)
    {
        WatchReply? reply = await _locator.CallPrimaryAsync<WatchReply>(
            async view =>
            {
                WatchReply? answer = await _context.CallAsync(
                    view.Primary.Name, peer => peer.WatchAsync(query), ChangesQuery.MaxWait + _context.Settings.ReplyTimeout);
                return answer is { Page: not null } or { IsGone: true } or { IsBusy: true }
                    ? answer
                    : PrimaryAttempt<WatchReply>.Failed(answer?.View);
            },
            atLeast: query.Since.HistoryBound.Epoch,
            cancellation: cancellation);
        return reply switch
        {
            { Page: { } page } => page with { Node = Name },
            { IsGone: true } => new ChangesResult(
                ChangesOutcome.Gone, [], Name, "the resume token is too old or belongs to another history; list the keys again"),
            { IsBusy: true } => new ChangesResult(
                ChangesOutcome.Busy, [], Name, "the primary serves its maximum number of change readers; try again later"),
            _ => new ChangesResult(ChangesOutcome.Unavailable, [], Name, Availability.NoAnswerReason),
        };
    }

    // Prefers the secondary, because the primary has more work.
    private async Task<BackupStart> StartBackupOnMasterAsync()
    {
        MasterView? view = await _locator.CurrentAsync(writer: null);
        foreach (MasterId master in view?.InSyncSet.Reverse() ?? [])
        {
            BackupStart? start = await _context.CallAsync(
                master.Name, static peer => peer.StartBackupAsync(), _context.Settings.ReplyTimeout);
            if (start is { Outcome: not BackupOutcome.Unavailable })
            {
                return start;
            }
        }

        return new BackupStart(BackupOutcome.Unavailable, Name, default);
    }

    private async Task<ClusterStatus> CollectStatusAsync()
    {
        string[] members = [.. _context.Transport.Members];
        PingReply?[] pings = await Task.WhenAll(members.Select(PingAsync));
        MasterView? newest = _partition.Views.Newest;

        // A node that does not know the newest view yet will soon take the role that this view gives it.
        NodeRole RoleOf(PingReply ping) => newest is not null && ping.HighestEpoch < newest.Epoch ? newest.RoleOf(ping.Id) : ping.Role;
        NodeStatus[] nodes = [.. members.Zip(pings, (name, ping) => ping is null
            ? new NodeStatus(name, newest?.RoleOf(name) ?? NodeRole.Copies, false, 0, default, default, 0)
            : new NodeStatus(
                name, RoleOf(ping), true, ping.Keys, ping.Applied, ping.Last, ping.HighestEpoch, ping.Url, ping.Version, ping.RequiresToken))];
        PingReply[] replies = [.. pings.OfType<PingReply>()];
        PartitionStatus? partition = _observer.Update(replies);
        VoterStatus[] voters = VoterReport.Merge([.. replies.Select(static reply => reply.Voters).OfType<VoterReport>()]).Voters;
        DownNode[] down = [.. _context.Settings.Down().ExceptBy(members, static node => node.Name)];

        // The status names these elsewhere.
        string[] missing = [.. partition?.Missing.Select(static master => master.Name) ?? []];
        string[] absent = [.. missing, .. down.Select(static node => node.Name), .. members.Except(replies.Select(static reply => reply.Id.Name))];
        string[] warnings =
        [
            .. NodeComparison.WarningsOf(replies),
            .. down.ExceptBy(missing, static node => node.Name).Select(node =>
                $"{node.Name}: this node is down since {node.Since.UtcDateTime:s}Z; start it, or "
                + (voters.Any(voter => voter.Name == node.Name) ? "replace it as a voter" : $"run 'diststore forget {node.Name}'")),
            .. voters.Where(voter => !voter.Answers && !absent.Contains(voter.Name)).Select(static voter => $"{voter}: this voter does not answer"),
        ];
        return new ClusterStatus(partition is null ? [] : [partition], nodes, Name, Availability, warnings, voters, down);
    }

    // Answers for this node without a call. A busy process would otherwise report itself as unreachable.
    private async Task<PingReply?> PingAsync(string member) => member == Name
        ? await HandlePingAsync(write: false)
        : await _context.CallAsync(member, static peer => peer.PingAsync(write: false), _context.Settings.ReplyTimeout);

    /// <summary>Runs one tombstone collection now. For tests.</summary>
    internal Task CollectTombstonesAsync() => OnSchedulerAsync(async () =>
    {
        await _cleanup.CollectTombstonesAsync();
        return true;
    });

    /// <summary>Expires and purges idempotency records now. For tests.</summary>
    internal Task PurgeIdempotencyRecordsAsync() => OnSchedulerAsync(async () =>
    {
        await (_partition.Primary?.IdempotencyExpiry.ExpireAsync() ?? Task.CompletedTask);
        await _cleanup.PurgeIdempotencyRecordsAsync();
        return true;
    });

    // After a new view or local-only entry: answer other who-has queries, and inform the primary soon.
    private void RefreshNow()
    {
        _responder.UpdateFilter();
        _context.RunInBackground(_poller.RefreshAsync());
    }

    private void OnViewEntered()
    {
        _messages.OnViewEntered();
        RefreshNow();
    }

    private void OnDataChanged() => _gatewayFeed.OnChanged();

    private void OnPollRound() => _responder.UpdateFilter();

    // Never report a disk read error as "not found". End this node instead.
    private void OnReadFailed(StoreFailedException reason) => FailOnScheduler(() => End(reason));

    private void OnWriteFailed(StoreFailedException reason) => FailOnScheduler(() =>
    {
        if (_partition.Primary?.TryContinueReadOnly(reason) != true)
        {
            OnFailure(reason);
        }
    });

    private void FailOnScheduler(Action fail) =>
        _ = OnSchedulerAsync(() =>
        {
            fail();
            return Task.FromResult(true);
        });

    private void OnFailure(Exception reason)
    {
        // The last in-sync master keeps its role without a writable store. It only logs later write failures.
        if (reason is StoreFailedException && _partition is { Primary.HasStoreFailed: true } && _partition.Views.Newest?.Primary == _context.Self)
        {
            _context.Log.OperationFailed(reason.Message);
            return;
        }

        End(reason);
    }

    private void End(Exception reason)
    {
        if (_hasFailed || _context.Stopping.IsCancellationRequested)
        {
            return;
        }

        _hasFailed = true;
        _notReadyReason = "the node has failed";
        _context.Log.Failed(reason);
        _partition.Stop();
        _context.Stop();
        Failed?.Invoke(reason);
    }

    private Task<T> OnSchedulerAsync<T>(Func<Task<T>> work) => NodeScheduler.RunAsync(_scheduler, work);
}
