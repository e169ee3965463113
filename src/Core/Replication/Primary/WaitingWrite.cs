using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Replication.Primary;

/// <summary>A write that waits at the primary, with its one reply.</summary>
/// <param name="transaction">The write.</param>
/// <param name="instruments">Counts the reply.</param>
/// <param name="expired">
/// Set only for a delete by the expiry sweep: the version of the expired entry. The key is deleted only if it still has
/// that version.
/// </param>
internal sealed class WaitingWrite(Transaction transaction, NodeInstruments instruments, LogPosition? expired = null)
{
    // RunContinuationsAsynchronously is not needed, because each continuation is queued to its scheduler anyway.
    private readonly TaskCompletionSource<WriteReply> _reply = new();

    public Transaction Transaction => transaction;

    /// <summary>
    /// The version of the expired entry that this write deletes; <see langword="null"/> unless the write comes from the
    /// expiry sweep.
    /// </summary>
    public LogPosition? ExpiredVersion => expired;

    public Task<WriteReply> Reply => _reply.Task;

    /// <summary>The trace that the write belongs to; <see langword="null"/> if it is not recorded.</summary>
    public WriteTrace? Trace { get; init; }

    /// <summary>The timestamp at which the sender's write arrived; null for a write of the primary itself.</summary>
    public long? ArrivedAt { get; init; }

    /// <summary>Cancelled when the deadline of the write has passed, or its client has gone.</summary>
    public CancellationToken Cancellation { get; init; }

    /// <summary>The outcome, which is sent once the batch is committed. Set once.</summary>
    public WriteEvaluation? Evaluation { get; set; }

    /// <summary>The size of the write, which counts against the limits of <see cref="WriteQueue"/>.</summary>
    public int SizeBytes { get; } = transaction.SizeBytes;

    /// <summary>
    /// The key of the internal row that holds its idempotency record; <see langword="null"/> if it has none.
    /// </summary>
    public string? RecordKey { get; } = RecordKeyOf(transaction.IdempotencyToken);

    /// <summary>The number of keys that its evaluation reads.</summary>
    public int KeyCount { get; } = transaction.KeyCount;

    /// <summary>The keys that its evaluation reads.</summary>
    public IEnumerable<string> Keys
    {
        get
        {
            foreach (Write operation in transaction.Operations)
            {
                yield return operation.Key;
            }

            // The only condition of a run never holds. It exists so that a node that cannot evaluate commands refuses
            // the run. So the key of that condition need not be read.
            if (transaction.Commands is null)
            {
                foreach (KeyCondition condition in transaction.Conditions)
                {
                    yield return condition.Key;
                }
            }

            foreach (Command command in transaction.Commands ?? [])
            {
                foreach (string key in command.AllKeys)
                {
                    yield return key;
                }
            }

            if (RecordKey is not null)
            {
                yield return RecordKey;
            }
        }
    }

    /// <summary>Replies with the evaluated outcome, unless a reply was sent.</summary>
    public void AnswerAsEvaluated(MasterView? view, CommittedPosition committed)
    {
        WriteEvaluation evaluation = Evaluation!;
        Answer(
            new WriteReply(
                evaluation.Status,
                evaluation.IsAcknowledged ? evaluation.Version : default,
                view,
                evaluation.Detail,
                evaluation.Results,
                evaluation.Failed,
                evaluation.IsReplay,
                evaluation.Run,
                committed
            )
        );
    }

    /// <summary>
    /// Replies with <paramref name="outcome"/>, unless a reply was sent. If the write is in the log already, it may
    /// still be committed, so the reply is <see cref="WriteOutcome.Unknown"/> instead.
    /// </summary>
    public Task<WriteReply> Refuse(WriteOutcome outcome, MasterView? view, string? detail = null)
    {
        bool isInLog = Evaluation is { Wrote: true };
        Answer(new WriteReply(isInLog ? WriteOutcome.Unknown : outcome, Version: default, view, detail));
        return Reply;
    }

    private static string? RecordKeyOf(IdempotencyToken? token)
    {
        if (token is null)
        {
            return null;
        }

        return token.IsShortLived ? InternalKeys.ShortIdempotencyRecord(token.Key) : token.Key;
    }

    private void Answer(WriteReply reply)
    {
        if (!_reply.TrySetResult(reply))
        {
            return;
        }

        if (expired is null)
        {
            instruments.WriteAnswered(reply.Status);
        }
        else if (reply.Status == WriteOutcome.Deleted)
        {
            instruments.EntryExpired();
        }
    }
}

/// <summary>The outcome of evaluating a write.</summary>
/// <param name="Status">The outcome.</param>
/// <param name="Version">
/// The last version that it wrote, or the end of the log for a transaction without changes.
/// </param>
/// <param name="Wrote">
/// True if it added entries to the log. It may then be committed even if it is never acknowledged.
/// </param>
/// <param name="Results">The outcome of each operation; null for a single write that returns no number.</param>
/// <param name="Failed">The indexes of the conditions that do not hold.</param>
/// <param name="Detail">A text for the caller.</param>
/// <param name="IsReplay">Whether this is the stored outcome of an earlier request.</param>
/// <param name="Run">The result of a run of commands.</param>
internal sealed record WriteEvaluation(
    WriteOutcome Status,
    LogPosition Version = default,
    bool Wrote = false,
    OperationResult[]? Results = null,
    int[]? Failed = null,
    string? Detail = null,
    bool IsReplay = false,
    RunResult? Run = null
)
{
    /// <summary>True if the outcome is a success, which the primary acknowledges once the batch is committed.</summary>
    public bool IsAcknowledged =>
        Status is WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted or WriteOutcome.Done;
}
