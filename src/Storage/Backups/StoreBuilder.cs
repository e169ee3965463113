using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Storage;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Recent;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Backups;

/// <summary>
/// Writes a complete store into a folder without a store, for a restore or a repair. The identity row (format, cluster
/// and store id) is written last. A store without that row does not open, so an interrupted attempt is never used. Not
/// thread-safe.
/// </summary>
internal sealed class StoreBuilder : IDisposable
{
    private readonly RocksStoreOptions _options;
    private readonly DataDirectory _directory;
    private readonly RocksDatabase _rocksDb;
    private readonly RecentWrites _recent;
    private readonly TableWriter _table;

    public StoreBuilder(RocksStoreOptions options, DataDirectory directory)
    {
        _options = options;
        _directory = directory;
        RocksDbHandle db = RocksDbHandle.Open(options.Path, options.BlockCacheBytes);
        _rocksDb = new RocksDatabase(db, onFailed: static (_, _) => { });
        _recent = new RecentWrites(_rocksDb, StoreState.Empty);
        _table = new TableWriter(_rocksDb, _recent);
    }

    /// <summary>The counts and the digest of all entries so far. All other members of this state are empty.</summary>
    public StoreState CountsSoFar
    {
        get
        {
            _table.Publish(_recent.State);
            return _recent.State;
        }
    }

    /// <summary>Writes the first entry of a key.</summary>
    public void Add(DatedEntry dated)
    {
        _table.Put(dated.Entry, dated.OrderedAt, present: null);
        WriteIfFull();
    }

    /// <summary>Writes an entry. The retention of a tombstone counts from <paramref name="orderedAt"/>.</summary>
    public void Put(Entry entry, DateTimeOffset orderedAt)
    {
        _table.Put(entry, orderedAt);
        WriteIfFull();
    }

    public void Remove(string key)
    {
        if (_table.ReadMetadata(key) is { } present)
        {
            _table.Remove(key, present);
        }
    }

    public Entry? Read(string key) => _table.Read(key);

    /// <summary>Returns the sequence of a key's entry; 0 if there is none.</summary>
    public long SequenceOf(string key) => _table.ReadMetadata(key)?.Version.Sequence ?? 0;

    /// <summary>Completes the store.</summary>
    /// <param name="id">The id of the new store.</param>
    /// <param name="state">
    /// The state of the new store. This method replaces the counts by those of the written entries. It keeps the given
    /// digest, so that a later scrub detects missing entries.
    /// </param>
    public StoreState Finish(Guid id, StoreState state)
    {
        state = new EntryCounts().ApplyTo(state, CountsSoFar) with { Digest = state.Digest };
        WriteTable();
        using var rows = new RowBatch(_rocksDb);
        state.Pending.ForEach(rows.PutPending);
        MetaRows.Write(rows.PutMeta, _options.ClusterId, id, state);
        rows.Write();
        _rocksDb.FsyncWal();
        _directory.Watermark.Open(new DurableWatermark { Sequence = _rocksDb.Sequence });
        return state;
    }

    public void Dispose() => _rocksDb.Dispose();

    private void WriteIfFull()
    {
        if (_recent.Table.Bytes >= _rocksDb.Budget.TableBytes)
        {
            WriteTable();
        }
    }

    private void WriteTable()
    {
        using var rows = new RowBatch(_rocksDb);
        rows.PutTable(_recent.Freeze());
        rows.Write();
        _recent.Table.DropFrozen();
    }
}
