using System.Runtime.CompilerServices;

namespace Diststore.Core.Nodes;

/// <content>Requests from other nodes and from the registry.</content>
public sealed partial class Node
{
    // Datagrams in progress. Queries read the store, the others wait for the scheduler. Excess ones are dropped.
    private const int MaxActiveQueries = 512;
    private const int MaxActiveDatagrams = 4096;

    /// <summary>Handles a datagram from the live node <paramref name="sender"/>. Any thread.</summary>
    public void ReceiveDatagram(string sender, ReadOnlySpan<byte> datagram)
    {
        if (!_channel.TryRead(sender, datagram, out Datagram message))
        {
            _context.Instruments.DatagramRefused();
            return;
        }

        bool isQuery = message.Type == DatagramType.WhoHas;
        StrongBox<int> active = isQuery ? _activeQueries : _activeDatagrams;
        if (Volatile.Read(ref active.Value) >= (isQuery ? MaxActiveQueries : MaxActiveDatagrams))
        {
            _context.Instruments.DatagramRefused();
            return;
        }

        Interlocked.Increment(ref active.Value);
        ValueTask handling = isQuery ? _responder.HandleAsync(sender, message) : new ValueTask(HandleAsync(sender, message));
        if (handling.IsCompletedSuccessfully)
        {
            // Most queries complete at once: the key is in memory, or not on this node.
            Interlocked.Decrement(ref active.Value);
            return;
        }

        Task handled = handling.AsTask();
        _context.RunInBackground(handled);
        handled.ContinueWith(
            static (_, active) => Interlocked.Decrement(ref ((StrongBox<int>)active!).Value),
            active,
            CancellationToken.None,
            TaskContinuationOptions.ExecuteSynchronously,
            TaskScheduler.Default);
    }

    private Task<bool> HandleAsync(string sender, Datagram datagram) =>
        OnSchedulerAsync(() => datagram.Type == DatagramType.Invalidation ? OnInvalidation(datagram) : OnQueryAnswer(sender, datagram));

