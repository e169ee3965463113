using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Resp;

namespace Diststore.RedisApi.Cluster;

/// <summary>Sends the pipelines that write, for all connections of a process. Thread-safe.</summary>
/// <remarks>
/// A request is sent once. If its answer is lost, it is <em>fenced</em>: the primary returns the results from the
/// request's idempotency record, or makes sure that the request never runs. Each pipeline that was certainly not done
/// then waits for a primary, and joins a new request.
/// </remarks>
internal sealed class WriteSender
{
    private const int HashBytes = 32; // the size of a SHA-256: of an idempotency key's hash, and of a fingerprint

    // A fingerprint detects an idempotency key that is reused for another request. The idempotency keys of pipelines
    // are random, so pipelines need no fingerprint.
    private static readonly byte[] NoFingerprint = new byte[HashBytes];

    private static readonly WriteResult Unanswered = new(WriteOutcome.Unknown, Version: default, Node: "");

    private static readonly Failure ScriptNotRepeated = Failure.NothingDone(
        "the primary has failed, and this script may be the cause, so it is not sent again"
    );

    // A committed position from the replies to recent writes. Each new idempotency token carries this position.
    private readonly RecentPosition _recentPosition;

    private readonly ClusterCalls _cluster;
    private readonly Random _random;
    private readonly int _maxValueBytes;
    private readonly PipelineCoalescer _coalescer;
    private readonly ReplyConfirmer _confirmer;
    private volatile KnownPrimary? _primary; // the one that has answered last

    /// <param name="cluster">The cluster.</param>
    /// <param name="random">Creates idempotency tokens. Must be thread-safe if sessions run on several threads.</param>
    /// <param name="maxValueBytes">The maximum length of a value.</param>
    public WriteSender(ClusterCalls cluster, Random random, int maxValueBytes)
    {
        _cluster = cluster;
        _random = random;
        _maxValueBytes = maxValueBytes;
        _recentPosition = new RecentPosition(Time);
        _confirmer = new ReplyConfirmer(cluster);
        _coalescer = new PipelineCoalescer(Time, SendRequestAsync, new CommitDelay(Time));
        Outages = new OutageMonitor(cluster, ProbeAsync);
    }

    public OutageMonitor Outages { get; }

    private TimeProvider Time => _cluster.Time;

    public CommandWait BeginWrite(IWaitingClient? client) => new(Outages, client, Time.GetTimestamp());

    /// <summary>Returns a new <see cref="CommandRequest.ReservationId"/>.</summary>
    public Guid NewReservationId() => RandomIds.Create(_random);

    /// <summary>Sends a pipeline that begins with a write, until it has a result or its wait ends.</summary>
    /// <param name="pipeline">At least one command.</param>
    /// <param name="wait">Its wait.</param>
    /// <param name="expectedCost">
    /// See <see cref="CommandRequest.ExpectedCost"/>. Unless it is zero, the pipeline is sent alone, because the others
    /// would wait with it.
    /// </param>
    /// <param name="isLarge">
    /// True for a large command. While another one runs, the outcome is empty, and the caller sends it again.
    /// </param>
    /// <param name="reservationId">
    /// See <see cref="CommandRequest.ReservationId"/>. With an id, the pipeline is sent alone.
    /// </param>
    public async Task<PipelineOutcome> SendAsync(
        Command[] pipeline,
        CommandWait wait,
        TimeSpan expectedCost = default,
        bool isLarge = false,
        Guid? reservationId = null
    )
    {
        int lostPrimaries = 0;
        while (await wait.BeginAttemptAsync())
        {
            // The primary refuses a token without a position. So get one by a probe, and send the large command once.
            if (isLarge && _recentPosition.Value is null && !await wait.UntilAsync(Outages.ProbeAsync()))
            {
                break;
            }

            int index = 0;
            RequestOutcome outcome;
            if (isLarge || expectedCost > TimeSpan.Zero || reservationId is not null)
            {
                var alone = new PipelineRequest(pipeline, wait)
                {
                    ExpectedCost = expectedCost,
                    IsLarge = isLarge,
                    ReservationId = reservationId,
                };
                outcome = await SendRequestAsync(alone);
            }
            else
            {
                outcome = await _coalescer.SendAsync(pipeline, wait, out index);
            }

            if (outcome.Failure is not null)
            {
                return new PipelineOutcome(Result: null, outcome.Failure, outcome.Fencing);
            }

            PipelineResult? result = outcome.Results.ElementAtOrDefault(index);
            if (result?.Results.Length > 0)
            {
                return new PipelineOutcome(await WithReceiversAsync(result, outcome.Receivers, wait));
            }

            if (outcome.LostWithPrimary is { } age && Array.Exists(pipeline, IsScript))
            {
                lostPrimaries++;
                if (lostPrimaries > 1 || age > WaitTimes.ScriptRepeat)
                {
                    return new PipelineOutcome(Result: null, ScriptNotRepeated);
                }
            }

            // A result without commands means that a PUBLISH must wait. A pipeline without a result was only left out.
            if (outcome.Refusal is not null || result is not null)
            {
                wait.OnFailed(outcome.Refusal ?? RefusalText.BacklogFull, isLarge);
            }

            if (isLarge && outcome.IsBehindLargeWrite)
            {
                return default;
            }
        }

        return PipelineOutcome.NotDone(wait);
    }

    private static bool IsScript(Command command) => command.Cost == CostClass.Script;

