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
/// Forwards requests to the live nodes in turn. A failed read is retried at another node. A write is retried only if
/// nothing was sent, because its outcome is unknown otherwise.
/// </summary>
internal sealed partial class ClusterDiststore : IDiststore, INodeAccess, IMessageBus, IClusterStats, IClusterEvents
{
    // Each attempt can take NodePool.ReadTimeout twice.
    private const int MaxReadAttempts = 3;

    // A node that waits for a change must reply well within NodePool.ReadTimeout. Otherwise it would count as failed.
    private static readonly TimeSpan MaxWait = NodePool.ReadTimeout / 2;

    /// <summary>The limit of concurrent single-key reads. Each can return a value of any size.</summary>
    internal const int MaxSingleReads = 128;

    /// <summary>The limit of queued single-key reads. Further reads are refused.</summary>
    internal const int MaxWaitingReads = 4096;

    /// <summary>The time after which a queued read is refused.</summary>
    internal static readonly TimeSpan MaxReadWait = TimeSpan.FromSeconds(1);

    /// <summary>The time after which a queued write is refused.</summary>
    internal static readonly TimeSpan MaxWriteWait = TimeSpan.FromSeconds(2);

    private static readonly ReadResult TooMany = new(ReadOutcome.Busy, null, "", "too many reads wait already");

    private readonly NodePool _nodes;
    private readonly CachedReads _reads;
    private readonly RequestBatcher<string, ReadResult?> _batchedReads;
    private readonly ConcurrencyLimiter _limiter;
    private readonly ConcurrencyLimiter _localLimiter; // separate, because calls to a stalled node take longer
    private readonly WriteForwardingLimiter _writeLimiter;
    private readonly LocalCache? _copies; // null if the gateway keeps no copies
    private readonly TimeProvider _time;
    private readonly ILogger _logger;
    private readonly GatewaySettings? _settings;

    public ClusterDiststore(
        NodePool nodes,
        GatewayCopies copies,
        TimeProvider time,
        ILogger<ClusterDiststore> logger,
        GatewaySettings? settings = null
    )
    {
        _settings = settings;
        _copies = copies.Cache;
        _reads = new CachedReads(
            copies.Cache,
            copies.Name,
            copies.Bound,
            time,
            ReadFromClusterAsync,
            ReadManyFromClusterAsync
        );
        _nodes = nodes;
        _time = time;
        _logger = logger;
        _batchedReads = new RequestBatcher<string, ReadResult?>(ReadBatchAsync, TooMany, MaxReadWait, time);
        _limiter = SingleReads(time);
        _localLimiter = SingleReads(time);
        _writeLimiter = new WriteForwardingLimiter(
            MaxWriteWait,
            time,
            TaskCreationOptions.RunContinuationsAsynchronously
        );
    }

    /// <inheritdoc/>
    public string? NotReadyReason => _nodes.NotReadyReason;

    /// <inheritdoc/>
    public Availability Availability => _nodes.Availability;

    /// <inheritdoc/>
    public bool HasLostPrimary => Availability.HasLostPrimary;

