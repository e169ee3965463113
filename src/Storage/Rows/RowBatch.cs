using System.Buffers;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Storage;
using Diststore.Storage.Bindings;
using Diststore.Storage.Recent;

namespace Diststore.Storage.Rows;

/// <summary>
/// Builds one atomic write to RocksDB: entries, and their rows in the indexes. A <see cref="Batch"/> of the replicated log
/// is something else, which <see cref="PutPending"/> stores as one row. Not thread-safe.
/// </summary>
internal sealed class RowBatch(RocksDatabase rocksDb) : IDisposable
{
    private readonly WriteBatch _writeBatch = new();
    private readonly RowWriter _key = new();
    private readonly RowWriter _row = new();
    private WriteTable? _table;

    /// <summary>The total size in bytes of the keys and rows that were added so far.</summary>
    public long Bytes { get; private set; }

    /// <summary>Adds the last row of each key of one table. RocksDB inserts sorted rows much faster.</summary>
    public void PutTable(WriteTable table)
    {
        _table = table;
        using var changes = new SortedIndex(2 * table.KeyCount);
        using var expiries = new SortedIndex(2 * table.KeyCount);
        foreach (int keyNumber in table.SortedKeys.All())
        {
            TableRow row = table.LastOf(keyNumber);
            IndexedRow old = row.Header.Stored;
            IndexedRow next = IndexedRow.Of(row.Metadata);
            PutEntry(row, old, next);
            changes.Move(
                keyNumber,
                from: old.Kind == RowKind.None ? null : old.Sequence,
                to: next.Kind == RowKind.None ? null : next.Sequence
            );
            expiries.Move(
                keyNumber,
                from: old.Kind == RowKind.Expiring ? old.Ticks : null,
                to: next.Kind == RowKind.Expiring ? next.Ticks : null
            );
        }

        foreach ((long sequence, int keyNumber, bool isDeleted) in changes.Sort())
        {
            // For a system key, the row holds the size of the entry's key and value. So a purge of idempotency records
            // can lower the counts without reading the records.
            TableRow row = table.LastOf(keyNumber);
            bool hasSize = !isDeleted && RowFormat.IsSystemKey(row.Key);
            ReadOnlySpan<byte> size = hasSize ? _row.Clear().Int((int)row.Metadata!.Value.LiveBytes).Written : [];
            Change(ColumnFamily.Changes, RowFormat.ChangeKey(_key, sequence, row.Key).Written, isDeleted, size);
        }

        foreach ((long ticks, int keyNumber, bool isDeleted) in expiries.Sort())
        {
            Change(ColumnFamily.Expiries, RowFormat.ExpiryKey(_key, ticks, table.KeyOf(keyNumber)).Written, isDeleted);
        }

        foreach ((string key, Entry? entry) in table.LocalEntries)
        {
            // A local-only entry has no index rows, and its row always includes the value.
            ReadOnlySpan<byte> encodedKey = _key.Clear().Tail(key).Written;
            ReadOnlySpan<byte> row = entry is null
                ? []
                : RowFormat.AppendEntryRow(_row.Clear(), entry, EntryHash.Of(encodedKey, entry)).Written;
            Change(ColumnFamily.Local, encodedKey, isDeleted: entry is null, row);
        }
    }

    /// <summary>Stores a batch of the replicated log that is persisted but not yet applied.</summary>
    public void PutPending(Batch batch) =>
        Change(
            ColumnFamily.Pending,
            RowFormat.PendingKey(_key, batch.Last).Written,
            isDeleted: false,
            RowFormat.AppendBatch(_row.Clear(), batch).Written
        );

    public void DeletePending(Batch batch) =>
        Change(ColumnFamily.Pending, RowFormat.PendingKey(_key, batch.Last).Written, isDeleted: true);

    public void PutMeta(ReadOnlySpan<byte> name, ReadOnlySpan<byte> row) =>
        Change(ColumnFamily.Meta, name, isDeleted: false, row);

    public void Write() => rocksDb.Write(_writeBatch, _table);

    public void Dispose()
    {
        _writeBatch.Dispose();
        _row.Release();
    }

    private void PutEntry(in TableRow row, IndexedRow old, IndexedRow next)
    {
        ReadOnlySpan<byte> key = row.Key;
        Change(ColumnFamily.Entries, key, row.IsRemoved, row.Row);
        if (old.HasSeparateValue || next.HasSeparateValue)
        {
            ReadOnlySpan<byte> value = next.HasSeparateValue
                ? RowFormat.BuildValueRow(_row, row.LongEntry!).Written
                : [];
            Change(ColumnFamily.Values, key, isDeleted: !next.HasSeparateValue, value);
        }

        // The old row goes first, because a sync can bring the same one again.
        ChangeIndexes(key, old with { Length = old.Length == next.Length ? default : old.Length }, isDeleted: true);
        ChangeIndexes(key, next with { Length = old.Length == next.Length ? default : next.Length }, isDeleted: false);
    }

    private void ChangeIndexes(ReadOnlySpan<byte> key, IndexedRow row, bool isDeleted)
    {
        if (row.Kind == RowKind.Tombstone)
        {
            Change(
                ColumnFamily.Tombstones,
                RowFormat.TombstoneKey(_key, row.Ticks, row.Sequence, key).Written,
                isDeleted
            );
        }

        if (row.Length != default)
        {
            Change(ColumnFamily.Lengths, RowFormat.LengthKey(_key, row.Length, key).Written, isDeleted);
        }
    }

    private void Change(ColumnFamily family, ReadOnlySpan<byte> key, bool isDeleted, ReadOnlySpan<byte> row = default)
    {
        if (isDeleted)
        {
            rocksDb.Delete(_writeBatch, family, key);
        }
        else
        {
            rocksDb.Put(_writeBatch, family, key, row);
        }

        Bytes += key.Length + row.Length;
    }

    // Collects the changes of an index whose keys begin with a number.
    private sealed class SortedIndex(int capacity) : IDisposable
    {
        private readonly long[] _numbers = ArrayPool<long>.Shared.Rent(capacity);
        private readonly int[] _keys = ArrayPool<int>.Shared.Rent(capacity); // the complement for a deletion
        private int _count;

        public void Move(int keyNumber, long? from, long? to)
        {
            if (from != to)
            {
                Add(from, ~keyNumber);
                Add(to, keyNumber);
            }
        }

        public IEnumerable<(long Number, int KeyNumber, bool IsDeleted)> Sort()
        {
            Array.Sort(_numbers, _keys, 0, _count);
            for (int i = 0; i < _count; i++)
            {
                yield return (_numbers[i], _keys[i] < 0 ? ~_keys[i] : _keys[i], _keys[i] < 0);
            }
        }

        public void Dispose()
        {
            ArrayPool<long>.Shared.Return(_numbers);
            ArrayPool<int>.Shared.Return(_keys);
        }

        private void Add(long? number, int key)
        {
            if (number is { } known)
            {
                (_numbers[_count], _keys[_count]) = (known, key);
                _count++;
            }
        }
    }
}
