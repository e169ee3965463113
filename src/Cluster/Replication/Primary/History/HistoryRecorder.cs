using System.Text;
using Diststore.Cluster.Replication.Primary.Evaluation;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;

namespace Diststore.Cluster.Replication.Primary.History;

/// <summary>A change of a key that has a history.</summary>
/// <param name="Entry">The new entry, with its version.</param>
/// <param name="Former">The state that it replaces. Its value may not be loaded.</param>
/// <param name="Writer">See <see cref="Command.Writer"/>.</param>
/// <param name="Deployment">The id of the deployment that makes the change, if any.</param>
internal sealed record Replacement(Entry Entry, KeyState Former, string? Writer, LogPosition? Deployment = null);

/// <summary>
/// Adds the records of the history to an evaluated batch, so that they are stored with its changes or not at all. It
/// never refuses a write. If room is short, it omits former values, and then the records too. It reads the store, and
/// so runs on the command thread.
/// </summary>
/// <param name="batch">The batch, whose changes have their versions.</param>
/// <param name="keys">Its key space.</param>
/// <param name="roomBytes">The bytes that the history may add to the batch.</param>
internal sealed class HistoryRecorder(BatchBuilder batch, KeySpace keys, long roomBytes)
{
    /// <summary>The writer of an eviction. A token's name never begins like this.</summary>
    public const string Eviction = "#eviction";

    private const int MaxWriterLength = 64;

    // Each record adds up to three entries. Only a single command, such as a flush, changes more keys in one batch.
    private const int MaxRecords = Command.MaxKeys;

    // The approximate bytes of a record and of its key's index, without the key and the media type.
    private const int RecordBytes = 512;

    private readonly long _now = keys.Now.ToUnixTimeMilliseconds();
    private long _valueRoomBytes;

    private HistoryCoverage Coverage => new(keys.StateOf(SystemKeys.HistoryCoverage, needsValue: true).Value);

    /// <summary>Records the batch's changes, and before them new prefixes and a jump of the cluster's time.</summary>
    public void Record(bool hasTimeJumped)
    {
        keys.MaxWork = long.MaxValue;
        keys.BeginCommand(maxValueBytes: int.MaxValue);
        if (Coverage.Keys != keys.HistoryKeys)
        {
            long since = keys.FirstPosition.Sequence == 1 ? 0 : _now;
            batch.AddSystemKey(SystemKeys.HistoryCoverage, Coverage.ChangeTo(keys.HistoryKeys, since));
        }

        if (hasTimeJumped)
        {
            batch.AddSystemKey(SystemKeys.TimeJump, new TimeJump(_now, batch.LastPosition.Sequence).Encode());
            batch.AddSystemKey(SystemKeys.HistoryCoverage, Coverage.NotAfter(_now));
        }

        List<Replacement> changes = batch.Replacements.FindAll(static change =>
            Encoding.UTF8.GetByteCount(change.Entry.Key) <= HistoryIndex.MaxKeyBytes
        );
        _valueRoomBytes = roomBytes - changes.Sum(SizeOfRecord);
        if (changes.Count > 0 && (changes.Count > MaxRecords || _valueRoomBytes < 0))
        {
            List<string> unrecorded = changes.ConvertAll(static change => change.Entry.Key);
            batch.AddSystemKey(SystemKeys.HistoryCoverage, Coverage.WithGap(unrecorded, until: _now + 1));
            return;
        }

        changes.ForEach(Record);
        batch.AssignVersions();
    }

    private static long SizeOfRecord(Replacement change) =>
        RecordBytes + (3L * Entry.SizeOfKey(change.Entry.Key)) + (change.Former.Live?.Format.ContentType?.Length ?? 0);

    private void Record(Replacement change)
    {
        keys.BeginCommand(maxValueBytes: int.MaxValue);
        Entry entry = change.Entry;
        EntryHeader? former = change.Former.Live;
        bool isPlainValue = former is { Format.Type: 0 } && !former.HasExpired(keys.Now);
        bool fits = former?.ValueBytes <= Math.Min(HistoryIndex.MaxValueBytes, _valueRoomBytes);
        bool isNeeded = isPlainValue && (fits || former!.ValueBytes == entry.Value?.Length);
        byte[]? value = isNeeded ? change.Former.Value ?? ReadStored(entry.Key) : null;
        bool isSameValue =
            value is not null && entry is { Format.Type: 0, Value: { } next } && value.SequenceEqual(next);
        if (former is null ? entry.IsTombstone : isSameValue && IsRenewal(entry, former))
        {
            return;
        }

        // The cluster's time can go back a little in a failover.
        HistoryIndex index = HistoryIndex.Load(keys, entry.Key);
        long time = Math.Max(_now, index.Times.LastOrDefault());
        if (former?.Format.Type > 0)
        {
            (index with { CompleteSince = time }).Save(keys);
            return;
        }

        string valueKey = index.ValueKeyOf(index.Next);
        if (value is not null && fits && !isSameValue)
        {
            _valueRoomBytes -= value.Length;
            keys.Put(valueKey, value, expiresAt: former!.ExpiresAt);
        }
        else if (keys.StateOf(valueKey).Live is not null)
        {
            keys.DeleteExisting(valueKey); // that of the record which this one replaces in the ring
        }

        keys.Put(index.RecordKeyOf(index.Next), RecordOf(change, time, isSameValue).Encode());
        index.Add(time).Save(keys);
    }

    // A renewal of the expiry is no change. A first expiry is one, because a rollback must restore a permanent key.
    private static bool IsRenewal(Entry entry, EntryHeader former) =>
        former.Format == entry.Format && (former.ExpiresAt is null) == (entry.ExpiresAt is null);

    // The store still has the former value, because the batch is not applied.
    private byte[]? ReadStored(string key) =>
        keys.Clock.WaitForDisk(() => keys.Store!.Read(key, needsValue: true), isCounted: false).Value;

    private static HistoryRecord RecordOf(Replacement change, long time, bool isSameValue)
    {
        FormerState? former = change.Former.Live is { } header
            ? new FormerState(
                header.Version.ToString(),
                header.Format.ContentType ?? "application/octet-stream",
                header.ValueBytes,
                header.ExpiresAt?.UtcDateTime,
                SameValue: isSameValue ? true : null
            )
            : null;
        return new HistoryRecord(
            DateTimeOffset.FromUnixTimeMilliseconds(time).UtcDateTime,
            change.Writer?[..Math.Min(change.Writer.Length, MaxWriterLength)],
            change.Entry.Version.ToString(),
            change.Entry.IsTombstone,
            former,
            change.Deployment?.ToString()
        );
    }
}
