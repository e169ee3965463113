using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Storage.Bindings;

namespace Diststore.Storage.Rows;

/// <summary>
/// Builds one atomic write to RocksDB: entries, and their rows in the indexes of changes, tombstones and expiries. Also
/// sums up how the write changes the counts and the digest in the store's state. "This batch" always means the RocksDB
/// write. A <see cref="Batch"/> of the replicated log is something else, which <see cref="PutPending"/> stores as one
/// row. Writer thread only.
/// </summary>
internal sealed class RowBatch : IDisposable
{
    private const int MaxReusedKeys = 1 << 16;

    private readonly RocksDatabase _rocksDb;
    private readonly WriteBatch _writeBatch = new();
    private readonly RowWriter _keyBuffer = new();
    private readonly RowWriter _rowBuffer = new();

    // The new metadata of each key that this batch changes; null for a removed key. RocksDB cannot supply it, because
    // the changes are visible only after this batch is written.
    private readonly Dictionary<string, RowMetadata?> _changedMetadata;

    /// <param name="rocksDb">The database that the batch is written to.</param>
    /// <param name="reusedMetadata">
    /// The dictionary for the metadata of the changed keys, which the constructor clears. Consecutive batches share one
    /// dictionary, to avoid allocating a large one for each batch.
    /// </param>
    public RowBatch(RocksDatabase rocksDb, Dictionary<string, RowMetadata?> reusedMetadata)
    {
        _rocksDb = rocksDb;
        _changedMetadata = reusedMetadata;
        _changedMetadata.Clear();

        // Otherwise each batch after a large command would clear a table of megabytes.
        if (_changedMetadata.Capacity > MaxReusedKeys)
        {
            _changedMetadata.TrimExcess();
        }
    }

    /// <summary>The total size in bytes of the keys and rows that were added so far.</summary>
    public long Bytes { get; private set; }

    /// <summary>The keys whose entries change.</summary>
    public IReadOnlyCollection<string> Keys => _changedMetadata.Keys;

    public bool IsEmpty => Bytes == 0;

    /// <summary>The amounts that this batch adds to the counts and to the digest in the store's state.</summary>
    public EntryCounts Counts { get; } = new();

    /// <summary>Replaces the entry of a key. Does not compare versions.</summary>
    /// <param name="entry">The new entry.</param>
    /// <param name="orderedAt">For a tombstone, the time from which its retention counts.</param>
    /// <param name="existing">The key's present row. If the caller passes none, this method reads the row.</param>
    public void Put(Entry entry, DateTimeOffset orderedAt, ExistingRow existing = default)
    {
        bool hasSeparateValue = RowFormat.HasSeparateValue(entry);

        // If the new value has a row of its own, that row overwrites the row of the old value. So the old row needs no
        // deletion.
        RowMetadata? old = FindExisting(entry.Key, existing);
        RemoveOldRowsAndCounts(entry.Key, old, keepValueRow: hasSeparateValue);
        bool wasLive = old is { TombstoneTicks: null };
        if (!wasLive && !entry.IsTombstone)
        {
            _rocksDb.TombstoneRanges.OnCreating(entry.Key, _rocksDb.Sequence);
        }
        else if (wasLive && entry.IsTombstone)
        {
            _rocksDb.TombstoneRanges.OnDeleting(entry.Key, _rocksDb.Sequence);
        }

        long orderedAtTicks = orderedAt.UtcTicks;
        _keyBuffer.Clear().Tail(entry.Key);
        long hash = entry.IsTombstone ? 0 : EntryHash.Of(_keyBuffer.Written, entry);

        // One field of the entry row, the mark, holds the time of a tombstone or the hash of any other entry.
        long mark = entry.IsTombstone ? orderedAtTicks : hash;
        Put(
            ColumnFamily.Entries,
            _keyBuffer,
            RowFormat.AppendEntryRow(_rowBuffer.Clear(), entry, mark, hasSeparateValue).Written
        );
        long liveBytes = entry.Value is null ? 0 : _keyBuffer.Written.Length + entry.Value.Length;
        if (hasSeparateValue)
        {
            Put(ColumnFamily.Values, _keyBuffer, RowFormat.BuildValueRow(_rowBuffer, entry).Written);
        }

        if (entry.IsTombstone)
        {
            Put(
                ColumnFamily.Tombstones,
                RowFormat.TombstoneKey(_keyBuffer, orderedAtTicks, entry.Version.Sequence, entry.Key),
                []
            );
        }
        else
        {
            Counts.Add(entry.Key, sign: 1, liveBytes, hash, expires: entry.ExpiresAt is not null);
        }

        long? expiry = entry.IsTombstone ? null : entry.ExpiresAt?.UtcTicks;
        if (expiry is { } expiresAtTicks)
        {
            Put(ColumnFamily.Expiries, RowFormat.ExpiryKey(_keyBuffer, expiresAtTicks, entry.Key), []);
            _rocksDb.ExpiryWatermarks[(int)SystemKeys.TaskKindOf(entry.Key)].Lower(expiresAtTicks);
        }

        LengthClass length = entry.IsTombstone ? default : LengthIndex.ClassOf(entry.Format.Type, entry.Format.Length);
        MoveInLengthIndex(entry.Key, from: old?.Length ?? default, to: length);
        _changedMetadata[entry.Key] = new RowMetadata(
            entry.Version,
            entry.IsTombstone ? orderedAtTicks : null,
            expiry,
            liveBytes,
            hasSeparateValue,
            hash,
            length
        );
    }

