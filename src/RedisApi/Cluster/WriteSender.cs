using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Resp;
using Diststore.Server.Calls;

namespace Diststore.RedisApi.Cluster;

/// <summary>Sends the pipelines that write, for all connections of a process. Thread-safe.</summary>
internal sealed class WriteSender
{
    private static readonly Failure ScriptNotRepeated = Failure.NothingDone(
        "the primary has failed, and this script may be the cause, so it is not sent again"
    );

    private readonly RedisCalls _cluster;
    private readonly Random _random;
    private readonly int _maxValueBytes;
    private readonly RequestCoalescer<Command[], RequestOutcome> _coalescer;
    private readonly ReplyConfirmer _confirmer;

    /// <param name="cluster">The cluster.</param>
    /// <param name="random">Creates idempotency tokens. Must be thread-safe if sessions run on several threads.</param>
    /// <param name="maxValueBytes">The maximum length of a value.</param>
    public WriteSender(RedisCalls cluster, Random random, int maxValueBytes)
    {
        _cluster = cluster;
        _random = random;
        _maxValueBytes = maxValueBytes;
        _confirmer = new ReplyConfirmer(cluster);
        _coalescer = new(
            Time,
            (pipelines, clients) => SendRequestAsync(new(pipelines), clients),
            new CommitDelay(Time)
        );
        Calls = new WriteCalls(cluster, random);
    }

    public WriteCalls Calls { get; }

    private TimeProvider Time => _cluster.Time;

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
    /// <param name="earlierWrites">
    /// Returns the writes that an attempt must not overtake. More can become known while the pipeline waits.
    /// </param>
    public async Task<PipelineOutcome> SendAsync(
        Command[] pipeline,
        RequestWait wait,
        TimeSpan expectedCost = default,
        bool isLarge = false,
        Guid? reservationId = null,
        Func<Task>? earlierWrites = null
    )
    {
        int lostPrimaries = 0;
        while (await wait.BeginAttemptAsync() && await wait.UntilAsync(earlierWrites?.Invoke() ?? Task.CompletedTask))
        {
            if (isLarge && !await Calls.WaitForPositionAsync(wait))
            {
                break;
            }

            int index = 0;
            RequestOutcome outcome;
            if (isLarge || expectedCost > TimeSpan.Zero || reservationId is not null)
            {
                var alone = new CommandRequest(
                    [pipeline],
                    ExpectedCost: expectedCost,
                    IsLarge: isLarge,
                    ReservationId: reservationId
                );
                outcome = await SendRequestAsync(alone, new WaitingClients(wait));
            }
            else
            {
                outcome = await _coalescer.SendAsync(pipeline, Command.SizeOf(pipeline), wait, out index);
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

            // A result without commands means that the first one must wait. A pipeline without a result was only left out.
            if (outcome.Refusal is not null || result is not null)
            {
                wait.OnFailed(outcome.Refusal ?? result!.WaitReason, isLarge);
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
        RequestWait wait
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

    private async Task<RequestOutcome> SendRequestAsync(CommandRequest request, WaitingClients clients)
    {
        request = request with
        {
            IdempotencyToken = Calls.NewToken(),
            MaxBytes = _maxValueBytes,
            NeedsKeyReports = _cluster.NeedsKeyReports,
        };
        Guid? primaryBefore = Calls.LastPrimary;
        long sentAt = Time.GetTimestamp();
        (WriteResult result, Task? fencing) = await Calls.SendOnceAsync(request, clients);
        return result switch
        {
            { Outcome: WriteOutcome.Unknown } => new RequestOutcome(Results: [], Failure.Unknown(result.Detail!))
            {
                Fencing = fencing,
            },
            { Pipelines: [] } when result.Primary != primaryBefore => new RequestOutcome(Results: [])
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
}
