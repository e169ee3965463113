using System.Collections.Immutable;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Reads;
using Diststore.Storage.Recent;
using Diststore.Storage.Redo;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Writes;

/// <summary>
/// <em>Folds</em> a table into RocksDB: one atomic write has its rows, the pending batches, the state and the position in
/// the redo log. So RocksDB always holds a complete store, only an older one. One fold at a time.
/// </summary>
internal sealed class TableFolding(
    RocksDatabase rocksDb,
    EntryCache cache,
    CompactionPolicy compactionPolicy,
    WatermarkFile watermark,
    StorageInstruments instruments,
    RocksStoreOptions options,
    OpenedStore opened
)
{
    private ImmutableList<Batch> _storedPending = opened.StoredPending;

    /// <summary>Folds the table before <paramref name="next"/>, and returns the duration of the fsync.</summary>
    /// <param name="next">The table that has taken over.</param>
    /// <param name="state">The state after the last write to the frozen table.</param>
    /// <param name="position">The beginning of the records that belong to the next table.</param>
    /// <param name="time">The clock.</param>
    /// <exception cref="StoreFailedException">The store has failed. Readers then keep using the frozen table.</exception>
    public TimeSpan Fold(WriteTable next, StoreState state, RedoPosition position, TimeProvider time)
    {
        try
        {
            WriteTable table = next.Frozen!;
            options.BeforeFold?.Invoke();
            Write(table, state, position);
            UpdateCache(table);
            next.DropFrozen();
            long sequence = rocksDb.Sequence;
            compactionPolicy.OnWritten(state.LiveBytes, sequence);

            long startedAt = time.GetTimestamp();
            rocksDb.FsyncWal();
            TimeSpan fsync = time.GetElapsedTime(startedAt);
            watermark.RecordFsynced(sequence);
            return fsync;
        }
        catch (Exception exception)
        {
            throw rocksDb.Fail("folding", exception);
        }
    }

    private void Write(WriteTable table, StoreState state, RedoPosition position)
    {
        using var rows = new RowBatch(rocksDb);
        rows.PutTable(table);
        foreach (Batch dropped in _storedPending.Except(state.Pending))
        {
            rows.DeletePending(dropped);
        }

        foreach (Batch added in state.Pending.Except(_storedPending))
        {
            rows.PutPending(added);
        }

        // All meta rows, because no other node can supply them. If they had only one copy in an old table file, damage
        // to that file would defeat a repair.
        MetaRows.Write(rows.PutMeta, options.ClusterId, opened.Id, state);
        MetaRows.WriteRedo(rows.PutMeta, position);
        MetaRows.WriteOpening(rows.PutMeta, opened.Opening);
        rows.Write();
        _storedPending = state.Pending;
        instruments.OnBatchWritten(rows.Bytes);
    }

    // Otherwise each fold would make a busy collection read its pages again.
    private void UpdateCache(WriteTable table)
    {
        for (int keyNumber = 0; keyNumber < table.KeyCount; keyNumber++)
        {
            TableRow row = table.LastOf(keyNumber);
            if (row.LongEntry is not null || row.Header.Stored.HasSeparateValue)
            {
                cache.Replace(row.LongEntry?.Key ?? RowFormat.DecodeText(row.Key), row.LongEntry);
            }
        }
    }
}
