using System.Runtime.InteropServices;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.History;

/// <summary>
/// Lists the records of one key's history. They lie in a ring of system keys, so a key that changes all the time
/// leaves no tombstones. The index is the state of the deferred task that trims them. Times are Unix milliseconds.
/// </summary>
/// <param name="Key">The key.</param>
/// <param name="Next">The number of its next record.</param>
/// <param name="CompleteSince">The time of its last change that has no record; 0 if there is none.</param>
/// <param name="Times">The times of its records, the oldest first.</param>
public sealed record HistoryIndex(string Key, long Next, long CompleteSince, long[] Times)
{
    /// <summary>The number of records that a key keeps.</summary>
    public const int MaxRecords = 20;

    /// <summary>The time for which a record is kept, in milliseconds: 30 days.</summary>
    public const long Retention = 30 * TimeSpan.MillisecondsPerDay;

    /// <summary>A longer key has no history, because its system keys must fit <see cref="KeyRules.MaxBytes"/>.</summary>
    public const int MaxKeyBytes = 8000;

    /// <summary>A longer former value is not kept.</summary>
    public const int MaxValueBytes = 1 << 20;

    /// <summary>The most that histories add to one batch. A larger one would keep the next writes waiting for too long.</summary>
    public const long MaxBatchBytes = 32 << 20;

    /// <summary>The number of the oldest record.</summary>
    public long First => Next - Times.Length;

    /// <summary>The time of the oldest record, or else that of the last change without one.</summary>
    public long OldestTime => Times.FirstOrDefault(CompleteSince);

    /// <summary>The time at which the oldest record, or else the index itself, must go.</summary>
    public DateTimeOffset DueAt => DateTimeOffset.FromUnixTimeMilliseconds(OldestTime + Retention);

    /// <summary>Returns the system key of a key's index.</summary>
    public static string KeyOf(string key) => SystemKeys.OfTask(TaskKind.TrimHistory, key);

    /// <summary>Reads the index of a key.</summary>
    public static HistoryIndex Load(KeySpace keys, string key) =>
        Load(keys, key, keys.StateOf(KeyOf(key), needsValue: true).Value);

    /// <summary>Decodes the stored index of a key. If it precedes a <see cref="TimeJump"/>, its times do too.</summary>
    public static HistoryIndex Load(KeySpace keys, string key, byte[]? stored)
    {
        HistoryIndex index = Decode(key, stored);
        if (TimeJump.Load(keys) is not { } jump || keys.StoredVersionOf(KeyOf(key)).Sequence > jump.Sequence)
        {
            return index;
        }

        // A record must not count as complete only because both times have become equal.
        long latestRecord = jump.Time - 1;
        long latestGap = index.CompleteSince > index.OldestTime ? jump.Time : latestRecord;
        return index with
        {
            CompleteSince = Math.Min(index.CompleteSince, latestGap),
            Times = Array.ConvertAll(index.Times, time => Math.Min(time, latestRecord)),
        };
    }

    /// <summary>Reads the result of <see cref="Encode"/>. Without bytes, the key has no history yet.</summary>
    public static HistoryIndex Decode(string key, byte[]? bytes)
    {
        ReadOnlySpan<long> numbers = MemoryMarshal.Cast<byte, long>(bytes ?? new byte[2 * sizeof(long)]);
        return new HistoryIndex(key, numbers[0], numbers[1], [.. numbers[2..]]);
    }

    /// <summary>Returns the numbers in the order of the members, little-endian.</summary>
    public byte[] Encode() => [.. MemoryMarshal.AsBytes<long>([Next, CompleteSince, .. Times])];

    /// <summary>Returns the system key of the record with a number.</summary>
    public string RecordKeyOf(long number) => $"{SystemKeys.HistoryRecordPrefix}{Key}{number % MaxRecords:D2}";

    /// <summary>Returns the system key of that record's former value.</summary>
    public string ValueKeyOf(long number) => $"{SystemKeys.FormerValuePrefix}{Key}{number % MaxRecords:D2}";

    /// <summary>Returns the index with one more record. In a full ring, that replaces the oldest.</summary>
    public HistoryIndex Add(long time) =>
        Times.Length < MaxRecords
            ? new(Key, Next + 1, CompleteSince, [.. Times, time])
            : new(Key, Next + 1, Math.Max(CompleteSince, Times[0]), [.. Times.AsSpan(1), time]);

    /// <summary>Deletes the oldest records with their values, and returns the index without them.</summary>
    public HistoryIndex DeleteOldest(KeySpace keys, int count)
    {
        for (long number = First; number < First + count; number++)
        {
            keys.Delete(RecordKeyOf(number));
            keys.Delete(ValueKeyOf(number));
        }

        return this with
        {
            CompleteSince = Times[..count].Append(CompleteSince).Max(),
            Times = Times[count..],
        };
    }

    /// <summary>Stores the index, or deletes it if it says nothing about the time for which records are kept.</summary>
    public void Save(KeySpace keys)
    {
        if (DueAt > keys.Now || Times.Length > 0)
        {
            keys.Put(KeyOf(Key), Encode(), expiresAt: DueAt);
        }
        else
        {
            keys.DeleteExisting(KeyOf(Key));
        }
    }

    /// <summary>Does the task <see cref="TaskKind.TrimHistory"/>, and defers it again if anything is left.</summary>
    public static byte[]? Trim(DeferredTask task, KeySpace keys)
    {
        long oldest = keys.Now.ToUnixTimeMilliseconds() - Retention;
        HistoryIndex index = Load(keys, task.Id, task.State);
        index.DeleteOldest(keys, index.Times.Count(time => time <= oldest)).Save(keys);
        return null;
    }
}
