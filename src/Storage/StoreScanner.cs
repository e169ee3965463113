using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>
/// Reads ranges of rows, one page or step a call. The caller must have entered the engine. Thread-safe.
/// </summary>
internal sealed class StoreScanner(
    Engine engine,
    EntryRows entryRows,
    ExpiryScanWatermark expiries,
    ScanSnapshots<Snapshot> snapshots
)
{
    // Rows read for one page. Rows of local-only entries include long values.
    private const int MaxScanBytes = 4 << 20;

    private const int MaxCollectedPerStep = 512; // removed by one write operation
    private const int MaxScannedPerStep = 8192; // rows

    private readonly Lock _expiryScan = new(); // one reader of the expiry index at a time

    public LocalKeysPage ScanLocalOnly(string? after, string? through, int maxBytes)
    {
        var keys = new List<string>();
        byte[]? end = through is null ? null : RowFormat.Key(through);
        long bytes = 0;
        long read = 0;
        using RowIterator rows = engine.Scan(ColumnFamily.Local, null, fillCache: false);
        for (SeekPast(rows, after); rows.IsValid && (end is null || rows.Key.SequenceCompareTo(end) <= 0); rows.Next())
        {
            if (bytes >= maxBytes || read >= MaxScanBytes)
            {
                return new LocalKeysPage(keys, HasMore: true);
            }

            keys.Add(RowFormat.Text(rows.Key));
            bytes += 2 * keys[^1].Length;
            read += rows.Row.Length;
        }

        return new LocalKeysPage(keys, HasMore: false);
    }

    public KeyPage Scan(KeyScan scan)
    {
        ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
        byte[] prefix = RowFormat.Key(scan.Prefix);
        long bytes = 0;
        bool more = false;
        using Snapshot snapshot = engine.Snapshot();
        StoreState state = StateOf(snapshot);
        EngineReadOptions options = ScanOptions(snapshot);

        // Do not fill the cache: a scan would evict entries that single reads need.
        using RowIterator rows = engine.Scan(ColumnFamily.Entries, snapshot, fillCache: false);
        for (SeekPast(rows, scan.After, prefix); rows.IsValid; rows.Next())
        {
            ReadOnlySpan<byte> key = rows.Key;
            ReadOnlySpan<byte> row = rows.Row;
            if (!key.StartsWith(prefix))
            {
                break;
            }

            if (!scan.Tombstones && RowFormat.IsTombstone(row))
            {
                continue;
            }

            // This row is not in the page, so there is more.
            more = entries.Count >= scan.MaxKeys || (entries.Count > 0 && bytes >= scan.MaxBytes);
            if (more)
            {
                break;
            }

            Entry entry = entryRows.Read(RowFormat.Text(key), key, row, options);
            entries.Add(entry);
            bytes += entry.SizeBytes;
        }

        return new KeyPage(entries.DrainToImmutable(), more, state.Applied, state.CompactedThrough);
    }

    public HeadPage ScanHeads(HeadScan scan)
    {
        if (scan.Snapshot is { } id)
        {
            return snapshots.Read(id, engine.Snapshot, kept => ScanHeads(scan, kept));
        }

        using Snapshot snapshot = engine.Snapshot();
        return ScanHeads(scan, snapshot);
    }

    private HeadPage ScanHeads(HeadScan scan, Snapshot snapshot)
    {
        ImmutableArray<EntryHead>.Builder heads = ImmutableArray.CreateBuilder<EntryHead>();
        byte[] prefix = RowFormat.Key(scan.Prefix);
        byte[] begin = RowFormat.Key(scan.First);
        string? scanned = null;
        long shown = 0;
        long read = 0;
        int count = 0;
        StoreState state = StateOf(snapshot);
        using RowIterator rows = engine.Scan(ColumnFamily.Entries, snapshot, fillCache: false);
        for (
            SeekPast(rows, scan.After, begin);
            rows.IsValid && rows.Key.StartsWith(prefix) && rows.Key[0] != 0;
            rows.Next()
        )
        {
            bool isFull = heads.Count >= scan.MaxKeys || (heads.Count > 0 && shown >= scan.MaxBytes);
            if (isFull || count >= HeadScan.MaxRows || read >= MaxScanBytes)
            {
                return new HeadPage(heads.DrainToImmutable(), scanned, state.Applied);
            }

            count++;
            scanned = RowFormat.Text(rows.Key);
            read += rows.Key.Length + rows.Row.Length;
            EntryHead head = RowFormat.ReadHead(scanned, rows.Row);
            if (!head.IsTombstone && !(scan.NotExpiredAt is { } now && head.HasExpired(now)))
            {
                heads.Add(head);
                shown += head.SizeBytes;
            }
        }

        return new HeadPage(heads.DrainToImmutable(), null, state.Applied);
    }

    public ChangePage ReadChanges(long since, int maxBytes)
    {
        ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
        long bytes = 0;
        bool more = false;
        using Snapshot snapshot = engine.Snapshot();
        StoreState state = StateOf(snapshot);
        EngineReadOptions options = ScanOptions(snapshot);
        EpochHistory epochs = EpochsOf(options);

        // Rows above the applied position belong to an unfinished sync.
        long end = state.Applied.Sequence;
        using RowIterator rows = engine.Scan(ColumnFamily.Changes, snapshot, fillCache: false);
        for (SeekChange(rows, since); since < end && rows.IsValid; rows.Next())
        {
            var row = new RowReader(rows.Key);
            if (row.Long() > end)
            {
                break;
            }

            more = entries.Count > 0 && bytes >= maxBytes;
            if (more)
            {
                break;
            }

            string key = RowFormat.Text(row.Rest);
            Entry entry = entryRows.Read(key, row.Rest, options)
                ?? throw engine.Fail(
                    "reading changes",
                    $"the change index names '{key}', which has no entry",
                    isDamage: true
                );
            entries.Add(entry);
            bytes += entry.SizeBytes;
        }

        long through = more ? entries[^1].Version.Sequence : end;
        return new ChangePage(
            entries.DrainToImmutable(),
            through,
            !more,
            state.Applied,
            epochs,
            state.CompactedThrough,
            state.Idempotency.ExpiredThrough,
            state.ShortIdempotency.ExpiredThrough
        );
    }

    public ChangeIndexPage ReadChangeIndex(long since, int maxRows)
    {
        ImmutableArray<IndexedChange>.Builder found = ImmutableArray.CreateBuilder<IndexedChange>();
        long bytes = 0;
        bool more = false;
        using Snapshot snapshot = engine.Snapshot();
        StoreState state = StateOf(snapshot);
        EpochHistory epochs = EpochsOf(ScanOptions(snapshot));
        long end = state.Applied.Sequence;
        using RowIterator rows = engine.Scan(ColumnFamily.Changes, snapshot, fillCache: false);
        for (SeekChange(rows, since); since < end && rows.IsValid; rows.Next())
        {
            var row = new RowReader(rows.Key);
            long sequence = row.Long();
            if (sequence > end)
            {
                break;
            }

            more = found.Count >= maxRows || bytes >= ChangeIndexPage.MaxBytes;
            if (more)
            {
                break;
            }

            found.Add(new IndexedChange(sequence, RowFormat.Text(row.Rest)));
            bytes += sizeof(char) * found[^1].Key.Length;
        }

        long through = more ? found[^1].Sequence : end;
        return new ChangeIndexPage(
            found.DrainToImmutable(),
            through,
            !more,
            state.Applied,
            epochs,
            state.CompactedThrough
        );
    }

    public List<EntryHead> ReadExpired(DateTimeOffset now, int limit)
    {
        lock (_expiryScan)
        {
            var heads = new List<EntryHead>();
            long first = long.MaxValue;
            long from = expiries.Begin();
            using Snapshot snapshot = engine.Snapshot();
            EngineReadOptions options = ScanOptions(snapshot);
            using RowIterator rows = engine.Scan(ColumnFamily.Expiries, snapshot, fillCache: false);
            for (
                rows.Seek(new RowWriter().Long(Math.Max(from, 0)).Written);
                heads.Count < limit && rows.IsValid;
                rows.Next()
            )
            {
                var row = new RowReader(rows.Key);
                long at = row.Long();
                first = Math.Min(first, at);
                if (at > now.UtcTicks)
                {
                    break;
                }

                string key = RowFormat.Text(row.Rest);
                heads.Add(
                    engine.Get(ColumnFamily.Entries, row.Rest, value => RowFormat.ReadHead(key, value), options)
                        ?? throw engine.Fail(
                            "reading what expired",
                            $"the expiry index names '{key}', which has no entry",
                            isDamage: true
                        )
                );
            }

            expiries.Raise(first);
            return heads;
        }
    }

    // Returns the oldest tombstones from a row on, and the row to continue with if there are more.
    public (List<AgedTombstone> Found, byte[]? Next) ReadTombstones(
        byte[]? from,
        DateTimeOffset orderedBefore,
        long keepFrom
    )
    {
        var found = new List<AgedTombstone>();
        int count = 0;
        using RowIterator rows = engine.Scan(ColumnFamily.Tombstones, null, fillCache: false);
        for (rows.Seek(from ?? []); rows.IsValid; rows.Next())
        {
            if (found.Count >= MaxCollectedPerStep || count >= MaxScannedPerStep)
            {
                return (found, rows.Key.ToArray());
            }

            count++;
            var key = new RowReader(rows.Key);
            long ticks = key.Long();
            if (ticks >= orderedBefore.UtcTicks)
            {
                break;
            }

            long sequence = key.Long();
            if (sequence < keepFrom)
            {
                found.Add(new AgedTombstone(ticks, sequence, RowFormat.Text(key.Rest)));
            }
        }

        return (found, null);
    }

    // Returns the records of a purge, and the sequence up to which the result is complete.
    public (List<ExpiredIdempotencyRow> Found, long Through) ReadExpiredIdempotencyRecords(IdempotencyPurge purge)
    {
        var found = new List<ExpiredIdempotencyRow>();
        int count = 0;
        long last = purge.After;
        using RowIterator rows = engine.Scan(ColumnFamily.Changes, null, fillCache: false);
        for (rows.Seek(new RowWriter().Long(purge.After + 1).Written); rows.IsValid; rows.Next())
        {
            var row = new RowReader(rows.Key);
            long sequence = row.Long();
            if (sequence > purge.End)
            {
                break;
            }

            if (sequence > last && (found.Count >= MaxCollectedPerStep || count >= MaxScannedPerStep))
            {
                return (found, last);
            }

            count++;
            last = sequence;
            if (row.Rest[0] == 0 && RowFormat.Text(row.Rest) is var key && purge.Covers(key))
            {
                found.Add(ExpiredIdempotencyRow.Read(sequence, key, rows.Row));
            }
        }

        return (found, purge.End);
    }

    private static void SeekPast(RowIterator rows, string? after, ReadOnlySpan<byte> first = default)
    {
        byte[]? past = after is null ? null : RowFormat.Key(after);
        bool continues = past is not null && past.AsSpan().SequenceCompareTo(first) >= 0;
        rows.Seek(continues ? past : first);
        if (continues && rows.IsValid && rows.Key.SequenceEqual(past))
        {
            rows.Next();
        }
    }

    private static EngineReadOptions ScanOptions(Snapshot snapshot) =>
        new EngineReadOptions().SetVerifyChecksums(true).SetFillCache(false).SetSnapshot(snapshot);

    private static void SeekChange(RowIterator rows, long since) =>
        rows.Seek(new RowWriter().Long(since < 0 ? 0 : since + 1).Written);

    private EpochHistory EpochsOf(EngineReadOptions options) =>
        engine.Get(ColumnFamily.Meta, MetaRows.Epochs, MetaRows.ReadEpochs, options) ?? EpochHistory.Empty;

    // Reads the state from the snapshot, so that it is consistent with the page.
    private StoreState StateOf(Snapshot snapshot)
    {
        EngineReadOptions options = new EngineReadOptions().SetVerifyChecksums(true).SetSnapshot(snapshot);
        return engine.Get(ColumnFamily.Meta, MetaRows.Summary, static row => MetaRows.ReadSummary(row), options)
            ?? StoreState.Empty;
    }
}
