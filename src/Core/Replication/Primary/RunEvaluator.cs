using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Replication.Idempotency;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Evaluates the runs of Redis commands of one batch. All runs share one <see cref="KeySpace"/>, and versions are
/// assigned last. So a key gets one entry, however many clients change it. One thread at a time.
/// </summary>
/// <param name="builder">The batch, which already has the entries of all other writes.</param>
/// <param name="keys">The entries.</param>
/// <param name="evaluator">Evaluates each command.</param>
/// <param name="usage">Says which limits of the store are reached.</param>
/// <param name="time">The clock if the batch has heavy commands; otherwise null.</param>
internal sealed class RunEvaluator(
    BatchBuilder builder,
    KeySpace keys,
    ICommandEvaluator evaluator,
    StoreUsage usage,
    TimeProvider? time
)
{
    // No command begins later, because all writes of the batch wait for it.
    private static readonly TimeSpan MaxBatchTime = TimeSpan.FromMilliseconds(10);

    private readonly List<AnsweredRun> _answered = [];
    private long _beganAt;
    private long _replyBytes;

    private bool IsBatchFull =>
        keys.UsedBytes + _replyBytes >= Command.MaxBytes || time?.GetElapsedTime(_beganAt) >= MaxBatchTime;

    /// <summary>
    /// Evaluates the first command, and further ones until the batch is full. Adds the entries to the batch, and sets
    /// <see cref="WaitingWrite.Evaluation"/> of each run that was reached.
    /// </summary>
    public void Evaluate(List<WaitingWrite> runs)
    {
        _beganAt = time?.GetTimestamp() ?? 0;
        foreach (WaitingWrite run in runs)
        {
            ReplayOrRun(run);
            if (IsBatchFull)
            {
                break;
            }
        }

        foreach (string treeId in keys.NewTrees)
        {
            builder.AddTree(treeId);
        }

        foreach (Entry entry in keys.Changes)
        {
            builder.AddEntry(entry.Key, entry.Value, entry.ContentType, entry.ExpiresAt);
        }

        _answered.ForEach(SetEvaluation);
    }

    private void ReplayOrRun(WaitingWrite run)
    {
        Transaction request = run.Transaction;
        if (builder.FindRecord(run) is { } record)
        {
            Replay(run, record);
        }
        else if (builder.MayHaveLostRecord(request))
        {
            run.Evaluation = new WriteEvaluation(WriteOutcome.Outdated);
        }
        else if (builder.RefusalIfRecordsAreFull(request) is { } refusal)
        {
            run.Evaluation = refusal;
        }
        else
        {
            Run(run);
        }
    }

    private void Replay(WaitingWrite run, byte[] record)
    {
        if (IdempotencyRecord.RepliesOf(record) is not { } replies)
        {
            run.Evaluation = new WriteEvaluation(WriteOutcome.IdempotencyKeyReused);
            return;
        }

        // A request that only settles an earlier one has fewer commands than the record has replies.
        int count = Math.Min(replies.Length, run.Transaction.Commands!.Length);
        _answered.Add(new AnsweredRun(run, replies[..count], Wrote: false, IsReplay: true));
    }

    private void Run(WaitingWrite run)
    {
        Transaction request = run.Transaction;
        keys.MaxValueBytes = request.MaxBytes;
        keys.ChangedKeys = request.HasScript ? new HashSet<string>() : null;

        // Expired keys get their tombstones now, so the version that WATCH learns does not change by itself.
        run.Keys.ForEach(key => keys.Find(key));

        int writesBefore = keys.WriteCount;
        var replies = new List<RunReply>(request.Commands!.Length);
        List<TimeSpan>? times = time is null ? null : new(replies.Capacity);
        foreach (Command command in request.IsWithdrawn ? [] : request.Commands)
        {
            keys.BeginCommand();
            byte[] reply = evaluator.Evaluate(command, keys);
            replies.Add(new RunReply(reply, keys.HasRemovedElements));
            times?.Add(keys.Clock.Read());
            _replyBytes += reply.Length;
            if (IsBatchFull)
            {
                break;
            }
        }

        // A repeated run needs an idempotency record even if it changes no key. Otherwise the delayed first attempt of
        // the run could still be executed. The record is a log entry too, so such a run counts as having written.
        bool needsRecord = keys.WriteCount > writesBefore || request.IsRepeat;
        if (needsRecord && run.RecordKey is { } recordKey)
        {
            // Once the short-lived records fill half of their limit, new records omit most replies to save room. Such a
            // record still prevents a second execution.
            bool savesRoom = usage.ShortIdempotency.IsHalfFull;
            builder.AddEntry(recordKey, IdempotencyRecord.OfRuns(replies, request.RunLengths, savesRoom));
        }

        keys.ChangedKeys?.ExceptWith(run.Keys);
        byte[]?[] replyBytes = [.. replies.Select(static reply => reply.Bytes)];
        _answered.Add(new AnsweredRun(run, replyBytes, needsRecord, IsReplay: false, keys.ChangedKeys, times));
    }

    // Each key has its version at the end of the batch. WATCH is the last command of its run, so it takes effect then.
    private void SetEvaluation(AnsweredRun answered)
    {
        ReadOnlySpan<Command> commands = answered.Run.Transaction.Commands.AsSpan(0, answered.Replies.Length);
        KeyVersion[] versions = [.. answered.Run.Keys.Take(Command.CountKeys(commands)).Select(VersionOf)];
        KeyVersion[]? otherChanges = answered.OtherChanges?.Select(VersionOf).ToArray();
        answered.Run.Evaluation = new WriteEvaluation(
            WriteOutcome.Done,
            builder.LastPosition,
            answered.Wrote,
            IsReplay: answered.IsReplay,
            Run: new RunResult(answered.Replies, versions, otherChanges, answered.Times?.ToArray())
        );
    }

    private KeyVersion VersionOf(string key) => new(key, builder.VersionOf(key));

    // A run that has its replies, but not yet the versions of its keys.
    private sealed record AnsweredRun(
        WaitingWrite Run,
        byte[]?[] Replies,
        bool Wrote,
        bool IsReplay,
        HashSet<string>? OtherChanges = null,
        List<TimeSpan>? Times = null
    );
}
