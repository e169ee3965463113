using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Recent;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Writes;

/// <summary>
/// The operations of <see cref="StoreWriter"/> that remove what a scan of RocksDB has found. They are not logged, because
/// a crash may undo them.
/// </summary>
internal sealed class Purger(
    RocksDatabase rocksDb,
    RecentWrites recent,
    TableWriter table,
    WriteBehind disk,
    SyncWriter syncs
)
{
    private readonly RowWriter _indexKey = new();

    /// <summary>
    /// Removes each tombstone in <paramref name="found"/> that still exists and whose sequence is below
    /// <paramref name="keepFrom"/>, the first sequence that a learner still needs.
    /// </summary>
    public bool PurgeTombstones(List<AgedTombstone> found, long keepFrom)
    {
        long lastRemovableSequence = recent.State.CompactableThrough(keepFrom);
        long compactedThrough = 0;
        foreach ((long ticks, long sequence, string key) in found)
        {
            RowFormat.TombstoneKey(_indexKey, ticks, sequence, RowFormat.EncodeKey(key));
            if (sequence <= lastRemovableSequence && IsUnchanged(key, ColumnFamily.Tombstones))
            {
                // The epoch 0 is a placeholder: the index has no epoch, and a removal needs only the sequence.
                table.Remove(
                    key,
                    new RowMetadata(new LogPosition(0, sequence), ticks, ExpiryTicks: null, LiveBytes: 0)
                );
                compactedThrough = Math.Max(compactedThrough, sequence);
            }
        }

        Publish(recent.State.WithCompactedThrough(compactedThrough));
        return true;
    }

    /// <summary>
    /// Removes the expired idempotency records that a scan has found, unless they were replaced after the scan. Notes
    /// in the state that the purge has reached the sequence <paramref name="through"/>. Returns false and changes
    /// nothing if a learner's sync has started since the scan.
    /// </summary>
    public bool PurgeIdempotencyRecords(
        IdempotencyPurge purge,
        List<ExpiredIdempotencyRow> found,
        long through,
        long syncsBeforeScan
    )
    {
        if (syncsBeforeScan != syncs.Started)
        {
            return false;
        }

        foreach ((long sequence, string key, RowMetadata row) in found)
        {
            RowFormat.ChangeKey(_indexKey, sequence, RowFormat.EncodeKey(key));
            if (IsUnchanged(key, ColumnFamily.Changes))
            {
                table.Remove(key, row);
            }
        }

        Publish(recent.State.WithPurged(purge, through));
        return true;
    }

    // The tables come first, because a fold may be moving a change from there into the index.
    private bool IsUnchanged(string key, ColumnFamily index) =>
        !recent.TryFind(key, out _) && rocksDb.Get(index, _indexKey.Written, static _ => true);

    private void Publish(StoreState next)
    {
        if (table.Publish(next))
        {
            disk.OnChanged();
            disk.FoldIfDue();
        }
    }
}

/// <summary>
/// The change index row of an expired idempotency record. <paramref name="Row"/> has the metadata of the record's own
/// row, as far as the index row shows it.
/// </summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct ExpiredIdempotencyRow(long Sequence, string Key, RowMetadata Row)
{
    public static ExpiredIdempotencyRow Read(long sequence, string key, ReadOnlySpan<byte> row)
    {
        int liveBytes = new RowReader(row).Int();
        bool hasSeparateValue = liveBytes - key.Length > RowFormat.MaxInlineBytes; // system keys are ASCII
        // The epoch 0 is a placeholder: the index has no epoch, and a removal needs only the sequence.
        var version = new LogPosition(0, sequence);
        var metadata = new RowMetadata(version, TombstoneTicks: null, ExpiryTicks: null, liveBytes, hasSeparateValue);
        return new ExpiredIdempotencyRow(sequence, key, metadata);
    }
}

/// <summary>
/// A row of the tombstone index. <c>Ticks</c> is the UTC time from which the tombstone's retention counts.
/// </summary>
internal readonly record struct AgedTombstone(long Ticks, long Sequence, string Key);
