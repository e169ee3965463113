using System.Collections.Immutable;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Storage.Bindings;
using Diststore.Storage.Rows;
using Diststore.Storage.Writes;

namespace Diststore.Storage.Reads;

/// <summary>
/// Reads ranges of rows from RocksDB, one page or step a call. <see cref="IStore"/> describes the results. The caller
/// must keep the database open with <see cref="RocksDatabase.Enter"/>. Thread-safe.
/// </summary>
internal sealed class StoreScanner(RocksDatabase rocksDb, EntryRows entryRows)
{
    // The most bytes that ScanLocalOnly and ScanHeaders read for one page. A limit on the number of rows is not enough,
    // because the row of a local-only entry includes the value, however long.
    private const int MaxScanBytes = 4 << 20;

    // Limits of one step of a search for old tombstones or expired idempotency records. One write operation then
    // removes all rows that the step has found.
    private const int MaxFoundRowsPerStep = 512;
    private const int MaxScannedRowsPerStep = 8192;

    // A seek costs about as much as reading this many tombstones.
    private const int MinTombstonesInRange = 16;

    private readonly Lock _expiryScanLock = new(); // one reader of the expiry index at a time

    public LocalKeysPage ScanLocalOnly(string? after, string? through, int maxBytes)
    {
        var keys = new List<string>();
        byte[]? lastAllowedKey = through is null ? null : RowFormat.EncodeKey(through);
        long pageBytes = 0;
        long readBytes = 0;
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Local);
        for (SeekPast(rows, after); rows.IsValid; rows.Next())
        {
            if (lastAllowedKey is not null && rows.Key.SequenceCompareTo(lastAllowedKey) > 0)
            {
                break;
            }

            if (pageBytes >= maxBytes || readBytes >= MaxScanBytes)
            {
                return new LocalKeysPage(keys, HasMore: true);
            }

            keys.Add(RowFormat.DecodeText(rows.Key));
            pageBytes += sizeof(char) * keys[^1].Length;
            readBytes += rows.Row.Length;
        }

