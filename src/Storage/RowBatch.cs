using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>
/// Builds one atomic batch: entries, their rows in the indexes of changes, tombstones and expiries, and the change of
/// the counts. Writer thread only.
/// </summary>
internal sealed class RowBatch : IDisposable
{
    private readonly Engine _engine;
    private readonly WriteBatch _batch = new();
    private readonly RowWriter _key = new();
    private readonly RowWriter _row = new();

    // The keys changed by this batch. The engine does not show them before the batch is written.
    private readonly Dictionary<string, StoredRow?> _changed;

    // Changes of the counts in the store's state.
    private long _entries;
    private long _liveBytes;
    private long _digest;
    private long _idempotencyRecords;
    private long _shortIdempotencyRecords;
    private long _shortIdempotencyBytes;

    /// <param name="engine">The engine that the batch is written to.</param>
    /// <param name="table">A table from <see cref="NewTable"/>. Batches reuse it, because it can grow large.</param>
    public RowBatch(Engine engine, Dictionary<string, StoredRow?> table)
    {
        _engine = engine;
        _changed = table;
        _changed.Clear();
    }

    /// <summary>Creates a table for the constructor.</summary>
    public static Dictionary<string, StoredRow?> NewTable() => new(StringComparer.Ordinal);

    /// <summary>Bytes of keys and rows.</summary>
    public long Bytes { get; private set; }

    /// <summary>The earliest expiry time in UTC ticks, or <see cref="long.MaxValue"/>.</summary>
    public long EarliestExpiry { get; private set; } = long.MaxValue;

    /// <summary>The keys whose entries change.</summary>
    public IReadOnlyCollection<string> Keys => _changed.Keys;

    public bool IsEmpty => Bytes == 0;

    /// <summary>
    /// Returns <paramref name="next"/> with the counts of <paramref name="old"/> plus the changes of this batch.
    /// </summary>
    public StoreState WithCounts(StoreState next, StoreState old) =>
        next with
        {
            Entries = old.Entries + _entries,
            LiveBytes = old.LiveBytes + _liveBytes,
            Digest = old.Digest + _digest,
            Idempotency = next.Idempotency with { Count = old.Idempotency.Count + _idempotencyRecords },
            ShortIdempotency = next.ShortIdempotency with
            {
                Count = old.ShortIdempotency.Count + _shortIdempotencyRecords,
            },
            ShortIdempotencyBytes = old.ShortIdempotencyBytes + _shortIdempotencyBytes,
        };

    /// <summary>Replaces the entry of a key. Does not compare versions.</summary>
    /// <param name="entry">The new entry.</param>
    /// <param name="orderedAt">The time from which a tombstone ages.</param>
    /// <param name="existing">The existing row if the caller has read it.</param>
    public void Put(Entry entry, DateTimeOffset orderedAt, ExistingRow existing = default)
    {
        bool separateValue = RowFormat.HasSeparateValue(entry);
        RemoveIndexRows(entry.Key, existing, keepValueRow: separateValue);
        long ticks = orderedAt.UtcTicks;
        _key.Clear().Tail(entry.Key);
        long hash = entry.IsTombstone ? 0 : EntryHash.Of(_key.Written, entry);
        long mark = entry.IsTombstone ? ticks : hash;
        Put(ColumnFamily.Entries, _key, RowFormat.Entry(_row.Clear(), entry, mark, separateValue).Written);
        long liveBytes = entry.Value is null ? 0 : _key.Written.Length + entry.Value.Length;
        if (separateValue)
        {
            Put(ColumnFamily.Values, _key, RowFormat.Value(_row, entry).Written);
        }

        if (entry.IsTombstone)
        {
            Put(ColumnFamily.Tombstones, RowFormat.TombstoneKey(_key, ticks, entry.Version.Sequence, entry.Key), []);
        }
        else
        {
            AddToCounts(entry.Key, sign: 1, liveBytes, hash);
        }

        long? expiry = entry.IsTombstone ? null : entry.ExpiresAt?.UtcTicks;
        if (expiry is { } at)
        {
            Put(ColumnFamily.Expiries, RowFormat.ExpiryKey(_key, at, entry.Key), []);
            EarliestExpiry = Math.Min(EarliestExpiry, at);
        }

        _changed[entry.Key] = new StoredRow(
            entry.Version,
            entry.IsTombstone ? ticks : null,
            expiry,
            liveBytes,
            separateValue,
            hash
        );
    }

    /// <summary>Removes the key and all its rows.</summary>
    public void Remove(string key, ExistingRow existing = default)
    {
        RemoveIndexRows(key, existing, keepValueRow: false);
        Delete(ColumnFamily.Entries, _key.Clear().Tail(key));
        _changed[key] = null;
    }

    /// <summary>Returns the header of a key's row after this batch, or <see langword="null"/>.</summary>
    public StoredRow? Find(string key) => FindExisting(key, ExistingRow.Unknown);

