using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;

namespace Diststore.Server.Redis.Cluster;

/// <summary>
/// Sends the pipelines of all connections of a process to the primary.
/// Thread-safe.
/// </summary>
internal sealed class PipelineSender
{
    private const int HashBytes = 32; // the size of a SHA-256: of an idempotency key's hash, and of a fingerprint

    // No attempt begins later than this after the start of a command. The margin before MaxWait lets a pipeline that
    // was never sent fail with "nothing was done", and not with an unknown outcome.
    private static readonly TimeSpan AttemptDeadline = ClusterCalls.MaxWait - TimeSpan.FromMilliseconds(250);

    // The same during a large write, which can make the primary answer late.
    private static readonly TimeSpan AttemptDeadlineAtLargeWrite = ClusterCalls.MaxWait - TimeSpan.FromSeconds(1);

    // A fingerprint detects an idempotency key that is reused for another request. The idempotency keys of pipelines
    // are random, so pipelines need no fingerprint.
    private static readonly byte[] NoFingerprint = new byte[HashBytes];

    private static readonly TimeSpan SlowWriteTime = TimeSpan.FromMilliseconds(250);
    private static readonly TimeSpan MinCostAlone = TimeSpan.FromMilliseconds(1);
    private static readonly Failure ExpiryPending = Failure.NothingDone(RefusalText.ExpiryPending);

    // A committed position from the replies to recent writes. Each new idempotency token carries this position.
    private readonly RecentPosition _recentPosition;

    private readonly ClusterCalls _cluster;
    private readonly Random _random;
    private readonly int _maxValueBytes;
    private readonly PipelineCoalescer _writes;
    private readonly PipelineCoalescer _queries;
    private readonly ReplyConfirmer _confirmer;
    private volatile Task<PipelineOutcome>? _lastWrite;

    /// <param name="cluster">The cluster.</param>
    /// <param name="random">Creates idempotency tokens. Must be thread-safe if sessions run on several threads.</param>
    /// <param name="maxValueBytes">The maximum length of a value.</param>
    public PipelineSender(ClusterCalls cluster, Random random, int maxValueBytes)
    {
        _cluster = cluster;
        _random = random;
        _maxValueBytes = maxValueBytes;
        _recentPosition = new RecentPosition(Time);
        _confirmer = new ReplyConfirmer(cluster);
        _writes = new PipelineCoalescer(Time, SendCoalescedAsync);
        _queries = new PipelineCoalescer(Time, request =>
            SendQueryAsync(QueryOf([.. request.Pipelines]), request.Began)
        );
    }

    /// <summary>The latest call of <see cref="WriteAsync"/>.</summary>
    public Task LastWrite => _lastWrite ?? Task.CompletedTask;

    /// <summary>The last time at which such a call ended late, with any outcome.</summary>
    public LastOccurrence LastSlowWrite { get; } = new();

    private TimeProvider Time => _cluster.Time;

    /// <summary>
    /// Sends a pipeline that begins with a write. After a failover, repeats the request with the same idempotency
    /// token.
    /// </summary>
    /// <param name="pipeline">At least one command.</param>
    /// <param name="inDoubt">The token of an earlier request of this client that may still take effect.</param>
    /// <param name="expectedCost">
    /// See <see cref="CommandRequest.ExpectedCost"/>. Unless it is zero, the pipeline is sent alone, because the others
    /// would wait with it.
    /// </param>
    /// <param name="clientGone">
    /// Cancelled when the client has gone. That shortens the wait to <see cref="ClusterCalls.MaxWaitWithoutClient"/>.
    /// </param>
    public Task<PipelineOutcome> WriteAsync(
        Command[] pipeline,
        IdempotencyToken? inDoubt = null,
        TimeSpan expectedCost = default,
        CancellationToken clientGone = default
    ) => _lastWrite = SendWriteAsync(pipeline, inDoubt, expectedCost, clientGone);

