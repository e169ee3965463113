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
    // The most bytes of rows that one page reads. A limit in rows is not enough, because rows of local-only entries
    // include long values.
    private const int MaxScanBytes = 4 << 20;

    private const int MaxCollectedPerStep = 512; // removed by one write operation
    private const int MaxScannedPerStep = 8192; // rows

    private readonly Lock _expiryScan = new(); // one reader of the expiry index at a time

    public LocalKeysPage ScanLocalOnly(string? after, string? through, int maxBytes)
    {
        var keys = new List<string>();
        byte[]? end = through is null ? null : RowFormat.Key(through);
        long bytes = 0;
        long readBytes = 0;
        using RowIterator rows = engine.Scan(ColumnFamily.Local, snapshot: null, fillCache: false);
        for (SeekPast(rows, after); rows.IsValid; rows.Next())
        {
            if (end is not null && rows.Key.SequenceCompareTo(end) > 0)
            {
                break;
            }

            if (bytes >= maxBytes || readBytes >= MaxScanBytes)
            {
                return new LocalKeysPage(keys, HasMore: true);
            }

            keys.Add(RowFormat.Text(rows.Key));
            bytes += sizeof(char) * keys[^1].Length;
            readBytes += rows.Row.Length;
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

            // If the page is full, this row belongs to the next page.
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
            return snapshots.Read(id, engine.Snapshot, shared => ScanHeads(scan, shared));
        }

        using Snapshot snapshot = engine.Snapshot();
        return ScanHeads(scan, snapshot);
    }

    private HeadPage ScanHeads(HeadScan scan, Snapshot snapshot)
    {
        ImmutableArray<EntryHead>.Builder heads = ImmutableArray.CreateBuilder<EntryHead>();
        byte[] prefix = RowFormat.Key(scan.Prefix);
        byte[] begin = RowFormat.Key(scan.First);
        string? lastKey = null;
        long pageBytes = 0;
        long readBytes = 0;
        int count = 0;
        StoreState state = StateOf(snapshot);
        using RowIterator rows = engine.Scan(ColumnFamily.Entries, snapshot, fillCache: false);
        for (SeekPast(rows, scan.After, begin); rows.IsValid; rows.Next())
        {
            if (!rows.Key.StartsWith(prefix) || RowFormat.IsInternalKey(rows.Key))
            {
                break;
            }

            bool isFull = heads.Count >= scan.MaxKeys || (heads.Count > 0 && pageBytes >= scan.MaxBytes);
            if (isFull || count >= HeadScan.MaxRows || readBytes >= MaxScanBytes)
            {
                return new HeadPage(heads.DrainToImmutable(), lastKey, state.Applied);
            }

            count++;
            lastKey = RowFormat.Text(rows.Key);
            readBytes += rows.Key.Length + rows.Row.Length;
            EntryHead head = RowFormat.ReadHead(lastKey, rows.Row);
            bool hasExpired = scan.NotExpiredAt is { } now && head.HasExpired(now);
            if (!head.IsTombstone && !hasExpired)
            {
                heads.Add(head);
                pageBytes += head.SizeBytes;
            }
        }

        return new HeadPage(heads.DrainToImmutable(), Next: null, state.Applied);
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
            long sequence = row.Long();
            if (sequence > end)
            {
                break;
            }

            more = entries.Count > 0 && bytes >= maxBytes;
            if (more)
            {
                break;
            }

            string key = RowFormat.Text(row.Rest);
            Entry? entry = entryRows.Read(key, row.Rest, options);
            if (entry is null)
            {
                throw engine.Fail(
                    "reading changes",
                    $"the change index names '{key}', which has no entry",
                    isDamage: true
                );
            }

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
            for (SeekNumber(rows, Math.Max(from, 0)); heads.Count < limit && rows.IsValid; rows.Next())
            {
                var row = new RowReader(rows.Key);
                long at = row.Long();
                first = Math.Min(first, at);
                if (at > now.UtcTicks)
                {
                    break;
                }

                string key = RowFormat.Text(row.Rest);
                EntryHead? head = engine.Get(
                    ColumnFamily.Entries,
                    row.Rest,
                    value => RowFormat.ReadHead(key, value),
                    options
                );
                if (head is null)
                {
                    throw engine.Fail(
                        "reading what expired",
                        $"the expiry index names '{key}', which has no entry",
                        isDamage: true
                    );
                }

                heads.Add(head);
            }

            expiries.Raise(first);
            return heads;
        }
    }

    // Returns the oldest tombstones, beginning at the row `from`. If there are more, also returns the row to continue
    // at.
    public (List<AgedTombstone> Found, byte[]? Next) ReadTombstones(
        byte[]? from,
        DateTimeOffset orderedBefore,
        long keepFrom
    )
    {
        var found = new List<AgedTombstone>();
        int count = 0;
        using RowIterator rows = engine.Scan(ColumnFamily.Tombstones, snapshot: null, fillCache: false);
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
        using RowIterator rows = engine.Scan(ColumnFamily.Changes, snapshot: null, fillCache: false);
        for (SeekNumber(rows, purge.After + 1); rows.IsValid; rows.Next())
        {
            var row = new RowReader(rows.Key);
            long sequence = row.Long();
            if (sequence > purge.End)
            {
                break;
            }

            bool isStepFull = found.Count >= MaxCollectedPerStep || count >= MaxScannedPerStep;
            if (isStepFull && sequence > last)
            {
                return (found, last);
            }

            count++;
            last = sequence;
            if (!RowFormat.IsInternalKey(row.Rest))
            {
                continue;
            }

            string key = RowFormat.Text(row.Rest);
            if (purge.Covers(key))
            {
                found.Add(ExpiredIdempotencyRow.Read(sequence, key, rows.Row));
            }
        }

        return (found, purge.End);
    }

    // Moves to the first row whose key is greater than `after`, and not less than `first`.
    private static void SeekPast(RowIterator rows, string? after, ReadOnlySpan<byte> first = default)
    {
        byte[]? afterKey = after is null ? null : RowFormat.Key(after);
        if (afterKey is null || afterKey.AsSpan().SequenceCompareTo(first) < 0)
        {
            rows.Seek(first);
            return;
        }

        rows.Seek(afterKey);
        if (rows.IsValid && rows.Key.SequenceEqual(afterKey))
        {
            rows.Next();
        }
    }

    private static EngineReadOptions ScanOptions(Snapshot snapshot) =>
        new EngineReadOptions().SetVerifyChecksums(true).SetFillCache(false).SetSnapshot(snapshot);

    private static void SeekChange(RowIterator rows, long since) => SeekNumber(rows, since < 0 ? 0 : since + 1);

    // Seeks in an index whose keys begin with a number: a sequence, or a time in ticks.
    private static void SeekNumber(RowIterator rows, long number) => rows.Seek(new RowWriter().Long(number).Written);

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
