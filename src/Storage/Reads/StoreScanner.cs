using System.Collections.Immutable;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Recent;
using Diststore.Storage.Rows;
using Diststore.Storage.Writes;

namespace Diststore.Storage.Reads;

/// <summary>
/// Reads ranges of rows, one page or step a call. <see cref="IStore"/> describes the results. The caller
/// must keep the database open with <see cref="RocksDatabase.Enter"/>. Thread-safe.
/// </summary>
internal sealed class StoreScanner(RocksDatabase rocksDb, RecentWrites recent)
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
        for (rows.Seek(FirstKeyAfter(after)); rows.IsValid; rows.Next())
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
        using StoreView view = recent.OpenView();
        using EntryIterator rows = view.ScanEntries();
        for (rows.Seek(FirstKeyAfter(scan.After)); rows.IsValid; rows.Next())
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

            Entry entry = view.ReadCurrent(rows);
            entries.Add(entry);
            pageBytes += entry.SizeBytes;
        }

        return new KeyPage(entries.DrainToImmutable(), hasMore, view.State.Applied, view.State.CompactedThrough);
    }

    public HeaderPage ScanHeaders(HeaderScan scan)
    {
        using StoreView view = recent.OpenView();
        return ScanHeaders(scan, view);
    }

    public HeaderPage ScanHeaders(HeaderScan scan, StoreView view)
    {
        ImmutableArray<EntryHeader>.Builder headers = ImmutableArray.CreateBuilder<EntryHeader>();
        byte[] prefix = RowFormat.EncodeKey(scan.Prefix);
        byte[] firstKey = RowFormat.EncodeKey(scan.First);
        string? lastKey = null;
        long pageBytes = 0;
        long readBytes = 0;
        int scannedRows = 0;
        List<string> tombstones = []; // the keys that were read since the last live one
        using EntryIterator rows = view.ScanEntries();
        byte[] nextKey = FirstKeyAfter(scan.After);
        rows.Seek(nextKey.AsSpan().SequenceCompareTo(firstKey) > 0 ? nextKey : firstKey);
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
                SkipTombstones(rows, lastKey, view);
                continue;
            }

            EndRange(tombstones, view);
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
            EndRange(tombstones, view);
            return new HeaderPage(headers.DrainToImmutable(), next, view.State.Applied, scannedRows);
        }
    }

    // Moves behind the current tombstone, or to the end of its known range.
    private void SkipTombstones(EntryIterator rows, string key, StoreView view)
    {
        if (recent.TombstoneRanges.FindEnd(key, view.Stamp) is { } end)
        {
            rows.Seek(RowFormat.EncodeKey(end));
        }
        else
        {
            rows.Next();
        }
    }

    private void EndRange(List<string> tombstones, StoreView view)
    {
        if (tombstones.Count >= MinTombstonesInRange)
        {
            recent.TombstoneRanges.Add(tombstones[0], tombstones[^1], view.Stamp);
        }

        tombstones.Clear();
    }

    public ChangePage ReadChanges(long since, int maxBytes)
    {
        ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
        long pageBytes = 0;
        bool hasMore = false;
        using StoreView view = recent.OpenView();
        StoreState state = view.State;
        long appliedSequence = state.Applied.Sequence;
        foreach (IndexedChange change in ChangesAfter(since, view))
        {
            hasMore = entries.Count > 0 && pageBytes >= maxBytes;
            if (hasMore)
            {
                break;
            }

            Entry? entry = view.Read(change.Key, isOfScan: true);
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
            state.Epochs,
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
        using StoreView view = recent.OpenView();
        StoreState state = view.State;
        long appliedSequence = state.Applied.Sequence;
        foreach (IndexedChange change in ChangesAfter(since, view))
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
            state.Epochs,
            state.CompactedThrough
        );
    }

    public List<EntryHeader> ReadExpired(DateTimeOffset now, int limit, TaskKind kind)
    {
        lock (_expiryScanLock)
        {
            ExpiryScanWatermark watermark = recent.ExpiryWatermarks[(int)kind];
            long startTicks = watermark.BeginScan();
            using StoreView view = recent.OpenView();
            (List<(long Ticks, string Key)> due, long firstStored) = ReadDue(
                view,
                kind,
                startTicks,
                now.UtcTicks,
                limit
            );
            (List<TableRow> recentDue, long firstRecent) = view.Recent.FindDue(kind, now.UtcTicks);
            watermark.Raise(Math.Min(firstStored, firstRecent));
            due.AddRange(
                recentDue
                    .OrderBy(static row => RowFormat.ReadExpiryTicks(row.Row))
                    .Take(limit)
                    .Select(static row => (RowFormat.ReadExpiryTicks(row.Row), RowFormat.DecodeText(row.Key)))
            );

            var headers = new List<EntryHeader>();
            int characters = 0;
            foreach (
                (_, string key) in due.OrderBy(static row => row.Ticks).ThenBy(static row => row.Key, KeyOrder.Instance)
            )
            {
                if (headers.Count == limit || characters >= KeyRules.MaxCharactersPerStep)
                {
                    break;
                }

                headers.Add(
                    view.ReadHeader(key, isOfScan: true)
                        ?? throw rocksDb.Fail(
                            "reading what expired",
                            $"the expiry index names '{SystemKeys.NameOf(key)}', which has no entry",
                            isDamage: true
                        )
                );
                characters += key.Length;
            }

            return headers;
        }
    }

    // Returns the first due rows of RocksDB's expiry index that no recent row hides, and the time of the first such row,
    // due or not.
    private unsafe (List<(long Ticks, string Key)> Due, long FirstTicks) ReadDue(
        StoreView view,
        TaskKind kind,
        long startTicks,
        long nowTicks,
        int limit
    )
    {
        List<(long Ticks, string Key)> due = [];
        int characters = 0;
        byte nextKind = (byte)(kind + 1);
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Expiries, view.Snapshot, end: &nextKind);
        rows.Seek(new RowWriter().Byte((byte)kind).Long(Math.Max(startTicks, 0)).Written);
        for (; due.Count < limit && characters < KeyRules.MaxCharactersPerStep && rows.IsValid; rows.Next())
        {
            var indexKey = new RowReader(rows.Key[1..]);
            long ticks = indexKey.Long();
            if (ticks > nowTicks)
            {
                return (due, due is [var first, ..] ? first.Ticks : ticks);
            }

            if (!view.Recent.Contains(indexKey.Rest))
            {
                due.Add((ticks, RowFormat.DecodeText(indexKey.Rest)));
                characters += due[^1].Key.Length;
            }
        }

        return (due, due is [var earliest, ..] ? earliest.Ticks : long.MaxValue);
    }

    // Of RocksDB's index, reads at most `limit` rows that are not hidden, and seeks at most twice in each group of lengths.
    public unsafe List<string> ReadLongest(byte type, string prefix, int limit, StoreView view)
    {
        List<(byte Group, string Key)> found = [];
        byte[] encodedPrefix = RowFormat.EncodeKey(prefix);
        var start = new RowWriter();
        byte nextType = (byte)(type + 1);
        using RowIterator rows = rocksDb.Scan(ColumnFamily.Lengths, view.Snapshot, end: &nextType);
        rows.Seek([type]);
        while (found.Count < limit && rows.IsValid)
        {
            ReadOnlySpan<byte> key = rows.Key[2..];
            if (key.StartsWith(encodedPrefix))
            {
                if (!view.Recent.Contains(key))
                {
                    found.Add((rows.Key[1], RowFormat.DecodeText(key)));
                }

                rows.Next();
                continue;
            }

            bool isBeforePrefix = key.SequenceCompareTo(encodedPrefix) < 0;
            int group = isBeforePrefix ? rows.Key[1] : rows.Key[1] + 1;
            rows.Seek(RowFormat.LengthKey(start, new LengthClass(type, (byte)group), encodedPrefix).Written);
        }

        found.AddRange(
            view.Recent.OfLengthType(type)
                .Where(one => one.Row.Key.StartsWith(encodedPrefix))
                .Select(static one => (one.Length.Group, RowFormat.DecodeText(one.Row.Key)))
        );
        return
        [
            .. found
                .OrderBy(static one => one.Group)
                .ThenBy(static one => one.Key, KeyOrder.Instance)
                .Take(limit)
                .Select(static one => one.Key),
        ];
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

    // Returns the lowest key that is greater than `after`.
    private static byte[] FirstKeyAfter(string? after) => after is null ? [] : RowFormat.EncodeKey(after + '\0');

    // Rows above the applied sequence are left out, because they belong to a learner's unfinished sync.
    private IEnumerable<IndexedChange> ChangesAfter(long since, StoreView view)
    {
        long applied = view.State.Applied.Sequence;
        long lastStored = view.Recent.FirstChange - 1 ?? applied;
        if (since < lastStored)
        {
            using RowIterator rows = rocksDb.Scan(ColumnFamily.Changes, view.Snapshot);
            for (SeekNumber(rows, since < 0 ? 0 : since + 1); rows.IsValid; rows.Next())
            {
                // In an index, the key of a row ends with the key of the entry.
                var indexKey = new RowReader(rows.Key);
                long sequence = indexKey.Long();
                if (sequence > lastStored)
                {
                    break;
                }

                if (!view.Recent.Contains(indexKey.Rest))
                {
                    yield return new(sequence, RowFormat.DecodeText(indexKey.Rest));
                }
            }
        }

        foreach (TableRow row in view.Recent.ChangesAfter(since))
        {
            yield return new(RowFormat.ReadSequence(row.Row), RowFormat.DecodeText(row.Key));
        }
    }

    // Seeks in an index whose keys begin with a sequence.
    private static void SeekNumber(RowIterator rows, long number) => rows.Seek(new RowWriter().Long(number).Written);
}