    /// <summary>Sends a large command once, and waits until it has ended. Its client cannot cancel it.</summary>
    /// <param name="command">The command.</param>
    /// <param name="inDoubt">The token of an earlier request of this client that may still take effect.</param>
    public async Task<PipelineOutcome> SendLargeAsync(Command command, IdempotencyToken? inDoubt)
    {
        CommandRequest request = QueryOf([
            [command],
        ]) with
        {
            IsLarge = true,
        };
        if (command.IsQuery)
        {
            return (await SendQueryAsync(request, Time.GetTimestamp())).Of(index: 0);
        }

        if (!await TryFenceAsync(inDoubt, Time.GetTimestamp()))
        {
            return new PipelineOutcome(Result: null, Failure.NothingDone(ClusterCalls.NoAnswer), inDoubt);
        }

        // Otherwise the command would travel twice, and its refused first attempt could use up the time for attempts.
        if (_recentPosition.Value is null)
        {
            ValueTask<WriteResult> asking = _cluster.Store.WriteAsync(new CommandRequest(Pipelines: [], NewToken()));
            _recentPosition.Update(await _cluster.WithinMaxWaitAsync(asking, onTimeout: default));
        }

        RequestOutcome outcome = await SendUntilAnsweredAsync(
            request with
            {
                IdempotencyToken = NewToken(),
            },
            Time.GetTimestamp(),
            CancellationToken.None
        );

        // The attempt has used up the time for further ones. But the next primary can tell its outcome.
        if (outcome.InDoubt is { } token)
        {
            PrimaryRequest fence = (request with { IdempotencyToken = token }).As(Attempt.Fence);
            outcome = await SendUntilAnsweredAsync(fence, Time.GetTimestamp(), CancellationToken.None);
        }

        return await AfterMessagesAsync(outcome.Of(index: 0), Time.GetTimestamp());
    }

    /// <summary>Returns whether a command has so many keys or bytes that only a large command can carry it.</summary>
    public bool IsLarge(Command command) =>
        command.SizeBytes > Math.Max(_maxValueBytes, Command.MaxBytes) + Command.MaxBytes
        || command.AllKeys.Length > Command.MaxKeys;

    /// <summary>
    /// Sends a pipeline of queries. It is coalesced with others, unless it is expected or found to be costly.
    /// </summary>
    public async Task<PipelineOutcome> QueryAsync(Command[] pipeline, TimeSpan expectedCost)
    {
        long began = Time.GetTimestamp();
        bool mayCoalesce = expectedCost == TimeSpan.Zero;
        if (mayCoalesce && await _queries.TrySendAsync(pipeline, began, CancellationToken.None) is { } coalesced)
        {
            // The expired key can be that of another client, so the pipeline gets a second attempt alone.
            if (coalesced.Failure != ExpiryPending)
            {
                return coalesced;
            }
        }

        RequestOutcome outcome = await SendQueryAsync(
            QueryOf([pipeline], mayCoalesce ? MinCostAlone : expectedCost),
            began
        );
        return outcome.Of(index: 0);
    }

    private static TimeSpan MaxWaitFor(PrimaryRequest request) =>
        request is CommandRequest { IsLarge: true } ? CallTimeouts.LargeCommand : ClusterCalls.MaxWait;

    private static RequestOutcome FailureOf(PrimaryRequest request, string reason) =>
        request.IsRepeat
            ? new(Results: null, Failure.Unknown(reason), request.IdempotencyToken)
            : new(Results: null, Failure.NothingDone(reason));

