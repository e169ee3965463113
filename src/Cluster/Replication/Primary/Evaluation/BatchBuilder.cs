using System.Collections.Immutable;
using Diststore.Cluster.Replication.Idempotency;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>
/// Builds a batch: evaluates requests in order on one <see cref="KeySpace"/>, assigns versions to their entries, and
/// adds their idempotency records. One thread at a time.
/// </summary>
/// <param name="keys">The key space that the requests read and change.</param>
/// <param name="logEnd">The last position of the log before this batch.</param>
/// <param name="usage">
/// Says which limits of the store are reached, and how far idempotency records have expired.
/// </param>
internal sealed class BatchBuilder(KeySpace keys, LogPosition logEnd, StoreUsage usage)
{
    private readonly ImmutableArray<LoggedEntry>.Builder _entries = ImmutableArray.CreateBuilder<LoggedEntry>();

    // By B+tree id: the number of tree references that this batch adds, less those that it replaces. A rename does
    // both.
    private readonly Dictionary<string, int> _referenceChanges = [];

    public KeySpace Keys => keys;

    /// <summary>The changes of the keys that have a history, in order, for the <see cref="HistoryRecorder"/>.</summary>
    public List<Replacement> Replacements { get; } = [];

    public bool IsEmpty => _entries.Count == 0;

    /// <summary>The size of the entries so far.</summary>
    public long Bytes => _entries.Sum(static entry => (long)entry.SizeBytes);

    /// <summary>The position of the batch's last entry so far, or the end of the log.</summary>
    public LogPosition LastPosition => _entries.Count > 0 ? _entries[^1].Version : logEnd;

    /// <summary>Returns the batch, or <see langword="null"/> if no request wrote anything.</summary>
    public Batch? ToBatch()
    {
        keys.NewTrees.ForEach(tree => CountReference(tree, change: -1));

        // A tree without a reference can have any number of pages, so a task deletes them in steps.
        foreach ((string tree, int change) in _referenceChanges)
        {
            if (change < 0)
            {
                AddSystemKey(SystemKeys.OfTask(TaskKind.DropTree, tree), value: [], keys.Now);
            }
        }

        return IsEmpty ? null : new Batch(logEnd, _entries.DrainToImmutable(), keys.Now, CollectMessages());
    }

    /// <summary>
    /// Evaluates each request until the batch is full, and sets its
    /// <see cref="WaitingWrite.Evaluation"/>. Only a transaction gets its versions at once. So a key gets one entry,
    /// however many other commands change it.
    /// </summary>
    public void Evaluate(List<WaitingWrite> writes, PipelineEvaluator evaluator)
    {
        foreach (WaitingWrite write in writes)
        {
            write.Evaluation = ReplayIfRepeated(write)
                ?? RefusalIfRecordsAreFull(write.Request)
                ?? Execute(write, evaluator);
            if (evaluator.IsFull)
            {
                break;
            }
        }

        AssignVersions();
        foreach (WaitingWrite write in writes)
        {
            if (write.Evaluation?.Pipelines is { } pipelines)
            {
                write.Evaluation = write.Evaluation with
                {
                    Version = LastPosition,
                    Pipelines = evaluator.WithVersions(write.Request, pipelines),
                };
            }
        }
    }

    /// <summary>Adds the changes of the key space to the batch.</summary>
    public void AssignVersions() => keys.TakeChanges(Add);

    public void AddSystemKey(string key, byte[] value, DateTimeOffset? dueAt = null) =>
        Add(new Entry(key, value, Format: default, Version: default, dueAt), writer: null);

    private Message[] CollectMessages()
    {
        bool hasTooManyEvents = Message.SizeOf(keys.Events) > MessageBacklog.MaxEventBytes;
        return hasTooManyEvents ? [Message.LostEvents, .. keys.Messages] : [.. keys.Events, .. keys.Messages];
    }

    private WriteEvaluation Execute(WaitingWrite write, PipelineEvaluator evaluator)
    {
        CommandRequest request = write.Request;

        // The sender has received the results of these earlier requests, so their records are emptied. If a record were
        // deleted instead, a late duplicate of its request would be evaluated again.
        foreach (string key in request.Confirmed ?? [])
        {
            AddSystemKey(SystemKeys.ShortIdempotencyRecord(key), IdempotencyRecord.OfPipelines([]));
        }

        int writesBefore = keys.WriteCount;
        PipelineResult[] pipelines =
            request.IdempotencyToken?.Attempt == Attempt.Fence ? [] : evaluator.Evaluate(request, this);

        // A repeated request needs a record even if it wrote nothing, so that an earlier attempt cannot run later. So
        // does a slow one: its answer may come too late, and its sender would begin it anew each time. But a
        // transaction that must wait will come again with its client's key.
        byte[]? fingerprint = request.IdempotencyToken?.Fingerprint;
        bool mustWait = fingerprint is not null && pipelines is [{ Results: [] }];
        bool isSlow = write.RecordKey is not null && evaluator.HasTakenLong;
        bool needsRecord = keys.WriteCount > writesBefore || ((request.IsRepeat || isSlow) && !mustWait);
        if (needsRecord && write.RecordKey is { } recordKey)
        {
            AddSystemKey(recordKey, IdempotencyRecord.Of(request.IdempotencyToken!, pipelines));
        }

        return new WriteEvaluation(WriteOutcome.Done, Wrote: needsRecord, Pipelines: pipelines);
    }

