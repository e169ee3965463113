using System.Collections.Immutable;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Replication.Idempotency;

namespace Diststore.Core.Replication.Primary;

/// <summary>Builds a batch: evaluates requests in order and assigns versions to their entries. Does no I/O.</summary>
/// <remarks>
/// A request sees the entries of earlier requests. It writes all of its own entries or none. Runs of Redis
/// commands need a <see cref="RunEvaluator"/>, and come last.
/// </remarks>
/// <param name="states">The current state of each key. The builder updates it with each new entry.</param>
/// <param name="logEnd">The last position of the log before this batch.</param>
/// <param name="epoch">The epoch of the new entries.</param>
/// <param name="now">The current time on the primary's clock.</param>
/// <param name="usage">
/// Says which limits of the store are reached, and how far idempotency records have expired.
/// </param>
internal sealed class BatchBuilder(
    Dictionary<string, KeyState> states,
    LogPosition logEnd,
    long epoch,
    DateTimeOffset now,
    StoreUsage usage
)
{
    private const string NumberContentType = "text/plain";

    private readonly ImmutableArray<Entry>.Builder _entries = ImmutableArray.CreateBuilder<Entry>();

    // For each tree: the number of roots that this batch adds, less those that it replaces. RENAME does both.
    private readonly Dictionary<string, int> _rootChanges = [];

    /// <summary>The id of the history to which the batch belongs.</summary>
    public Guid History { get; init; }

    /// <summary>The position of the batch's last entry so far, or the end of the log.</summary>
    public LogPosition LastPosition => _entries.Count > 0 ? _entries[^1].Version : logEnd;

    /// <summary>Returns the batch, or <see langword="null"/> if no request wrote anything.</summary>
    public Batch? ToBatch()
    {
        // A tree without a root can have any number of pages, so ExpirySweep deletes them in steps.
        foreach ((string treeId, int change) in _rootChanges)
        {
            if (change < 0)
            {
                AddEntry(InternalKeys.DueRow(treeId), value: [], expiresAt: now);
            }
        }

        return _entries.Count == 0 ? null : new Batch(logEnd, _entries.DrainToImmutable(), now);
    }

    /// <summary>Evaluates a request and adds its entries to the batch.</summary>
    public WriteEvaluation Evaluate(WaitingWrite waiting)
    {
        Transaction request = waiting.Transaction;
        if (waiting.ExpiredVersion is { } expiredVersion)
        {
            return Expire(request.Operations[0].Key, expiredVersion);
        }

        if (request.Commands is not null)
        {
            // Transaction.OfRun gives each run the ImpossibleCondition, so that a node without an evaluator refuses the
            // run. Report that condition, which has the index 0, as failed.
            return new WriteEvaluation(WriteOutcome.ConditionFailed, Failed: [0]);
        }

        if (FindRecord(waiting) is { } record)
        {
            return IdempotencyRecord.Replay(record, request.IdempotencyToken!.Fingerprint);
        }

        if (MayHaveLostRecord(request))
        {
            return new WriteEvaluation(WriteOutcome.Outdated);
        }

        // Write tombstones for expired keys now. A later primary with a slower clock would otherwise see them as live.
        foreach (string key in waiting.Keys)
        {
            if (states[key].Live?.HasExpired(now) == true)
            {
                AddTombstone(key);
            }
        }

        return WriteOrRefuse(request, waiting.RecordKey);
    }

    /// <summary>
    /// Notes a tree that this batch has created. It is dropped unless an entry of the batch is its root.
    /// </summary>
    public void AddTree(string treeId) => CountRoot(treeId, change: -1);

    /// <summary>Adds an entry to the batch, and returns the entry's version.</summary>
    public LogPosition AddEntry(string key, byte[]? value, string? contentType = null, DateTimeOffset? expiresAt = null)
    {
        var version = new LogPosition(epoch, logEnd.Sequence + _entries.Count + 1);
        var entry = new Entry(key, value, contentType, version, expiresAt);
        _entries.Add(entry);
        CountRoot(PagedValues.TreeOf(states.GetValueOrDefault(key).Live?.ContentType), change: -1);
        CountRoot(PagedValues.TreeOf(contentType), change: 1);
        states[key] = KeyState.Of(entry);
        return entry.Version;
    }

    /// <summary>Returns the version of a key that was read or written; zero if it has no row.</summary>
    public LogPosition VersionOf(string key) => states[key].Head?.Version ?? LogPosition.Zero;

    /// <summary>
    /// Returns the idempotency record of an earlier attempt; null if there is none, or it has expired.
    /// </summary>
    public byte[]? FindRecord(WaitingWrite waiting)
    {
        if (waiting.Transaction.IdempotencyToken is not { } token)
        {
            return null;
        }

        KeyState record = states[waiting.RecordKey!];
        if (record.Live is not { } head || head.Version.Sequence <= usage.Of(token).ExpiredThrough)
        {
            return null;
        }

        return record.Value;
    }

    /// <summary>
    /// Returns whether an earlier attempt may have left an idempotency record that has expired since. The request must
    /// then be refused, because it might be done twice.
    /// </summary>
    public bool MayHaveLostRecord(Transaction request)
    {
        if (request.IdempotencyToken is not { } token)
        {
            return false;
        }

        // The position is from before the first attempt, so a record of this request would have a higher sequence. Such
        // a record may have expired in three cases: the position is missing, the position is of another history, or
        // records with a higher sequence have expired.
        return token.Position is not { } position
            || position.History != History
            || position.Sequence < usage.Of(token).ExpiredThrough;
    }

    /// <summary>Returns the refusal of a request whose idempotency record would have no room, or null.</summary>
    public WriteEvaluation? RefusalIfRecordsAreFull(Transaction request) =>
        request.IdempotencyToken is { } token && usage.Of(token).IsFull
            ? new WriteEvaluation(WriteOutcome.Busy, Detail: RefusalText.IdempotencyFull)
            : null;

    private void CountRoot(string? treeId, int change)
    {
        if (treeId is not null)
        {
            _rootChanges[treeId] = _rootChanges.GetValueOrDefault(treeId) + change;
        }
    }

    private WriteEvaluation WriteOrRefuse(Transaction request, string? recordKey)
    {
        WriteEvaluation? evaluation = FindRefusal(request);
        evaluation ??= PerformOperations(request);

        // A repeated request gets an idempotency record even if it changes nothing. Otherwise the delayed first attempt
        // of the request could still arrive and succeed, after the client was told that nothing had changed.
        bool needsRecord = evaluation.Wrote || request.IsRepeat;
        if (request.IdempotencyToken is not { } token || !needsRecord)
        {
            return evaluation;
        }

        // Even a refused request can need a record, and FindRefusal may have returned before its own check for room.
        if (RefusalIfRecordsAreFull(request) is { } refusal)
        {
            return refusal;
        }

        AddEntry(recordKey!, IdempotencyRecord.Of(evaluation, token.Fingerprint, token.IsShortLived));
        return evaluation with { Wrote = true };
    }

    // Replaces an expired entry by a tombstone, unless the key was written again since that version was found expired.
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

        bool countsAgainstQuota = false;
        for (int i = 0; i < request.Operations.Length; i++)
        {
            Write operation = request.Operations[i];
            if (FindWhyImpossible(operation) is { } problem)
            {
                if (request.IsSingleKey)
                {
                    WriteOutcome outcome =
                        operation.Kind == WriteKind.Touch ? WriteOutcome.NotFound : WriteOutcome.Conflict;
                    return new WriteEvaluation(outcome, Detail: problem);
                }

                return new WriteEvaluation(
                    WriteOutcome.Conflict,
                    Detail: $"operation {i} ('{operation.Key}'): {problem}"
                );
            }

            countsAgainstQuota |= CountsAgainstQuota(operation);
        }

        long bytes = BatchPlanner.ValueBytes(request, states);
        if (bytes > request.MaxBytes)
        {
            string detail = $"its values come to {bytes} bytes, more than the limit of {request.MaxBytes}";
            return new WriteEvaluation(WriteOutcome.TooLarge, Detail: detail);
        }

        if (usage.IsQuotaReached && countsAgainstQuota)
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

    // Returns null if all conditions hold. Otherwise returns the indexes of the failed conditions in
    // request.Conditions. Write.Condition, the condition of a single operation, has no index. If only such conditions
    // fail, the array is empty.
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
                failed ??= []; // an empty list still means failure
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

        // BatchPlanner loads a stored value only if it has the expected length. So a value that was not loaded cannot
        // equal the expected one. The stored value of a paged key is empty, but its collection is not.
        KeyState state = states[condition.Key];
        bool isPaged = PagedValues.TreeOf(state.Live?.ContentType) is not null;
        return !isPaged && state.Value is { } current && current.AsSpan().SequenceEqual(expected);
    }

    private bool Holds(string key, Condition condition) => condition.Holds(states[key].Live?.Version);

    // Returns why an operation is impossible, as a text for the caller, or null.
    private string? FindWhyImpossible(Write operation) =>
        operation.Kind switch
        {
            WriteKind.Touch when states[operation.Key].Live is null => "there is no such key",
            WriteKind.Add => IntegerValue.AddOrGetError(states[operation.Key], operation.Increment, out _),
            WriteKind.PutOrDelete when PagedValues.TreeOf(operation.ContentType) is not null =>
                "only Redis commands can write this media type",
            _ => null,
        };

    private WriteEvaluation PerformOperations(Transaction request)
    {
        int entriesBefore = _entries.Count;
        var results = new OperationResult[request.Operations.Length];
        for (int i = 0; i < results.Length; i++)
        {
            results[i] = PerformOperation(request.Operations[i]);
        }

        bool wrote = _entries.Count > entriesBefore;
        if (!request.IsSingleKey)
        {
            return new WriteEvaluation(WriteOutcome.Done, LastPosition, wrote, results);
        }

        // A single write needs Results only to return the sum of an addition. Otherwise outcome and version say all.
        OperationResult result = results[0];
        LogPosition version = wrote ? LastPosition : default;
        return new WriteEvaluation(result.Outcome, version, wrote, Results: result.Number is null ? null : results);
    }

    private OperationResult PerformOperation(Write operation)
    {
        KeyState state = states[operation.Key];
        EntryHead? live = state.Live;
        WriteOutcome outcome = live is null ? WriteOutcome.Created : WriteOutcome.Replaced;
        LogPosition version;
        switch (operation.Kind)
        {
            case WriteKind.Touch:
                version = AddEntry(operation.Key, state.Value, live!.ContentType, operation.ExpiryFrom(now));
                return new OperationResult(outcome, version);
            case WriteKind.Add:
                // The addition cannot fail here, because FindWhyImpossible has tried it.
                _ = IntegerValue.AddOrGetError(state, operation.Increment, out long number);
                string? contentType = live is null ? NumberContentType : live.ContentType;
                DateTimeOffset? expiresAt = live is null ? operation.ExpiryFrom(now) : live.ExpiresAt;
                version = AddEntry(operation.Key, IntegerValue.Format(number), contentType, expiresAt);
                return new OperationResult(outcome, version, number);
            case WriteKind.PutOrDelete when operation.Value is not null:
                version = AddEntry(operation.Key, operation.Value, operation.ContentType, operation.ExpiryFrom(now));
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

    private LogPosition AddTombstone(string key) => AddEntry(key, value: null);
}

/// <summary>Says which limits of the store are reached, and how far idempotency records have expired.</summary>
/// <param name="IsQuotaReached">The stored data has reached its quota.</param>
/// <param name="Idempotency">The state of the normal idempotency records.</param>
/// <param name="ShortIdempotency">The state of the short-lived idempotency records.</param>
/// <param name="IsRedisQuotaReached">
/// The stored data has reached 90 % of its quota. Redis commands that add data are refused then, because the last 10 %
/// are reserved for HTTP writes.
/// </param>
internal readonly record struct StoreUsage(
    bool IsQuotaReached,
    IdempotencyUsage Idempotency,
    IdempotencyUsage ShortIdempotency,
    bool IsRedisQuotaReached = false
)
{
    /// <summary>Returns the state of the normal or the short-lived records, whichever the request uses.</summary>
    public IdempotencyUsage Of(IdempotencyToken token) => token.IsShortLived ? ShortIdempotency : Idempotency;
}

/// <summary>The state of one kind of idempotency records: the normal or the short-lived ones.</summary>
/// <param name="IsFull">The records have reached their limit.</param>
/// <param name="ExpiredThrough">Records through this sequence have expired.</param>
/// <param name="IsHalfFull">
/// The records have reached half of their limit. The records of runs then omit the replies.
/// </param>
internal readonly record struct IdempotencyUsage(bool IsFull, long ExpiredThrough, bool IsHalfFull = false);