    private async Task<PipelineOutcome> SendWriteAsync(
        Command[] pipeline,
        IdempotencyToken? inDoubt,
        TimeSpan expectedCost,
        CancellationToken clientGone
    )
    {
        long began = Time.GetTimestamp();
        try
        {
            if (!await TryFenceAsync(inDoubt, began))
            {
                return new PipelineOutcome(Result: null, Failure.NothingDone(ClusterCalls.NoAnswer), inDoubt);
            }

            bool mayCoalesce = inDoubt is null && expectedCost == TimeSpan.Zero;
            if (!mayCoalesce || await _writes.TrySendAsync(pipeline, began, clientGone) is not { } outcome)
            {
                var request = new CommandRequest([pipeline], NewToken(), _maxValueBytes, expectedCost);
                outcome = (await SendUntilAnsweredAsync(request, began, clientGone)).Of(index: 0);
            }

            return await AfterMessagesAsync(outcome, began);
        }
        finally
        {
            if (Time.GetElapsedTime(began) >= SlowWriteTime)
            {
                LastSlowWrite.Record(Time);
            }
        }
    }

    // Otherwise an earlier request of the client could overwrite its next one.
    private async ValueTask<bool> TryFenceAsync(IdempotencyToken? inDoubt, long began) =>
        inDoubt is null || await FenceAsync(pipelines: [], inDoubt, began) is { InDoubt: null };

    private async ValueTask<PipelineOutcome> AfterMessagesAsync(PipelineOutcome outcome, long began)
    {
        // Otherwise a client that subscribes after this reply could get the messages. If the primary held back its
        // answer instead, the other clients of a coalesced request would wait too.
        if (outcome.Result is { HasPendingMessages: true })
        {
            var drain = new MessageRequest(MessageRequestKind.Drain);
            await _cluster.WithinMaxWaitAsync(
                ((IMessageBus)_cluster.Store).CallBrokerAsync(drain),
                onTimeout: new(MessageOutcome.Unknown),
                began
            );
        }

        return outcome;
    }

    private CommandRequest QueryOf(Command[][] pipelines, TimeSpan expectedCost = default) =>
        new(pipelines, IdempotencyToken: null, _maxValueBytes, expectedCost);

    private async Task<RequestOutcome> SendQueryAsync(CommandRequest request, long began)
    {
        QueryResult result = await _cluster.WithinMaxWaitAsync(
            _cluster.Store.QueryAsync(request),
            onTimeout: new QueryResult(Pipelines: null, ClusterCalls.NoAnswer),
            began,
            MaxWaitFor(request)
        );

        if (result.Detail == RefusalText.LargeIsOff)
        {
            return new RequestOutcome(Results: null, new Failure($"ERR {result.Detail}"));
        }

        return result.Pipelines is null ? FailureOf(request, result.Detail!) : new RequestOutcome(result.Pipelines);
    }

    private async Task<RequestOutcome> SendCoalescedAsync(CoalescedRequest coalesced)
    {
        var request = new CommandRequest([.. coalesced.Pipelines], NewToken(), _maxValueBytes);
        using var anyClientGone = CancellationTokenSource.CreateLinkedTokenSource([.. coalesced.ClientsGone]);
        RequestOutcome outcome = await SendUntilAnsweredAsync(request, coalesced.Began, anyClientGone.Token);
        if (outcome.Results is not null || request.Pipelines.Length == 1 || !anyClientGone.IsCancellationRequested)
        {
            return outcome;
        }

        // The attempts have ended early, because the pipeline of a client that has gone must not take effect late. The
        // other clients still wait. They get the results of an earlier attempt, or else send their pipelines again.
        if (outcome.InDoubt is { } token)
        {
            return await FenceAsync(request.Pipelines, token, coalesced.Began);
        }

        bool maySendAgain = outcome.Failure!.IsNothingDone && outcome.Failure != Failure.LargeWriteRuns;
        return maySendAgain ? new RequestOutcome(Results: []) : outcome;
    }

    // Makes sure that a request cannot take effect later.
    private ValueTask<RequestOutcome> FenceAsync(Command[][] pipelines, IdempotencyToken token, long began) =>
        SendUntilAnsweredAsync(new CommandRequest(pipelines, token).As(Attempt.Fence), began, CancellationToken.None);

