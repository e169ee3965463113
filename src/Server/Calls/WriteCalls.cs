using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>Finds the outcome of writes through a failover, for HTTP and Redis clients. Thread-safe.</summary>
/// <remarks>
/// A request is sent once. If its answer is lost, it is <em>fenced</em>: the primary returns the results from the
/// request's idempotency record, or makes sure that the request never runs. The caller then puts each write that was
/// certainly not done into a new request. Only a write with its client's own idempotency key is repeated as it is.
/// If its outcome stays unknown, its <see cref="IdempotencyToken.Guard"/> is fenced.
/// </remarks>
public sealed class WriteCalls
{
    private const int HashBytes = 32; // of a SHA-256

    private static readonly WriteResult Unanswered = new(WriteOutcome.Unknown, Version: default, Node: "");

    // A committed position from the replies to recent writes. Each new idempotency token carries this position.
    private readonly RecentPosition _recentPosition;

    private readonly ClusterCalls _cluster;
    private readonly Random _random;
    private readonly Guid _processId = Guid.NewGuid();
    private volatile KnownPrimary? _primary;

    /// <param name="cluster">The cluster.</param>
    /// <param name="random">Creates idempotency tokens. Must be thread-safe if callers run on several threads.</param>
    public WriteCalls(ClusterCalls cluster, Random random)
    {
        _cluster = cluster;
        _random = random;
        _recentPosition = new RecentPosition(cluster.Time);
        Outages = new OutageMonitor(cluster, ProbeAsync);
    }

    /// <summary>The monitor of the writes.</summary>
    public OutageMonitor Outages { get; }

    /// <summary>The writes for which later writes must wait.</summary>
    public AbandonedWrites Abandoned { get; } = new();

    /// <summary>The incarnation id of the primary that has answered last.</summary>
    public Guid? LastPrimary => _primary?.Id;

    /// <summary>Begins the wait of a write. <paramref name="client"/> is null for the process's own work.</summary>
    public RequestWait BeginWrite(IWaitingClient? client) => new(Outages, client, _cluster.Time.GetTimestamp());

    /// <summary>
    /// Waits until a new token has a position, without which the primary refuses it. That spares a large write a second
    /// transfer. Returns false if the wait ends first.
    /// </summary>
    public async ValueTask<bool> WaitForPositionAsync(RequestWait wait) =>
        _recentPosition.Value is not null || await wait.UntilAsync(Outages.ProbeAsync());

    /// <summary>Returns a short-lived token with a random key.</summary>
    public IdempotencyToken NewToken()
    {
        Span<byte> hash = stackalloc byte[HashBytes];
        _random.NextBytes(hash);
        string recordKey = SystemKeys.IdempotencyRecord(hash);
        return new IdempotencyToken(
            recordKey,
            Fingerprint: null,
            IdempotencyToken.MaxShortLifetime,
            _recentPosition.Value
        );
    }

    /// <summary>
    /// Sends a request once, and fences it if the answer is lost. Its token comes from <see cref="NewToken"/>. A
    /// request without a token cannot be fenced.
    /// </summary>
    public async Task<FencedResult> SendOnceAsync(CommandRequest request, WaitingClients clients)
    {
        // The writes of clients that have gone should not take effect late. But a large command is never cancelled.
        // Otherwise a client whose timeout is shorter than the command could never complete it. Nor is a request without
        // a token, whose other clients could then never learn their outcomes.
        using var abandoned = new CancellationTokenSource();
        clients.OnAbandoned = abandoned.Cancel;
        bool mustEnd = request is { IsLarge: true } or { IdempotencyToken: null };
        (Guid? primaryBefore, RequestWait wait) = (LastPrimary, BeginWrite(clients));
        long sentAt = wait.Began;
        WriteResult result = await AttemptAsync(request, wait, mustEnd ? CancellationToken.None : abandoned.Token);
        if (result.Outcome != WriteOutcome.Unknown || request.IdempotencyToken is null)
        {
            return new FencedResult(result);
        }

        wait = BeginWrite(clients);
        Task<WriteResult> fencing = FenceAsync(request.AsFence());
        result = await wait.ResultOfAsync(new(fencing), Unanswered);
        return result.Outcome switch
        {
            WriteOutcome.Unknown => new FencedResult(result with { Detail = wait.Reason }, fencing),
            WriteOutcome.PositionExpired => new FencedResult(Forgotten),
            _ when result is { Pipelines: [] } && result.Primary != primaryBefore => new FencedResult(result)
            {
                LostWithPrimary = _cluster.Time.GetElapsedTime(sentAt),
            },
            _ => new FencedResult(result),
        };
    }

