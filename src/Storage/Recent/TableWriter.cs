using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Storage.Reads;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Recent;

/// <summary>
/// Adds entries to the table, and sums up how they change the counts and the digest in the store's state. Readers see
/// nothing of them before <see cref="Publish"/>. Writer thread only.
/// </summary>
internal sealed class TableWriter(RocksDatabase rocksDb, RecentWrites recent, EntryCache? cache = null)
{
    private readonly EntryRows _entryRows = new(rocksDb);
    private readonly RowWriter _key = new();
    private readonly RowWriter _row = new();
    private readonly HashSet<ExpiryScanWatermark> _loweredWatermarks = [];
    private EntryCounts? _counts; // of the changes that are not published

    /// <summary>Replaces the entry of a key by the next one of the log.</summary>
    /// <exception cref="StoreFailedException">The store lacks the base of a patch.</exception>
    public void Apply(LoggedEntry logged, DateTimeOffset orderedAt)
    {
        Entry entry = logged.Whole
            ?? logged.Restore(Read(logged.Key))
            ?? throw rocksDb.Fail(
                "applying",
                $"the entry of key '{SystemKeys.NameOf(logged.Key)}' is not the one that {logged.Version} changes",
                isDamage: true
            );
        recent.Table.Changes.Add(Put(entry, orderedAt, Find(entry.Key, isKnown: false, known: null)));
    }

    /// <summary>Replaces the entry of a key. Does not compare versions.</summary>
    /// <param name="entry">The new entry.</param>
    /// <param name="orderedAt">For a tombstone, the time from which its retention counts.</param>
    public void Put(Entry entry, DateTimeOffset orderedAt) =>
        Put(entry, orderedAt, Find(entry.Key, isKnown: false, known: null));

    /// <summary>The same for a caller that knows the key's present row, or that there is none.</summary>
    public void Put(Entry entry, DateTimeOffset orderedAt, RowMetadata? present) =>
        Put(entry, orderedAt, Find(entry.Key, isKnown: true, present));

    /// <summary>Removes a key with all its rows.</summary>
    public void Remove(string key, RowMetadata present)
    {
        Found found = Find(key, isKnown: true, present);
        CountRemoval(key, found.Present, isLiveAfterwards: false);
        NoteTombstone(present.TombstoneTicks ?? long.MaxValue);
        recent.Table.Add(_key.Written, found.Hash, row: [], longEntry: null, found.Replaced, found.Stored);
    }

    /// <summary>Returns the metadata of a key's row, with the changes that are not published.</summary>
    public RowMetadata? ReadMetadata(string key) => Find(key, isKnown: false, known: null).Present;

    /// <summary>Returns the entry of a key, with the changes that are not published.</summary>
    public Entry? Read(string key)
    {
        ReadOnlySpan<byte> encodedKey = _key.Clear().Tail(key).Written;
        if (new RecentRows(recent.Table, int.MaxValue, recent.Table.Frozen).TryFind(encodedKey, out TableRow row))
        {
            return row.ToEntry(key);
        }

        return cache?.TryGet(key, out Entry? cached) == true ? cached : _entryRows.Read(key, encodedKey);
    }

    /// <summary>
    /// Makes the changes visible with a state, whose counts this method replaces. Returns false if nothing has changed.
    /// </summary>
    public bool Publish(StoreState next)
    {
        StoreState old = recent.State;
        if (_counts is null && next == old)
        {
            return false;
        }

        recent.Publish(_counts?.ApplyTo(next, old) ?? next);
        _counts = null;
        foreach (ExpiryScanWatermark watermark in _loweredWatermarks)
        {
            watermark.EndWrite();
        }

        _loweredWatermarks.Clear();
        return true;
    }

    private int Put(Entry entry, DateTimeOffset orderedAt, in Found found)
    {
        ReadOnlySpan<byte> key = _key.Written;
        EntryCounts counts = CountRemoval(entry.Key, found.Present, isLiveAfterwards: !entry.IsTombstone);
        bool isLong = RowFormat.HasSeparateValue(entry);
        RowFormat.AppendEntryRow(_row.Clear(), entry, mark: orderedAt.UtcTicks, isLong);
        if (entry.Value is { } value)
        {
            long hash = RowFormat.Hash(key, _row.Written, value);
            RowFormat.SetMark(_row, hash);
            counts.Add(entry.Key, sign: 1, key.Length + value.Length, hash, expires: entry.ExpiresAt is not null);
        }
        else
        {
            NoteTombstone(orderedAt.UtcTicks);
        }

        int address = recent.Table.Add(
            key,
            found.Hash,
            _row.Written,
            isLong ? entry : null,
            found.Replaced,
            found.Stored
        );
        if (entry is { IsTombstone: false, ExpiresAt.UtcTicks: var ticks })
        {
            int kind = (int)SystemKeys.TaskKindOf(entry.Key);
            recent.Table.Expiring[kind].Add(address, ticks);
            recent.ExpiryWatermarks[kind].Lower(ticks);
            _loweredWatermarks.Add(recent.ExpiryWatermarks[kind]);
        }

        return address;
    }

    private void NoteTombstone(long ticks) =>
        recent.Table.EarliestTombstoneTicks = Math.Min(recent.Table.EarliestTombstoneTicks, ticks);

    private EntryCounts CountRemoval(string key, in RowMetadata? present, bool isLiveAfterwards)
    {
        _counts ??= new EntryCounts();
        if (present is { TombstoneTicks: null } live)
        {
            _counts.Add(key, sign: -1, live.LiveBytes, live.Hash, expires: live.ExpiryTicks is not null);
            if (!isLiveAfterwards)
            {
                recent.TombstoneRanges.OnDeleting(key, recent.Stamp);
            }
        }
        else if (isLiveAfterwards)
        {
            recent.TombstoneRanges.OnCreating(key, recent.Stamp);
        }

        return _counts;
    }

    // Leaves the key in _key.
    private Found Find(string name, bool isKnown, in RowMetadata? known)
    {
        ReadOnlySpan<byte> key = _key.Clear().Tail(name).Written;
        uint hash = WriteTable.HashOf(key);
        WriteTable table = recent.Table;
        if (table.TryFind(key, hash, int.MaxValue, out TableRow row))
        {
            return new Found(hash, row.Metadata, row, row.Header.Stored);
        }

        RowMetadata? present = known;
        if (!isKnown)
        {
            present = table.Frozen?.TryFind(key, hash, int.MaxValue, out row) == true ? row.Metadata : ReadStored(key);
        }

        return new Found(hash, present, Replaced: null, IndexedRow.Of(present));
    }

    private RowMetadata? ReadStored(ReadOnlySpan<byte> key)
    {
        RowMetadata? row = rocksDb.Get<RowMetadata?>(ColumnFamily.Entries, key, static row =>
            RowFormat.ReadRowMetadata(keyLength: 0, row)
        );
        return row is { TombstoneTicks: null } live ? live with { LiveBytes = live.LiveBytes + key.Length } : row;
    }

    private readonly record struct Found(uint Hash, RowMetadata? Present, TableRow? Replaced, IndexedRow Stored);
}
