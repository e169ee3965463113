using System.Runtime.CompilerServices;
using Diststore.Contracts;
using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Nodes.Reads;
using Diststore.Core.Nodes.Writes;
using Diststore.Gateway.Settings;

namespace Diststore.Gateway;

/// <summary>
/// Forwards a gateway's requests to the live nodes, round-robin. A failed read is retried at another node. A write is
/// retried only if nothing was sent, because a write that was sent may have been done. A node whose call fails is
/// <em>ejected</em>: <see cref="NodePool"/> avoids that node for a while.
/// </summary>
internal sealed partial class ClusterDiststore : IDiststore, INodeAccess, IMessageBus, IClusterStats, IClusterEvents
{
    // An attempt to read one key makes up to two calls: a batched read, which carries the keys of many requests, and
    // then a read of that key alone. Each call can take NodePool.ReadTimeout.
    private const int MaxReadAttempts = 3;

    // The longest time that a node may hold a poll for changes or invalidations before it replies. This time must be
    // well below NodePool.ReadTimeout, because the node would otherwise count as failed.
    private static readonly TimeSpan MaxLongPollWait = NodePool.ReadTimeout / 2;

    /// <summary>
    /// The limit of concurrent reads that are not batched. The limit bounds memory, because each such read can return a
    /// value of any size.
    /// </summary>
    internal const int MaxSingleReads = 128;

    /// <summary>The limit of queued reads. Further reads are refused.</summary>
    internal const int MaxWaitingReads = 4096;

    /// <summary>The time after which a queued read is refused.</summary>
    internal static readonly TimeSpan MaxReadWait = TimeSpan.FromSeconds(1);

    /// <summary>The time after which a queued write is refused.</summary>
    internal static readonly TimeSpan MaxWriteWait = TimeSpan.FromSeconds(2);

    private const string NoReplyToWriteReason = "the node did not answer";
    private const string NoReplyToReadReason = "the node does not answer";
    private const string NoReplyToOperatorReason =
        "the node did not answer, so the outcome is unknown; check GET /v1/cluster";

    private static readonly ReadResult TooManyReads = FailedRead(ReadOutcome.Busy, "too many reads wait already");

    private readonly NodePool _nodes;
    private readonly CachedReads _cachedReads;
    private readonly RequestBatcher<string, ReadResult?> _batchedReads;
    private readonly ConcurrencyLimiter _readLimiter;

    // Reads of local-only entries have their own limiter. Such a read may go to a named node with the longer
    // NodePool.CallTimeout, and would then keep other reads waiting.
    private readonly ConcurrencyLimiter _localReadLimiter;
    private readonly WriteForwardingLimiter _writeLimiter;
    private readonly LocalCache? _localCache; // null if the gateway has no local cache
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly GatewaySettings _settings;

    public ClusterDiststore(
        NodePool nodes,
        GatewayCache gatewayCache,
        TimeProvider time,
        ILogger<ClusterDiststore> logger,
        GatewaySettings settings
    )
    {
        _settings = settings;
        _localCache = gatewayCache.Cache;
        _cachedReads = new CachedReads(
            gatewayCache.Cache,
            gatewayCache.Name,
            gatewayCache.MaxStaleness,
            time,
            ReadFromClusterAsync,
            ReadManyFromClusterAsync
        );
        _nodes = nodes;
        _time = time;
        _logger = logger;
        _batchedReads = new RequestBatcher<string, ReadResult?>(ReadBatchAsync, TooManyReads, MaxReadWait, time);
        _readLimiter = CreateReadLimiter(time);
        _localReadLimiter = CreateReadLimiter(time);
        _writeLimiter = new WriteForwardingLimiter(
            MaxWriteWait,
            time,
            TaskCreationOptions.RunContinuationsAsynchronously
        );
    }

    // Creates the result of a write that got no reply.
    private delegate TResult WriteFailureFactory<TResult>(WriteOutcome outcome, string node, string detail);

    /// <inheritdoc/>
    public string? NotReadyReason => _nodes.NotReadyReason;

    /// <inheritdoc/>
    public Availability Availability => _nodes.Availability;

    /// <inheritdoc/>
    public bool HasLostPrimary => Availability.HasLostPrimary;

    // Three texts for the Detail of a failed result. While the gateway is not ready, each is the NotReadyReason.
    private string NoNodeAnswersReason => _nodes.NotReadyReason ?? "no node answers";

