using System.Runtime.CompilerServices;
using Diststore.Cluster.Caching;
using Diststore.Cluster.Gateways;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Orleans.Serialization;

namespace Diststore.Gateway;

/// <summary>
/// Turns the requests for data into grain calls. <see cref="CachedReads"/> decides where a get goes, and all other
/// requests go to the primary. <see cref="Router{TNode}"/> chooses the node, and repeats calls. Thread-safe.
/// </summary>
internal sealed class ClusterDiststore : IDiststore, IMessageBus
{
    // The longest time that a node may hold a poll for changes or invalidations before it replies. This time must be
    // well below the timeout of a read, because the node would otherwise count as failed.
    private static readonly TimeSpan MaxLongPollWait = GatewayTimeouts.Read / 2;

    private readonly NodePool<NodeGrains> _nodes;
    private readonly Router<NodeGrains> _router;
    private readonly CallLimiters _limiters;
    private readonly Serializer _serializer;
    private readonly TimeProvider _time;
    private readonly LocalCache? _localCache; // null if the gateway has no local cache
    private readonly CachedReads _cachedReads;
    private readonly CachedListings _cachedListings;
    private readonly RequestBatcher<string, ReadResult?> _batchedReads;
    private readonly SnapshotBatcher _snapshots;

    public ClusterDiststore(
        NodePool<NodeGrains> nodes,
        Router<NodeGrains> router,
        CallLimiters limiters,
        GatewayCache cache,
        Serializer serializer,
        TimeProvider time
    )
    {
        _nodes = nodes;
        _router = router;
        _limiters = limiters;
        _serializer = serializer;
        _time = time;
        _localCache = cache.Cache;
        _cachedReads = new CachedReads(cache.Cache, cache.Name, cache.MaxStaleness, time, FetchAsync, FetchFirstAsync);
        _cachedListings = new CachedListings(cache.Cache, cache.Name, cache.MaxStaleness, time, FetchPageAsync);
        _batchedReads = new(FetchBatchAsync, CallLimiters.TooManyReads, CallLimiters.MaxReadWait, time);
        _snapshots = new SnapshotBatcher(FetchSnapshotAsync, cache.Name, GatewayTimeouts.Call, time);
    }

    public string? NotReadyReason => _nodes.NotReadyReason;

    public TimeSpan TimeWithoutPrimary => _nodes.TimeWithoutPrimary;

    public bool IsIsolated => _nodes.IsIsolated;

