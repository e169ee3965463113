using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>
/// Writes a complete store into a folder that has none. It writes the identity last, so the remains of an interrupted
/// attempt do not open. Not thread-safe.
/// </summary>
internal sealed class StoreBuilder : IDisposable
{
    private const int BatchBytes = 1 << 20; // held in memory at once

    private readonly RocksStoreOptions _options;
    private readonly DataDirectory _directory;
    private readonly RocksDb _db;
    private readonly Engine _engine;
    private readonly Dictionary<string, StoredRow?> _table = RowBatch.NewTable();
    private RowBatch _batch;
    private StoreState _written = StoreState.Empty; // holds only the counts of the batches written so far

    public StoreBuilder(RocksStoreOptions options, DataDirectory directory)
    {
        _options = options;
        _directory = directory;
        _db = RocksDb.Open(options.Path, options.BlockCacheBytes);
        _engine = new Engine(_db, onFailed: static (_, _) => { });
        _batch = new RowBatch(_engine, _table);
    }

    /// <summary>A state that has only the counts of the written entries.</summary>
    public StoreState Counted => _batch.WithCounts(_written, _written);

    /// <summary>Writes an entry.</summary>
    /// <param name="entry">The entry.</param>
    /// <param name="orderedAt">The time from which a tombstone ages.</param>
    /// <param name="existing">The existing row, if the caller knows it.</param>
    public void Put(Entry entry, DateTimeOffset orderedAt, ExistingRow existing = default)
    {
        _batch.Put(entry, orderedAt, existing);
        if (_batch.Bytes >= BatchBytes)
        {
            Write();
        }
    }

    /// <summary>Removes a key.</summary>
    public void Remove(string key) => _batch.Remove(key);

    /// <summary>Returns the sequence of a key's entry; 0 if there is none.</summary>
    public long SequenceOf(string key) => _batch.Find(key)?.Version.Sequence ?? 0;

    /// <summary>Completes the store.</summary>
    /// <param name="id">Its id.</param>
    /// <param name="state">Its state. The counts of the written entries replace its counts. Its digest stays.</param>
    public StoreState Finish(Guid id, StoreState state)
    {
        state = _batch.WithCounts(state, _written) with { Digest = state.Digest };
        foreach (Batch pending in state.Pending)
        {
            _batch.PutPending(pending);
        }

        MetaRows.WriteAll(new RowWriter(), _batch.PutMeta, _options.ClusterId, id, state);
        _batch.Write();
        _engine.FsyncWal();
        _directory.CreateDurableWatermark(_engine.Sequence);
        return state;
    }

    public void Dispose()
    {
        _batch.Dispose();
        _db.Dispose();
    }

    private void Write()
    {
        _written = Counted;
        _batch.Write();
        _batch.Dispose();
        _batch = new RowBatch(_engine, _table);
    }
}