    // Sends a request until the primary answers or the time is up. After the first unknown outcome, the request is
    // a repeat. From then on, the idempotency token keeps its committed position, which is from before that attempt.
    // The primary uses the position to tell whether the request's idempotency record may have expired.
    private async ValueTask<RequestOutcome> SendUntilAnsweredAsync(
        PrimaryRequest request,
        long began,
        CancellationToken clientGone
    )
    {
        TimeSpan deadline = clientGone.IsCancellationRequested ? ClusterCalls.MaxWaitWithoutClient : AttemptDeadline;
        TimeSpan timeLeft = _cluster.TimeLeft(began, deadline);
        if (timeLeft == TimeSpan.Zero)
        {
            return FailureOf(request, ClusterCalls.NoAnswer);
        }

        using var stopAttempts = new CancellationTokenSource(timeLeft, Time);
        using CancellationTokenRegistration onClientGone = clientGone.UnsafeRegister(
            _ => stopAttempts.CancelAfter(_cluster.TimeLeft(began, ClusterCalls.MaxWaitWithoutClient)),
            state: null
        );
        while (true)
        {
            WriteResult result = await _cluster.WithinMaxWaitAsync(
                _cluster.Store.WriteAsync(request, stopAttempts.Token),
                onTimeout: new WriteResult(WriteOutcome.Unknown, Version: default, Node: "", ClusterCalls.NoAnswer),
                began,
                MaxWaitFor(request)
            );
            _recentPosition.Update(result);
            if (result.Pipelines is not null)
            {
                _confirmer.OnAnswered(request.IdempotencyToken!, result.Pipelines);
                return new RequestOutcome(result.Pipelines);
            }

            if (result.Outcome == WriteOutcome.TooLarge && !request.IsRepeat)
            {
                return new RequestOutcome(Results: null, new Failure($"ERR {result.Detail}"));
            }

            if (result.Outcome == WriteOutcome.PositionExpired && request.IsRepeat)
            {
                // An earlier attempt may have taken effect, but its idempotency record may have expired. The primary
                // refuses all further attempts with PositionExpired, so the request is no longer in doubt.
                return new RequestOutcome(
                    Results: null,
                    Failure.Unknown("the primary no longer remembers its outcome")
                );
            }

            // After an unknown outcome, the request may have taken effect, so further attempts are repeats. But the
            // primary refuses an idempotency token without a position with PositionExpired.
            if (result.Outcome == WriteOutcome.Unknown && request.IdempotencyToken!.Position is not null)
            {
                request = request.AfterUnknownOutcome();
            }

            if (stopAttempts.IsCancellationRequested || IsLastAttempt(request, result, began))
            {
                return FailureOf(request, result.Detail ?? ClusterCalls.NoAnswer);
            }

            if (result.Outcome == WriteOutcome.PositionExpired)
            {
                // No attempt has taken effect, so the request is sent again at once, with a newer committed position.
                request = request.WithPosition(result.Committed);
            }
            else
            {
                await Task.Delay(ClusterCalls.RetryPause, Time, CancellationToken.None);
            }
        }
    }

    private bool IsLastAttempt(PrimaryRequest request, in WriteResult result, long began)
    {
        // The session decides how to repeat a large command.
        if (request is CommandRequest { IsLarge: true, IsRepeat: false } && result.Outcome == WriteOutcome.Busy)
        {
            return true;
        }

        TimeSpan deadline = result.Detail == RefusalText.LargeWriteRuns ? AttemptDeadlineAtLargeWrite : AttemptDeadline;
        return Time.GetElapsedTime(began) + ClusterCalls.RetryPause >= deadline;
    }

    private IdempotencyToken NewToken()
    {
        // Redis clients send no idempotency key. Random bytes stand in for the hash of an idempotency key.
        Span<byte> hash = stackalloc byte[HashBytes];
        _random.NextBytes(hash);
        string recordKey = SystemKeys.IdempotencyRecord(hash);
        return new IdempotencyToken(recordKey, NoFingerprint, ClusterCalls.MaxWait, _recentPosition.Value);
    }
}