    private ReadResult UnansweredRead => new(ReadOutcome.Unavailable, Entry: null, Node: "", _router.NoAnswerReason);

    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    )
    {
        // A gateway that refuses its clients serves no copies either. It may have fetched them before the nodes
        // required access tokens.
        return _nodes.Refusal is null ? _cachedReads.GetAsync(key, options) : ValueTask.FromResult(UnansweredRead);
    }

    public async ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    )
    {
        if (_nodes.Refusal is not null)
        {
            return MultiGetResult.Failed(UnansweredRead);
        }

        if (query.Options.IsStrong && query.Keys.Length > 0)
        {
            return MultiGetResult.Of(await _snapshots.ReadAsync(query.Keys), query.Keys.Length);
        }

        return await _cachedReads.ReadManyAsync(query);
    }

    public ValueTask<WriteResult> WriteAsync(CommandRequest request, CancellationToken cancellationToken = default)
    {
        return new(_limiters.WriteAsync(request, WriteAndCacheAsync));

        async Task<WriteResult> WriteAndCacheAsync()
        {
            long sentAt = _time.GetTimestamp();
            WriteResult result = await _router.WriteAsync(request, SendAsync, cancellationToken);
            _localCache?.OnWritten(request, result, _time.GetElapsedTime(sentAt));
            return result;
        }

        async Task<WriteResult> SendAsync(NodeGrains node)
        {
            try
            {
                return request.IsChunked
                    ? await CallInChunksAsync<WriteResult>(node, request)
                    : await node.Data.WriteAsync(request, cancellationToken);
            }
            catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
            {
                // Orleans throws if a call is cancelled before the node has begun it. That is no failure of the node.
                return new WriteResult(WriteOutcome.Unknown, Version: default, Node: "", RefusalText.Abandoned);
            }
        }
    }

    public async ValueTask<Reply<PipelineResult[]>> QueryAsync(CommandRequest request)
    {
        // A slow query must not get its node ejected, so it has the longer timeout.
        var call = await _router.ReadAsync(
            Destination.Primary,
            node =>
                request.IsLarge
                    ? CallInChunksAsync<Reply<PipelineResult[]>>(node, request)
                    : node.Data.QueryAsync(request),
            timeout: request.IsLarge ? CallTimeouts.LargeCommand : GatewayTimeouts.Call
        );
        return call.Reply ?? Refusal.Unavailable(_router.NoAnswerReason);
    }

    public ValueTask<Reply<ListResult>> ListAsync(ListQuery query, CancellationToken cancellationToken = default) =>
        query.IsStrong || _nodes.Refusal is not null ? FetchPageAsync(query) : _cachedListings.ListAsync(query);

    public ValueTask<Reply<ChangesResult>> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    )
    {
        ChangesQuery limited = query with { Wait = query.Wait.AtMost(MaxLongPollWait) };
        return _router.AskAsync(Destination.Primary, node => node.Data.ReadChangesAsync(limited));
    }

    public async ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    )
    {
        GatewayInvalidationRequest limited = request with { Wait = request.Wait.AtMost(MaxLongPollWait) };
        GatewayInvalidationReply? reply = await PollInvalidationsAsync(limited, GatewayTimeouts.Read);
        if (reply is not null)
        {
            _localCache?.OnAnnouncing(reply.Page);
        }

        return reply;
    }

    /// <inheritdoc cref="Router{TNode}.PollInvalidationsAsync"/>
    public Task<GatewayInvalidationReply?> PollInvalidationsAsync(
        GatewayInvalidationRequest request,
        TimeSpan timeout
    ) => _router.PollInvalidationsAsync(request, node => node.Data.GetGatewayInvalidationsAsync(request), timeout);

    /// <summary>Refreshes the hot keys of the local cache until <paramref name="stopping"/> is cancelled.</summary>
    public Task RefreshCacheAsync(CancellationToken stopping) =>
        _localCache is null
            ? Task.CompletedTask
            : new CacheRefresher(_localCache, _time, () => _nodes.NodeCount, _cachedReads.RefreshAsync).RunAsync(
                stopping
            );

    public ValueTask<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        _router.AskAsync(Destination.Primary, node => node.Data.CallBrokerAsync(request));

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadResult> FetchAsync(string key, ReadOptions options, Destination destination)
    {
        // A key for which the batch has no time or no room is then read alone.
        bool mayBatch =
            options is { AcceptsDefaultConsistency: true, NoStore: false, OnlyIfCached: false }
            && destination == Destination.AnyNode;
        if (mayBatch && await _batchedReads.SendAsync(key) is { } batched)
        {
            return batched;
        }

        return await FetchAloneAsync(key, options, destination);
    }

    private async Task<ReadResult?[]> FetchBatchAsync(string[] keys)
    {
        var call = await _router.ReadAsync(Destination.AnyNode, node => node.Data.ReadBatchAsync(keys));
        return call.Reply ?? [.. Enumerable.Repeat(UnansweredRead, keys.Length)];
    }

    private Task<ReadResult> FetchAloneAsync(string key, ReadOptions options, Destination destination)
    {
        return _limiters.Reads.RunAsync(ReadAsync, static () => CallLimiters.TooManyReads);

        async Task<ReadResult> ReadAsync()
        {
            CallResult<ReadResult> call = await _router.ReadAsync(
                destination,
                node => node.Data.GetAsync(key, options),
                isFinal: static read => read.Outcome != ReadOutcome.Unavailable
            );
            return call.HasReply ? call.Reply : UnansweredRead;
        }
    }

    // Returns results in the order of the keys. They may cover only the first few keys, but at least one.
    private Task<ReadResult[]> FetchFirstAsync(MultiGetRequest query, Destination destination)
    {
        return _limiters.Reads.RunAsync(ReadAsync, static () => [CallLimiters.TooManyReads]);

        async Task<ReadResult[]> ReadAsync()
        {
            CallResult<ReadResult[]> call = await _router.ReadAsync(
                destination,
                node => node.Data.ReadFirstAsync(query),
                isFinal: static reads => reads is [{ Outcome: not ReadOutcome.Unavailable }, ..]
            );
            return call.Reply is { Length: > 0 } results ? results : [UnansweredRead];
        }
    }

    private ValueTask<Reply<ListResult>> FetchPageAsync(ListQuery query) =>
        _router.AskAsync(query.IsStrong ? Destination.Primary : Destination.AnyNode, node =>
            node.Data.ListAsync(query)
        );

    private Task<Reply<Entry?[]>> FetchSnapshotAsync(string[] keys) =>
        _router.AskAsync(Destination.Primary, node => node.Data.ReadSnapshotAsync(new MultiGetRequest(keys))).AsTask();

    private Task<TResult> CallInChunksAsync<TResult>(NodeGrains node, CommandRequest request) =>
        ChunkedCalls.CallAsync<TResult>(_serializer, node.Data.ExchangeCommandChunkAsync, request);
}
