using Diststore.Cluster.Context;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>A write that waits at the primary, and the task for its reply.</summary>
/// <param name="request">The write.</param>
/// <param name="instruments">The metrics in which the outcome is counted; null for the primary's own work.</param>
internal sealed class WaitingWrite(CommandRequest request, NodeInstruments? instruments = null)
{
    // RunContinuationsAsynchronously is not needed, because each continuation is queued to its scheduler anyway.
    private readonly TaskCompletionSource<WriteReply> _reply = new();

    public CommandRequest Request => request;

    /// <summary>The time that the evaluation will probably take, if that is long; otherwise zero.</summary>
    public TimeSpan ExpectedTime { get; set; } = request.ExpectedCost;

    /// <summary>True if the write will probably take long to evaluate.</summary>
    public bool IsSlow => ExpectedTime > TimeSpan.Zero;

    /// <summary>True for a large command, which runs alone and never enters the <see cref="WriteQueue"/>.</summary>
    public bool IsLarge => request.IsLarge;

    /// <summary>True if the evaluation of a batch with this write has failed.</summary>
    public bool RunsAlone { get; set; }

    /// <inheritdoc cref="CommandRequest.ReservationId"/>
    public Guid? ReservationId => request.ReservationId;

    public Task<WriteReply> Reply => _reply.Task;

    /// <summary>The trace that the write belongs to; <see langword="null"/> if the write is not traced.</summary>
    public WriteTrace? Trace { get; init; }

    /// <summary>The timestamp at which the write arrived; null if the primary itself has created the write.</summary>
    public long? ArrivedAt { get; init; }

    /// <summary>Cancelled when the deadline of the write has passed, or its client has gone.</summary>
    public CancellationToken Cancellation { get; init; }

    /// <summary>The outcome, which is sent once the batch is committed.</summary>
    public WriteEvaluation? Evaluation { get; set; }

    /// <summary>The size of the write, which counts against the limits of <see cref="WriteQueue"/>.</summary>
    public int SizeBytes { get; } = request.SizeBytes;

    /// <summary>
    /// The system key of the write's idempotency record; <see langword="null"/> if the write has no
    /// idempotency token.
    /// </summary>
    public string? RecordKey => request.IdempotencyToken is null ? null : Keys[^1];

    /// <summary>The keys that are read before the write is evaluated.</summary>
    public List<string> Keys { get; } = KeysOf(request);

    /// <summary>Notes that no process has subscribers, so the sender need not wait for published messages.</summary>
    public void ClearPendingMessages()
    {
        foreach (ref PipelineResult pipeline in Evaluation!.Pipelines.AsSpan())
        {
            pipeline = pipeline with { PublishedAt = null };
        }
    }

    /// <summary>Replies with the evaluated outcome, unless a reply was sent.</summary>
    public void AnswerAsEvaluated(MasterView view, CommittedPosition committed)
    {
        WriteEvaluation evaluation = Evaluation!;
        var result = new WriteResult(
            evaluation.Status,
            evaluation.Version,
            Node: "",
            evaluation.Detail,
            view.Timeline,
            IsReplay: evaluation.IsReplay,
            Pipelines: evaluation.Pipelines,
            Committed: committed,
            Primary: view.Primary.IncarnationId
        );
        Answer(new WriteReply(result));
    }

    /// <summary>Refuses a write that is not in the log, because a large command runs.</summary>
    public Task<WriteReply> RefuseForLargeCommand(MasterView view)
    {
        WriteReply busy = WriteReply.Failed(WriteOutcome.Busy, view, RefusalText.LargeWriteRuns);
        Answer(busy with { Result = busy.Result with { IsBehindLargeWrite = true } });
        return Reply;
    }

    /// <summary>
    /// Replies with <paramref name="outcome"/>, unless a reply was sent. A write that is in the log already may still
    /// be committed, so its reply is <see cref="WriteOutcome.Unknown"/> instead.
    /// </summary>
    public Task<WriteReply> Refuse(WriteOutcome outcome, MasterView? view, string? detail = null)
    {
        bool isInLog = Evaluation is { Wrote: true };
        Answer(WriteReply.Failed(isInLog ? WriteOutcome.Unknown : outcome, view, detail));
        return Reply;
    }

    // The key of the idempotency record comes last, after that of its guard. A large command reads its keys on demand,
    // because a million keys would hold up the node's scheduler.
    private static List<string> KeysOf(CommandRequest request)
    {
        List<string> keys = request.IsLarge ? [] : request.ListKeys();
        if (request.IdempotencyToken?.Guard is { } guard)
        {
            keys.Add(SystemKeys.ShortIdempotencyRecord(guard.Key));
        }

        if (request.IdempotencyToken is { } token)
        {
            keys.Add(token.IsShortLived ? SystemKeys.ShortIdempotencyRecord(token.Key) : token.Key);
        }

        return keys;
    }

    private void Answer(WriteReply reply)
    {
        if (!_reply.TrySetResult(reply) || instruments is null)
        {
            return;
        }

        // Each transaction counts by itself, and the other commands of a request count once.
        PipelineResult[] results = reply.Result.Pipelines ?? [];
        int transactions = 0;
        for (int i = 0; i < results.Length; i++)
        {
            if (request.Pipelines[i] is [Transaction] && results[i].Results is [var own])
            {
                instruments.WriteAnswered((WriteOutcome)TransactionReply.OutcomeIn(own.Reply!)[0]);
                transactions++;
            }
        }

        if (transactions == 0 || transactions < results.Length)
        {
            instruments.WriteAnswered(reply.Outcome);
        }
    }
}

/// <summary>The outcome of evaluating a write.</summary>
/// <param name="Status">The outcome.</param>
/// <param name="Version">The last position of its batch. Zero for a refusal.</param>
/// <param name="Wrote">
/// True if the write added entries to the log. These entries may be committed even if the write is never acknowledged.
/// </param>
/// <param name="Detail">A text for the caller.</param>
/// <param name="IsReplay">Whether this is the stored outcome of an earlier request.</param>
/// <param name="Pipelines">The results, if it is acknowledged.</param>
internal sealed record WriteEvaluation(
    WriteOutcome Status,
    LogPosition Version = default,
    bool Wrote = false,
    string? Detail = null,
    bool IsReplay = false,
    PipelineResult[]? Pipelines = null
)
{
    /// <summary>True if a command needs a second attempt with higher limits.</summary>
    public bool IsOverLimit =>
        Array.Exists(Pipelines ?? [], static pipeline => pipeline.Results is [.., { IsOverLimit: true }]);

    /// <summary>True if a transaction has not run, because a watched key has changed.</summary>
    public bool IsAborted =>
        Array.Exists(Pipelines ?? [], static pipeline =>
            pipeline.Results.Any(static result => result.Status == CommandStatus.Aborted)
        );
}
