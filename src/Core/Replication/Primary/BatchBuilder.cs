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
    /// Whether commands have filled the batch. The size of their results is not known before they are evaluated.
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

        if (
            request.IdempotencyToken is { } token
            && states[waiting.RecordKey!] is { Value: { } record, Live: { } head }
            && head.Version.Sequence > limits.Of(token).ExpiredThrough
        )
        {
            return request.Commands is null ? IdempotencyRecord.Replay(record, token.Fingerprint)
                : IdempotencyRecord.RepliesOf(record) is { } replies
                    ? Done(request.Commands, replies, wrote: false) with
                    {
                        IsReplay = true,
                    }
                : new WriteEvaluation(WriteOutcome.IdempotencyKeyReused);
        }

        if (request.IdempotencyToken is { } unrecorded && MayHaveLostRecord(unrecorded))
        {
            return new WriteEvaluation(WriteOutcome.Outdated);
        }

        // Write tombstones for expired keys now. A later primary with a slower clock would otherwise see them as live.
        foreach (string key in waiting.Keys)
        {
            if (states[key].Live?.HasExpired(now) == true)
            {
                Add(key, null, null, null);
            }
        }

        if (request.Commands is null)
        {
            return WriteOrRefuse(request, waiting.RecordKey);
        }

        return evaluator is null
            ? new WriteEvaluation(WriteOutcome.ConditionFailed, Failed: [0])
            : RecordRefusal(request) ?? Run(request, waiting.RecordKey);
    }

    // A paused process can deliver a request at any later time. Without this check it would be done a second time.
    private bool MayHaveLostRecord(IdempotencyToken token) =>
        token.Position is not { } position
        || position.History != History
        || position.Sequence < limits.Of(token).ExpiredThrough;

    // A repeat is recorded even if it changes nothing. Otherwise its first attempt could arrive later, and succeed.
    private WriteEvaluation WriteOrRefuse(Transaction request, string? recordKey)
    {
        WriteEvaluation evaluation = Refusal(request) ?? Write(request);
        if (request.IdempotencyToken is not { } token || !(evaluation.Wrote || request.IsRepeat))
        {
            return evaluation;
        }

        if (RecordRefusal(request) is { } full)
        {
            return full; // only a refused repeat gets here
        }

        Add(recordKey!, IdempotencyRecord.Of(evaluation, token.Fingerprint, token.IsShortLived), null, null);
        return evaluation with { Wrote = true };
    }

    // Evaluates the first command, and further ones until the batch is full. Each key gets one entry, however often it
    // has changed.
    private WriteEvaluation Run(Transaction request, string? recordKey)
    {
        var keys = new KeySpace(states, now, request.MaxBytes, limits.IsNearlyFull);
        var replies = new List<byte[]?>(request.Commands!.Length);
        foreach (Command command in request.Commands)
        {
            if (
                replies.Count > 0
                && (_commandBytes + keys.UsedBytes >= Command.MaxBytes || !keys.HasValuesFor(command))
            )
            {
                break;
            }

            keys.Begin();
            byte[] reply = evaluator!.Evaluate(command, keys);
            replies.Add(reply);
            _commandBytes += reply.Length;
        }

        _commandBytes += keys.UsedBytes;
        foreach ((string key, KeyState state) in keys.Changes)
        {
            Add(key, state.Value, state.Head!.ContentType, state.Head.ExpiresAt);
        }

        WriteEvaluation evaluation = Done(
            request.Commands,
            [.. replies],
            wrote: keys.Changes.Count > 0 || request.IsRepeat
        );
        if (evaluation.Wrote && recordKey is not null)
        {
            Add(
                recordKey,
                IdempotencyRecord.OfRun(evaluation.Run!.Replies, keepsReplies: !limits.ShortIdempotency.IsHalfFull),
                null,
                null
            );
        }

        return evaluation;
    }

    private WriteEvaluation Done(Command[] commands, byte[]?[] replies, bool wrote)
    {
        IEnumerable<string> keys = commands.Take(replies.Length).SelectMany(static command => command.AllKeys);
        KeyVersion[] versions =
        [
            .. keys.Select(key => new KeyVersion(key, states[key].Head?.Version ?? LogPosition.Zero)),
        ];
        return new WriteEvaluation(WriteOutcome.Done, Last, wrote, Run: new RunResult(replies, versions));
    }

    private WriteEvaluation Expire(string key, LogPosition version) =>
        states[key].Head is { } head && head.Version == version && head.HasExpired(now)
            ? new WriteEvaluation(WriteOutcome.Deleted, Add(key, null, null, null), Wrote: true)
            : new WriteEvaluation(WriteOutcome.NotFound);

    // Returns the reason to refuse the request, or null.
    private WriteEvaluation? Refusal(Transaction request)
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
                return !request.IsSingleKey
                    ? new WriteEvaluation(
                        WriteOutcome.Conflict,
                        Detail: $"operation {i} ('{operation.Key}'): {problem}"
                    )
                    : new WriteEvaluation(
                        operation.Kind == WriteKind.Add ? WriteOutcome.Conflict : WriteOutcome.NotFound,
                        Detail: problem
                    );
            }

            storesMore |=
                operation is { Kind: WriteKind.Add } or { Kind: WriteKind.PutOrDelete, Value: not null }
                && !InternalKeys.Is(operation.Key);
        }

        long bytes = BatchPlanner.ValueBytes(request, states);
        return bytes > request.MaxBytes
                ? new WriteEvaluation(
                    WriteOutcome.TooLarge,
                    Detail: $"its values come to {bytes} bytes, more than the limit of {request.MaxBytes}"
                )
            : limits.IsFull && storesMore
                ? new WriteEvaluation(WriteOutcome.OverQuota, Detail: RefusalText.QuotaReached)
            : RecordRefusal(request);
    }

    private WriteEvaluation? RecordRefusal(Transaction request) =>
        request.IdempotencyToken is { } token && limits.Of(token).IsFull
            ? new WriteEvaluation(WriteOutcome.Busy, Detail: RefusalText.IdempotencyFull)
            : null;

    // Returns the indexes of conditions that do not hold: null if all hold, empty if only an operation's does not.
    private int[]? FailedConditions(Transaction request)
    {
        List<int>? failed = null;
        for (int i = 0; i < request.Conditions.Length; i++)
        {
            if (!Holds(request.Conditions[i]))
            {
                (failed ??= []).Add(i);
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

    // The planner reads a stored value only if its length matches.
    private bool Holds(KeyCondition condition) =>
        condition.Value is { } value
            ? states[condition.Key].Value is { } current && current.AsSpan().SequenceEqual(value)
            : Holds(condition.Key, condition.Condition);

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
        LogPosition last = wrote || !request.IsSingleKey ? Last : default;
        return request.IsSingleKey
            ? new WriteEvaluation(results[0].Outcome, last, wrote, results[0].Number is null ? null : results)
            : new WriteEvaluation(WriteOutcome.Done, last, wrote, results);
    }

    private OperationResult Apply(Write operation)
    {
        KeyState state = states[operation.Key];
        EntryHead? live = state.Live;
        WriteOutcome stored = live is null ? WriteOutcome.Created : WriteOutcome.Replaced;
        switch (operation.Kind)
        {
            case WriteKind.Touch:
                return new OperationResult(
                    stored,
                    Add(operation.Key, state.Value, live!.ContentType, operation.ExpiryFrom(now))
                );
            case WriteKind.Add:
                _ = IntegerValue.TryAdd(state, operation.Increment, out long number);
                byte[] text = IntegerValue.Text(number);
                LogPosition version = live is null
                    ? Add(operation.Key, text, NumberType, operation.ExpiryFrom(now))
                    : Add(operation.Key, text, live.ContentType, live.ExpiresAt);
                return new OperationResult(stored, version, number);
            case WriteKind.PutOrDelete when operation.Value is not null:
                return new OperationResult(
                    stored,
                    Add(operation.Key, operation.Value, operation.ContentType, operation.ExpiryFrom(now))
                );
            default:
                return live is null
                    ? new OperationResult(WriteOutcome.NotFound, default)
                    : new OperationResult(WriteOutcome.Deleted, Add(operation.Key, null, null, null));
        }
    }

    private LogPosition Add(string key, byte[]? value, string? contentType, DateTimeOffset? expiresAt)
    {
        var entry = new Entry(
            key,
            value,
            contentType,
            new LogPosition(epoch, before.Sequence + _entries.Count + 1),
            expiresAt
        );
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