    // Waits until the published messages are delivered, and puts their receiver counts into the replies. Otherwise a
    // client that subscribes after the reply could get the messages. This process waits, and not the primary, so that
    // the other clients of the request are not delayed.
    private static async ValueTask<PipelineResult> WithReceiversAsync(
        PipelineResult result,
        Task<int[]?>? draining,
        CommandWait wait
    )
    {
        if (result.PublishedAt is null || !await wait.UntilAsync(draining!) || await draining! is not { } receivers)
        {
            return result;
        }

        return result with
        {
            Results = Array.ConvertAll(result.Results, WithCount),
        };

        CommandResult WithCount(CommandResult command) =>
            command.MessageIndex is { } index
                ? command with
                {
                    Reply = RespWriter.Encode(reply => reply.Integer(receivers[index])),
                }
                : command;
    }

    private async Task<RequestOutcome> SendRequestAsync(PipelineRequest pipelines)
    {
        IdempotencyToken token = NewToken(_recentPosition.Value);
        CommandRequest request = pipelines.ToRequest(token, _maxValueBytes, _cluster.NeedsKeyReports);
        KnownPrimary? primaryBefore = _primary;
        long sentAt = Time.GetTimestamp();
        var wait = new CommandWait(Outages, pipelines, sentAt) { IsUnlimited = request.IsLarge };

        // The write of a client that has gone must not take effect late. But a large one is never cancelled. Otherwise
        // a client whose timeout is shorter than the command could never complete it.
        using var abandoned = new CancellationTokenSource();
        pipelines.OnAbandoned = abandoned.Cancel;
        CancellationToken cancellation = request.IsLarge ? CancellationToken.None : abandoned.Token;
        WriteResult result = await wait.ResultOfAsync(_cluster.Store.WriteAsync(request, cancellation), Unanswered);

        // The primary refuses a token without a position, so such a request is never in doubt.
        if (result.Outcome == WriteOutcome.Unknown && request.IdempotencyToken!.Position is not null)
        {
            wait = BeginWrite(pipelines);
            Task<WriteResult> fencing = FenceAsync(request);
            result = await wait.ResultOfAsync(new(fencing), Unanswered);
            if (result.Outcome == WriteOutcome.Unknown)
            {
                return new RequestOutcome(Results: [], Failure.Unknown(wait.Reason)) { Fencing = fencing };
            }

            if (result.Outcome == WriteOutcome.PositionExpired)
            {
                return new RequestOutcome(Results: [], Failure.Unknown("the primary no longer remembers its outcome"));
            }
        }

        OnAnswered(result);
        return result switch
        {
            { Pipelines: [] } when result.Primary != primaryBefore?.Id => new RequestOutcome(Results: [])
            {
                LostWithPrimary = Time.GetElapsedTime(sentAt),
            },
            { Pipelines: { } results } => Accept(request, results),
            { Outcome: WriteOutcome.PositionExpired } => new RequestOutcome(Results: []),
            { Outcome: WriteOutcome.TooLarge } => new RequestOutcome(Results: [], new Failure($"ERR {result.Detail}")),
            _ => RequestOutcome.Refused(result.Detail) with { IsBehindLargeWrite = result.IsBehindLargeWrite },
        };
    }

    private RequestOutcome Accept(CommandRequest request, PipelineResult[] results)
    {
        _confirmer.OnAnswered(request.IdempotencyToken!, results);
        LogPosition? publishedAt = Array.Find(results, static result => result.PublishedAt is not null)?.PublishedAt;
        return new RequestOutcome(results) { Receivers = publishedAt is { } at ? _cluster.DrainAsync(at) : null };
    }

    // Goes on after the clients have given up, because their next writes wait for it. The fence keeps the position of
    // the first attempt, by which the primary tells whether the idempotency record may have expired.
    private async Task<WriteResult> FenceAsync(CommandRequest request)
    {
        WriteRequest fence = request.AfterUnknownOutcome();
        while (!_cluster.HasStopped)
        {
            WriteResult result = await _cluster.Store.WriteAsync(fence);
            if (result.Outcome is not (WriteOutcome.Unknown or WriteOutcome.Unavailable or WriteOutcome.Busy))
            {
                return result;
            }

            Task probing = Outages.ProbeAsync();
            await Task.Delay(WaitTimes.RetryPause, Time);
            await probing;
        }

        return Unanswered;
    }

    // A primary that accepts writes answers a token without a position with its committed position, and writes nothing.
    private async Task<ProbeFailure?> ProbeAsync()
    {
        WriteResult result = await _cluster.Store.WriteAsync(new CommandRequest([], NewToken(position: null)));
        OnAnswered(result);
        return result.Committed is null ? new ProbeFailure(result.Detail, result.Outcome == WriteOutcome.Busy) : null;
    }

    private void OnAnswered(in WriteResult result)
    {
        if (result.Committed is not null && result.Primary != _primary?.Id)
        {
            _primary = new KnownPrimary(result.Primary);
        }

        _recentPosition.Update(result);
    }

    private IdempotencyToken NewToken(CommittedPosition? position)
    {
        // Redis clients send no idempotency key. Random bytes stand in for the hash of an idempotency key.
        Span<byte> hash = stackalloc byte[HashBytes];
        _random.NextBytes(hash);
        string recordKey = SystemKeys.IdempotencyRecord(hash);
        return new IdempotencyToken(recordKey, NoFingerprint, IdempotencyToken.MaxShortLifetime, position);
    }

    private sealed record KnownPrimary(Guid Id);
}
