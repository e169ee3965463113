using System.Text;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>
/// Evaluates the transactions of a batch. Each writes all of its entries or none, and gets its versions at once,
/// because each entry needs its own ETag. <see cref="BatchPlanner"/> has read all that they need.
/// </summary>
internal sealed class TransactionEvaluator(BatchBuilder batch, KeySpace keys, bool isEviction, long maxBytes)
{
    private const string NumberContentType = "text/plain";

    /// <summary>Does a transaction, unless it is refused for a reason of its own, or by the given refusal.</summary>
    public WriteEvaluation Evaluate(Transaction request, WriteEvaluation? refusal = null) =>
        FindRefusal(request) ?? refusal ?? Perform(request);

    /// <summary>
    /// Does each transaction of a group that is not refused. A fence does none. If the batch gets full, the sender
    /// repeats the rest.
    /// </summary>
    public WriteEvaluation Evaluate(TransactionGroup group)
    {
        IEnumerable<Transaction> fitting = group.Transactions.TakeWhile(_ =>
            !group.IsRepeat && !keys.HasReplacedEnough
        );
        WriteEvaluation[] each = [.. fitting.Select(one => Evaluate(one))];
        bool wrote = Array.Exists(each, static one => one.Wrote);
        return new WriteEvaluation(WriteOutcome.Done, batch.LastPosition, wrote, Transactions: each);
    }

    private WriteEvaluation? FindRefusal(Transaction request)
    {
        if (FailedConditions(request) is { } failed)
        {
            return new WriteEvaluation(WriteOutcome.ConditionFailed, Failed: failed);
        }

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
        }

        long bytes = BatchPlanner.ValueBytes(request, keys.Stored);
        long limit = Math.Min(request.MaxBytes, maxBytes);
        if (bytes > limit)
        {
            string detail = $"its values come to {bytes} bytes, more than the limit of {limit} (Limits:MaxValueBytes)";
            return new WriteEvaluation(WriteOutcome.TooLarge, Detail: detail);
        }

        if (
            keys.TimeDoubt is { } doubt
            && Array.Exists(request.Operations, one => one.ExpiryFrom(keys.Now) is not null)
        )
        {
            return new WriteEvaluation(WriteOutcome.Unavailable, Detail: doubt);
        }

        if (keys.IsStoreFull && request.Operations.Sum(GrowthOf) > 0)
        {
            string detail = keys.GrowthRefusal == WriteRefusal.DiskLow ? RefusalText.DiskLow : RefusalText.QuotaReached;
            return new WriteEvaluation(WriteOutcome.OverQuota, Detail: detail);
        }

        return null;
    }

    private WriteEvaluation Perform(Transaction request)
    {
        // FindRefusal has checked the size.
        keys.BeginCommand(maxValueBytes: int.MaxValue, isEviction ? HistoryRecorder.Eviction : request.Writer);
        LogPosition before = batch.LastPosition;
        OperationResult[] results = Array.ConvertAll(request.Operations, Perform);
        bool wrote = batch.LastPosition != before;
        if (!request.IsSingleKey)
        {
            return new WriteEvaluation(WriteOutcome.Done, batch.LastPosition, wrote, results);
        }

        // A single write needs Results only to return the result of an increment. Otherwise outcome and version
        // suffice.
        OperationResult result = results[0];
        return new WriteEvaluation(
            result.Outcome,
            result.Version,
            wrote,
            Results: result.Number is null ? null : results
        );
    }

    private OperationResult Perform(Write operation)
    {
        EntryHeader? live = keys.StateOf(operation.Key).Live;
        WriteOutcome outcome = live is null ? WriteOutcome.Created : WriteOutcome.Replaced;
        DateTimeOffset? expiresAt = operation.ExpiryFrom(keys.Now);
        byte[]? value = ValueAfter(operation, out long? sum);
        if (value is null && live is null)
        {
            return new OperationResult(WriteOutcome.NotFound, Version: default);
        }

        if (value is null)
        {
            keys.DeleteExisting(operation.Key);
            outcome = WriteOutcome.Deleted;
        }
        else if (operation.Kind == WriteKind.PutOrDelete)
        {
            keys.Put(operation.Key, value, operation.ContentType, expiresAt);
        }
        else if (live is null)
        {
            keys.Put(operation.Key, value, NumberContentType, expiresAt);
        }
        else
        {
            keys.Put(operation.Key, value, live.Format, operation.Kind == WriteKind.Touch ? expiresAt : live.ExpiresAt);
        }

        Notify(operation.Key, isDeleted: value is null);
        batch.AssignVersions();
        return new OperationResult(outcome, batch.LastPosition, sum);
    }

    private void Notify(string key, bool isDeleted)
    {
        if (isEviction)
        {
            keys.Notify(KeyEventMask.Evicted, "evicted", key);
        }
        else if (isDeleted)
        {
            keys.Notify(KeyEventMask.Generic, "del", key);
        }
        else
        {
            keys.Notify(KeyEventMask.Strings, "set", key);
        }
    }

    // Returns the key's value after an operation that is possible; null for a delete.
    private byte[]? ValueAfter(Write operation, out long? sum)
    {
        KeyState state = keys.StateOf(operation.Key);
        sum = null;
        if (operation.Kind != WriteKind.Add)
        {
            return operation.Kind == WriteKind.Touch ? state.Value : operation.Value;
        }

        _ = IntegerValue.AddOrGetError(state, operation.Increment, out long number);
        sum = number;
        return IntegerValue.Format(number);
    }

    // Returns the bytes that an operation adds to the data that the quota counts.
    private long GrowthOf(Write operation)
    {
        if (SystemKeys.IsSystem(operation.Key))
        {
            return 0;
        }

        int keyBytes = Encoding.UTF8.GetByteCount(operation.Key);
        int before = keys.StateOf(operation.Key).Live is { } live ? keyBytes + live.ValueBytes : 0;
        int after = ValueAfter(operation, out _) is { } value ? keyBytes + value.Length : 0;
        return after - before;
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
        // equal the expected one. A collection equals no plain value.
        KeyState state = keys.StateOf(condition.Key);
        return state.Live?.Format.Type == 0 && state.Value is { } current && current.AsSpan().SequenceEqual(expected);
    }

    private bool Holds(string key, Condition condition) => condition.Holds(keys.StateOf(key).Live?.Version);

    // Returns why an operation is impossible, as a text for the caller, or null.
    private string? FindWhyImpossible(Write operation) =>
        operation.Kind switch
        {
            WriteKind.Touch when keys.StateOf(operation.Key).Live is null => "there is no such key",
            WriteKind.Add => IntegerValue.AddOrGetError(keys.StateOf(operation.Key), operation.Increment, out _),
            _ => null,
        };
}
