using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Recent;

/// <summary>
/// One moment of a store: its state, and its recent rows in front of a snapshot of RocksDB. It keeps at most two tables in
/// memory, however long it is open. The database must be kept open.
/// </summary>
internal sealed class StoreView(
    RocksDatabase rocksDb,
    StoreState state,
    long stamp,
    RecentRows recent,
    Snapshot snapshot
) : IDisposable
{
    private readonly EntryRows _entryRows = new(rocksDb);

    public StoreState State => state;

    /// <inheritdoc cref="RecentWrites.Stamp"/>
    public long Stamp => stamp;

    public RecentRows Recent => recent;

    public Snapshot Snapshot => snapshot;

    private RocksDbReadOptions ForKeys => field ??= new(snapshot);

    private RocksDbReadOptions ForScans => field ??= new(snapshot, fillCache: false);

    /// <summary>Reads an entry. A part of a scan does not fill RocksDB's cache.</summary>
    public Entry? Read(string key, bool isOfScan = false)
    {
        byte[] encodedKey = RowFormat.EncodeKey(key);
        return recent.TryFind(encodedKey, out TableRow row)
            ? row.ToEntry(key)
            : _entryRows.Read(key, encodedKey, isOfScan ? ForScans : ForKeys);
    }

    /// <inheritdoc cref="Read"/>
    public EntryHeader? ReadHeader(string key, bool isOfScan = false)
    {
        byte[] encodedKey = RowFormat.EncodeKey(key);
        return recent.TryFind(encodedKey, out TableRow row)
            ? row.ToHeader(key)
            : rocksDb.Get(
                ColumnFamily.Entries,
                encodedKey,
                stored => RowFormat.ReadEntryWithoutValue(key, stored),
                isOfScan ? ForScans : ForKeys
            );
    }

    /// <summary>Iterates over the entry rows in key order.</summary>
    public EntryIterator ScanEntries() => new(rocksDb.Scan(ColumnFamily.Entries, snapshot), recent);

    /// <summary>Reads the entry at which an iterator of this view stands.</summary>
    public Entry ReadCurrent(EntryIterator rows)
    {
        string key = RowFormat.DecodeText(rows.Key);
        return rows.RecentRow?.ToEntry(key) ?? _entryRows.Read(key, rows.Key, rows.Row, ForScans);
    }

    public void Dispose()
    {
        snapshot.Dispose();
        recent.Table.Unpin();
    }
}
