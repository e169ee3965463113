using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>How a <see cref="WriteSender"/> sends a pipeline.</summary>
/// <param name="ExpectedCost">
/// See <see cref="CommandRequest.ExpectedCost"/>. Unless it is zero, the pipeline is sent alone, because the others would
/// wait with it.
/// </param>
/// <param name="IsLarge">
/// True for a large command. While another one runs, the result <see cref="WriteResult.IsBehindLargeWrite"/>.
/// </param>
/// <param name="ReservationId">See <see cref="CommandRequest.ReservationId"/>. With an id, it is sent alone.</param>
/// <param name="EarlierWrites">
/// Returns the writes that an attempt must not overtake. More can become known while the pipeline waits.
/// </param>
/// <param name="ClientGone">Cancelled when the pipeline must not be sent again.</param>
public readonly record struct SendOptions(
    TimeSpan ExpectedCost = default,
    bool IsLarge = false,
    Guid? ReservationId = null,
    Func<Task>? EarlierWrites = null,
    CancellationToken ClientGone = default
);

/// <summary>
/// Sends the writes of all clients of a process. Concurrent ones share a request and its idempotency record. They are
/// repeated here, and a gateway's router and a node each make one attempt. Thread-safe.
/// </summary>
public sealed class WriteSender
{
    private const string ScriptNotRepeated =
        "the primary has failed, and this script may be the cause, so it is not sent again";

    private readonly ClusterCalls _cluster;
    private readonly RequestCoalescer<FencedResult> _coalescer;
    private readonly ReplyConfirmer _confirmer;

    /// <param name="cluster">The cluster.</param>
    /// <param name="random">Creates idempotency tokens. Must be thread-safe if callers run on several threads.</param>
    /// <param name="maxValueBytes">The maximum length of a value.</param>
    public WriteSender(ClusterCalls cluster, Random random, int maxValueBytes)
    {
        _cluster = cluster;
        _confirmer = new ReplyConfirmer(cluster);
        _coalescer = new(
            cluster.Time,
            (all, clients) => SendOnceAsync(new(all), clients),
            new CommitDelay(cluster.Time)
        );
        Calls = new WriteCalls(cluster, random);
        MaxValueBytes = maxValueBytes;
    }

    /// <summary>Makes the single attempts.</summary>
    public WriteCalls Calls { get; }

    /// <summary>The maximum length of a value.</summary>
    public int MaxValueBytes { get; }

    /// <summary>
    /// Sends a pipeline that begins with a write, until it has an outcome or its wait ends. If that is
    /// <see cref="WriteOutcome.Done"/>, the result has only this pipeline, with the result of at least one command.
    /// </summary>
    public async Task<FencedResult> SendAsync(Command[] pipeline, RequestWait wait, SendOptions options = default)
    {
        int bytes = Command.SizeOf(pipeline);
        bool isLong = options.IsLarge || bytes > Write.LargeWriteBytes;
        bool isAlone = options is not { IsLarge: false, ExpectedCost.Ticks: 0, ReservationId: null };
        int lostPrimaries = 0;
        while (
            await wait.BeginAttemptAsync()
            && await wait.UntilAsync(options.EarlierWrites?.Invoke() ?? Task.CompletedTask)
            && (!isLong || await Calls.WaitForPositionAsync(wait))
            && !options.ClientGone.IsCancellationRequested
        )
        {
            int index = 0;
            FencedResult sent = await (
                isAlone
                    ? SendAloneAsync(pipeline, wait, options)
                    : _coalescer.SendAsync(pipeline, bytes, wait, out index)
            );
            PipelineResult? own = sent.Result.Pipelines is { } all && index < all.Length ? all[index] : null;
            if (own?.Results.Length > 0)
            {
                return new FencedResult(sent.Result with { Pipelines = [own] });
            }

            if (sent.Result.Outcome == WriteOutcome.EvaluationFailed)
            {
                if (isAlone && pipeline is [var culprit])
                {
                    return FailureOf(culprit, sent.Result);
                }

                // Any command of the request can be the cause. The caller sends the rest of the pipeline afterwards.
                pipeline = pipeline[..1];
                isAlone = true;
                continue;
            }

            if (sent.LostWithPrimary is { } age && Array.Exists(pipeline, static one => one.Cost == CostClass.Script))
            {
                lostPrimaries++;
                if (lostPrimaries > 1 || age > WaitTimes.ScriptRepeat)
                {
                    return new FencedResult(WriteCalls.NotDone(wait) with { Detail = ScriptNotRepeated });
                }
            }

            // A result without commands means that the first one must wait. A pipeline without a result was only left out.
            if (own is not null || sent.Result.Outcome is WriteOutcome.Unavailable or WriteOutcome.Busy)
            {
                wait.OnFailed(own?.WaitReason ?? sent.Result.Detail, isLong);
                if (options.IsLarge && sent.Result.IsBehindLargeWrite)
                {
                    return sent;
                }
            }
            else if (sent.Result.Outcome is not (WriteOutcome.Done or WriteOutcome.PositionExpired))
            {
                return sent;
            }
        }

        return new FencedResult(WriteCalls.NotDone(wait));
    }

    /// <summary>
    /// Runs one command for an HTTP client. If the command fails, which changes nothing, the outcome is
    /// <see cref="WriteOutcome.Unavailable"/> with its error.
    /// </summary>
    public async Task<WriteResult> RunAsync(StoreCommand command, RequestWait wait, CancellationToken clientGone)
    {
        WriteResult result = (await SendAsync([command], wait, new SendOptions(ClientGone: clientGone))).Result;
        return result.Pipelines?[0].Results[0].ReadError() is { } error
            ? result with
            {
                Outcome = WriteOutcome.Unavailable,
                Detail = error,
            }
            : result;
    }

    private static FencedResult FailureOf(Command command, WriteResult refusal)
    {
        var failure = new PipelineResult([command.Refuse(new(refusal.Outcome, refusal.Detail!))], Versions: []);
        return new FencedResult(refusal with { Outcome = WriteOutcome.Done, Pipelines = [failure] });
    }

    private Task<FencedResult> SendAloneAsync(Command[] pipeline, RequestWait wait, in SendOptions options) =>
        SendOnceAsync(
            new(
                [pipeline],
                ExpectedCost: options.ExpectedCost,
                IsLarge: options.IsLarge,
                ReservationId: options.ReservationId
            ),
            new WaitingClients(wait)
        );

    private async Task<FencedResult> SendOnceAsync(CommandRequest request, WaitingClients clients)
    {
        IdempotencyToken token = Calls.NewToken();
        request = request with
        {
            IdempotencyToken = token,
            MaxBytes = MaxValueBytes,
            NeedsKeyReports = _cluster.NeedsKeyReports,
        };
        FencedResult sent = await Calls.SendOnceAsync(request, clients);
        if (sent.Result.Outcome == WriteOutcome.RecordsScarce)
        {
            return await Calls.SendOnceAsync(request with { IdempotencyToken = null }, clients);
        }

        _confirmer.OnAnswered(token, sent.Result.Pipelines ?? []);
        return sent;
    }
}