    // Returns the outcome of an earlier attempt, or a refusal if that outcome may be forgotten or the sender has fenced
    // this attempt. Otherwise returns null.
    private WriteEvaluation? ReplayIfRepeated(WaitingWrite write)
    {
        if (write.Request.IdempotencyToken is not { } token)
        {
            return null;
        }

        KeyState record = keys.StateOf(write.RecordKey!);
        if (record.Value is null || record.Header!.Version.Sequence <= usage.Of(token).ExpiredThrough)
        {
            if (MayHaveLostRecord(token))
            {
                return new WriteEvaluation(WriteOutcome.PositionExpired);
            }

            bool isFenced =
                token.Guard is { } guard && (MayHaveLostRecord(guard) || keys.StateOf(write.Keys[^2]).Live is not null);
            return isFenced ? new WriteEvaluation(WriteOutcome.Unavailable, Detail: RefusalText.Abandoned) : null;
        }

        WriteEvaluation replay = IdempotencyRecord.Replay(record.Value, token.Fingerprint);

        // The keys of a large command were not read ahead, so their versions are unknown.
        return write.IsLarge && replay.Pipelines is { } pipelines
            ? replay with
            {
                Pipelines = Array.ConvertAll(pipelines, static one => one with { HasManyKeys = true }),
            }
            : replay;
    }

    // The position is from before the first attempt, so a record of the token would have a higher sequence. Such a
    // record may have expired in three cases: the position is missing, the position is on another timeline, or records
    // with a higher sequence have expired.
    private bool MayHaveLostRecord(IdempotencyToken token) =>
        token.Position is not { } position
        || position.Timeline != keys.Timeline
        || position.Sequence < usage.Of(token).ExpiredThrough;

    private WriteEvaluation? RefusalIfRecordsAreFull(CommandRequest request)
    {
        // The fence of such a request may exceed the limit, because the next writes of its clients wait for it.
        if (request.IsRecordOptional)
        {
            bool isRefused = usage.AreShortRecordsScarce && request.IdempotencyToken?.Attempt == Attempt.First;
            return isRefused ? new WriteEvaluation(WriteOutcome.RecordsScarce) : null;
        }

        return request.IdempotencyToken is { } token && usage.Of(token).IsFull
            ? new WriteEvaluation(WriteOutcome.Busy, Detail: RefusalText.IdempotencyFull)
            : null;
    }

    private void Add(Entry change, string? writer)
    {
        Entry entry = change with { Version = new LogPosition(keys.FirstPosition.Epoch, LastPosition.Sequence + 1) };
        KeyState former = keys.Stored.GetValueOrDefault(entry.Key);
        _entries.Add(LoggedEntry.Replacing(former, entry));
        if (keys.HistoryKeys.Contains(entry.Key) && !SystemKeys.IsSystem(entry.Key))
        {
            Replacements.Add(new Replacement(entry, former, writer));
        }

        CountReference(former.Live?.Format.Tree, change: -1);
        CountReference(entry.Format.Tree, change: 1);
        keys.Stored[entry.Key] = KeyState.Of(entry);
    }

    private void CountReference(string? tree, int change)
    {
        if (tree is not null)
        {
            _referenceChanges[tree] = _referenceChanges.GetValueOrDefault(tree) + change;
        }
    }
}

/// <summary>Says which limits of the store are reached, and how far idempotency records have expired.</summary>
/// <param name="GrowthRefusal">The limit that keeps the stored data from growing, if any.</param>
/// <param name="Idempotency">The state of the normal idempotency records.</param>
/// <param name="ShortIdempotency">The state of the short-lived idempotency records.</param>
/// <param name="AreShortRecordsScarce">True if those have used three quarters of their limit.</param>
internal readonly record struct StoreUsage(
    WriteRefusal GrowthRefusal,
    IdempotencyUsage Idempotency,
    IdempotencyUsage ShortIdempotency,
    bool AreShortRecordsScarce = false
)
{
    /// <summary>Returns the state of the normal or the short-lived records, whichever the request uses.</summary>
    public IdempotencyUsage Of(IdempotencyToken token) => token.IsShortLived ? ShortIdempotency : Idempotency;
}

/// <summary>The state of one kind of idempotency records: the normal or the short-lived ones.</summary>
/// <param name="IsFull">The records have reached their limit.</param>
/// <param name="ExpiredThrough">Records through this sequence have expired.</param>
internal readonly record struct IdempotencyUsage(bool IsFull, long ExpiredThrough);
