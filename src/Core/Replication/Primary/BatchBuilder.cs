using System.Collections.Immutable;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication.Idempotency;

namespace Diststore.Core.Replication.Primary;

/// <summary>Builds a batch: evaluates requests in order and assigns versions to their entries. Does no I/O.</summary>
/// <remarks>Each request sees the entries of those before it. It writes all of its entries or none.</remarks>
/// <param name="states">The state of the keys. The builder updates it.</param>
/// <param name="before">The end of the log.</param>
/// <param name="epoch">The epoch of the new entries.</param>
/// <param name="now">The primary's clock.</param>
/// <param name="limits">The limits that are reached.</param>
/// <param name="evaluator">Evaluates commands.</param>
internal sealed class BatchBuilder(
    Dictionary<string, KeyState> states,
    LogPosition before,
    long epoch,
    DateTimeOffset now,
    WriteLimits limits,
    ICommandEvaluator? evaluator = null
)
{
    private const string NumberType = "text/plain";

    private readonly ImmutableArray<Entry>.Builder _entries = ImmutableArray.CreateBuilder<Entry>();

    private long _commandBytes; // of loaded values, new entries and replies

    /// <summary>
    /// True if commands have filled the batch. The size of their results is not known before they are evaluated.
    /// </summary>
    public bool IsFull => _commandBytes >= Command.MaxBytes;

    /// <summary>The history of the log.</summary>
    public Guid History { get; init; }

    private LogPosition Last => _entries.Count > 0 ? _entries[^1].Version : before;

    /// <summary>Returns the batch, or <see langword="null"/> if no request wrote anything.</summary>
    public Batch? ToBatch() => _entries.Count == 0 ? null : new Batch(before, _entries.DrainToImmutable(), now);

    /// <summary>Evaluates a request and adds its entries to the batch.</summary>
    public WriteEvaluation Evaluate(WaitingWrite waiting)
    {
        Transaction request = waiting.Transaction;
        if (waiting.Expired is { } version)
        {
            return Expire(request.Operations[0].Key, version);
        }

        if (request.IdempotencyToken is { } token)
        {
            if (FindRecord(waiting, token) is { } record)
            {
                return Replay(request, token, record);
            }

            if (MayHaveLostRecord(token))
            {
                return new WriteEvaluation(WriteOutcome.Outdated);
            }
        }

        // Write tombstones for expired keys now. A later primary with a slower clock would otherwise see them as live.
        foreach (string key in waiting.Keys)
        {
            if (states[key].Live?.HasExpired(now) == true)
            {
                AddTombstone(key);
            }
        }

        if (request.Commands is null)
        {
            return WriteOrRefuse(request, waiting.RecordKey);
        }

        if (evaluator is null)
        {
            // A run carries one condition that never holds, for nodes that cannot evaluate commands.
            return new WriteEvaluation(WriteOutcome.ConditionFailed, Failed: [0]);
        }

        if (RefusalIfRecordsAreFull(request) is { } refusal)
        {
            return refusal;
        }

        return RunCommands(request, waiting.RecordKey);
    }

    // Returns the idempotency record of an earlier attempt, unless it has expired.
    private byte[]? FindRecord(WaitingWrite waiting, IdempotencyToken token)
    {
        KeyState record = states[waiting.RecordKey!];
        if (record.Live is not { } head || head.Version.Sequence <= limits.Of(token).ExpiredThrough)
        {
            return null;
        }

        return record.Value;
    }

    // Returns the stored outcome of an earlier attempt.
    private WriteEvaluation Replay(Transaction request, IdempotencyToken token, byte[] record)
    {
        if (request.Commands is null)
        {
            return IdempotencyRecord.Replay(record, token.Fingerprint);
        }

        if (IdempotencyRecord.RepliesOf(record) is not { } replies)
        {
            return new WriteEvaluation(WriteOutcome.IdempotencyKeyReused);
        }

        WriteEvaluation evaluation = OutcomeOfRun(request.Commands, replies, wrote: false);
        return evaluation with { IsReplay = true };
    }

    // A paused process can deliver a request after its record has expired. The request must not be done twice then.
    private bool MayHaveLostRecord(IdempotencyToken token) =>
        token.Position is not { } position
        || position.History != History
        || position.Sequence < limits.Of(token).ExpiredThrough;

    private WriteEvaluation WriteOrRefuse(Transaction request, string? recordKey)
    {
        WriteEvaluation? evaluation = FindRefusal(request);
        evaluation ??= Write(request);

        // A repeated request gets a record even if it changes nothing. Otherwise its first attempt could arrive later,
        // and succeed.
        bool needsRecord = evaluation.Wrote || request.IsRepeat;
        if (request.IdempotencyToken is not { } token || !needsRecord)
        {
            return evaluation;
        }

        // FindRefusal has checked this limit, unless it refused the request for another reason first.
        if (RefusalIfRecordsAreFull(request) is { } refusal)
        {
            return refusal;
        }

        Add(recordKey!, IdempotencyRecord.Of(evaluation, token.Fingerprint, token.IsShortLived));
        return evaluation with { Wrote = true };
    }

    // Evaluates the first command, and further ones until the batch is full. Each key gets one entry, however often it
    // has changed.
    private WriteEvaluation RunCommands(Transaction request, string? recordKey)
    {
        var keys = new KeySpace(states, now, request.MaxBytes, limits.IsNearlyFull);
        var replies = new List<byte[]?>(request.Commands!.Length);
        foreach (Command command in request.Commands)
        {
            bool isFirst = replies.Count == 0;
            bool isBatchFull = _commandBytes + keys.UsedBytes >= Command.MaxBytes;
            if (!isFirst && (isBatchFull || !keys.HasValuesFor(command)))
            {
                break;
            }

            keys.BeginCommand();
            byte[] reply = evaluator!.Evaluate(command, keys);
            replies.Add(reply);
            _commandBytes += reply.Length;
        }

        _commandBytes += keys.UsedBytes;
        foreach ((string key, KeyState state) in keys.Changes)
        {
            Add(key, state.Value, state.Head!.ContentType, state.Head.ExpiresAt);
        }

        bool wrote = keys.Changes.Count > 0 || request.IsRepeat;
        WriteEvaluation evaluation = OutcomeOfRun(request.Commands, [.. replies], wrote);
        if (wrote && recordKey is not null)
        {
            bool keepsReplies = !limits.ShortIdempotency.IsHalfFull;
            Add(recordKey, IdempotencyRecord.OfRun(evaluation.Run!.Replies, keepsReplies));
        }

        return evaluation;
    }

    private WriteEvaluation OutcomeOfRun(Command[] commands, byte[]?[] replies, bool wrote)
    {
        IEnumerable<string> keys = commands.Take(replies.Length).SelectMany(static command => command.AllKeys);
        KeyVersion[] versions =
        [
            .. keys.Select(key => new KeyVersion(key, states[key].Head?.Version ?? LogPosition.Zero)),
        ];
        return new WriteEvaluation(WriteOutcome.Done, Last, wrote, Run: new RunResult(replies, versions));
    }

    private WriteEvaluation Expire(string key, LogPosition version)
    {
        if (states[key].Head is { } head && head.Version == version && head.HasExpired(now))
        {
            LogPosition tombstone = AddTombstone(key);
            return new WriteEvaluation(WriteOutcome.Deleted, tombstone, Wrote: true);
        }

        return new WriteEvaluation(WriteOutcome.NotFound);
    }

    // Returns the reason to refuse the request, or null.
    private WriteEvaluation? FindRefusal(Transaction request)
    {
        if (FailedConditions(request) is { } failed)
        {
            return new WriteEvaluation(WriteOutcome.ConditionFailed, Failed: failed);
        }

        bool storesMore = false;
        for (int i = 0; i < request.Operations.Length; i++)
        {
            Write operation = request.Operations[i];
            if (GetProblem(operation) is { } problem)
            {
                if (request.IsSingleKey)
                {
                    WriteOutcome outcome =
                        operation.Kind == WriteKind.Add ? WriteOutcome.Conflict : WriteOutcome.NotFound;
                    return new WriteEvaluation(outcome, Detail: problem);
                }

                return new WriteEvaluation(
                    WriteOutcome.Conflict,
                    Detail: $"operation {i} ('{operation.Key}'): {problem}"
                );
            }

            storesMore |= CountsAgainstQuota(operation);
        }

        long bytes = BatchPlanner.ValueBytes(request, states);
        if (bytes > request.MaxBytes)
        {
            string detail = $"its values come to {bytes} bytes, more than the limit of {request.MaxBytes}";
            return new WriteEvaluation(WriteOutcome.TooLarge, Detail: detail);
        }

        if (limits.IsFull && storesMore)
        {
            return new WriteEvaluation(WriteOutcome.OverQuota, Detail: RefusalText.QuotaReached);
        }

        return RefusalIfRecordsAreFull(request);
    }

    private static bool CountsAgainstQuota(Write operation)
    {
        bool isPut = operation.Kind == WriteKind.PutOrDelete && operation.Value is not null;
        bool storesValue = isPut || operation.Kind == WriteKind.Add;
        return storesValue && !InternalKeys.IsInternal(operation.Key);
    }

    private WriteEvaluation? RefusalIfRecordsAreFull(Transaction request) =>
        request.IdempotencyToken is { } token && limits.Of(token).IsFull
            ? new WriteEvaluation(WriteOutcome.Busy, Detail: RefusalText.IdempotencyFull)
            : null;

    // Returns the indexes of the request's conditions that fail, or null if all hold. The condition of an operation
    // has no index, so the result is empty if only such a condition fails.
    private int[]? FailedConditions(Transaction request)
    {
        List<int>? failed = null;
        for (int i = 0; i < request.Conditions.Length; i++)
        {
            if (!Holds(request.Conditions[i]))
            {
                failed ??= [];
                failed.Add(i);
            }
        }

        foreach (Write operation in request.Operations)
        {
            if (operation.Condition is { } condition && !Holds(operation.Key, condition))
            {
                failed ??= [];
            }
        }

        return failed?.ToArray();
    }

    private bool Holds(KeyCondition condition)
    {
        if (condition.Value is not { } expected)
        {
            return Holds(condition.Key, condition.Condition);
        }

        // BatchPlanner loads the stored value only if it has the expected length. A value that is not loaded differs.
        return states[condition.Key].Value is { } current && current.AsSpan().SequenceEqual(expected);
    }

    private bool Holds(string key, Condition condition) => condition.Holds(states[key].Live?.Version);

    // Returns why an operation is impossible, as a text for the caller, or null.
    private string? GetProblem(Write operation) =>
        operation.Kind switch
        {
            WriteKind.Touch when states[operation.Key].Live is null => "there is no such key",
            WriteKind.Add => IntegerValue.TryAdd(states[operation.Key], operation.Increment, out _),
            _ => null,
        };

    private WriteEvaluation Write(Transaction request)
    {
        int first = _entries.Count;
        var results = new OperationResult[request.Operations.Length];
        for (int i = 0; i < results.Length; i++)
        {
            results[i] = Apply(request.Operations[i]);
        }

        bool wrote = _entries.Count > first;
        if (!request.IsSingleKey)
        {
            return new WriteEvaluation(WriteOutcome.Done, Last, wrote, results);
        }

        // Outcome and version describe a single write completely, unless it returns a number.
        OperationResult result = results[0];
        LogPosition version = wrote ? Last : default;
        return new WriteEvaluation(result.Outcome, version, wrote, Results: result.Number is null ? null : results);
    }

    private OperationResult Apply(Write operation)
    {
        KeyState state = states[operation.Key];
        EntryHead? live = state.Live;
        WriteOutcome outcome = live is null ? WriteOutcome.Created : WriteOutcome.Replaced;
        LogPosition version;
        switch (operation.Kind)
        {
            case WriteKind.Touch:
                version = Add(operation.Key, state.Value, live!.ContentType, operation.ExpiryFrom(now));
                return new OperationResult(outcome, version);
            case WriteKind.Add:
                _ = IntegerValue.TryAdd(state, operation.Increment, out long number); // GetProblem has checked it
                string? contentType = live is null ? NumberType : live.ContentType;
                DateTimeOffset? expiresAt = live is null ? operation.ExpiryFrom(now) : live.ExpiresAt;
                version = Add(operation.Key, IntegerValue.Format(number), contentType, expiresAt);
                return new OperationResult(outcome, version, number);
            case WriteKind.PutOrDelete when operation.Value is not null:
                version = Add(operation.Key, operation.Value, operation.ContentType, operation.ExpiryFrom(now));
                return new OperationResult(outcome, version);
            default: // a delete
                if (live is null)
                {
                    return new OperationResult(WriteOutcome.NotFound, Version: default);
                }

                version = AddTombstone(operation.Key);
                return new OperationResult(WriteOutcome.Deleted, version);
        }
    }

    private LogPosition AddTombstone(string key) => Add(key, value: null);

    // Adds an entry to the batch, and returns its version.
    private LogPosition Add(string key, byte[]? value, string? contentType = null, DateTimeOffset? expiresAt = null)
    {
        var version = new LogPosition(epoch, before.Sequence + _entries.Count + 1);
        var entry = new Entry(key, value, contentType, version, expiresAt);
        _entries.Add(entry);
        states[key] = KeyState.Of(entry);
        return entry.Version;
    }
}

/// <summary>Limits that keep the primary from storing more.</summary>
/// <param name="IsFull">The stored data has reached its quota.</param>
/// <param name="Idempotency">The limits of idempotency records.</param>
/// <param name="ShortIdempotency">The limits of short-lived idempotency records.</param>
/// <param name="IsNearlyFull">The stored data has reached 90 % of its quota.</param>
internal readonly record struct WriteLimits(
    bool IsFull,
    IdempotencyLimits Idempotency,
    IdempotencyLimits ShortIdempotency,
    bool IsNearlyFull = false
)
{
    public IdempotencyLimits Of(IdempotencyToken token) => token.IsShortLived ? ShortIdempotency : Idempotency;
}

/// <summary>The state of a range of idempotency records.</summary>
/// <param name="IsFull">The records have reached their limit.</param>
/// <param name="ExpiredThrough">Records through this sequence have expired.</param>
/// <param name="IsHalfFull">The records have reached half of their limit.</param>
internal readonly record struct IdempotencyLimits(bool IsFull, long ExpiredThrough, bool IsHalfFull = false);
