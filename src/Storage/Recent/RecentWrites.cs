using System.Runtime.CompilerServices;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Reads;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Recent;

/// <summary>
/// The store's newest state, and the rows that RocksDB does not have yet. Each read looks here first. Reads are
/// thread-safe and take no lock. Only the writer thread may use <see cref="Table"/>, publish and freeze.
/// </summary>
internal sealed class RecentWrites(RocksDatabase rocksDb, StoreState state)
{
    private volatile Moment _published = new(state, Stamp: 0, new WriteTable(), End: 0);

    public StoreState State => _published.State;

    /// <summary>The number of writes that were published.</summary>
    public long Stamp => _published.Stamp;

    /// <summary>The table that takes the writes.</summary>
    public WriteTable Table => _published.Table;

    /// <summary>The approximate memory of both tables. Thread-safe.</summary>
    public long Bytes => _published.Rows.Tables.Sum(static part => part.Table.Bytes);

    /// <summary>The ranges of entries that scans can skip.</summary>
    public TombstoneRanges TombstoneRanges { get; } = new();

    /// <summary>For each <see cref="TaskKind"/>, the time before which no entry expires.</summary>
    public ExpiryScanWatermark[] ExpiryWatermarks { get; } =
        Array.ConvertAll(Enum.GetValues<TaskKind>(), static _ => new ExpiryScanWatermark());

    /// <inheritdoc cref="RecentRows.FirstChange"/>
    public long? FirstChange => _published.Rows.FirstChange;

    /// <summary>Returns whether RocksDB's index of tombstones is outdated before a time.</summary>
    public bool HasTombstonesBefore(DateTimeOffset time) =>
        _published.Rows.Tables.Any(part => part.Table.EarliestTombstoneTicks < time.UtcTicks);

    /// <summary>Finds the present row of a key. Returns false if RocksDB has the answer.</summary>
    [SkipLocalsInit]
    public bool TryFind(string key, out TableRow row)
    {
        RecentRows rows = _published.Rows;
        row = default;
        if (rows.IsEmpty)
        {
            return false;
        }

        ReadOnlySpan<byte> encodedKey = RowFormat.EncodeKey(key, stackalloc byte[RowFormat.UsualKeyBytes]);
        while (rows.TryFind(encodedKey, out row))
        {
            if (row.LongEntry is not null || row.Header.LongIndex < 0)
            {
                return true;
            }

            rows = _published.Rows; // a write has just replaced the value
        }

        return false;
    }

    /// <summary>Opens the present moment of the whole store.</summary>
    public StoreView OpenView()
    {
        while (true)
        {
            WriteTable table = Table;
            table.Pin();
            Moment moment = _published;
            RecentRows rows = moment.Rows;
            Snapshot snapshot = rocksDb.Snapshot();

            // Otherwise RocksDB may already have rows that were written after this moment.
            if (Table == table)
            {
                return new StoreView(rocksDb, moment.State, moment.Stamp, rows, snapshot);
            }

            snapshot.Dispose();
            table.Unpin();
        }
    }

    /// <summary>Makes a state visible, together with all rows that were added to the table.</summary>
    public void Publish(StoreState next)
    {
        WriteTable table = Table;
        _published = new Moment(next, Stamp + 1, table, table.End);
        table.ReleaseReplacedValues();
    }

    /// <summary>Begins a new table, and returns the former one. RocksDB must have all rows before those.</summary>
    public WriteTable Freeze()
    {
        WriteTable frozen = Table;
        _published = _published with { Table = new WriteTable(frozen), End = 0 };
        return frozen;
    }

    private sealed record Moment(StoreState State, long Stamp, WriteTable Table, int End)
    {
        public RecentRows Rows => new(Table, End, Table.Frozen);
    }
}