    /// <summary>Removes the key and all its rows.</summary>
    public void Remove(string key, ExistingRow existing = default)
    {
        RowMetadata? old = FindExisting(key, existing);
        RemoveOldRowsAndCounts(key, old, keepValueRow: false);
        if (old is { TombstoneTicks: null })
        {
            _rocksDb.TombstoneRanges.OnDeleting(key, _rocksDb.Sequence);
        }

        MoveInLengthIndex(key, from: old?.Length ?? default, to: default);
        Delete(ColumnFamily.Entries, _keyBuffer.Clear().Tail(key));
        _changedMetadata[key] = null;
    }

    /// <summary>
    /// Returns the metadata that a key will have once this batch is written; null if the key will have no row.
    /// </summary>
    public RowMetadata? Find(string key) => FindExisting(key, ExistingRow.Unknown);

    /// <summary>Stores a batch of the replicated log that is persisted but not yet applied.</summary>
    public void PutPending(Batch batch) =>
        Put(
            ColumnFamily.Pending,
            RowFormat.PendingKey(_keyBuffer, batch.Last),
            RowFormat.BuildPendingRow(_rowBuffer, batch).Written
        );

    public void DeletePending(Batch batch) =>
        Delete(ColumnFamily.Pending, RowFormat.PendingKey(_keyBuffer, batch.Last));

    /// <summary>Stores a local-only entry. It has no index rows, and its row always includes the value.</summary>
    public void PutLocal(Entry entry)
    {
        _keyBuffer.Clear().Tail(entry.Key);
        long hash = EntryHash.Of(_keyBuffer.Written, entry);
        Put(ColumnFamily.Local, _keyBuffer, RowFormat.AppendEntryRow(_rowBuffer.Clear(), entry, hash).Written);
    }

    public void DeleteLocal(string key) => Delete(ColumnFamily.Local, _keyBuffer.Clear().Tail(key));

    public void PutMeta(ReadOnlySpan<byte> name, ReadOnlySpan<byte> row)
    {
        _rocksDb.Put(_writeBatch, ColumnFamily.Meta, name, row);
        Bytes += name.Length + row.Length;
    }

    public void Write()
    {
        PutChangeIndexRows();
        _rocksDb.Write(_writeBatch);
        Array.ForEach(_rocksDb.ExpiryWatermarks, static watermark => watermark.EndWrite());
    }

    public void Dispose()
    {
        _writeBatch.Dispose();
        _rowBuffer.Release();
    }

