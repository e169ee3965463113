using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Backups;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Redo;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Repair;

/// <summary>
/// Reads as much as possible from a store whose files are damaged. <see cref="Open"/> changes the files in only two
/// cases: RocksDB cannot open the store, or <see cref="RocksDbRepair"/> may recover missing writes. Reads are
/// thread-safe.
/// </summary>
internal sealed class DamagedStore : IDisposable
{
    private readonly RocksDbHandle _db;
    private readonly Lazy<ILookup<string, LoggedEntry>> _pendingEntriesByKey;
    private readonly Lazy<ILookup<LogPosition, Batch>> _batchesByLast;
    private SalvagedLog? _log; // null if the state cannot be read
    private bool _isStoredStateLast; // true if RocksDB has the state and the pending batches of the last fold

    private DamagedStore(RocksDbHandle db, string path, DurableWatermark watermark)
    {
        _db = db;
        ReadState(path, watermark);
        _pendingEntriesByKey = new Lazy<ILookup<string, LoggedEntry>>(IndexPendingEntries);
        _batchesByLast = new Lazy<ILookup<LogPosition, Batch>>(() => IndexBatches(path, watermark));
    }

    /// <summary>The store's id; empty if it cannot be read.</summary>
    public Guid Id { get; private set; }

    /// <summary>The store's <see cref="RedoneState.Last"/> state, as far as it can be read.</summary>
    public StoreState State { get; private set; } = StoreState.Empty;

    /// <summary>
    /// Batches that the store has applied, but whose rows are still in the column family of pending batches. This
    /// happens if a part of RocksDB's write-ahead log is lost. These rows may then be the only place that has the
    /// batches' entries.
    /// </summary>
    public IReadOnlyList<Batch> AppliedBatches { get; private set; } = [];

    /// <summary>The batches that the store has applied, and that only the redo log has.</summary>
    public IReadOnlyList<Batch> RedoneBatches { get; private set; } = [];

    /// <summary>
    /// True if the state could be read, both logs are complete, and the pending batches reach the
    /// recorded end of the replicated log.
    /// </summary>
    public bool IsLogIntact => _isStoredStateLast && _log!.IsWhole;

    /// <summary>Opens a damaged store.</summary>
    /// <param name="path">The store's folder, which must not be in use.</param>
    /// <param name="blockCacheBytes">The size of the block cache.</param>
    /// <exception cref="RocksDbException">Nothing can be read.</exception>
    public static DamagedStore Open(string path, long blockCacheBytes)
    {
        using DataDirectory directory = DataDirectory.Acquire(path);
        DurableWatermark watermark = directory.Watermark.Read();
        RocksDbHandle? db = RocksDbHandle.TryOpenReadOnly(path, blockCacheBytes);
        if (db is null && RocksDbRepair.PointToManifest(path))
        {
            db = RocksDbHandle.TryOpenReadOnly(path, blockCacheBytes);
        }

        bool lacksWrites = db is not null && (watermark.IsManifestCut || db.Sequence < watermark.Sequence);
        bool mayRecoverWrites = lacksWrites && !RocksDbRepair.HasRun(path);
        if (db is null || mayRecoverWrites)
        {
            db?.Dispose();
            RocksDbRepair.Run(path);
            db = RocksDbHandle.Open(path, blockCacheBytes, isReadOnly: true);
        }

        return new DamagedStore(db, path, watermark);
    }

    /// <summary>Fetches the batches that the redo log has lost. Call it before any read.</summary>
    public async Task FillLogAsync(IRepairSource source, CancellationToken cancellationToken)
    {
        if (_isStoredStateLast)
        {
            await _log!.FillGapsAsync(source, cancellationToken);
            Adopt(_log.Redone);
        }
    }

    /// <summary>
    /// Returns the batch that ends at a position; null if the store no longer has it, or cannot read it.
    /// </summary>
    public Batch? ReadBatch(LogPosition last) => _batchesByLast.Value[last].FirstOrDefault();

    public ReadableRows Rows(ColumnFamily family) => new(_db, family);

    /// <summary>Returns the readable rows of the change index after a sequence, and then the changes that it lacks.</summary>
    public IEnumerable<KeyVersion> ReadIndex(long after)
    {
        byte[] firstKey = new RowWriter().Long(after + 1).Written.ToArray();
        using var rows = new ReadableRows(_db, ColumnFamily.Changes, firstKey);
        while (rows.MoveNext())
        {
            yield return ParseIndexKey(rows.Key);
        }

        foreach (
            LoggedEntry entry in RedoneBatches
                .Where(batch => batch.Last.Sequence > after)
                .SelectMany(static batch => batch.Entries)
        )
        {
            if (entry.Version.Sequence > after)
            {
                yield return new KeyVersion(entry.Key, entry.Version);
            }
        }
    }

