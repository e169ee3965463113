using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>
/// Reads as much as possible from a store whose files are damaged. Changes its files only if the engine cannot open
/// them otherwise. Reads are thread-safe.
/// </summary>
internal sealed class DamagedStore : IDisposable
{
    private readonly RocksDb _db;
    private readonly Lazy<ILookup<string, Entry>> _pending;

    private DamagedStore(RocksDb db, long watermark)
    {
        _db = db;
        State = ReadState(isCut: db.Sequence < watermark);
        _pending = new(() =>
            Overtaken
                .Concat(State.Pending)
                .SelectMany(static batch => batch.Entries)
                .ToLookup(static entry => entry.Key)
        );
    }

    /// <summary>The store's id; empty if it cannot be read.</summary>
    public Guid Id { get; private set; }

    /// <summary>The store's state, as far as it can be read.</summary>
    public StoreState State { get; }

    /// <summary>
    /// Pending batches that the store has applied. If the log has a hole there, only they have these entries.
    /// </summary>
    public IReadOnlyList<Batch> Overtaken { get; private set; } = [];

    /// <summary>Whether the state and the log up to its end were read.</summary>
    public bool IsLogIntact { get; private set; }

    /// <summary>Opens a damaged store.</summary>
    /// <param name="path">Its folder. No store may have it open.</param>
    /// <param name="blockCacheBytes">The size of the block cache.</param>
    /// <exception cref="RocksDbException">Nothing can be read.</exception>
    public static DamagedStore Open(string path, long blockCacheBytes)
    {
        using DataDirectory directory = DataDirectory.Acquire(path);
        (long watermark, bool isManifestCut) = directory.ReadWatermark();
        RocksDb? db = RocksDb.TryOpenReadOnly(path, blockCacheBytes);
        if (db is null && EngineRepair.PointToManifest(path))
        {
            db = RocksDb.TryOpenReadOnly(path, blockCacheBytes);
        }

        if (db is null || ((isManifestCut || db.Sequence < watermark) && !EngineRepair.HasRun(path)))
        {
            db?.Dispose();
            EngineRepair.Run(path);
            db = RocksDb.OpenReadOnly(path, blockCacheBytes);
        }

        return new DamagedStore(db, watermark);
    }

    /// <summary>Iterates over the readable rows of a family.</summary>
    public ReadableRows Rows(ColumnFamily family) => new(_db, family);

    /// <summary>Returns the readable rows of the change index after a sequence.</summary>
    public IEnumerable<KeyVersion> ReadIndex(long after)
    {
        using var rows = new ReadableRows(_db, ColumnFamily.Changes, new RowWriter().Long(after + 1).Written.ToArray());
        while (rows.MoveNext())
        {
            yield return ReadVersion(rows.Key);
        }
    }

    /// <summary>Reads the key of a row in the change index.</summary>
    public KeyVersion ReadVersion(ReadOnlySpan<byte> indexKey)
    {
        var reader = new RowReader(indexKey);
        long sequence = reader.Long();
        return new KeyVersion(
            RowFormat.Text(reader.Rest),
            State.Epochs.PositionAt(sequence) ?? new LogPosition(0, sequence)
        );
    }

    /// <summary>
    /// Returns exactly this version of a key, applied or pending; null if it is not there or cannot be read.
    /// </summary>
    public Entry? Read(KeyVersion wanted)
    {
        try
        {
            byte[] key = RowFormat.Key(wanted.Key);
            Entry? applied = _db.Get(ColumnFamily.Entries, key) is { } row ? ReadRow(key, row)?.Entry : null;
            return wanted.Matches(applied)
                ? applied
                : _pending.Value[wanted.Key].FirstOrDefault(entry => wanted.Matches(entry));
        }
        catch (RocksDbException)
        {
            return null;
        }
    }

    /// <summary>
    /// Returns the entry of a row, and the time from which a tombstone ages; null if it cannot be read.
    /// </summary>
    public (Entry Entry, DateTimeOffset OrderedAt)? ReadRow(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        try
        {
            StoredEntry stored = RowFormat.Read(RowFormat.Text(key), row);
            Entry? entry = stored.Entry;
            if (stored.Head is { } head)
            {
                byte[]? value = _db.Get(ColumnFamily.Values, key) is { } valueRow
                    ? RowFormat.ReadValue(head.Version, valueRow)
                    : null;
                entry = value is null
                    ? null
                    : new Entry(head.Key, value, head.ContentType, head.Version, head.ExpiresAt);
            }

            long ticks = RowFormat.ReadStored(key.Length, row).TombstoneTicks ?? 0;
            return entry is null ? null : (entry, new DateTimeOffset(ticks, TimeSpan.Zero));
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            return null;
        }
    }

    public void Dispose() => _db.Dispose();

    private StoreState ReadState(bool isCut)
    {
        try
        {
            // No scan: it would fail at a damaged table even if the log has newer versions of all its rows.
            byte[]? Get(byte[] name) => _db.Get(ColumnFamily.Meta, name);
            StoreState state = MetaRows.Read(Get);
            Id = Get(MetaRows.Identity.ToArray()) is { } identity
                ? MetaRows.ReadIdentity(identity).StoreId
                : Guid.Empty;
            ImmutableList<Batch>.Builder pending = ImmutableList.CreateBuilder<Batch>();
            var overtaken = new List<Batch>();
            using ReadableRows rows = Rows(ColumnFamily.Pending);
            while (rows.MoveNext())
            {
                Batch batch = RowFormat.ReadBatch(rows.Row);
                if (batch.Last <= state.Applied)
                {
                    overtaken.Add(batch);
                }
                else if (batch.Before == (pending.Count > 0 ? pending[^1].Last : state.Applied))
                {
                    pending.Add(batch);
                }
            }

            Overtaken = overtaken;
            state = state with { Pending = pending.ToImmutable() };
            IsLogIntact =
                !isCut
                && Id != Guid.Empty
                && Get(MetaRows.Summary.ToArray()) is { } summary
                && MetaRows.ReadLogEnd(summary) == state.Last;
            return state;
        }
        catch (Exception e) when (RowFormat.IsDamage(e))
        {
            return StoreState.Empty;
        }
    }
}
