using System.Runtime.InteropServices;
using Diststore.Core.Model.Commands;

namespace Diststore.Core.Model.Entries;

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

    /// <summary>The system keys of the records, the oldest first.</summary>
    public IEnumerable<string> RecordKeys => Times.Select((_, i) => RecordKeyOf(Next - Times.Length + i));

    /// <summary>The time at which the oldest record, or else the index itself, must go.</summary>
    public DateTimeOffset DueAt =>
        DateTimeOffset.FromUnixTimeMilliseconds(Times.FirstOrDefault(CompleteSince) + Retention);

    /// <summary>Returns the system key of a key's index.</summary>
    public static string KeyOf(string key) => SystemKeys.OfTask(TaskKind.TrimHistory, key);

    /// <summary>Reads the result of <see cref="Encode"/>. Without bytes, the key has no history yet.</summary>
    public static HistoryIndex Decode(string key, byte[]? bytes)
    {
        ReadOnlySpan<long> numbers = MemoryMarshal.Cast<byte, long>(bytes ?? new byte[2 * sizeof(long)]);
        return new HistoryIndex(key, numbers[0], numbers[1], [.. numbers[2..]]);
    }

    /// <summary>Returns the numbers in the order of the members, little-endian.</summary>
    public byte[] Encode() => [.. MemoryMarshal.AsBytes<long>([Next, CompleteSince, .. Times])];

    /// <summary>Returns the system key of the record with a number.</summary>
    public string RecordKeyOf(long number) => $"{SystemKeys.HistoryPrefix}{Key}{number % MaxRecords:D2}";

    /// <summary>Returns the index with one more record. In a full ring, that replaces the oldest.</summary>
    public HistoryIndex Add(long time) =>
        Times.Length < MaxRecords
            ? new(Key, Next + 1, CompleteSince, [.. Times, time])
            : new(Key, Next + 1, Math.Max(CompleteSince, Times[0]), [.. Times.AsSpan(1), time]);
}
