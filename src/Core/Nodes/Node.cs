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

/// <summary>One node: its store, its role as a master, its copies, and its answers to users and other nodes.</summary>
/// <remarks>
/// Thread-safe. Look-ups in this node's own data run on the caller's thread, all else on the node's scheduler, which
/// owns all mutable state.
/// </remarks>
public sealed class Node : IDiststore, INodeAccess, IMessageBus, IPeer
{
    /// <summary>Reads of many keys that call other nodes. Each holds the values of one answer, and one fetch.</summary>
    internal const int MaxMultiGets = 16;

    private const string Stopped = "this node has stopped serving; try another node";

    private readonly NodeContext _context;
    private readonly ActiveRequests _requests; // thread-safe
    private readonly DatagramReceiver _datagrams; // thread-safe
    private readonly RoleManager _roleManager;
    private readonly LocalLookup _localLookup; // thread-safe
    private readonly NodeKeys _keys; // thread-safe
    private readonly InvalidationPoller _poller;
    private readonly LocalOnlyEntries _locals;
    private readonly ClusterObserver _observer;
    private readonly FetchHandler _fetchHandler;
    private readonly ReadPath _reads;
    private readonly SharedVerification _verification; // thread-safe
    private readonly ScanPath _scans;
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
    private readonly NamedCalls _named; // thread-safe
    private readonly RoleChanges _roles;
    private readonly StatusReporter _status;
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
        ArgumentNullException.ThrowIfNull(settings);
        ArgumentNullException.ThrowIfNull(store);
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
            Fail = reason => FailOnScheduler(() => OnFailure(reason)),
        };
        _requests = new ActiveRequests(_context);
        var channel = new DatagramChannel(settings.Name, settings.ClusterKeys, transport);
        var copies = new LocalCache(settings.CopiesMaxBytes, NodeSettings.CopiesTimeToLive, time);

        // The parts call each other in cycles. These callbacks close them, and run only after this constructor.
        _locals = new LocalOnlyEntries(_context) { OnReportNeeded = RefreshNow };
        _roleManager = new RoleManager(_context, copies, _locals, channel.SendInvalidation)
        {
            OnViewEntered = OnViewEntered,
            OnDataChanged = OnDataChanged,
        };
        _localLookup = new LocalLookup(_context, _roleManager, copies);
        _keys = new NodeKeys(_context, _roleManager, copies);
        var locator = new PrimaryLocator(_context, _roleManager.Views);
        _observer = new ClusterObserver(_context, _roleManager.Views, locator, PingAsync);
        _poller = new InvalidationPoller(_context, _roleManager, locator);
        _gatewayFeed = new GatewayInvalidationFeed(_context, _roleManager, _poller);
        _messages = new MessageHub(_context, _roleManager, locator);
        var queries = new PendingQueries(_context, channel);
        var responder = new WhoHasResponder(channel, _roleManager, _localLookup, _context);
        _datagrams = new DatagramReceiver(_context, channel, _roleManager, responder, queries, _gatewayFeed);
        _fetchHandler = new FetchHandler(_roleManager, _localLookup);
        var fetcher = new PeerFetcher(_context, _fetchHandler);
        _reads = new ReadPath(_context, _roleManager, locator, _observer, queries, fetcher);
        _verification = new SharedVerification(_context, _roleManager);
        _scans = new ScanPath(_context, locator, _observer);
        _snapshots = new SnapshotSessions(_context, _roleManager);
        var multiGets = new ConcurrencyLimiter(MaxMultiGets, MultiGet.MaxWaiting, settings.ReplyTimeout, time);
        _snapshotReads = new SnapshotPath(_context, locator, _observer, _snapshots, multiGets);
        _multiGet = new MultiGet(Name, multiGets);
        _backups = new BackupSessions(_context);
        _cleanup = new PeriodicCleanup(_context, _roleManager, copies);
        _versions = new VersionReader(_context, copies);
        _repair = new MutualRepair(_context, _roleManager.Views, _observer, _versions);
        _writes = new WritePath(_context, _roleManager, locator, _observer);
        _deletes = new PrefixDeletes(_context, _roleManager, locator, _observer, _poller, _writes.AnswerTimeout);
        _named = new NamedCalls(_context, this, _writes.AnswerTimeout);
        _roles = new RoleChanges(_context, _roleManager, _writes.AnswerTimeout);
        _status = new StatusReporter(_context, _roleManager, copies, _observer, _roles);
        if (_context.Instruments.Meter is { } meter)
        {
            new NodeGauges(meter, settings.Name).Observe(
                this,
                store,
                settings.DataMaxBytes,
                copies,
                _roleManager,
                settings.Voters
            );
        }
    }

    /// <summary>Raised once when the node ends because of an error, for instance a failed store. Any thread.</summary>
    public event Action<Exception>? Failed;

    /// <summary>The node's name, its store and its current incarnation.</summary>
    public MasterId Id => _context.Self;

    /// <summary>The node's name.</summary>
    public string Name => _context.Settings.Name;

    /// <inheritdoc/>
    public string? NotReadyReason =>
        _notReadyReason
        ?? (_observer.IsIsolated ? "the node reaches no other node" : null)
        ?? (
            _roleManager.Views.ConflictingView is null
                ? null
                : "its data has another history than the masters' view; an operator must force an election"
        );

    /// <inheritdoc/>
    public Availability Availability => _observer.Now;

    /// <inheritdoc/>
    public bool HasLostPrimary => Availability.HasLostPrimary;

    /// <summary>The newest view that this node knows. Any thread.</summary>
    public MasterView? KnownView => _roleManager.Views.Newest;

    /// <summary>The node's role. Any thread.</summary>
    public NodeRole Role => _roleManager.Role;

    /// <summary>Whether the node is stopping. Gateways then call another one. Any thread.</summary>
    public bool IsStopping => _roles.IsStopping;

    /// <summary>The reasons to doubt that the store is whole. Thread-safe.</summary>
    internal IEnumerable<string> StoreWarnings => _roleManager.Scrubber.Warnings;

    /// <summary>
    /// The progress of a learner's sync; <see langword="null"/> in any other role, or if the primary does not answer.
    /// Thread-safe.
    /// </summary>
    public SyncEstimate? Sync =>
        _roleManager.Learner is { } learner && _observer.Primary is { } primary
            ? learner.Progress.Estimate(primary.Keys, primary.Applied.Sequence)
            : null;

    private ReadResult StoppedResult => new(ReadOutcome.Unavailable, null, Name, Stopped);

    private RoleResult StoppedRoleResult => new(RoleOutcome.Unavailable, Name, Stopped);

    /// <summary>
    /// Checks that this node's data belongs to the cluster that it joins. Waits while the registry cannot be read. Call
    /// it once, before <see cref="Start"/>.
    /// </summary>
    /// <returns><see langword="null"/> if the node may join, otherwise the reason.</returns>
    public Task<string?> JoinAsync() => _context.OnSchedulerAsync(new ClusterJoin(_context).RunAsync);

    /// <summary>Starts the node's background loops. Call it once, when the transport works.</summary>
    public void Start() =>
        _ = _context.OnSchedulerAsync(() =>
        {
            _notReadyReason = null;
            _status.HasStarted = true;
            if (_context.Store.State.View is { } stored)
            {
                _roleManager.Views.Adopt(stored);
            }

            _context.RunInBackground(_observer.RunAsync());
            _context.RunInBackground(_poller.RunAsync());
            _context.RunInBackground(_cleanup.RunAsync());
            _context.RunInBackground(_cleanup.RunPurgeAsync());
            _context.RunInBackground(_repair.RunAsync());
            _context.RunInBackground(_roleManager.Scrubber.RunAsync());
            return Task.FromResult(true);
        });

    /// <summary>
    /// Stops the node gracefully: rejects new requests, hands over its roles, drains requests for a limited time, ends
    /// its loops. The outcome of a request that is still in progress then is unknown.
    /// </summary>
    public Task StopAsync()
    {
        _roles.OnStopping();
        ReportStopping();
        return _context.OnSchedulerAsync(async () =>
        {
            await _roles.TryLeaveMastersAsync();
            await _requests.DrainAsync(_writes.AnswerTimeout);
            _roleManager.Primary?.End();
            _context.Stop();
            return true;
        });
    }

    /// <summary>Reports the node as not ready from now on, while it still serves requests. Thread-safe.</summary>
    public void ReportStopping() => _notReadyReason = "the node is stopping";

    // Requests of users and gateways: keys.

    /// <inheritdoc/>
    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    )
    {
        if (options.IsStrong)
        {
            return GetStrongAsync(key, options, cancellationToken);
        }

        ValueTask<LookupResult> lookup = _localLookup.FindAsync(key);
        if (!lookup.IsCompletedSuccessfully)
        {
            return new ValueTask<ReadResult>(AwaitLookupAsync(lookup, key, options, cancellationToken));
        }

        LookupResult found = lookup.Result;
        return Hit(found, options) is { } hit
            ? new ValueTask<ReadResult>(hit)
            : new ValueTask<ReadResult>(ForwardReadAsync(key, options, ForwardingReason(found), cancellationToken));
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> WriteAsync(Transaction transaction, CancellationToken cancellationToken = default) =>
        new(
            _requests.ServeAsync(
                () => _writes.WriteAsync(transaction, cancellationToken),
                new WriteResult(WriteOutcome.Unavailable, default, Name, Stopped),
                CancellationToken.None
            )
        );

    /// <inheritdoc/>
    public ValueTask<PrefixDeleteResult> DeleteAsync(
        PrefixDelete asked,
        CancellationToken cancellationToken = default
    ) =>
        new(
            _requests.ServeAsync(
                () => _deletes.DeleteAsync(asked),
                new PrefixDeleteResult(WriteOutcome.Unavailable, 0, true, Name, Stopped),
                cancellationToken
            )
        );

    /// <inheritdoc/>
    public ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default) =>
        new(
            _requests.ServeAsync(
                () => _scans.ListAsync(query, cancellationToken),
                new ListResult(false, [], null, default, Name, Stopped),
                cancellationToken
            )
        );

    /// <inheritdoc/>
    public ValueTask<ChangesResult> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    ) =>
        new(
            _requests.ServeAsync(
                () => _scans.ReadChangesAsync(query, cancellationToken),
                new ChangesResult(ChangesOutcome.Unavailable, [], Name, Stopped),
                cancellationToken
            )
        );

    /// <inheritdoc/>
    public ValueTask<MessageReply> ExchangeAsync(MessageRequest request) =>
        new(
            _requests.ServeAsync(
                () => _messages.SendAsync(request),
                new MessageReply(MessageOutcome.Unknown),
                CancellationToken.None
            )
        );

    /// <inheritdoc/>
    public ValueTask<BackupStart> StartBackupAsync(CancellationToken cancellationToken = default) =>
        new(
            _requests.ServeAsync(
                _scans.StartBackupAsync,
                new BackupStart(BackupOutcome.Unavailable, Name, default),
                cancellationToken
            )
        );

    /// <inheritdoc/>
    public ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken = default) =>
        new(
            _requests.ServeAsync(
                _status.CollectAsync,
                new ClusterStatus(null, [], Name, Availability),
                cancellationToken
            )
        );

    /// <inheritdoc/>
    public async ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    )
    {
        ArgumentNullException.ThrowIfNull(query);
        return query.Options.IsStrong && query.Keys.Length > 0
            ? await _requests.ServeAsync(
                () => _snapshotReads.ReadAsync(query),
                MultiGetResult.Failed(StoppedResult),
                cancellationToken
            )
            : MultiGetResult.Of(
                await GetManyAsync(query, MultiGetRequest.MaxValueBytes, cancellationToken),
                Name,
                query.Keys.Length
            );
    }

    /// <summary>
    /// Reads many keys for a gateway, each as <see cref="GetAsync"/> would. Returns the first results, at least one,
    /// that fit into one message. They carry the origin that the gateway needs to keep copies.
    /// </summary>
    public async ValueTask<ReadResult[]> GetManyAsync(MultiGetRequest query)
    {
        ArgumentNullException.ThrowIfNull(query);
        query = query with { Options = query.Options with { IncludesOrigin = true } };
        ReadResult[] results = await GetManyAsync(query, BatchLimits.MaxResponseBytes, CancellationToken.None);
        return results[
            ..MultiGetResult.Fit(results.Select(static result => result.Entry), BatchLimits.MaxResponseBytes)
        ];
    }

    /// <summary>Reads many keys for a gateway from one state. The gateway fetches the other parts itself.</summary>
    public Task<SnapshotReply> BeginSnapshotAsync(MultiGetRequest query) =>
        _requests.ServeAsync(
            () => _snapshotReads.BeginAsync(query),
            SnapshotReply.Without(SnapshotStatus.Unknown, Name),
            CancellationToken.None
        );

    /// <summary>
    /// Finds replicated keys on this node without any call. Results end at <paramref name="maxBytes"/>, after at least
    /// one. <see langword="null"/> stands for a key that is missing, too old, or beyond that limit. Thread-safe; takes
    /// no lock.
    /// </summary>
    public async ValueTask<ReadResult?[]> FindManyLocallyAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        ArgumentNullException.ThrowIfNull(keys);
        IReadOnlyList<LookupResult> found = await _localLookup.FindManyAsync(keys, maxBytes);
        return
        [
            .. keys.Select((_, i) => i < found.Count ? Hit(found[i], new ReadOptions(IncludesOrigin: true)) : null),
        ];
    }

    // Returns the first results that fill the answer. All are known, except perhaps the last. If this node holds all
    // keys, the read completes on the caller's thread.
    private async ValueTask<ReadResult[]> GetManyAsync(
        MultiGetRequest query,
        long maxValueBytes,
        CancellationToken cancellationToken
    )
    {
        ReadResult[] results;
        try
        {
            IReadOnlyList<LookupResult> lookups = await _localLookup.FindManyAsync(
                query.Keys,
                query.EntryBytes(maxValueBytes)
            );
            results =
            [
                .. lookups.Select(found =>
                    !query.Options.IsStrong && Hit(found, query.Options) is { } hit && !MultiGet.LacksExpiry(hit)
                        ? hit
                        : ReadPath.NotCached(Name, ForwardingReason(found))
                ),
            ];
        }
        catch (StoreFailedException)
        {
            return
            [
                new ReadResult(ReadOutcome.Unavailable, null, Name, "this node's store has failed; try another node"),
            ];
        }

        int missing = Array.FindIndex(results, static result => result.Outcome == ReadOutcome.NotCached);
        if (missing >= 0 && query.Options.OnlyIfCached)
        {
            _context.Instruments.ReadMissed();
            return results[..(missing + 1)];
        }

        return missing < 0
            ? results
            : await _requests.ServeAsync(
                () =>
                    _multiGet.FillAsync(
                        query,
                        maxValueBytes,
                        () => results,
                        keys => _reads.GetManyAsync(keys, query.Options)
                    ),
                [StoppedResult],
                cancellationToken
            );
    }

    // The primary reads from memory without the node's scheduler. What is not in memory,
    // has expired or may not exist takes the general way.
    private async ValueTask<ReadResult> GetStrongAsync(
        string key,
        ReadOptions options,
        CancellationToken cancellationToken
    )
    {
        _requests.Begin();
        try
        {
            // The view must be the same before and after the look-up. Otherwise the value could be a copy or a
            // secondary's.
            MasterView? view = _roleManager.Views.Active;
            return
                !options.OnlyIfCached
                && IsReadyPrimaryIn(view)
                && await _verification.VerifyPrimaryAsync().WaitAsync(cancellationToken)
                && _localLookup.Find(key) is { RemainingTimeToLive: null } found
                && IsReadyPrimaryIn(view)
                && Hit(found, options) is { } hit
                ? hit with
                {
                    Forwarding = Forwarding.Request,
                }
                : await ForwardReadAsync(key, options, Forwarding.Request, cancellationToken);
        }
        finally
        {
            _requests.End();
        }
    }

    private bool IsReadyPrimaryIn(MasterView? view) =>
        _roleManager.ReadSource.Kind == ReadSourceKind.StoreAsPrimary
        && ReferenceEquals(_roleManager.Views.Active, view);

    private Forwarding ForwardingReason(in LookupResult found) =>
        found.Entry is null ? Forwarding.Miss
        : found.Age > _context.Settings.MaxStaleness ? Forwarding.Stale
        : Forwarding.Request;

    private ReadResult? Hit(in LookupResult found, in ReadOptions options) =>
        found.ToResult(options, _context.Settings.MaxStaleness, Name);

    private async Task<ReadResult> AwaitLookupAsync(
        ValueTask<LookupResult> lookup,
        string key,
        ReadOptions options,
        CancellationToken cancellationToken
    )
    {
        try
        {
            LookupResult found = await lookup;
            return Hit(found, options)
                ?? await ForwardReadAsync(key, options, ForwardingReason(found), cancellationToken);
        }
        catch (StoreFailedException)
        {
            return new ReadResult(
                ReadOutcome.Unavailable,
                null,
                Name,
                "this node's store has failed; try another node"
            );
        }
    }

    private Task<ReadResult> ForwardReadAsync(
        string key,
        ReadOptions options,
        Forwarding reason,
        CancellationToken cancellationToken
    ) =>
        _requests.ServeAsync(
            () => _reads.GetAsync(key, options, reason),
            new ReadResult(ReadOutcome.Unavailable, null, Name, Stopped),
            cancellationToken
        );

    // Requests of operators, and those for a named node.

    /// <summary>
    /// Returns for each key whether this node holds it: in the store of an in-sync master, or as a copy. Thread-safe.
    /// </summary>
    public ValueTask<bool[]> HoldsAsync(IReadOnlyList<string> keys) => _localLookup.HoldsAsync(keys);

    /// <summary>Returns the state of the disk. Thread-safe.</summary>
    public DiskStats ReadDiskStats() => _context.Store.ReadDiskStats();

    /// <inheritdoc/>
    public async ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken = default)
    {
        (CallOutcome outcome, RoleResult? result) = await _named.CallAsync(
            node,
            static peer => peer.StepDownAsync(),
            cancellationToken
        );
        return result
            ?? (
                outcome == CallOutcome.NoSuchNode
                    ? new RoleResult(RoleOutcome.UnknownNode, Name, $"no live node has the name {node}")
                    : new RoleResult(RoleOutcome.Unavailable, Name, $"{node} did not answer; check the cluster status")
            );
    }

    /// <inheritdoc/>
    public ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken = default
    ) =>
        new(
            _requests.ServeAsync(
                () => _roles.CallRegistryAsync(r => r.ForceElectionAsync(node, acceptsDataLoss)),
                StoppedRoleResult,
                cancellationToken
            )
        );

    /// <inheritdoc/>
    public ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken = default
    ) =>
        new(
            _requests.ServeAsync(
                () => _roles.CallRegistryAsync(r => r.StartMaintenanceAsync(node, time)),
                StoppedRoleResult,
                cancellationToken
            )
        );

    /// <inheritdoc/>
    public Task<RoleResult> StepDownAsync() =>
        _requests.ServeAsync(_roles.StepDownAsync, StoppedRoleResult, CancellationToken.None);

    /// <inheritdoc/>
    public async ValueTask<ReadResult> GetLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    )
    {
        (CallOutcome outcome, ReadResult result) = await _named.CallAsync(
            node,
            peer => peer.GetLocalAsync(key),
            cancellationToken
        );
        return outcome switch
        {
            CallOutcome.Answered => result,
            CallOutcome.NoSuchNode => new ReadResult(
                ReadOutcome.UnknownNode,
                null,
                Name,
                $"no live node has the name {node}"
            ),
            _ => new ReadResult(ReadOutcome.Unavailable, null, Name, $"{node} does not answer"),
        };
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    ) => WriteToNodeAsync(node, peer => peer.PutLocalAsync(key, value, contentType), cancellationToken);

    /// <inheritdoc/>
    public ValueTask<WriteResult> DeleteLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) => WriteToNodeAsync(node, peer => peer.DeleteLocalAsync(key), cancellationToken);

    /// <inheritdoc/>
    public async ValueTask<KeysResult> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken = default
    )
    {
        (CallOutcome outcome, KeysResult? result) = await _named.CallAsync(
            node,
            peer => peer.GetKeysAsync(after),
            cancellationToken
        );
        return result
            ?? (
                outcome == CallOutcome.NoSuchNode
                    ? new KeysResult(KeysOutcome.UnknownNode, [], null, Name, $"no live node has the name {node}")
                    : new KeysResult(KeysOutcome.Unavailable, [], null, Name, $"{node} does not answer")
            );
    }

    /// <inheritdoc/>
    public async ValueTask<BackupPart> ReadBackupAsync(
        string node,
        Guid id,
        CancellationToken cancellationToken = default
    )
    {
        (_, BackupPart? part) = await _named.CallAsync(node, peer => peer.ReadBackupAsync(id), cancellationToken);
        return part ?? new BackupPart(null);
    }

    /// <inheritdoc/>
    public async ValueTask EndBackupAsync(string node, Guid id) =>
        await _named.CallAsync(node, peer => peer.EndBackupAsync(id), CancellationToken.None);

    private async ValueTask<WriteResult> WriteToNodeAsync(
        string? node,
        Func<IPeer, Task<WriteResult>> write,
        CancellationToken cancellationToken
    )
    {
        (CallOutcome outcome, WriteResult result) = await _named.CallAsync(node, write, cancellationToken);
        return outcome switch
        {
            CallOutcome.Answered => result,
            CallOutcome.NoSuchNode => new WriteResult(
                WriteOutcome.UnknownNode,
                default,
                Name,
                $"no live node has the name {node}"
            ),
            _ => new WriteResult(WriteOutcome.Unknown, default, Name, $"{node} did not answer"),
        };
    }

    // Requests of other nodes and of the registry.

    /// <summary>Handles a datagram from the live node <paramref name="sender"/>. Any thread.</summary>
    public void ReceiveDatagram(string sender, ReadOnlySpan<byte> datagram) => _datagrams.Receive(sender, datagram);

    /// <inheritdoc/>
    public Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request, CancellationToken cancellationToken = default) =>
        _context.OnSchedulerAsync(() =>
            _roleManager.Primary is { } primary
                ? primary.Writes.WriteAsync(request, cancellationToken)
                : Task.FromResult(new WriteReply(WriteOutcome.NotPrimary, default, _roleManager.Views.Newest))
        );

    /// <inheritdoc/>
    public Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request) =>
        AsPrimaryAsync(
            primary => primary.Deletes.DeleteAsync(request),
            newest => new PrefixDeleteReply(WriteOutcome.NotPrimary, 0, request.After, newest)
        );

    /// <inheritdoc/>
    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) =>
        _context.OnSchedulerAsync(() => _roleManager.Replication.ReplicateAsync(request));

    /// <summary>
    /// Handles a batch of the primary, and calls <paramref name="reply"/> on the node's scheduler. That saves a change
    /// of threads.
    /// </summary>
    public Task ReplicateAsync(ReplicateRequest request, Action<ReplicateReply> reply) =>
        _context.OnSchedulerAsync(async () =>
        {
            reply(await _roleManager.Replication.ReplicateAsync(request));
            return true;
        });

    /// <summary>Confirms an epoch, and calls <paramref name="reply"/> on the node's scheduler.</summary>
    public Task ConfirmEpochAsync(ConfirmRequest request, Action<MasterReply> reply) =>
        _context.OnSchedulerAsync(async () =>
        {
            reply(await _roleManager.Replication.ConfirmAsync(request));
            return true;
        });

    /// <inheritdoc/>
    public Task<ReplicateReply> AlignAsync(AlignRequest request) =>
        _context.OnSchedulerAsync(() => _roleManager.Replication.AlignAsync(request));

    /// <inheritdoc/>
    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) =>
        _context.OnSchedulerAsync(() => _roleManager.Replication.ConfirmAsync(request));

    /// <inheritdoc/>
    public Task<MasterReply> ScrubAsync() =>
        _context.OnSchedulerAsync(() =>
        {
            _roleManager.Scrubber.Request();
            return Task.FromResult(new MasterReply(true, null));
        });

    /// <inheritdoc/>
    public Task AnnounceAsync(MasterView view) =>
        _context.OnSchedulerAsync(() =>
        {
            _roleManager.Views.Adopt(view);
            return Task.FromResult(true);
        });

    /// <inheritdoc/>
    public Task<LogReply> FindInLogAsync(LogRequest request) =>
        AsPrimaryAsync(
            primary => Task.FromResult(primary.FindInLog(request)),
            static newest => new LogReply(LogPresence.Unknown, newest)
        );

    /// <inheritdoc/>
    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted) =>
        _context.OnSchedulerAsync(() => _versions.ReadAsync(wanted));

    /// <inheritdoc/>
    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) =>
        _context.OnSchedulerAsync(() => _versions.ReadQuarantinedIndexAsync(after));

    /// <inheritdoc/>
    public Task<SyncStartReply> StartSyncAsync(SyncStartRequest request) =>
        AsPrimaryAsync(
            primary => Task.FromResult(primary.OtherMaster.StartSync(request)),
            newest => new SyncStartReply(SyncKind.Refused, newest)
        );

    /// <inheritdoc/>
    public Task<SyncPageReply> ReadPageAsync(SyncPageRequest request) =>
        AsPrimaryAsync(
            primary => primary.OtherMaster.ReadPageAsync(request),
            newest => new SyncPageReply(null, newest)
        );

    /// <inheritdoc/>
    public Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request) =>
        AsPrimaryAsync(
            primary => primary.OtherMaster.ReadChangesAsync(request),
            newest => new SyncChangesReply(null, false, newest)
        );

    /// <inheritdoc/>
    public Task<MasterReply> StartStreamAsync(StreamRequest request) =>
        AsPrimaryAsync(
            primary => Task.FromResult(primary.OtherMaster.StartStream(request)),
            newest => new MasterReply(false, newest)
        );

    /// <inheritdoc/>
    public Task<MasterReply> CheckStreamAsync(StreamRequest request) =>
        AsPrimaryAsync(
            primary =>
                Task.FromResult(new MasterReply(primary.OtherMaster.IsStreamingTo(request), _roleManager.Views.Newest)),
            newest => new MasterReply(false, newest)
        );

    /// <inheritdoc/>
    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests) =>
        _context.OnSchedulerAsync(() => _fetchHandler.HandleAsync(requests));

    /// <inheritdoc/>
    public Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query) =>
        _context.OnSchedulerAsync(() => _snapshots.HandleAsync(query));

    /// <inheritdoc/>
    public Task<SnapshotPart> ReadSnapshotRestAsync(Guid id, int from) =>
        _context.OnSchedulerAsync(() => Task.FromResult(_snapshots.ReadRest(id, from)));

    /// <inheritdoc/>
    public Task<LocalReply> FetchLocalAsync(string key) =>
        _context.OnSchedulerAsync(async () => new LocalReply(await _context.Store.ReadLocalOnlyAsync(key)));

    /// <inheritdoc/>
    public Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request) =>
        AsPrimaryAsync(
            primary => primary.Invalidations.HandleAsync(request),
            static newest => new InvalidationReply(newest)
        );

    /// <inheritdoc/>
    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    ) => new(_requests.ServeAsync(() => _gatewayFeed.HandleAsync(request), null, cancellationToken));

    /// <inheritdoc/>
    public Task<ListResult?> ListFromPrimaryAsync(ListQuery query) =>
        AsPrimaryAsync<ListResult?>(primary => primary.Listings.ListAsync(query), static _ => null);

    /// <inheritdoc/>
    public Task<MessageReply> ExchangeOnPrimaryAsync(MessageRequest request) =>
        _context.OnSchedulerAsync(() => _messages.HandleAsync(request));

    /// <inheritdoc/>
    public Task<WatchReply> WatchAsync(ChangesQuery query) =>
        AsPrimaryAsync(primary => primary.Watchers.WatchAsync(query), newest => new WatchReply(null, false, newest));

    /// <inheritdoc/>
    public Task<BackupStart> StartBackupAsync() =>
        _context.OnSchedulerAsync(async () =>
            // Polls first: the secondary may not know yet that the last acknowledged batch is committed.
            await _poller.RefreshAsync() && _roleManager.ReadSource.IsFromStore
                ? _backups.Start()
                : new BackupStart(BackupOutcome.Unavailable, Name, default)
        );

    /// <inheritdoc/>
    public Task<BackupPart> ReadBackupAsync(Guid id) => _context.OnSchedulerAsync(() => _backups.ReadAsync(id));

    /// <inheritdoc/>
    public Task<bool> EndBackupAsync(Guid id) => _context.OnSchedulerAsync(() => Task.FromResult(_backups.End(id)));

    /// <inheritdoc/>
    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        _context.OnSchedulerAsync(() => _locals.PutAsync(new Entry(key, value, contentType, LogPosition.Zero)));

    /// <inheritdoc/>
    public Task<WriteResult> DeleteLocalAsync(string key) =>
        _context.OnSchedulerAsync(async () =>
            await _locals.DeleteAsync(key)
                ? new WriteResult(WriteOutcome.Deleted, default, Name)
                : new WriteResult(WriteOutcome.NotFound, default, Name, "this node does not have this key local-only")
        );

    /// <inheritdoc/>
    public async Task<ReadResult> GetLocalAsync(string key)
    {
        LookupResult found = await _localLookup.FindAsync(key);
        if (
            Hit(found, default) is null
            && (found.Entry is not null || found.IsExpiryUnknown)
            && await _context.OnSchedulerAsync(_poller.RefreshAsync)
        )
        {
            found = await _localLookup.FindAsync(key);
        }

        if (Hit(found, default) is { } hit)
        {
            return hit;
        }

        return await _context.Store.ReadLocalOnlyAsync(key) is { } local
                ? new ReadResult(ReadOutcome.Found, local, Name)
            : found is { Entry: null, IsExpiryUnknown: false }
                ? new ReadResult(ReadOutcome.NotFound, null, Name, "this node does not have this key")
            : new ReadResult(
                ReadOutcome.Unavailable,
                null,
                Name,
                "this node has this key, but no master confirmed that it is current"
            );
    }

    /// <inheritdoc/>
    public Task<KeysResult> GetKeysAsync(string? after) => _keys.ReadAsync(after);

    /// <inheritdoc/>
    public Task<PingReply> PingAsync(bool write) => _context.OnSchedulerAsync(() => _status.HandlePingAsync(write));

    private Task<T> AsPrimaryAsync<T>(Func<PrimaryRole, Task<T>> handle, Func<MasterView?, T> refuse) =>
        _context.OnSchedulerAsync(() =>
            _roleManager.Primary is { } primary ? handle(primary) : Task.FromResult(refuse(_roleManager.Views.Newest))
        );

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
            await (_roleManager.Primary?.IdempotencyExpiry.ExpireAsync() ?? Task.CompletedTask);
            await _cleanup.PurgeIdempotencyRecordsAsync();
            return true;
        });

    // After a new view or local-only entry: inform the primary soon.
    private void RefreshNow() => _context.RunInBackground(_poller.RefreshAsync());

    private void OnViewEntered()
    {
        _messages.OnViewEntered();
        RefreshNow();
    }

    private void OnDataChanged() => _gatewayFeed.OnChanged();

    private Task<PingReply?> PingAsync(string member) => _status.PingAsync(member);

    // Never report a disk read error as "not found". End this node instead.
    private void OnReadFailed(StoreFailedException reason) => FailOnScheduler(() => End(reason));

    private void OnWriteFailed(StoreFailedException reason) =>
        FailOnScheduler(() =>
        {
            if (_roleManager.Primary?.TryContinueReadOnly(reason) != true)
            {
                OnFailure(reason);
            }
        });

    private void FailOnScheduler(Action fail) =>
        _ = _context.OnSchedulerAsync(() =>
        {
            fail();
            return Task.FromResult(true);
        });

    private void OnFailure(Exception reason)
    {
        // The last in-sync master keeps its role without a writable store. It only logs later write failures.
        if (
            reason is StoreFailedException
            && _roleManager is { Primary.HasStoreFailed: true }
            && _roleManager.Views.Newest?.Primary == _context.Self
        )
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
        _roleManager.Stop();
        _context.Stop();
        Failed?.Invoke(reason);
    }
}