        return new LocalKeysPage(keys, HasMore: false);
    }

    public KeyPage Scan(KeyScan scan)
    {
        ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
        long pageBytes = 0;
        bool hasMore = false;
        using Snapshot snapshot = rocksDb.Snapshot();
        StoreState state = rocksDb.StateOf(snapshot); // consistent with the page
        RocksDbReadOptions options = ScanOptions(snapshot);
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Entries, snapshot);
        for (SeekPast(rows, scan.After); rows.IsValid; rows.Next())
        {
            if (!scan.Tombstones && RowFormat.IsTombstone(rows.Row))
            {
                continue;
            }

            // If the page is full, this row belongs to the next page.
            hasMore = entries.Count >= scan.MaxKeys || (entries.Count > 0 && pageBytes >= scan.MaxBytes);
            if (hasMore)
            {
                break;
            }

            Entry entry = entryRows.Read(RowFormat.DecodeText(rows.Key), rows.Key, rows.Row, options);
            entries.Add(entry);
            pageBytes += entry.SizeBytes;
        }

        return new KeyPage(entries.DrainToImmutable(), hasMore, state.Applied, state.CompactedThrough);
    }

    public HeaderPage ScanHeaders(HeaderScan scan)
    {
        using Snapshot snapshot = rocksDb.Snapshot();
        return ScanHeaders(scan, snapshot);
    }

    public HeaderPage ScanHeaders(HeaderScan scan, Snapshot snapshot)
    {
        ImmutableArray<EntryHeader>.Builder headers = ImmutableArray.CreateBuilder<EntryHeader>();
        byte[] prefix = RowFormat.EncodeKey(scan.Prefix);
        byte[] firstKey = RowFormat.EncodeKey(scan.First);
        string? lastKey = null;
        long pageBytes = 0;
        long readBytes = 0;
        int scannedRows = 0;
        List<string> tombstones = []; // the keys that were read since the last live one
        StoreState state = rocksDb.StateOf(snapshot);
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Entries, snapshot);
        SeekPast(rows, scan.After, firstKey);
        while (rows.IsValid && rows.Key.StartsWith(prefix))
        {
            bool isPageFull = headers.Count >= scan.MaxKeys || (headers.Count > 0 && pageBytes >= scan.MaxBytes);
            if (isPageFull || scannedRows >= HeaderScan.MaxRows || readBytes >= MaxScanBytes)
            {
                return EndPage(next: lastKey);
            }

            scannedRows++;
            lastKey = RowFormat.DecodeText(rows.Key);
            readBytes += rows.Key.Length + rows.Row.Length;
            if (RowFormat.IsTombstone(rows.Row))
            {
                tombstones.Add(lastKey);
                SkipTombstones(rows, lastKey, snapshot);
                continue;
            }

            EndRange(tombstones, snapshot);
            EntryHeader header = RowFormat.ReadEntryWithoutValue(lastKey, rows.Row);
            if (scan.NotExpiredAt is not { } now || !header.HasExpired(now))
            {
                headers.Add(header);
                pageBytes += header.SizeBytes;
            }

            rows.Next();
        }

        return EndPage(next: null);

        HeaderPage EndPage(string? next)
        {
            EndRange(tombstones, snapshot);
            return new HeaderPage(headers.DrainToImmutable(), next, state.Applied, scannedRows);
        }
    }

    // Moves behind the current tombstone, or to the end of its known range.
    private void SkipTombstones(RowIterator rows, string key, Snapshot snapshot)
    {
        if (rocksDb.TombstoneRanges.FindEnd(key, snapshot.Sequence) is { } end)
        {
            rows.Seek(RowFormat.EncodeKey(end));
        }
        else
        {
            rows.Next();
        }
    }

    private void EndRange(List<string> tombstones, Snapshot snapshot)
    {
        if (tombstones.Count >= MinTombstonesInRange)
        {
            rocksDb.TombstoneRanges.Add(tombstones[0], tombstones[^1], snapshot.Sequence);
        }

        tombstones.Clear();
    }

    public ChangePage ReadChanges(long since, int maxBytes)
    {
        ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
        long pageBytes = 0;
        bool hasMore = false;
        using Snapshot snapshot = rocksDb.Snapshot();
        StoreState state = rocksDb.StateOf(snapshot);
        RocksDbReadOptions options = ScanOptions(snapshot);
        EpochHistory epochs = EpochsOf(options);
        long appliedSequence = state.Applied.Sequence;
        foreach (IndexedChange change in ChangesBetween(since, appliedSequence, snapshot))
        {
            hasMore = entries.Count > 0 && pageBytes >= maxBytes;
            if (hasMore)
            {
                break;
            }

            Entry? entry = entryRows.Read(change.Key, RowFormat.EncodeKey(change.Key), options);
            if (entry is null)
            {
                throw rocksDb.Fail(
                    "reading changes",
                    $"the change index names '{SystemKeys.NameOf(change.Key)}', which has no entry",
                    isDamage: true
                );
            }

            entries.Add(entry);
            pageBytes += entry.SizeBytes;
        }

        long through = hasMore ? entries[^1].Version.Sequence : appliedSequence;
        return new ChangePage(
            entries.DrainToImmutable(),
            through,
            IsComplete: !hasMore,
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
        long pageBytes = 0;
        bool hasMore = false;
        using Snapshot snapshot = rocksDb.Snapshot();
        StoreState state = rocksDb.StateOf(snapshot);
        EpochHistory epochs = EpochsOf(ScanOptions(snapshot));
        long appliedSequence = state.Applied.Sequence;
        foreach (IndexedChange change in ChangesBetween(since, appliedSequence, snapshot))
        {
            hasMore = found.Count >= maxRows || pageBytes >= ChangeIndexPage.MaxBytes;
            if (hasMore)
            {
                break;
            }

            found.Add(change);
            pageBytes += sizeof(char) * change.Key.Length;
        }

        long through = hasMore ? found[^1].Sequence : appliedSequence;
        return new ChangeIndexPage(
            found.DrainToImmutable(),
            through,
            IsComplete: !hasMore,
            state.Applied,
            epochs,
            state.CompactedThrough
        );
    }

    public unsafe List<EntryHeader> ReadExpired(DateTimeOffset now, int limit, TaskKind kind)
    {
        lock (_expiryScanLock)
        {
            var headers = new List<EntryHeader>();
            int characters = 0;
            long firstRowTicks = long.MaxValue;
            ExpiryScanWatermark expiryWatermark = rocksDb.ExpiryWatermarks[(int)kind];
            long startTicks = expiryWatermark.BeginScan();
            using Snapshot snapshot = rocksDb.Snapshot();
            RocksDbReadOptions options = ScanOptions(snapshot);
            byte nextKind = (byte)(kind + 1);
            using RowIterator rows = rocksDb.Scan(ColumnFamily.Expiries, snapshot, end: &nextKind);
            RowWriter start = new RowWriter().Byte((byte)kind).Long(Math.Max(startTicks, 0));
            for (rows.Seek(start.Written); headers.Count < limit && rows.IsValid; rows.Next())
            {
                var indexKey = new RowReader(rows.Key[1..]);
                long expiryTicks = indexKey.Long();
                firstRowTicks = Math.Min(firstRowTicks, expiryTicks);
                if (expiryTicks > now.UtcTicks || characters >= KeyRules.MaxCharactersPerStep)
                {
                    break;
                }

                string key = RowFormat.DecodeText(indexKey.Rest);
                EntryHeader? header = rocksDb.Get(
                    ColumnFamily.Entries,
                    indexKey.Rest,
                    row => RowFormat.ReadEntryWithoutValue(key, row),
                    options
                );
                if (header is null)
                {
                    throw rocksDb.Fail(
                        "reading what expired",
                        $"the expiry index names '{SystemKeys.NameOf(key)}', which has no entry",
                        isDamage: true
                    );
                }

                headers.Add(header);
                characters += key.Length;
            }

            expiryWatermark.Raise(firstRowTicks);
            return headers;
        }
    }

    // Reads at most `limit` rows, and seeks at most twice in each group of lengths.
    public unsafe List<string> ReadLongest(byte type, string prefix, int limit, Snapshot snapshot)
    {
        List<string> keys = [];
        byte[] encodedPrefix = RowFormat.EncodeKey(prefix);
        var start = new RowWriter();
        byte nextType = (byte)(type + 1);
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Lengths, snapshot, end: &nextType);
        rows.Seek([type]);
        while (keys.Count < limit && rows.IsValid)
        {
            ReadOnlySpan<byte> key = rows.Key[2..];
            if (key.StartsWith(encodedPrefix))
            {
                keys.Add(RowFormat.DecodeText(key));
                rows.Next();
                continue;
            }

            bool isBeforePrefix = key.SequenceCompareTo(encodedPrefix) < 0;
            int group = isBeforePrefix ? rows.Key[1] : rows.Key[1] + 1;
            rows.Seek(RowFormat.LengthKey(start, new LengthClass(type, (byte)group), prefix).Written);
        }

        return keys;
    }

    // Returns the oldest tombstones that were ordered before `orderedBefore` and whose sequence is below `keepFrom`. A
    // learner still needs the tombstones from `keepFrom` on. The search begins at the key `from` of the tombstone
    // index. If the step stops at one of its limits, `Next` is the `from` of the next step.
    public (List<AgedTombstone> Found, byte[]? Next) ReadTombstones(
        byte[]? from,
        DateTimeOffset orderedBefore,
        long keepFrom
    )
    {
        var found = new List<AgedTombstone>();
        int scannedRows = 0;
        long scannedKeyBytes = 0;
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Tombstones);
        for (rows.Seek(from ?? []); rows.IsValid; rows.Next())
        {
            if (IsStepFull(found.Count, scannedRows, scannedKeyBytes))
            {
                return (found, rows.Key.ToArray());
            }

            scannedRows++;
            scannedKeyBytes += rows.Key.Length;
            var indexKey = new RowReader(rows.Key);
            long ticks = indexKey.Long();
            if (ticks >= orderedBefore.UtcTicks)
            {
                break;
            }

            long sequence = indexKey.Long();
            if (sequence < keepFrom)
            {
                found.Add(new AgedTombstone(ticks, sequence, RowFormat.DecodeText(indexKey.Rest)));
            }
        }

        return (found, null);
    }

    // Returns the expired idempotency records that `purge` has to remove, and the last sequence that this step has
    // searched.
    public (List<ExpiredIdempotencyRow> Found, long Through) ReadExpiredIdempotencyRecords(IdempotencyPurge purge)
    {
        var found = new List<ExpiredIdempotencyRow>();
        int scannedRows = 0;
        long scannedKeyBytes = 0;
        long lastScannedSequence = purge.After;
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Changes);
        for (SeekNumber(rows, purge.After + 1); rows.IsValid; rows.Next())
        {
            var indexKey = new RowReader(rows.Key);
            long sequence = indexKey.Long();
            if (sequence > purge.End)
            {
                break;
            }

            // The next step begins after the returned sequence. So a step ends only after all rows of a sequence.
            if (IsStepFull(found.Count, scannedRows, scannedKeyBytes) && sequence > lastScannedSequence)
            {
                return (found, lastScannedSequence);
            }

            scannedRows++;
            scannedKeyBytes += rows.Key.Length;
            lastScannedSequence = sequence;
            if (!RowFormat.IsSystemKey(indexKey.Rest))
            {
                continue;
            }

            string key = RowFormat.DecodeText(indexKey.Rest);
            if (purge.Covers(key))
            {
                found.Add(ExpiredIdempotencyRow.Read(sequence, key, rows.Row));
            }
        }

        return (found, purge.End);
    }

    private static bool IsStepFull(int foundRows, int scannedRows, long scannedKeyBytes) =>
        foundRows >= MaxFoundRowsPerStep
        || scannedRows >= MaxScannedRowsPerStep
        || scannedKeyBytes >= KeyRules.MaxCharactersPerStep;

    // Moves to the first row whose key is greater than `after`, and not less than `first`.
    private static void SeekPast(RowIterator rows, string? after, ReadOnlySpan<byte> first = default)
    {
        byte[]? afterKey = after is null ? null : RowFormat.EncodeKey(after);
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

    private static RocksDbReadOptions ScanOptions(Snapshot snapshot) => new(snapshot, fillCache: false);

    // Rows above the applied sequence are left out, because they belong to a learner's unfinished sync.
    private IEnumerable<IndexedChange> ChangesBetween(long since, long applied, Snapshot snapshot)
    {
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Changes, snapshot);
        for (SeekNumber(rows, since < 0 ? 0 : since + 1); since < applied && rows.IsValid; rows.Next())
        {
            // In an index, the key of a row ends with the key of the entry.
            var indexKey = new RowReader(rows.Key);
            long sequence = indexKey.Long();
            if (sequence > applied)
            {
                break;
            }

            yield return new(sequence, RowFormat.DecodeText(indexKey.Rest));
        }
    }

    // Seeks in an index whose keys begin with a sequence.
    private static void SeekNumber(RowIterator rows, long number) => rows.Seek(new RowWriter().Long(number).Written);

    private EpochHistory EpochsOf(RocksDbReadOptions options) =>
        rocksDb.Get(ColumnFamily.Meta, MetaRows.Epochs, MetaRows.ReadEpochs, options) ?? EpochHistory.Empty;
}