    /// <summary>Returns the entry's key and version that a row of the change index names.</summary>
    public KeyVersion ParseIndexKey(ReadOnlySpan<byte> indexKey)
    {
        var reader = new RowReader(indexKey);
        long sequence = reader.Long();
        string key = RowFormat.DecodeText(reader.Rest);

        // The index has only the sequence. The epoch is 0 if the epoch history does not cover that sequence.
        LogPosition version = State.Epochs.PositionAt(sequence) ?? new LogPosition(0, sequence);
        return new KeyVersion(key, version);
    }

    /// <summary>
    /// Returns exactly this version of a key, applied or pending; null if the store lacks that version or cannot read
    /// it.
    /// </summary>
    public Entry? Read(KeyVersion wanted)
    {
        Entry? applied;
        try
        {
            byte[] key = RowFormat.EncodeKey(wanted.Key);
            applied = _db.Get(ColumnFamily.Entries, key) is { } row ? ReadRow(key, row)?.Entry : null;
        }
        catch (RocksDbException)
        {
            applied = null;
        }

        return wanted.Find(applied, _pendingEntriesByKey.Value[wanted.Key]);
    }

    /// <summary>
    /// Returns the entry of an entry row, and for a tombstone the time from which its retention counts; null if the row
    /// cannot be read.
    /// </summary>
    public DatedEntry? ReadRow(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        try
        {
            EntryOrHeader stored = RowFormat.Read(RowFormat.DecodeText(key), row);
            Entry? entry = stored.Header is { } header ? ReadWithValue(key, header) : stored.Entry;

            long ticks = RowFormat.ReadRowMetadata(key.Length, row).TombstoneTicks ?? 0;
            return entry is null ? null : new DatedEntry(entry, new DateTimeOffset(ticks, TimeSpan.Zero));
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            return null;
        }
    }

    public void Dispose() => _db.Dispose();

    private ILookup<string, LoggedEntry> IndexPendingEntries()
    {
        IEnumerable<Batch> batches = AppliedBatches.Concat(RedoneBatches).Concat(State.Pending);
        return batches.SelectMany(static batch => batch.Entries).ToLookup(static entry => entry.Key);
    }

    // RocksDB's position in the redo log may be lost, so this reads the records of all generations.
    private ILookup<LogPosition, Batch> IndexBatches(string path, DurableWatermark watermark)
    {
        IEnumerable<byte[]> bodies = watermark.Opening == 0 ? [] : RedoLog.SalvageOpening(path, watermark.Opening);
        IEnumerable<Batch> logged = bodies.Select(static body => RedoRecord.Read(body).Batch).OfType<Batch>();
        return RedoneBatches.Concat(State.Pending).Concat(logged).ToLookup(static batch => batch.Last);
    }

    private void Adopt(RedoneState redone)
    {
        State = redone.Last;
        RedoneBatches = redone.AppliedBatches;
    }

    // Returns null if the row of the value is missing, or belongs to another version.
    private Entry? ReadWithValue(ReadOnlySpan<byte> key, EntryHeader header)
    {
        byte[]? valueRow = _db.Get(ColumnFamily.Values, key);
        if (valueRow is null)
        {
            return null;
        }

        byte[]? value = RowFormat.ReadValue(header.Version, valueRow);
        return value is null ? null : EntryRows.ToEntry(header, value);
    }

    private void ReadState(string path, DurableWatermark watermark)
    {
        try
        {
            // Reads each meta row by its key. A scan would fail at a damaged table file, even if the write-ahead log
            // has newer versions of all rows in that file.
            StoreState state = MetaRows.Read(_db);
            byte[]? identity = _db.Get(ColumnFamily.Meta, MetaRows.Identity);
            Id = identity is null ? Guid.Empty : MetaRows.ReadIdentity(identity).StoreId;
            ImmutableList<Batch>.Builder pending = ImmutableList.CreateBuilder<Batch>();
            var applied = new List<Batch>();
            using ReadableRows rows = Rows(ColumnFamily.Pending);
            while (rows.MoveNext())
            {
                Batch batch = RowFormat.ReadBatch(rows.Row);
                LogPosition logEnd = pending.Count > 0 ? pending[^1].Last : state.Applied;
                if (batch.Last <= state.Applied)
                {
                    applied.Add(batch);
                }
                // A batch that follows a gap in the log is left out.
                else if (batch.Before == logEnd)
                {
                    pending.Add(batch);
                }
            }

            AppliedBatches = applied;
            state = state with { Pending = pending.ToImmutable() };
            var log = new SalvagedLog(path, state, MetaRows.ReadRedo(_db), watermark);
            _isStoredStateLast =
                _db.Sequence >= watermark.Sequence
                && StoreOpening.FindWatermarkFault(_db, path, watermark) is null
                && Id != Guid.Empty
                && _db.Get(ColumnFamily.Meta, MetaRows.Summary) is { } summary
                && MetaRows.ReadLogEnd(summary) == state.Last;
            _log = log;
            Adopt(log.Redone);
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            State = StoreState.Empty;
        }
    }
}
