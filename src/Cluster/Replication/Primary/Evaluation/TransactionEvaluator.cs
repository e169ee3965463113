using System.Text;
using Diststore.Cluster.Replication.Primary.History;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Writes;

namespace Diststore.Cluster.Replication.Primary.Evaluation;

/// <summary>
/// Evaluates a transaction. It writes all of its entries or none, and gets its versions at once, because each entry needs
/// its own ETag.
/// </summary>
internal sealed class TransactionEvaluator(BatchBuilder batch, KeySpace keys, Transaction request)
{
    private const string NumberContentType = "text/plain";

    /// <summary>
    /// Returns the result of the command. All that can exceed a limit precedes the first write, because a write that
    /// has its version cannot be rolled back.
    /// </summary>
    /// <exception cref="MustWaitException">
    /// It needs the cluster's time, which is not known, or room on a disk.
    /// </exception>
    public CommandResult Evaluate()
    {
        // Expired keys get their tombstones even if the transaction is refused.
        foreach (string key in request.AllKeys)
        {
            keys.StateOf(key);
        }

        batch.AssignVersions();
        if (FindRefusal() is { } refusal)
        {
            return new CommandResult(CommandStatus.Ok, TransactionReply.Of(refusal));
        }

        if (keys.TimeDoubt is { } doubt && request.Operations.Any(SetsExpiry))
        {
            throw new MustWaitException(doubt);
        }

        long bytes = CountStoredBytes();
        if (bytes > 0 && !keys.Room.IsAmpleFor(keys.StoredBytes + bytes))
        {
            keys.Room.Require(request, keys.StoredBytes, bytes, request.Operations.Sum(GrowthOf));
        }

        foreach (Write operation in request.Operations)
        {
            keys.StateOf(operation.Key, needsValue: operation.Kind != WriteKind.PutOrDelete);
        }

        return new CommandResult(CommandStatus.Ok, TransactionReply.Of(Perform()));
    }

    private static bool SetsExpiry(Write operation) => operation is { ExpiresAt: not null } or { TimeToLive: not null };

    private static WriteResult Refusal(WriteOutcome outcome, string? detail) =>
        new(outcome, Version: default, Node: "", detail);

    private WriteResult? FindRefusal()
    {
        if (request.Deployment is { } part && DeploymentFence.Load(keys).FindConflict(part) is { } conflict)
        {
            return Refusal(WriteOutcome.Conflict, conflict);
        }

        if (FailedConditions() is { } failed)
        {
            return Refusal(WriteOutcome.ConditionFailed, detail: null) with { Failed = failed };
        }

        for (int i = 0; i < request.Operations.Length; i++)
        {
            Write operation = request.Operations[i];
            if (FindWhyImpossible(operation) is { } problem)
            {
                return request.IsSingleKey
                    ? Refusal(
                        operation.Kind == WriteKind.Touch ? WriteOutcome.NotFound : WriteOutcome.Conflict,
                        problem
                    )
                    : Refusal(WriteOutcome.Conflict, $"operation {i} ('{operation.Key}'): {problem}");
            }
        }

        long bytes = CountStoredBytes() + request.Conditions.Sum(static one => (long)(one.Value?.Length ?? 0));
        if (bytes > keys.MaxValueBytes)
        {
            return Refusal(
                WriteOutcome.TooLarge,
                $"its values come to {bytes} bytes, more than the limit of {keys.MaxValueBytes} (Limits:MaxValueBytes)"
            );
        }

        if (keys.IsStoreFull && request.Operations.Sum(GrowthOf) > 0)
        {
            bool isDiskLow = keys.GrowthRefusal == WriteRefusal.DiskLow;
            return Refusal(WriteOutcome.OverQuota, isDiskLow ? RefusalText.DiskLow : RefusalText.QuotaReached);
        }

        return null;
    }

    private long CountStoredBytes()
    {
        long bytes = 0;
        foreach (Write operation in request.Operations)
        {
            bytes += operation.Kind switch
            {
                WriteKind.PutOrDelete => operation.Value?.Length ?? 0,
                WriteKind.Touch => keys.StateOf(operation.Key).Live!.ValueBytes,
                _ => IntegerValue.MaxBytes,
            };
        }

        return bytes;
    }

    private WriteResult Perform()
    {
        keys.MaxValueBytes = int.MaxValue; // FindRefusal has checked the size
        int firstReplacement = batch.Replacements.Count;
        OperationResult[] results = Array.ConvertAll(request.Operations, Perform);
        if (request.Deployment is { } part)
        {
            Record(part, results, firstReplacement);
        }

        // A single write needs Results only to return the result of an increment.
        return request.IsSingleKey && results is [var only]
            ? new WriteResult(only.Outcome, only.Version, Node: "", Results: only.Number is null ? null : results)
            : new WriteResult(WriteOutcome.Done, batch.LastPosition, Node: "", Results: results);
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

    // A first part that writes nothing begins no deployment, because that would have no id.
    private void Record(DeploymentPart part, OperationResult[] results, int firstReplacement)
    {
        LogPosition[] versions = [.. results.Select(static one => one.Version).Where(static one => one != default)];
        if (part.Id is null && versions is [])
        {
            return;
        }

        LogPosition id = part.Id ?? versions[0];
        for (int i = firstReplacement; i < batch.Replacements.Count; i++)
        {
            batch.Replacements[i] = batch.Replacements[i] with { Deployment = id };
        }

        long sequence = versions is [.., var last]
            ? last.Sequence
            : Math.Min(part.After.Sequence, batch.LastPosition.Sequence);
        DeploymentFence.Load(keys).Save(keys, new DeploymentWrite(part.Prefix, id.ToString(), sequence, part.HasMore));
        DeploymentLog.Add(keys, part, id, request.Writer, versions.Length);
        batch.AssignVersions();
    }

    private void Notify(string key, bool isDeleted)
    {
        if (request.Writer == HistoryRecorder.Eviction)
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
        sum = null;
        if (operation.Kind != WriteKind.Add)
        {
            return operation.Kind == WriteKind.Touch
                ? keys.StateOf(operation.Key, needsValue: true).Value
                : operation.Value;
        }

        _ = IntegerValue.AddOrGetError(StateOfNumber(operation.Key), operation.Increment, out long number);
        sum = number;
        return IntegerValue.Format(number);
    }

    // Returns the bytes that an operation adds to the data that the quota counts.
    private long GrowthOf(Write operation)
    {
        if (SystemKeys.IsSystem(operation.Key) || operation.Kind == WriteKind.Touch)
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
    private int[]? FailedConditions()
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

        // A collection equals no plain value.
        return keys.StateOf(condition.Key).Live is { Format.Type: 0 } live
            && live.ValueBytes == expected.Length
            && keys.StateOf(condition.Key, needsValue: true).Value.SequenceEqual(expected);
    }

    private bool Holds(string key, Condition condition) => condition.Holds(keys.StateOf(key).Live?.Version);

    // Has the value only if that is short enough for a number.
    private KeyState StateOfNumber(string key) =>
        keys.StateOf(key, needsValue: keys.StateOf(key).Live?.ValueBytes <= IntegerValue.MaxBytes);

    // Returns why an operation is impossible, as a text for the caller, or null.
    private string? FindWhyImpossible(Write operation) =>
        operation.Kind switch
        {
            WriteKind.Touch when keys.StateOf(operation.Key).Live is null => "there is no such key",
            WriteKind.Add => IntegerValue.AddOrGetError(StateOfNumber(operation.Key), operation.Increment, out _),
            _ => null,
        };
}