    /// <summary>Sends a transaction with its client's idempotency key, until it has an outcome or the wait ends.</summary>
    public async Task<FencedResult> RepeatAsync(CommandRequest request, RequestWait wait, CancellationToken clientGone)
    {
        bool isInDoubt = false;
        while (await wait.BeginAttemptAsync() && !clientGone.IsCancellationRequested)
        {
            // The position must be from before the first attempt that may have been done.
            request = isInDoubt ? request.As(Attempt.Repeat) : WithGuard(request.WithPosition(_recentPosition.Value));
            WriteResult result = (await AttemptAsync(request, wait, clientGone)).OfTransaction();
            isInDoubt |= result.Outcome == WriteOutcome.Unknown;
            switch (result.Outcome)
            {
                // If the primary has evaluated a write and is busy, its idempotency records are full, often for
                // minutes.
                case WriteOutcome.Unknown or WriteOutcome.Unavailable:
                case WriteOutcome.Busy when isInDoubt || result.Committed is null:
                case WriteOutcome.EvaluationFailed when isInDoubt:
                    wait.OnFailed(result.Detail, request.IsChunked);
                    break;
                case WriteOutcome.PositionExpired when isInDoubt:
                    return new FencedResult(Forgotten);
                case WriteOutcome.PositionExpired:
                    break;
                default:
                    return new FencedResult(result);
            }
        }

        return FenceIfUnknown(request, isInDoubt ? Unanswered with { Detail = wait.Reason } : NotDone(wait));
    }

    /// <summary>
    /// Sends a write whose client has set the position, and repeats the write itself. It only waits briefly for a primary,
    /// because the client should soon try another process.
    /// </summary>
    public async Task<FencedResult> PassOnAsync(CommandRequest request, CancellationToken clientGone)
    {
        request = WithGuard(request);
        long began = _cluster.Time.GetTimestamp();
        WriteResult result = await WriteAsync(request, clientGone);
        while (
            result.FoundNoPrimary
            && _cluster.Time.GetElapsedTime(began) < WaitTimes.Probe
            && !clientGone.IsCancellationRequested
        )
        {
            await Task.Delay(WaitTimes.RetryPause, _cluster.Time, CancellationToken.None);
            result = await WriteAsync(request, clientGone);
        }

        return FenceIfUnknown(request, result.OfTransaction());
    }

    /// <summary>Returns the result of a write whose wait has ended before it was done.</summary>
    internal static WriteResult NotDone(RequestWait wait) =>
        new(WriteOutcome.Unavailable, Version: default, Node: "", wait.Reason);

    private static WriteResult Forgotten => Unanswered with { Detail = "the primary no longer remembers its outcome" };

    private CommandRequest WithGuard(CommandRequest request)
    {
        IdempotencyToken own = request.IdempotencyToken!;
        IdempotencyToken guard = NewToken() with { Position = _recentPosition.Value ?? own.Position };
        return request with { IdempotencyToken = own with { Guard = guard } };
    }

    private FencedResult FenceIfUnknown(CommandRequest request, WriteResult result)
    {
        if (result.Outcome != WriteOutcome.Unknown)
        {
            return new FencedResult(result);
        }

        CommandRequest guarded = request with { IdempotencyToken = request.IdempotencyToken!.Guard };
        return new FencedResult(result, FenceAsync(guarded.AsFence()));
    }

    private async Task<WriteResult> AttemptAsync(CommandRequest request, RequestWait wait, CancellationToken abandoned)
    {
        wait.IsUnlimited = request.IsChunked;
        WriteResult result = await wait.ResultOfAsync(WriteAsync(request, abandoned), Unanswered);
        wait.IsUnlimited = false;

        // The primary refuses a token without a position, so such a request is never in doubt.
        bool isRefused = result.Outcome == WriteOutcome.Unknown && request.IdempotencyToken is { Position: null };
        return isRefused ? result with { Outcome = WriteOutcome.Unavailable } : result;
    }

    // Goes on after the clients have given up, because their next writes wait for it. The fence keeps the position of
    // the first attempt, by which the primary tells whether the idempotency record may have expired.
    private async Task<WriteResult> FenceAsync(CommandRequest fence)
    {
        while (!_cluster.HasStopped)
        {
            WriteResult result = await WriteAsync(fence);
            if (
                result.Outcome
                is not (
                    WriteOutcome.Unknown
                    or WriteOutcome.Unavailable
                    or WriteOutcome.Busy
                    or WriteOutcome.EvaluationFailed
                )
            )
            {
                return result;
            }

            Task probing = Outages.ProbeAsync();
            await Task.Delay(WaitTimes.RetryPause, _cluster.Time);
            await probing;
        }

        return Unanswered;
    }

    // A primary that accepts writes answers a token without a position with its committed position, and writes nothing.
    private async Task<ProbeFailure?> ProbeAsync()
    {
        WriteResult result = await WriteAsync(
            new CommandRequest([], NewToken() with { Position = null }, Waiting: new(_processId, Outages.Waiting))
        );
        return result.Committed is null ? new ProbeFailure(result.Detail, result.Outcome == WriteOutcome.Busy) : null;
    }

    private async ValueTask<WriteResult> WriteAsync(CommandRequest request, CancellationToken abandoned = default)
    {
        WriteResult result = await _cluster.Store.WriteAsync(request, abandoned);
        if (result.Committed is not null && result.Primary != LastPrimary)
        {
            _primary = new KnownPrimary(result.Primary);
        }

        _recentPosition.Update(result);
        return result;
    }

    private sealed record KnownPrimary(Guid Id);
}

/// <summary>The result of a request, and of its fence if it needed one.</summary>
/// <param name="Result">The result.</param>
/// <param name="Fencing">If the fence is still under way, completes when the request can no longer take effect.</param>
public sealed record FencedResult(WriteResult Result, Task? Fencing = null)
{
    /// <summary>If the request was fenced at another primary than the one that may have begun it, its age.</summary>
    public TimeSpan? LostWithPrimary { get; init; }
}