    // Adds the rows of the change index. Sorts them by sequence first, because RocksDB inserts sorted rows faster, and
    // the entries of a learner's full sync arrive in key order.
    private void PutChangeIndexRows()
    {
        long[] sequences = new long[_changedMetadata.Count];
        string[] keys = new string[_changedMetadata.Count];
        int count = 0;
        foreach ((string key, RowMetadata? metadata) in _changedMetadata)
        {
            if (metadata is { } changed)
            {
                sequences[count] = changed.Version.Sequence;
                keys[count] = key;
                count++;
            }
        }

        Array.Sort(sequences, keys, 0, count);
        for (int i = 0; i < count; i++)
        {
            // For a system key, the index row holds the size of the entry's key and value. So a purge of idempotency
            // records can lower the counts without reading the records.
            ReadOnlySpan<byte> size = [];
            if (SystemKeys.IsSystem(keys[i]))
            {
                RowMetadata metadata = _changedMetadata[keys[i]]!.Value;
                size = _rowBuffer.Clear().Int((int)metadata.LiveBytes).Written;
            }

            Put(ColumnFamily.Changes, RowFormat.ChangeKey(_keyBuffer, sequences[i], keys[i]), size);
        }
    }

    private void MoveInLengthIndex(string key, LengthClass from, LengthClass to)
    {
        if (from == to)
        {
            return;
        }

        if (from != default)
        {
            Delete(ColumnFamily.Lengths, RowFormat.LengthKey(_keyBuffer, from, key));
        }

        if (to != default)
        {
            Put(ColumnFamily.Lengths, RowFormat.LengthKey(_keyBuffer, to, key), []);
        }
    }

    // Deletes the separate value and the rows that belong to the version of the key's present entry, and subtracts that
    // entry from the counts. The caller overwrites or deletes the entry row itself.
    private void RemoveOldRowsAndCounts(string key, RowMetadata? present, bool keepValueRow)
    {
        if (present is not { } old)
        {
            return;
        }

        Delete(ColumnFamily.Changes, RowFormat.ChangeKey(_keyBuffer, old.Version.Sequence, key));
        if (old.TombstoneTicks is { } ticks)
        {
            Delete(ColumnFamily.Tombstones, RowFormat.TombstoneKey(_keyBuffer, ticks, old.Version.Sequence, key));
        }
        else
        {
            Counts.Add(key, sign: -1, old.LiveBytes, old.Hash, expires: old.ExpiryTicks is not null);
        }

        if (old.HasSeparateValue && !keepValueRow)
        {
            Delete(ColumnFamily.Values, _keyBuffer.Clear().Tail(key));
        }

        if (old.ExpiryTicks is { } expiry)
        {
            Delete(ColumnFamily.Expiries, RowFormat.ExpiryKey(_keyBuffer, expiry, key));
        }
    }

    private RowMetadata? FindExisting(string key, ExistingRow existing)
    {
        if (_changedMetadata.TryGetValue(key, out RowMetadata? changed))
        {
            return changed;
        }

        if (existing.IsKnown)
        {
            return existing.Metadata;
        }

        byte[] encodedKey = RowFormat.EncodeKey(key);
        return _rocksDb.Get<RowMetadata?>(ColumnFamily.Entries, encodedKey, row =>
            RowFormat.ReadRowMetadata(encodedKey.Length, row)
        );
    }

    private void Put(ColumnFamily family, RowWriter key, ReadOnlySpan<byte> row)
    {
        _rocksDb.Put(_writeBatch, family, key.Written, row);
        Bytes += key.Written.Length + row.Length;
    }

    private void Delete(ColumnFamily family, RowWriter key)
    {
        _rocksDb.Delete(_writeBatch, family, key.Written);
        Bytes += key.Written.Length;
    }
}

/// <summary>
/// The caller's knowledge of a key's present row: nothing, that there is no row, or the row's metadata.
/// </summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct ExistingRow(bool IsKnown, RowMetadata? Metadata)
{
    /// <summary>The caller has not read the row. This is the default value.</summary>
    public static ExistingRow Unknown => default;

    /// <summary>The caller knows that the key has no row.</summary>
    public static ExistingRow None => new(IsKnown: true, Metadata: null);

    /// <summary>The caller knows that the key has a row with this metadata.</summary>
    public static ExistingRow Entry(RowMetadata metadata) => new(IsKnown: true, metadata);
}