    /// <inheritdoc/>
    public ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    ) => _reads.GetAsync(key, options);

    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    private async ValueTask<ReadResult> ReadFromClusterAsync(string key, ReadOptions options)
    {
        ReadResult last = new(ReadOutcome.Unavailable, null, "");
        for (int attempt = 0; attempt < MaxReadAttempts; attempt++)
        {
            try
            {
                // A batched read finds only what the node has. After a miss, the node must ask others, which takes a
                // call for this key alone. If the queue is full, return that too: more calls would make it worse.
                if (options.AcceptsAnyCopy && await _batchedReads.SendAsync(key) is { } result)
                {
                    return result;
                }
            }
            catch (Exception)
            {
                // ReadBatchAsync has ejected the node.
                continue;
            }

            if (!await _limiter.AcquireAsync())
            {
                return TooMany;
            }

            try
            {
                last = await ReadFromNodeAsync(key, options);
            }
            finally
            {
                _limiter.Release();
            }

            if (last.Outcome != ReadOutcome.Unavailable)
            {
                break;
            }
        }

        return last.Outcome != ReadOutcome.Unavailable
            ? last
            : last with
            {
                Detail = last.Detail ?? _nodes.NotReadyReason ?? "no node answers",
            };
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> WriteAsync(Transaction transaction, CancellationToken cancellationToken = default) =>
        LimitWriteAsync(transaction.SizeBytes, () => WriteThroughAsync(transaction, cancellationToken));

    /// <inheritdoc/>
    public async ValueTask<ChangesResult> ReadChangesAsync(
        ChangesQuery query,
        CancellationToken cancellationToken = default
    )
    {
        ChangesQuery shorter = query with { Wait = query.Wait < MaxWait ? query.Wait : MaxWait };
        return await AnyAsync(
            grain => grain.ReadChangesAsync(shorter),
            static page => page.Outcome != ChangesOutcome.Unavailable
        ) ?? new ChangesResult(ChangesOutcome.Unavailable, [], "", _nodes.NotReadyReason ?? "no node answers");
    }

    /// <inheritdoc/>
    public async ValueTask<MessageReply> ExchangeAsync(MessageRequest request) =>
        request.IsRepeatable
            ? await AnyAsync(
                grain => grain.ExchangeAsync(request),
                static reply => reply.Outcome is not (MessageOutcome.Unavailable or MessageOutcome.Unknown)
            ) ?? new MessageReply(MessageOutcome.Unavailable)
            : await WriteAsync(
                grain => grain.ExchangeAsync(request),
                static (outcome, _, _) =>
                    new MessageReply(
                        outcome == WriteOutcome.Unknown ? MessageOutcome.Unknown : MessageOutcome.Unavailable
                    )
            );

    /// <inheritdoc/>
    public async ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default)
    {
        return await AnyAsync(grain => grain.ListAsync(query), static page => page.IsAvailable || page.IsBusy)
            ?? new ListResult(false, [], null, default, "", _nodes.NotReadyReason ?? "no node answers");
    }

    /// <inheritdoc/>
    public async ValueTask<ReadResult> GetLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    )
    {
        if (!await _localLimiter.AcquireAsync())
        {
            return TooMany;
        }

        try
        {
            return await ReadLocalAsync(node, key);
        }
        finally
        {
            _localLimiter.Release();
        }
    }

    private async ValueTask<ReadResult> ReadLocalAsync(string? node, string key)
    {
        if (node is null)
        {
            ReadReply? any = await AnyAsync(
                async grain => new ReadReply(await grain.GetLocalAsync(key)),
                static _ => true
            );
            return any?.Result
                ?? new ReadResult(ReadOutcome.Unavailable, null, "", _nodes.NotReadyReason ?? "no node answers");
        }

        (Reached reached, ReadResult result) = await AtAsync(node, grain => grain.GetLocalAsync(key));
        return reached switch
        {
            Reached.Replied => result,
            Reached.NoSuchNode => new ReadResult(
                ReadOutcome.UnknownNode,
                null,
                "",
                $"there is no live node named {node}"
            ),
            Reached.NotSent => new ReadResult(ReadOutcome.Unavailable, null, "", NotSentReason),
            _ => new ReadResult(ReadOutcome.Unavailable, null, "", "the node does not answer"),
        };
    }

    /// <inheritdoc/>
    public ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    ) =>
        LimitWriteAsync(new Write(key, value, contentType).SizeBytes, () =>
            WriteLocalAsync(node, grain => grain.PutLocalAsync(key, value, contentType))
        );

    /// <inheritdoc/>
    public ValueTask<WriteResult> DeleteLocalAsync(
        string? node,
        string key,
        CancellationToken cancellationToken = default
    ) => WriteLocalAsync(node, grain => grain.DeleteLocalAsync(key));

    /// <inheritdoc/>
    public async ValueTask<KeysResult> GetKeysAsync(
        string? node,
        string? after,
        CancellationToken cancellationToken = default
    )
    {
        if (node is null)
        {
            return await AnyAsync(grain => grain.GetKeysAsync(after), static page => page.Outcome == KeysOutcome.Page)
                ?? new KeysResult(KeysOutcome.Unavailable, [], null, "", _nodes.NotReadyReason ?? "no node answers");
        }

        (Reached reached, KeysResult? result) = await AtAsync(node, grain => grain.GetKeysAsync(after));
        return result
            ?? (
                reached == Reached.NoSuchNode
                    ? new KeysResult(KeysOutcome.UnknownNode, [], null, "", $"there is no live node named {node}")
                    : new KeysResult(KeysOutcome.Unavailable, [], null, "", "the node does not answer")
            );
    }

    /// <inheritdoc/>
    public async ValueTask<BackupStart> StartBackupAsync(CancellationToken cancellationToken = default) =>
        await AnyAsync(
            static grain => grain.StartBackupOfAMasterAsync(),
            static start => start.Outcome != BackupOutcome.Unavailable
        ) ?? new BackupStart(BackupOutcome.Unavailable, "", default);

    /// <inheritdoc/>
    public async ValueTask<BackupPart> ReadBackupAsync(
        string node,
        Guid id,
        CancellationToken cancellationToken = default
    )
    {
        (_, BackupPart? part) = await AtAsync(node, grain => grain.ReadBackupAsync(id));
        return part ?? new BackupPart(null);
    }

    /// <inheritdoc/>
    public async ValueTask EndBackupAsync(string node, Guid id) =>
        await AtAsync(node, grain => grain.EndBackupAsync(id));

    private static ConcurrencyLimiter SingleReads(TimeProvider time) =>
        new(MaxSingleReads, MaxWaitingReads, MaxReadWait, time, TaskCreationOptions.RunContinuationsAsynchronously);

    private async ValueTask<WriteResult> LimitWriteAsync(int bytes, Func<ValueTask<WriteResult>> write)
    {
        if (!await _writeLimiter.AcquireAsync(bytes))
        {
            return new WriteResult(WriteOutcome.Busy, default, "", WriteForwardingLimiter.RejectionMessage);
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

    // Keeps a copy of what it has written.
    private async ValueTask<WriteResult> WriteThroughAsync(Transaction transaction, CancellationToken cancellationToken)
    {
        if (cancellationToken.IsCancellationRequested)
        {
            return new WriteResult(WriteOutcome.Unavailable, default, "", RefusalText.Abandoned);
        }

        long sent = _time.GetTimestamp();
        WriteResult result = await WriteAsync(grain => WriteAtAsync(grain, transaction, cancellationToken));
        _copies?.OnWritten(transaction, result, _time.GetElapsedTime(sent));

        // The node may have lost the primary. Only a few nodes are polled, so the gateway would not learn that.
        bool hasFailed = result.Outcome is WriteOutcome.Unavailable or WriteOutcome.Unknown;
        if (hasFailed && result.Detail != RefusalText.Abandoned)
        {
            _nodes.All.FirstOrDefault(node => node.Name == result.Node)?.AwaitsProbe = true;
        }

        return result;
    }

    // Orleans throws if it cancels a call before the node has begun it. That is no failure of the node.
    private static async Task<WriteResult> WriteAtAsync(
        INodeGrain grain,
        Transaction transaction,
        CancellationToken cancellationToken
    )
    {
        try
        {
            return await grain.WriteAsync(transaction, cancellationToken);
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            return new WriteResult(WriteOutcome.Unknown, default, "", RefusalText.Abandoned);
        }
    }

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
            return new ReadResult(ReadOutcome.Unavailable, null, "");
        }

        try
        {
            return await CallAsync(node, grain => grain.GetAsync(key, options), NodePool.ReadTimeout);
        }
        catch (Exception exception)
        {
            Eject(node, exception);
            return new ReadResult(ReadOutcome.Unavailable, null, "");
        }
    }

    private ValueTask<WriteResult> WriteAsync(Func<INodeGrain, Task<WriteResult>> write) =>
        WriteAsync(write, static (outcome, node, detail) => new WriteResult(outcome, default, node, detail));

    private async ValueTask<T> WriteAsync<T>(
        Func<INodeGrain, Task<T>> write,
        Func<WriteOutcome, string, string, T> otherwise
    )
    {
        // Try another node only if the node is gone, because then nothing was sent.
        for (int attempt = 0; attempt <= _nodes.All.Count && _nodes.Next() is { } node; attempt++)
        {
            try
            {
                return await CallAsync(node, write, NodePool.CallTimeout);
            }
            catch (NodeNotFoundException exception)
            {
                Eject(node, exception);
            }
            catch (Exception exception)
            {
                Eject(node, exception);
                return otherwise(WriteOutcome.Unknown, node.Name, "the node did not answer");
            }
        }

        return otherwise(WriteOutcome.Unavailable, "", _nodes.NotReadyReason ?? "no node could be reached");
    }

    private async ValueTask<WriteResult> WriteLocalAsync(string? node, Func<INodeGrain, Task<WriteResult>> write)
    {
        if (node is null)
        {
            return await WriteAsync(write);
        }

        (Reached reached, WriteResult result) = await AtAsync(node, write);
        return reached switch
        {
            Reached.Replied => result,
            Reached.NoSuchNode => new WriteResult(WriteOutcome.UnknownNode, default, ""),
            Reached.NotSent => new WriteResult(WriteOutcome.Unavailable, default, "", NotSentReason),
            _ => new WriteResult(WriteOutcome.Unknown, default, "", "the node did not answer"),
        };
    }

    private async ValueTask<TResult?> AnyAsync<TResult>(
        Func<INodeGrain, Task<TResult>> call,
        Func<TResult, bool> isFinal
    )
        where TResult : class
    {
        TResult? last = null;
        for (int attempt = 0; attempt < MaxReadAttempts && _nodes.Next() is { } node; attempt++)
        {
            try
            {
                last = await CallAsync(node, call, NodePool.ReadTimeout);
                if (isFinal(last))
                {
                    return last;
                }
            }
            catch (Exception exception) when (exception is not OperatorRefusedException)
            {
                Eject(node, exception);
            }
        }

        return last;
    }

    private async ValueTask<(Reached Reached, TResult? Result)> AtAsync<TResult>(
        string name,
        Func<INodeGrain, Task<TResult>> call
    )
    {
        if (name.Length == 0)
        {
            return (Reached.NoSuchNode, default);
        }

        if (_nodes.Named(name) is not { } node)
        {
            return (Reached.NotSent, default);
        }

        try
        {
            return (Reached.Replied, await CallAsync(node, call, NodePool.CallTimeout));
        }
        catch (NodeNotFoundException)
        {
            // If this incarnation of the node has ended, another one may have started.
            return (node.Ended.IsCancellationRequested ? Reached.NotSent : Reached.NoSuchNode, default);
        }
        catch (Exception exception) when (exception is not OperatorRefusedException)
        {
            LogCallFailed(name, exception.Message);
            return (Reached.NoReply, default);
        }
    }

    // Completes with the reply, at the timeout, or when the node has died.
    private Task<TResult> CallAsync<TResult>(ClusterNode node, Func<INodeGrain, Task<TResult>> call, TimeSpan timeout)
    {
        CancellationToken ended = node.Ended;
        return ended.IsCancellationRequested
            ? Task.FromException<TResult>(new NodeNotFoundException($"{node.Name} has died"))
            : call(node.Grain).WaitAsync(timeout, _time, ended);
    }

    private string NotSentReason =>
        _nodes.NotReadyReason ?? "the node has just died, and nothing was sent to it; try again";

    private void Eject(ClusterNode node, Exception exception)
    {
        _nodes.Eject(node, isGone: exception is NodeNotFoundException);
        LogCallFailed(node.Name, exception.Message);
    }

    /// <inheritdoc/>
    public ValueTask<MultiGetResult> ReadManyAsync(
        MultiGetRequest query,
        CancellationToken cancellationToken = default
    ) => query.Options.IsStrong && query.Keys.Length > 0 ? ReadSnapshotAsync(query) : _reads.GetManyAsync(query);

    /// <inheritdoc/>
    public async ValueTask<PrefixDeleteResult> DeleteAsync(
        PrefixDelete request,
        CancellationToken cancellationToken = default
    )
    {
        PrefixDeleteResult result = await WriteAsync(
            grain => grain.DeleteAsync(request),
            static (outcome, node, detail) => new PrefixDeleteResult(outcome, 0, true, node, detail)
        );
        if (result.DeletedRange is { } gone && _copies is not null)
        {
            await _copies.OnDeletedAsync(gone, result.Last);
        }

        return result;
    }

    // Returns at least the first result. Tries another node if one does not reply or has no result.
    private Task<ReadResult[]> ReadManyFromClusterAsync(MultiGetRequest query) =>
        _limiter.RunAsync(
            async () =>
            {
                ReadResult[]? results = await AnyAsync(
                    grain => grain.GetManyAsync(query),
                    static reply => reply.Length > 0 && reply[0].Outcome != ReadOutcome.Unavailable
                );
                return results is { Length: > 0 }
                    ? results
                    : [new ReadResult(ReadOutcome.Unavailable, null, "", _nodes.NotReadyReason ?? "no node answers")];
            },
            static () => [TooMany]
        );

    // Any node can begin the snapshot at the primary. Further pages are read from the primary itself.
    private ValueTask<MultiGetResult> ReadSnapshotAsync(MultiGetRequest query) =>
        new(
            _limiter.RunAsync(
                async () =>
                {
                    long started = _time.GetTimestamp();
                    SnapshotReply? reply = await AnyAsync(
                        grain => grain.BeginSnapshotAsync(query),
                        static reply => reply.Status != SnapshotStatus.Unknown
                    );
                    IReadOnlyList<Entry?>? entries = reply is null
                        ? null
                        : await reply.GatherAsync(
                            async (node, id, from) =>
                                (await AtAsync(node, grain => grain.ReadSnapshotRestAsync(id, from))).Result
                        );
                    return MultiGetResult.Of(
                        reply,
                        entries,
                        reply?.Node ?? "",
                        query.Keys.Length,
                        _time.GetElapsedTime(started),
                        Availability
                    );
                },
                static () => MultiGetResult.Failed(TooMany)
            )
        );

    /// <inheritdoc/>
    public async ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    )
    {
        // Another node would not know which invalidation datagrams this client has seen.
        long now = _time.GetTimestamp();
        ClusterNode? node = _nodes.All.FirstOrDefault(known =>
            known.InvalidationSource == request.LastInvalidation.IncarnationId
            && !known.IsLeaving
            && !known.IsEjected(now)
        ) ?? _nodes.Next();
        if (node is null)
        {
            return null;
        }

        GatewayInvalidationRequest shorter = request with { Wait = request.Wait < MaxWait ? request.Wait : MaxWait };
        try
        {
            GatewayInvalidationReply? reply = await CallAsync(
                node,
                grain => grain.GetGatewayInvalidationsAsync(shorter),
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
    public async Task<ClusterStats> GetStatsAsync() =>
        await AnyAsync(static grain => grain.GetStatsAsync(), static _ => true) ?? new ClusterStats("", []);

    /// <inheritdoc/>
    public async Task<HotKeys> GetHotKeysAsync() =>
        await AnyAsync(static grain => grain.GetHotKeysAsync(), static _ => true) ?? new HotKeys("", 0, [], []);

    /// <inheritdoc/>
    public async ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken = default)
    {
        if (node is null)
        {
            return new RoleResult(RoleOutcome.Refused, "", "a gateway has no role; name the node with ?node=NAME");
        }

        (Reached reached, RoleResult? result) = await AtAsync(node, static grain => grain.StepDownAsync());
        return result
            ?? reached switch
            {
                Reached.NoSuchNode => new RoleResult(RoleOutcome.UnknownNode, ""),
                Reached.NotSent => new RoleResult(RoleOutcome.Unavailable, "", NotSentReason),
                _ => new RoleResult(
                    RoleOutcome.Unavailable,
                    "",
                    "the node did not answer, so the outcome is unknown; check GET /v1/cluster"
                ),
            };
    }

    /// <inheritdoc/>
    public ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken = default
    ) => CallOnceAsync(grain => grain.ForceElectionAsync(node, acceptsDataLoss));

    /// <inheritdoc/>
    public ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken = default
    ) => CallOnceAsync(grain => grain.MaintainAsync(node, time));

    /// <inheritdoc/>
    public async ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken = default)
    {
        ClusterStatus status = await AnyAsync(grain => grain.GetStatusAsync(), static _ => true)
            ?? new ClusterStatus(null, [], "", Availability);
        IEnumerable<string> own = _settings is null
            ? []
            : _settings.CurrentWarnings.Append(OpenGatewayCheck.FindProblem(_settings, status)).OfType<string>();
        return status with
        {
            Warnings =
            [
                .. status.Warnings ?? [],
                .. own.Select(warning => $"gateway {_settings!.Node.Name}: {warning}"),
            ],
        };
    }

    /// <inheritdoc/>
    public async ValueTask<EventList> GetEventsAsync(int limit, CancellationToken cancellationToken = default) =>
        await AnyAsync(grain => grain.GetEventsAsync(limit), static _ => true) ?? new EventList("", []);

    /// <inheritdoc/>
    public async ValueTask ReportAsync(OperatorRequest request)
    {
        try
        {
            await CallOnceAsync(async grain =>
            {
                await grain.ReportAsync(request);
                return new RoleResult(RoleOutcome.Done, "");
            });
        }
        catch (OperatorRefusedException exception)
        {
            // The request itself was done. Only this node does not know the token.
            LogCallFailed(null, exception.Message);
        }
    }

    private async ValueTask<RoleResult> CallOnceAsync(Func<INodeGrain, Task<RoleResult>> call)
    {
        // Try another node only if nothing was sent. Otherwise the outcome is unknown.
        for (int attempt = 0; attempt <= _nodes.All.Count && _nodes.Next() is { } node; attempt++)
        {
            try
            {
                return await CallAsync(node, call, NodePool.CallTimeout);
            }
            catch (NodeNotFoundException exception)
            {
                Eject(node, exception);
            }
            catch (Exception exception) when (exception is not OperatorRefusedException)
            {
                Eject(node, exception);
                return new RoleResult(
                    RoleOutcome.Unavailable,
                    "",
                    "the node did not answer, so the outcome is unknown; check GET /v1/cluster"
                );
            }
        }

        return new RoleResult(RoleOutcome.Unavailable, "", _nodes.NotReadyReason ?? "no node could be reached");
    }

    // The outcome of a call to a named node.
    private enum Reached
    {
        Replied = 0,
        NoSuchNode = 1,
        NoReply = 2,
        NotSent = 3, // not connected yet, or the node has just died
    }

    // AnyAsync needs a class.
    private sealed record ReadReply(ReadResult Result);

    [LoggerMessage(2020, LogLevel.Debug, "A call to {Node} failed: {Reason}")]
    private partial void LogCallFailed(string? node, string reason);
}