    private string NoNodeReachedReason => _nodes.NotReadyReason ?? "no node could be reached";

    private string NotSentReason =>
        _nodes.NotReadyReason ?? "the node has just died, and nothing was sent to it; try again";

    /// <inheritdoc/>
    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    )
    {
        // The local cache can have entries from the time before the nodes got their access tokens.
        if (_nodes.Refusal is { } refusal)
        {
            return ValueTask.FromResult(FailedRead(ReadOutcome.Unavailable, refusal));
        }

        return _cachedReads.GetAsync(key, options);
    }

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadResult> ReadFromClusterAsync(string key, ReadOptions options)
    {
        ReadResult lastResult = FailedRead(ReadOutcome.Unavailable);
        for (int attempt = 0; attempt < MaxReadAttempts; attempt++)
        {
            if (options.AcceptsDefaultConsistency)
            {
                try
                {
                    // A batched read finds only the entries that the node has itself. For any other key, SendAsync
                    // returns null, and ReadFromNodeAsync below reads that key alone. If the queue of _batchedReads is
                    // full, SendAsync returns TooManyReads. TooManyReads is final, because another read would only add
                    // to the load.
                    ReadResult? batched = await _batchedReads.SendAsync(key);
                    if (batched is not null)
                    {
                        return batched.Value;
                    }
                }
                catch (Exception)
                {
                    // ReadBatchAsync has ejected the node.
                    continue;
                }
            }

            if (!await _readLimiter.AcquireAsync())
            {
                return TooManyReads;
            }

            try
            {
                lastResult = await ReadFromNodeAsync(key, options);
            }
            finally
            {
                _readLimiter.Release();
            }

            if (lastResult.Outcome != ReadOutcome.Unavailable)
            {
                return lastResult;
            }
        }

        return lastResult with
        {
            Detail = lastResult.Detail ?? NoNodeAnswersReason,
        };
    }

    // Reads one batch of keys for _batchedReads, with one call to one node.
    private async Task<ReadResult?[]> ReadBatchAsync(string[] keys)
    {
        if (_nodes.Next() is not { } node)
        {
            return [];
        }

        try
        {
            return await CallAsync(node, grain => grain.TryGetManyAsync(keys), NodePool.ReadTimeout);
        }
        catch (Exception exception)
        {
            Eject(node, exception);
            throw;
        }
    }

    private async ValueTask<ReadResult> ReadFromNodeAsync(string key, ReadOptions options)
    {
        if (_nodes.Next() is not { } node)
        {
            return FailedRead(ReadOutcome.Unavailable);
        }

        try
        {
            return await CallAsync(node, grain => grain.GetAsync(key, options), NodePool.ReadTimeout);
        }
        catch (Exception exception)
        {
            Eject(node, exception);
            return FailedRead(ReadOutcome.Unavailable);
        }
    }

    /// <inheritdoc/>
    public ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query, CancellationToken cancellationToken = default)
    {
        if (_nodes.Refusal is { } refusal)
        {
            return ValueTask.FromResult(MultiGetResult.Failed(FailedRead(ReadOutcome.Unavailable, refusal)));
        }

        if (query.Options.IsStrong && query.Keys.Length > 0)
        {
            return new ValueTask<MultiGetResult>(ReadSnapshotAsync(query));
        }

        return _cachedReads.GetManyAsync(query);
    }

    // Returns results in the order of the keys. The results may cover only the first few keys, but always cover at
    // least one. Tries another node if a node does not reply, or reports even the first key as unavailable.
    private Task<ReadResult[]> ReadManyFromClusterAsync(MultiGetRequest query)
    {
        return _readLimiter.RunAsync(ReadAsync, static () => [TooManyReads]);

        async Task<ReadResult[]> ReadAsync()
        {
            ReadResult[]? results = await ReadFromAnyNodeAsync(
                grain => grain.GetManyAsync(query),
                isFinal: static reply => reply.Length > 0 && reply[0].Outcome != ReadOutcome.Unavailable
            );
            if (results is null || results.Length == 0)
            {
                return [FailedRead(ReadOutcome.Unavailable, NoNodeAnswersReason)];
            }

            return results;
        }
    }

    // A strong read of several keys takes all entries from one snapshot of the primary's store. Any node can ask the
    // primary for that snapshot.
    private Task<MultiGetResult> ReadSnapshotAsync(MultiGetRequest query)
    {
        return _readLimiter.RunAsync(ReadAsync, static () => MultiGetResult.Failed(TooManyReads));

        async Task<MultiGetResult> ReadAsync()
        {
            SnapshotReply? reply = await ReadFromAnyNodeAsync(
                grain => grain.GetSnapshotAsync(query),
                isFinal: static candidate => candidate.Status != SnapshotStatus.Unknown
            );
            return MultiGetResult.Of(reply, reply?.Node ?? "", query.Keys.Length, Availability);
        }
    }

    /// <inheritdoc/>
    public async ValueTask<QueryResult> QueryAsync(CommandRequest request)
    {
        // A slow query must not get its node ejected, so it has the longer timeout.
        QueryResult? result = await ReadFromAnyNodeAsync(
            grain => request.IsLarge ? CallInChunksAsync<QueryResult>(grain, request) : grain.QueryAsync(request),
            timeout: request.IsLarge ? CallTimeouts.LargeCommand : NodePool.CallTimeout
        );
        return result ?? new QueryResult(Pipelines: null, NoNodeAnswersReason);
    }

    /// <inheritdoc/>
    public async ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default)
    {
        ListResult? result = await ReadFromAnyNodeAsync(
            grain => grain.ListAsync(query),
            isFinal: static page => page.IsAvailable || page.IsBusy
        );
        return result ?? ListResult.Unavailable(node: "", NoNodeAnswersReason);
    }

    /// <inheritdoc/>
    public async ValueTask<ChangesResult> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    )
    {
        ChangesQuery limited = query with { Wait = LimitLongPollWait(query.Wait) };
        ChangesResult? result = await ReadFromAnyNodeAsync(
            grain => grain.ReadChangesAsync(limited),
            isFinal: static page => page.Outcome != ChangesOutcome.Unavailable
        );
        return result ?? new ChangesResult(ChangesOutcome.Unavailable, Entries: [], Node: "", NoNodeAnswersReason);
    }

    /// <inheritdoc/>
    public async ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    )
    {
        // Prefer the node that answered this client before. request.LastInvalidation is a number from that node's own
        // count of invalidation datagrams. To another node, that number would not show which invalidations the client
        // has seen.
        long now = _time.GetTimestamp();
        ClusterNode? node = _nodes.All.FirstOrDefault(known =>
            known.InvalidationSource == request.LastInvalidation.IncarnationId && known.IsUsable(now)
        );
        node ??= _nodes.Next();
        if (node is null || _nodes.Refusal is not null)
        {
            return null;
        }

        GatewayInvalidationRequest limited = request with { Wait = LimitLongPollWait(request.Wait) };
        try
        {
            GatewayInvalidationReply? reply = await CallAsync(
                node,
                grain => grain.GetGatewayInvalidationsAsync(limited),
                NodePool.ReadTimeout
            );
            node.InvalidationSource = reply?.LastInvalidation.IncarnationId;
            return reply;
        }
        catch (Exception exception)
        {
            Eject(node, exception);
            return null;
        }
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> WriteAsync(PrimaryRequest request, CancellationToken cancellationToken = default) =>
        RunWithinWriteLimitAsync(WriteForwardingLimiter.BytesOf(request), () =>
            WriteAndCacheAsync(request, cancellationToken)
        );

    private async ValueTask<WriteResult> RunWithinWriteLimitAsync(int bytes, Func<ValueTask<WriteResult>> write)
    {
        if (!await _writeLimiter.AcquireAsync(bytes))
        {
            return FailedWrite(WriteOutcome.Busy, WriteForwardingLimiter.RejectionMessage);
        }

        try
        {
            return await write();
        }
        finally
        {
            _writeLimiter.Release(bytes);
        }
    }

    private async ValueTask<WriteResult> WriteAndCacheAsync(PrimaryRequest request, CancellationToken cancellationToken)
    {
        if (cancellationToken.IsCancellationRequested)
        {
            return FailedWrite(WriteOutcome.Unavailable, RefusalText.Abandoned);
        }

        long sentAt = _time.GetTimestamp();
        WriteResult result = request is CommandRequest { IsLarge: true } large
            ? await WriteToAnyNodeAsync(
                grain => CallInChunksAsync<WriteResult>(grain, large),
                CallTimeouts.LargeCommand
            )
            : await WriteToAnyNodeAsync(grain => SendWriteAsync(grain, request, cancellationToken));
        _localCache?.OnWritten(request, result, _time.GetElapsedTime(sentAt));

        // The write may have failed because the node is cut off from the primary. MembershipWatcher polls only a few
        // nodes, and may not notice the cut. So the node is ejected until it passes a probe of MembershipWatcher. The
        // exception is a write that the client has abandoned, because such a failure is not the node's fault.
        bool hasFailed = result.Outcome is WriteOutcome.Unavailable or WriteOutcome.Unknown;
        if (hasFailed && result.Detail != RefusalText.Abandoned)
        {
            if (_nodes.All.FirstOrDefault(node => node.Name == result.Node) is { } failedNode)
            {
                failedNode.AwaitsProbe = true;
            }
        }

        return result;
    }

    private Task<TResult> CallInChunksAsync<TResult>(INodeGrain grain, CommandRequest request) =>
        ChunkedCalls.CallAsync<TResult>(_nodes.Serializer!, grain.ExchangeCommandChunkAsync, request);

    // Orleans throws if a call is cancelled before the node has begun the call. This method turns that exception into a
    // result, because WriteToAnyNodeAsync would eject the node for an exception.
    private static async Task<WriteResult> SendWriteAsync(
        INodeGrain grain,
        PrimaryRequest request,
        CancellationToken cancellationToken
    )
    {
        try
        {
            return await grain.WriteAsync(request, cancellationToken);
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            return FailedWrite(WriteOutcome.Unknown, RefusalText.Abandoned);
        }
    }

    /// <inheritdoc/>
    public async ValueTask<PrefixDeleteResult> DeleteAsync(
        PrefixDelete request,
        CancellationToken cancellationToken = default
    )
    {
        PrefixDeleteResult result = await WriteToAnyNodeAsync(grain => grain.DeleteAsync(request), CreateFailure);
        if (result.DeletedRange is { } deleted && _localCache is not null)
        {
            await _localCache.OnDeletedAsync(deleted, result.Last);
        }

        return result;

        static PrefixDeleteResult CreateFailure(WriteOutcome outcome, string node, string detail) =>
            new(outcome, Deleted: 0, HasMore: true, node, detail);
    }

    /// <inheritdoc/>
    public async ValueTask<MessageReply> CallBrokerAsync(MessageRequest request)
    {
        if (!request.IsRepeatable)
        {
            return await WriteToAnyNodeAsync(grain => grain.CallBrokerAsync(request), CreateFailure);
        }

        MessageReply? result = await ReadFromAnyNodeAsync(
            grain => grain.CallBrokerAsync(request),
            isFinal: static reply => reply.Outcome is not (MessageOutcome.Unavailable or MessageOutcome.Unknown)
        );
        return result ?? new MessageReply(MessageOutcome.Unavailable);

        static MessageReply CreateFailure(WriteOutcome outcome, string node, string detail) =>
            new(outcome == WriteOutcome.Unknown ? MessageOutcome.Unknown : MessageOutcome.Unavailable);
    }

    /// <inheritdoc/>
    public async ValueTask<ReadResult> GetLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) => await _localReadLimiter.RunAsync(() => ReadLocalOnlyAsync(node, key), static () => TooManyReads);

    private async Task<ReadResult> ReadLocalOnlyAsync(string? node, string key)
    {
        if (node is null)
        {
            BoxedRead? read = await ReadFromAnyNodeAsync(async grain => new BoxedRead(await grain.GetLocalAsync(key)));
            return read?.Result ?? FailedRead(ReadOutcome.Unavailable, NoNodeAnswersReason);
        }

        CallResult<ReadResult> reply = await CallNamedNodeAsync(node, grain => grain.GetLocalAsync(key));
        return reply.Outcome switch
        {
            CallOutcome.Replied => reply.Result,
            CallOutcome.NoSuchNode => FailedRead(ReadOutcome.UnknownNode, NoSuchNodeReason(node)),
            CallOutcome.NotSent => FailedRead(ReadOutcome.Unavailable, NotSentReason),
            _ => FailedRead(ReadOutcome.Unavailable, NoReplyToReadReason),
        };
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    )
    {
        int bytes = new Write(key, value, contentType).SizeBytes;
        return RunWithinWriteLimitAsync(bytes, PutAsync);

        ValueTask<WriteResult> PutAsync() =>
            WriteLocalOnlyAsync(node, grain => grain.PutLocalAsync(key, value, contentType));
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> DeleteLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) => WriteLocalOnlyAsync(node, grain => grain.DeleteLocalAsync(key));

    private async ValueTask<WriteResult> WriteLocalOnlyAsync(string? node, Func<INodeGrain, Task<WriteResult>> write)
    {
        if (node is null)
        {
            return await WriteToAnyNodeAsync(write);
        }

        CallResult<WriteResult> reply = await CallNamedNodeAsync(node, write);
        return reply.Outcome switch
        {
            CallOutcome.Replied => reply.Result,
            CallOutcome.NoSuchNode => FailedWrite(WriteOutcome.UnknownNode),
            CallOutcome.NotSent => FailedWrite(WriteOutcome.Unavailable, NotSentReason),
            _ => FailedWrite(WriteOutcome.Unknown, NoReplyToWriteReason),
        };
    }

    /// <inheritdoc/>
    public async ValueTask<KeysResult> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken = default
    )
    {
        if (node is null)
        {
            KeysResult? result = await ReadFromAnyNodeAsync(
                grain => grain.GetKeysAsync(after),
                isFinal: static page => page.Outcome == KeysOutcome.Page
            );
            return result ?? CreateFailure(KeysOutcome.Unavailable, NoNodeAnswersReason);
        }

        CallResult<KeysResult> reply = await CallNamedNodeAsync(node, grain => grain.GetKeysAsync(after));
        if (reply.Outcome == CallOutcome.NoSuchNode)
        {
            return CreateFailure(KeysOutcome.UnknownNode, NoSuchNodeReason(node));
        }

        return reply.Result ?? CreateFailure(KeysOutcome.Unavailable, NotReadyReason ?? NoReplyToReadReason);

        static KeysResult CreateFailure(KeysOutcome outcome, string detail) =>
            new(outcome, Keys: [], Next: null, Node: "", detail);
    }

    /// <inheritdoc/>
    public async ValueTask<BackupStart> StartBackupAsync(CancellationToken cancellationToken = default)
    {
        BackupStart? result = await ReadFromAnyNodeAsync(
            static grain => grain.StartBackupOfAMasterAsync(),
            isFinal: static start => start.Outcome != BackupOutcome.Unavailable
        );
        return result ?? new BackupStart(BackupOutcome.Unavailable, Node: "", Id: Guid.Empty);
    }

    /// <inheritdoc/>
    public async ValueTask<BackupPart> ReadBackupAsync(
        string node,
        Guid id,
        CancellationToken cancellationToken = default
    )
    {
        var reply = await CallNamedNodeAsync(node, grain => grain.ReadBackupAsync(id));
        return reply.Result ?? new BackupPart(Bytes: null);
    }

    /// <inheritdoc/>
    public async ValueTask EndBackupAsync(string node, Guid id) =>
        await CallNamedNodeAsync(node, grain => grain.EndBackupAsync(id));

    /// <inheritdoc/>
    public async Task<ClusterStats> GetStatsAsync()
    {
        ClusterStats? stats = await ReadFromAnyNodeAsync(static grain => grain.GetStatsAsync());
        return stats ?? new ClusterStats(Node: "", Members: []);
    }

    /// <inheritdoc/>
    public async Task<HotKeys> GetHotKeysAsync()
    {
        HotKeys? hotKeys = await ReadFromAnyNodeAsync(static grain => grain.GetHotKeysAsync());
        return hotKeys ?? new HotKeys(Node: "", RequestsPerSecond: 0, Keys: [], Ranks: []);
    }

    /// <inheritdoc/>
    public async ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default)
    {
        EventList? events = await ReadFromAnyNodeAsync(grain => grain.GetEventsAsync(limit));
        return events ?? new EventList(Node: "", Events: []);
    }

    /// <inheritdoc/>
    public async ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken = default)
    {
        ClusterStatus? status = await ReadFromAnyNodeAsync(static grain => grain.GetStatusAsync());
        status ??= new ClusterStatus(Masters: null, Nodes: [], Node: "", Availability);
        string[] clusterWarnings = status.Warnings ?? [];
        return status with { Warnings = [.. clusterWarnings, .. GetOwnWarnings(status)] };
    }

    private IEnumerable<string> GetOwnWarnings(ClusterStatus status)
    {
        List<string> warnings = [.. _settings.CurrentWarnings];
        string[] withTokens =
        [
            .. status.Nodes.Where(static node => node.RequiresToken).Select(static node => node.Name),
        ];
        if (OpenGatewayCheck.FindProblem(_settings, withTokens) is { } problem)
        {
            warnings.Add(problem);
        }

        return warnings.Select(warning => $"gateway {_settings.Node.Name}: {warning}");
    }

    /// <inheritdoc/>
    public async ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken = default)
    {
        if (node is null)
        {
            const string reason = "a gateway has no role; name the node with ?node=NAME";
            return new RoleResult(RoleOutcome.Refused, Node: "", reason);
        }

        CallResult<RoleResult> reply = await CallNamedNodeAsync(node, static grain => grain.StepDownAsync());
        return reply.Outcome switch
        {
            CallOutcome.Replied => reply.Result!,
            CallOutcome.NoSuchNode => new RoleResult(RoleOutcome.UnknownNode, Node: ""),
            CallOutcome.NotSent => new RoleResult(RoleOutcome.Unavailable, Node: "", NotSentReason),
            _ => new RoleResult(RoleOutcome.Unavailable, Node: "", NoReplyToOperatorReason),
        };
    }

    /// <inheritdoc/>
    public ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken = default
    ) => SendOperatorCallAsync(grain => grain.ForceElectionAsync(node, acceptsDataLoss));

    /// <inheritdoc/>
    public ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken = default
    ) => SendOperatorCallAsync(grain => grain.MaintainAsync(node, time));

    /// <inheritdoc/>
    public async ValueTask ReportAsync(OperatorRequest request)
    {
        try
        {
            await SendOperatorCallAsync(async grain =>
            {
                await grain.ReportAsync(request);
                return new RoleResult(RoleOutcome.Done, Node: "");
            });
        }
        catch (OperatorRefusedException exception)
        {
            // The node refuses the operator's access token. The operator's request has already been carried out, so
            // only the report about that request is lost.
            LogCallFailed(node: null, exception.Message);
        }
    }

    // Sends a call that is safe to repeat. Tries further nodes until isFinal accepts a reply; without isFinal, any
    // reply is accepted. Returns the last reply, or null if no node has replied.
    private async ValueTask<TResult?> ReadFromAnyNodeAsync<TResult>(
        Func<INodeGrain, Task<TResult>> call,
        Func<TResult, bool>? isFinal = null,
        TimeSpan? timeout = null
    )
        where TResult : class
    {
        TResult? lastResult = null;
        for (int attempt = 0; attempt < MaxReadAttempts; attempt++)
        {
            if (_nodes.Next() is not { } node)
            {
                break;
            }

            try
            {
                lastResult = await CallAsync(node, call, timeout ?? NodePool.ReadTimeout);
                if (isFinal is null || isFinal(lastResult))
                {
                    return lastResult;
                }
            }
            catch (Exception exception) when (exception is not OperatorRefusedException)
            {
                Eject(node, exception);
            }
        }

        return lastResult;
    }

    private ValueTask<WriteResult> WriteToAnyNodeAsync(
        Func<INodeGrain, Task<WriteResult>> write,
        TimeSpan? timeout = null
    )
    {
        return WriteToAnyNodeAsync(write, CreateFailure, timeout);

        static WriteResult CreateFailure(WriteOutcome outcome, string node, string detail) =>
            new(outcome, Version: default, node, detail);
    }

    // Tries another node only after a NodeNotFoundException, which means that nothing was sent.
    private async ValueTask<TResult> WriteToAnyNodeAsync<TResult>(
        Func<INodeGrain, Task<TResult>> write,
        WriteFailureFactory<TResult> createFailure,
        TimeSpan? timeout = null
    )
    {
        // One attempt for each known node, and one more, because _nodes.All can change meanwhile.
        for (int attempt = 0; attempt <= _nodes.All.Count; attempt++)
        {
            if (_nodes.Next() is not { } node)
            {
                break;
            }

            try
            {
                return await CallAsync(node, write, timeout ?? NodePool.CallTimeout);
            }
            catch (NodeNotFoundException exception)
            {
                Eject(node, exception);
            }
            catch (Exception exception) when (exception is not OperatorRefusedException)
            {
                Eject(node, exception);
                return createFailure(WriteOutcome.Unknown, node.Name, NoReplyToWriteReason);
            }
        }

        return createFailure(WriteOutcome.Unavailable, node: "", NoNodeReachedReason);
    }

    // Throws OperatorRefusedException if a node refuses the operator's access token.
    private ValueTask<RoleResult> SendOperatorCallAsync(Func<INodeGrain, Task<RoleResult>> call)
    {
        return WriteToAnyNodeAsync(call, CreateFailure);

        static RoleResult CreateFailure(WriteOutcome outcome, string node, string detail) =>
            new(RoleOutcome.Unavailable, Node: "", outcome == WriteOutcome.Unknown ? NoReplyToOperatorReason : detail);
    }

    private async ValueTask<CallResult<TResult>> CallNamedNodeAsync<TResult>(
        string name,
        Func<INodeGrain, Task<TResult>> call
    )
    {
        if (name.Length == 0)
        {
            return new CallResult<TResult>(CallOutcome.NoSuchNode);
        }

        if (_nodes.Named(name) is not { } node)
        {
            return new CallResult<TResult>(CallOutcome.NotSent);
        }

        try
        {
            TResult result = await CallAsync(node, call, NodePool.CallTimeout);
            return new CallResult<TResult>(CallOutcome.Replied, result);
        }
        catch (NodeNotFoundException)
        {
            // If this incarnation of the node has stopped, a new incarnation may have started. NotSent then tells the
            // client to try again.
            bool hasStopped = node.Ended.IsCancellationRequested;
            return new CallResult<TResult>(hasStopped ? CallOutcome.NotSent : CallOutcome.NoSuchNode);
        }
        catch (Exception exception) when (exception is not OperatorRefusedException)
        {
            LogCallFailed(name, exception.Message);
            return new CallResult<TResult>(CallOutcome.NoReply);
        }
    }

    // Returns the reply. Throws at the timeout, and when the node dies. Also throws when a silo dies through which
    // Orleans may have routed the call. NodeNotFoundException means that nothing was sent.
    private Task<TResult> CallAsync<TResult>(ClusterNode node, Func<INodeGrain, Task<TResult>> call, TimeSpan timeout)
    {
        CancellationToken ended = node.Ended;
        if (ended.IsCancellationRequested)
        {
            return Task.FromException<TResult>(new NodeNotFoundException($"{node.Name} has died"));
        }

        return call(node.Grain).WaitAsync(timeout, _time, ended);
    }

    private void Eject(ClusterNode node, Exception exception)
    {
        _nodes.Eject(node, isGone: exception is NodeNotFoundException);
        LogCallFailed(node.Name, exception.Message);
    }

    private static ConcurrencyLimiter CreateReadLimiter(TimeProvider time) =>
        new(MaxSingleReads, MaxWaitingReads, MaxReadWait, time, TaskCreationOptions.RunContinuationsAsynchronously);

    private static TimeSpan LimitLongPollWait(TimeSpan wait) => wait < MaxLongPollWait ? wait : MaxLongPollWait;

    private static string NoSuchNodeReason(string node) => $"there is no live node named {node}";

    private static ReadResult FailedRead(ReadOutcome outcome, string? detail = null) =>
        new(outcome, Entry: null, Node: "", detail);

    private static WriteResult FailedWrite(WriteOutcome outcome, string? detail = null) =>
        new(outcome, Version: default, Node: "", detail);

    // The outcome of a call to a named node.
    private enum CallOutcome
    {
        Replied = 0,
        NoSuchNode = 1,
        NoReply = 2,
        NotSent = 3, // the gateway is not connected yet, or the node has just died
    }

    // Result is set only if the node has replied.
    private readonly record struct CallResult<TResult>(CallOutcome Outcome, TResult? Result = default);

    // ReadResult is a struct, and ReadFromAnyNodeAsync needs a class so that it can return null.
    private sealed record BoxedRead(ReadResult Result);

    [LoggerMessage(2020, LogLevel.Debug, "A call to {Node} failed: {Reason}")]
    private partial void LogCallFailed(string? node, string reason);
}