    public void PutPending(Batch batch) =>
        Put(ColumnFamily.Pending, RowFormat.PendingKey(_key, batch.Last), RowFormat.Batch(_row, batch).Written);

    public void DeletePending(Batch batch) => Delete(ColumnFamily.Pending, RowFormat.PendingKey(_key, batch.Last));

    public void PutLocal(Entry entry)
    {
        _key.Clear().Tail(entry.Key);
        long hash = EntryHash.Of(_key.Written, entry);
        Put(ColumnFamily.Local, _key, RowFormat.Entry(_row.Clear(), entry, hash).Written);
    }

    public void DeleteLocal(string key) => Delete(ColumnFamily.Local, _key.Clear().Tail(key));

    public void PutMeta(ReadOnlySpan<byte> name, ReadOnlySpan<byte> row)
    {
        _engine.Put(_batch, ColumnFamily.Meta, name, row);
        Bytes += name.Length + row.Length;
    }

    public void Write()
    {
        PutChanges();
        _engine.Write(_batch);
    }

    public void Dispose() => _batch.Dispose();

    // Adds the rows of the change index. Sorts them by sequence first, because the engine inserts sorted rows faster
    // and the entries of a sync arrive in key order.
    private void PutChanges()
    {
        long[] sequences = new long[_changed.Count];
        string[] keys = new string[_changed.Count];
        int count = 0;
        foreach ((string key, StoredRow? header) in _changed)
        {
            if (header is { } changed)
            {
                sequences[count] = changed.Version.Sequence;
                keys[count] = key;
                count++;
            }
        }

        Array.Sort(sequences, keys, 0, count);
        for (int i = 0; i < count; i++)
        {
            // With the size in the index, a purge of idempotency records does not read the records.
            ReadOnlySpan<byte> size = [];
            if (InternalKeys.IsInternal(keys[i]))
            {
                StoredRow header = _changed[keys[i]]!.Value;
                size = _row.Clear().Int((int)header.LiveBytes).Written;
            }

            Put(ColumnFamily.Changes, RowFormat.ChangeKey(_key, sequences[i], keys[i]), size);
        }
    }

    private void RemoveIndexRows(string key, ExistingRow existing, bool keepValueRow)
    {
        if (FindExisting(key, existing) is not { } old)
        {
            return;
        }

        Delete(ColumnFamily.Changes, RowFormat.ChangeKey(_key, old.Version.Sequence, key));
        if (old.TombstoneTicks is { } ticks)
        {
            Delete(ColumnFamily.Tombstones, RowFormat.TombstoneKey(_key, ticks, old.Version.Sequence, key));
        }
        else
        {
            AddToCounts(key, sign: -1, old.LiveBytes, old.Hash);
        }

        if (old.HasSeparateValue && !keepValueRow)
        {
            Delete(ColumnFamily.Values, _key.Clear().Tail(key));
        }

        if (old.ExpiryTicks is { } expiry)
        {
            Delete(ColumnFamily.Expiries, RowFormat.ExpiryKey(_key, expiry, key));
        }
    }

    // `sign` is 1 for an entry that is added, and -1 for one that is removed.
    private void AddToCounts(string key, int sign, long bytes, long hash)
    {
        if (InternalKeys.IsShortIdempotencyRecord(key))
        {
            _shortIdempotencyRecords += sign;
            _shortIdempotencyBytes += sign * bytes;
        }
        else if (InternalKeys.IsInternal(key))
        {
            if (InternalKeys.IsIdempotencyRecord(key))
            {
                _idempotencyRecords += sign;
            }
        }
        else
        {
            _entries += sign;
            _liveBytes += sign * bytes;
            _digest += sign * hash;
        }
    }

    private StoredRow? FindExisting(string key, ExistingRow existing)
    {
        if (_changed.TryGetValue(key, out StoredRow? changed))
        {
            return changed;
        }

        if (existing.IsKnown)
        {
            return existing.Header;
        }

        byte[] bytes = RowFormat.Key(key);
        return _engine.Get<StoredRow?>(ColumnFamily.Entries, bytes, row => RowFormat.ReadHeader(bytes.Length, row));
    }

    private void Put(ColumnFamily family, RowWriter key, ReadOnlySpan<byte> row)
    {
        _engine.Put(_batch, family, key.Written, row);
        Bytes += key.Written.Length + row.Length;
    }

    private void Delete(ColumnFamily family, RowWriter key)
    {
        _engine.Delete(_batch, family, key.Written);
        Bytes += key.Written.Length;
    }
}

/// <summary>The existing row of a key, as far as the caller knows it: not read, none, or its header.</summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct ExistingRow(bool IsKnown, StoredRow? Header)
{
    /// <summary>The caller has not read the row. This is the default value.</summary>
    public static ExistingRow Unknown => default;

    /// <summary>The caller knows that the key has no row.</summary>
    public static ExistingRow None => new(IsKnown: true, Header: null);

    public static ExistingRow Entry(StoredRow header) => new(IsKnown: true, header);
}