    /// <inheritdoc/>
    public Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request) =>
        OnSchedulerAsync(() => _partition.Primary is { } primary
            ? primary.Writes.WriteAsync(request)
            : Task.FromResult(new WriteReply(WriteOutcome.NotPrimary, default, _partition.Views.Newest)));

    /// <inheritdoc/>
    public Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request) =>
        AsPrimaryAsync(
            primary => primary.Deletes.DeleteAsync(request), newest => new PrefixDeleteReply(WriteOutcome.NotPrimary, 0, request.After, newest));

    /// <inheritdoc/>
    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) => OnSchedulerAsync(() => _partition.Replication.ReplicateAsync(request));

    /// <summary>
    /// Handles a batch of the primary, and calls <paramref name="reply"/> on the node's scheduler. That saves a change of threads.
    /// </summary>
    public Task ReplicateAsync(ReplicateRequest request, Action<ReplicateReply> reply) =>
        OnSchedulerAsync(async () =>
        {
            reply(await _partition.Replication.ReplicateAsync(request));
            return true;
        });

    /// <summary>Confirms an epoch, and calls <paramref name="reply"/> on the node's scheduler.</summary>
    public Task ConfirmEpochAsync(ConfirmRequest request, Action<MasterReply> reply) =>
        OnSchedulerAsync(async () =>
        {
            reply(await _partition.Replication.ConfirmAsync(request));
            return true;
        });

    /// <inheritdoc/>
    public Task<ReplicateReply> AlignAsync(AlignRequest request) => OnSchedulerAsync(() => _partition.Replication.AlignAsync(request));

    /// <inheritdoc/>
    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) => OnSchedulerAsync(() => _partition.Replication.ConfirmAsync(request));

    /// <inheritdoc/>
    public Task<MasterReply> ScrubAsync() =>
        OnSchedulerAsync(() =>
        {
            _partition.Scrubber.Request();
            return Task.FromResult(new MasterReply(true, null));
        });

    /// <inheritdoc/>
    public Task AnnounceAsync(MasterView view) =>
        OnSchedulerAsync(() =>
        {
            _partition.Views.Adopt(view);
            return Task.FromResult(true);
        });

    /// <inheritdoc/>
    public Task<LogReply> FindInLogAsync(LogRequest request) =>
        AsPrimaryAsync(primary => Task.FromResult(primary.FindInLog(request)), static newest => new LogReply(LogPresence.Unknown, newest));

    /// <inheritdoc/>
    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted) => OnSchedulerAsync(() => _versions.ReadAsync(wanted));

    /// <inheritdoc/>
    public Task<KeyVersion[]> ReadKeptIndexAsync(long after) => OnSchedulerAsync(() => _versions.ReadKeptIndexAsync(after));

    /// <inheritdoc/>
    public Task<SyncStartReply> StartSyncAsync(SyncStartRequest request) =>
        AsPrimaryAsync(primary => Task.FromResult(primary.OtherMaster.StartSync(request)), newest => new SyncStartReply(SyncKind.Refused, newest));

    /// <inheritdoc/>
    public Task<SyncPageReply> ReadPageAsync(SyncPageRequest request) =>
        AsPrimaryAsync(primary => primary.OtherMaster.ReadPageAsync(request), newest => new SyncPageReply(null, newest));

    /// <inheritdoc/>
    public Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request) =>
        AsPrimaryAsync(primary => primary.OtherMaster.ReadChangesAsync(request), newest => new SyncChangesReply(null, false, newest));

    /// <inheritdoc/>
    public Task<MasterReply> StartStreamAsync(StreamRequest request) =>
        AsPrimaryAsync(primary => Task.FromResult(primary.OtherMaster.StartStream(request)), newest => new MasterReply(false, newest));

    /// <inheritdoc/>
    public Task<MasterReply> CheckStreamAsync(StreamRequest request) =>
        AsPrimaryAsync(
            primary => Task.FromResult(new MasterReply(primary.OtherMaster.IsStreamingTo(request), _partition.Views.Newest)),
            newest => new MasterReply(false, newest));

    /// <inheritdoc/>
    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests) => OnSchedulerAsync(() => _fetchHandler.HandleAsync(requests));

    /// <inheritdoc/>
    public Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query) => OnSchedulerAsync(() => _snapshots.HandleAsync(query));

    /// <inheritdoc/>
    public Task<SnapshotPart> ReadSnapshotRestAsync(Guid id, int from) => OnSchedulerAsync(() => Task.FromResult(_snapshots.ReadRest(id, from)));

    /// <inheritdoc/>
    public Task<LocalReply> FetchLocalAsync(string key) => OnSchedulerAsync(async () => new LocalReply(await _context.Store.ReadLocalOnlyAsync(key)));

    /// <inheritdoc/>
    public Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request) =>
        AsPrimaryAsync(
            primary => primary.Invalidations.HandleAsync(request),
            static newest => new InvalidationReply(newest));

    /// <inheritdoc/>
    public ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(GatewayInvalidationRequest request, CancellationToken cancellation = default) =>
        new(ServeAsync(() => _gatewayFeed.HandleAsync(request), null, cancellation));

    /// <inheritdoc/>
    public Task<ListResult?> ListFromPrimaryAsync(ListQuery query) =>
        AsPrimaryAsync<ListResult?>(primary => primary.Listings.ListAsync(query), static _ => null);

    /// <inheritdoc/>
    public Task<MessageReply> ExchangeOnPrimaryAsync(MessageRequest request) => OnSchedulerAsync(() => _messages.HandleAsync(request));

    /// <inheritdoc/>
    public Task<WatchReply> WatchAsync(ChangesQuery query) =>
        AsPrimaryAsync(primary => primary.Watchers.WatchAsync(query), newest => new WatchReply(null, false, newest));

    /// <inheritdoc/>
    public Task<BackupStart> StartBackupAsync() =>
        OnSchedulerAsync(async () =>
            // Polls first: the secondary may not know yet that the last acknowledged batch is committed.
            await _poller.RefreshAsync() && _partition.ReadSource.IsFromStore
                ? _backups.Start()
                : new BackupStart(BackupOutcome.Unavailable, Name, default));

    /// <inheritdoc/>
    public Task<BackupPart> ReadBackupAsync(Guid id) => OnSchedulerAsync(() => _backups.ReadAsync(id));

    /// <inheritdoc/>
    public Task<bool> EndBackupAsync(Guid id) => OnSchedulerAsync(() => Task.FromResult(_backups.End(id)));

    /// <inheritdoc/>
    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType) =>
        OnSchedulerAsync(() => _locals.PutAsync(new Entry(key, value, contentType, LogPosition.Zero)));

    /// <inheritdoc/>
    public Task<WriteResult> DeleteLocalAsync(string key) =>
        OnSchedulerAsync(async () => await _locals.DeleteAsync(key)
            ? new WriteResult(WriteOutcome.Deleted, default, Name)
            : new WriteResult(WriteOutcome.NotFound, default, Name, "this node does not have this key local-only"));

    /// <inheritdoc/>
    public async Task<ReadResult> GetLocalAsync(string key)
    {
        LookupResult found = await _localLookup.FindAsync(key);
        if (Hit(found, default) is null && (found.Entry is not null || found.IsExpiryUnknown) && await OnSchedulerAsync(_poller.RefreshAsync))
        {
            found = await _localLookup.FindAsync(key);
        }

        if (Hit(found, default) is { } hit)
        {
            return hit;
        }

        return await _context.Store.ReadLocalOnlyAsync(key) is { } local ? new ReadResult(ReadOutcome.Found, local, Name)
            : found is { Entry: null, IsExpiryUnknown: false } ? new ReadResult(ReadOutcome.NotFound, null, Name, "this node does not have this key")
            : new ReadResult(ReadOutcome.Unavailable, null, Name, "this node has this key, but no master confirmed that it is current");
    }

    /// <inheritdoc/>
    public Task<KeysResult> GetKeysAsync(string? after) => _keys.ReadAsync(after);

    /// <inheritdoc/>
    public Task<PingReply> PingAsync(bool write) => OnSchedulerAsync(() => HandlePingAsync(write));

    private async Task<PingReply> HandlePingAsync(bool write)
    {
        IStore store = _context.Store;
        if (write && _partition.Views.Newest is { } newest)
        {
            await store.AdoptAsync(newest, _partition.Role == NodeRole.Primary);
        }

        StoreState state = store.State;
        IReadOnlyList<KeptStore> kept = _context.KeptStores?.All ?? [];
        string[] warnings = [.. _context.Settings.Warnings(), .. kept.Select(static store => store.Warning), .. _partition.Scrubber.Warnings];
        if (!_context.Settings.IsEligible && _partition.Role != NodeRole.Copies)
        {
            warnings = [.. warnings, $"this node is a master despite Masters:Eligible=false, because it had the newest data; "
                + $"run 'diststore step-down {Name}' until it has no role"];
        }

        return new PingReply(
            _context.Self,
            state.View,
            state.HighestEpoch,
            state.Last,
            state.Applied,
            (ReportsStoredKeys() ? state.Entries : _copies.Count) + state.LocalEntries,
            state.Applied.Sequence > 0,
            state.Candidate,
            _partition.Role,
            _isStopping,
            _partition.Learner?.Report,
            state.History,
            state.SyncPosition,
            state.CompactedThrough,
            _partition.Primary?.Problems,
            _context.Settings.Url,
            _context.Settings.Version,
            _hasSteppedDown,
            IsStarting: !_hasStarted,
            ClusterIdentity: state.ClusterIdentity,
            Warnings: warnings.Length > 0 ? warnings : null,
            RequiresToken: _context.Settings.RequiresToken,
            Voters: _context.Settings.Voters() is { Voters.Length: > 0 } voters ? voters : null,
            Kept: kept.Count > 0 ? [.. kept] : null,
            Committed: FindCommitted(state),
            VerifiedThrough: _partition.Scrubber.VerifiedThrough,
            IsEligible: _context.Settings.IsEligible,
            Clock: _context.Time.GetUtcNow(),
            FreeBytes: _disk?.RecentFreeBytes,
            LiveBytes: state.LiveBytes);
    }

    // The masters have applied what this node has applied, and all changes that its copies include.
    private LogPosition FindCommitted(StoreState state)
    {
        Guid? history = state.View?.History;
        LogPosition applied = state.History == history ? state.Applied : LogPosition.Zero;
        return _copies.CurrentState is { CompleteThrough: { } through } copies && copies.History == history && through > applied ? through : applied;
    }

    // When an operator may have to force an election, the counts of former masters show which one to choose.
    private bool ReportsStoredKeys() =>
        _partition.ReadSource.IsFromStore || _partition.Role == NodeRole.Learner || (Availability.MayNeedForce && _context.Store.State.Entries > 0);

    private Task<bool> OnInvalidation(Datagram invalidation)
    {
        foreach (ChangedKey change in invalidation.Changes)
        {
            _partition.Copies.OnChanged(change);
        }

        _gatewayFeed.OnInvalidation(invalidation.Changes.AsSpan());
        return Task.FromResult(true);
    }

    private Task<bool> OnQueryAnswer(string sender, Datagram answer)
    {
        _queries.OnResponse(sender, answer.Type, answer.RequestId);
        return Task.FromResult(true);
    }

    private Task<T> AsPrimaryAsync<T>(Func<PrimaryRole, Task<T>> handle, Func<MasterView?, T> refuse) =>
        OnSchedulerAsync(() => _partition.Primary is { } primary ? handle(primary) : Task.FromResult(refuse(_partition.Views.Newest)));
}
