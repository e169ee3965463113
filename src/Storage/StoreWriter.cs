using System.Collections.Immutable;
using System.Runtime.InteropServices;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>
/// Implements the write operations. Each writes one atomic batch, by the rules of <see cref="StoreState"/>. When an
/// operation returns, its batch is visible but not synced, see <see cref="GroupCommitter"/>. Writer thread only.
/// </summary>
internal sealed class StoreWriter
{
    // Limits of one operation, so that others wait only a few milliseconds.
    private const int MaxRemovedEntries = 1024;
    private const int MaxScannedRows = 16 * 1024;

    private readonly Engine _engine;
    private readonly EntryCache _cache;
    private readonly DataDirectory _directory;
    private readonly StorageInstruments _instruments;
    private readonly TimeProvider _time;
    private readonly string _clusterId;
    private readonly Guid _id;
    private readonly ExpiryScanWatermark _expiries;
    private readonly RowWriter _row = new();
    private readonly Dictionary<string, StoredRow?> _table = RowBatch.NewTable();
    private volatile StoreState _state;
    private long _manifestLength = -1; // the manifest's length when all meta rows were last written
    private RangeCleanup? _cleanup; // set while the write of a page takes several operations
    private long _startedSyncs;

    public StoreWriter(
        Engine engine,
        EntryCache cache,
        DataDirectory directory,
        StorageInstruments instruments,
        RocksStoreOptions options,
        ExpiryScanWatermark expiries,
        OpenedStore opened
    )
    {
        _engine = engine;
        _cache = cache;
        _directory = directory;
        _instruments = instruments;
        _time = options.TimeProvider;
        _clusterId = options.ClusterId;
        _expiries = expiries;
        _id = opened.Id;
        _state = opened.State;
    }

    /// <summary>The last written state, synced or not. Thread-safe.</summary>
    public StoreState State => _state;

    public StoreState Adopt(MasterView view, bool asPrimary)
    {
        using var batch = NewBatch();

        // Writes even if nothing changes, because a node adopts its view again to test whether the disk accepts writes.
        Write(batch, State.WithView(view, asPrimary, ReadHighestVersion), evenIfUnchanged: true);
        return State;
    }

    public bool ForgetView(long epoch, Guid cluster)
    {
        using var batch = NewBatch();
        Write(batch, State.WithoutView(epoch, cluster));
        return true;
    }

    public AppendResult Append(long epoch, Batch appended)
    {
        AppendStatus status = State.EvaluateAppend(epoch, appended);
        if (status != AppendStatus.Persisted)
        {
            return new AppendResult(status, State.Last);
        }

        StoreState next = State.WithAppended(appended);
        bool isNew = !ReferenceEquals(next, State);
        if (isNew)
        {
            using var batch = NewBatch();
            batch.PutPending(appended);
            Write(batch, next);
        }

        return new AppendResult(status, State.Last);
    }

    public bool Align(long epoch, EpochHistory epochs, LogPosition end)
    {
        if (State.AlignedTo(epoch, epochs, end) is not { } next)
        {
            return false;
        }

        using var batch = NewBatch();
        Write(batch, next);
        return true;
    }

    public StoreState Apply(LogPosition commit)
    {
        (ImmutableList<Batch> applied, StoreState next) = State.ApplyThrough(commit);
        using var rows = NewBatch();
        foreach (Batch batch in applied)
        {
            foreach (Entry entry in batch.Entries)
            {
                rows.Put(entry, batch.OrderedAt);
            }
        }

        Write(rows, next);
        return State;
    }

    public bool RememberCandidate(long epoch, MasterId candidate)
    {
        using var batch = NewBatch();
        Write(batch, State.WithCandidate(epoch, candidate));
        return true;
    }

    public WriteOutcome PutLocal(Entry entry, long maxBytes)
    {
        long? old = LocalBytesOf(entry.Key);
        long bytes = RowFormat.LiveBytes(entry);
        WriteOutcome outcome = State.EvaluateLocal(old, bytes, maxBytes);
        if (outcome != WriteOutcome.OverQuota)
        {
            using var batch = NewBatch();
            batch.PutLocal(entry);
            Write(batch, State.WithLocal(old, bytes));
        }

        return outcome;
    }

    public bool DeleteLocal(string key)
    {
        long? old = LocalBytesOf(key);
        if (old is null)
        {
            return false;
        }

        using var batch = NewBatch();
        batch.DeleteLocal(key);
        Write(batch, State.WithLocal(old, bytes: null));
        return true;
    }

    private long? LocalBytesOf(string key)
    {
        byte[] bytes = RowFormat.Key(key);
        return _engine.Get<long?>(ColumnFamily.Local, bytes, row => RowFormat.ReadHeader(bytes.Length, row).LiveBytes);
    }

    private RowBatch NewBatch() => new(_engine, _table);

    // Returns the version of the entry with the highest sequence.
    private LogPosition ReadHighestVersion()
    {
        using RowIterator changes = _engine.Scan(ColumnFamily.Changes, snapshot: null, fillCache: false);
        changes.SeekToLast();
        if (!changes.IsValid)
        {
            return LogPosition.Zero;
        }

        ReadOnlySpan<byte> key = changes.Key[sizeof(long)..];
        int length = key.Length;
        StoredRow? header = _engine.Get<StoredRow?>(ColumnFamily.Entries, key, row =>
            RowFormat.ReadHeader(length, row)
        );
        if (header is null)
        {
            throw _engine.Fail(
                "reading",
                $"the change index names '{Encoding.UTF8.GetString(key)}', which has no entry",
                isDamage: true
            );
        }

        return header.Value.Version;
    }

    // Replaces the counts in `next` by those of the batch, and deletes the rows of batches that are no longer pending.
    // The cache drops the entries before the batch becomes visible.
    private void Write(RowBatch batch, StoreState next, bool evenIfUnchanged = false)
    {
        StoreState old = State;
        next = batch.WithCounts(next, old);
        if (batch.IsEmpty && next == old && !evenIfUnchanged)
        {
            return;
        }

        if (next.Pending.Count < old.Pending.Count)
        {
            foreach (Batch dropped in old.Pending.Except(next.Pending))
            {
                batch.DeletePending(dropped);
            }
        }

        WriteMeta(batch, old, next);
        _expiries.Lower(batch.EarliestExpiry);
        _cache.StartChange(batch.Keys);
        try
        {
            batch.Write();
        }
        finally
        {
            _cache.EndChange(batch.Keys);
            _expiries.Written();
        }

        _state = next;
        _directory.MarkWritten(_engine.Sequence);
        _instruments.OnBatchWritten(batch.Bytes);
    }

    // Writes all meta rows again after the engine has written table files. Otherwise one table would have the only copy
    // of the store's id and epochs. No other node has them, so a repair would fail if that table is damaged.
    private void WriteMeta(RowBatch batch, StoreState old, StoreState next)
    {
        if (_manifestLength == _directory.ManifestLength)
        {
            MetaRows.Write(_row, batch.PutMeta, old, next);
        }
        else
        {
            MetaRows.WriteAll(_row, batch.PutMeta, _clusterId, _id, next);
            _manifestLength = _directory.ManifestLength;
        }
    }

    /// <summary>Number of syncs started. A sync invalidates the results of earlier scans. Thread-safe.</summary>
    public long LearnerSyncs => Volatile.Read(ref _startedSyncs);

    public bool StartSync(long epoch, SyncKind kind, Guid history)
    {
        if (State.StartSync(epoch, kind, history) is not { } started)
        {
            return false;
        }

        _cleanup = null;
        Volatile.Write(ref _startedSyncs, _startedSyncs + 1);
        using var batch = NewBatch();
        Write(batch, started);
        return true;
    }

    public PageOutcome WritePage(long epoch, string? after, KeyPage page)
    {
        StoreState state = State;
        (bool isAccepted, StoreState stateIfRefused) = state.EvaluatePage(epoch, after, page);
        using var batch = NewBatch();
        if (!isAccepted)
        {
            Write(batch, stateIfRefused);
            return PageOutcome.Refused;
        }

        if (!ReferenceEquals(_cleanup?.Page, page))
        {
            _cleanup = new RangeCleanup(page);
        }

        // An empty first page that is not the last one covers no keys.
        bool coversKeys = page.LastKey(after) is not null || !page.HasMore;
        if (coversKeys)
        {
            bool isCleanedUp = RemoveMissing(batch, after, _cleanup);
            if (!isCleanedUp)
            {
                Write(batch, state);
                return PageOutcome.Partial;
            }
        }

        Dictionary<string, StoredRow> existing = _cleanup.Existing;
        _cleanup = null;
        DateTimeOffset now = _time.GetUtcNow();
        foreach (Entry entry in page.Entries)
        {
            batch.Put(entry, now, ExistingRowOf(entry.Key, after, existing));
        }

        Write(batch, state.AfterPage(after, page));
        return PageOutcome.Written;
    }

    private static ExistingRow ExistingRowOf(string key, string? after, Dictionary<string, StoredRow> existing)
    {
        if (existing.TryGetValue(key, out StoredRow header))
        {
            return ExistingRow.Entry(header);
        }

        // The cleanup has seen all rows of the range, so a key in the range without a header has no row.
        bool isInRange = after is null || KeyOrder.Instance.Compare(key, after) > 0;
        return isInRange ? ExistingRow.None : ExistingRow.Unknown;
    }

    public bool WriteChanges(long epoch, ChangePage page)
    {
        if (State.AfterChanges(epoch, page) is not { } next)
        {
            return false;
        }

        using var batch = NewBatch();
        DateTimeOffset now = _time.GetUtcNow(); // the page has no write times, so tombstones age from now
        foreach (Entry entry in page.Entries)
        {
            batch.Put(entry, now);
        }

        Write(batch, next);
        return true;
    }

    /// <summary>Removes the found tombstones below <paramref name="keepFrom"/> that still exist.</summary>
    public bool PurgeTombstones(List<AgedTombstone> found, long keepFrom)
    {
        long end = State.CompactableThrough(keepFrom);
        long compactedThrough = 0;
        using var batch = NewBatch();
        foreach ((long ticks, long sequence, string key) in found)
        {
            if (sequence > end)
            {
                continue;
            }

            // If the index row still exists, the tombstone was not replaced.
            if (HasRow(ColumnFamily.Tombstones, RowFormat.TombstoneKey(_row, ticks, sequence, key)))
            {
                // The index has no epoch, and removing a row needs only the sequence.
                var header = new StoredRow(new LogPosition(0, sequence), ticks, ExpiryTicks: null, LiveBytes: 0);
                batch.Remove(key, ExistingRow.Entry(header));
                compactedThrough = Math.Max(compactedThrough, sequence);
            }
        }

        Write(batch, State.WithCompactedThrough(compactedThrough));
        return true;
    }

    /// <summary>
    /// Removes expired idempotency records, unless they were replaced since the scan, and records how far they are
    /// purged. Returns false and changes nothing if a sync has started since the scan.
    /// </summary>
    public bool PurgeIdempotencyRecords(
        IdempotencyPurge purge,
        List<ExpiredIdempotencyRow> found,
        long through,
        long syncs
    )
    {
        if (syncs != _startedSyncs)
        {
            return false;
        }

        using var batch = NewBatch();
        foreach ((long sequence, string key, ExistingRow row) in found)
        {
            if (HasRow(ColumnFamily.Changes, RowFormat.ChangeKey(_row, sequence, key)))
            {
                batch.Remove(key, row);
            }
        }

        Write(batch, State.WithPurged(purge, through));
        return true;
    }

    private bool HasRow(ColumnFamily family, RowWriter key) => _engine.Get(family, key.Written, static _ => true);

    // Removes entries in the page's range that the page lacks, and collects the headers of the others for the write
    // that follows. Returns false if one operation's limit is reached. Several batches are safe, because a store serves
    // no reads during a full sync, and the same page can be written again after a crash.
    private bool RemoveMissing(RowBatch batch, string? after, RangeCleanup cleanup)
    {
        KeyPage page = cleanup.Page;
        // The range begins after `afterKey` and ends with `lastKey`. A null key means that the range is open at that
        // end.
        byte[]? afterKey = after is null ? null : RowFormat.Key(after);
        byte[]? lastKey = null;
        if (page.HasMore)
        {
            lastKey = page.Entries.Length > 0 ? RowFormat.Key(page.Entries[^1].Key) : afterKey;
        }

        int scanned = 0;
        int removed = 0;
        byte[]? startKey = cleanup.ResumeKey ?? afterKey;
        using RowIterator rows = _engine.Scan(ColumnFamily.Entries, snapshot: null, fillCache: false);
        for (rows.Seek(startKey ?? []); rows.IsValid; rows.Next())
        {
            if (lastKey is not null && rows.Key.SequenceCompareTo(lastKey) > 0)
            {
                break;
            }

            if (afterKey is not null && rows.Key.SequenceEqual(afterKey))
            {
                continue;
            }

            if (removed >= MaxRemovedEntries || scanned >= MaxScannedRows)
            {
                cleanup.ResumeKey = rows.Key.ToArray();
                return false;
            }

            scanned++;
            string key = RowFormat.Text(rows.Key);
            StoredRow row = RowFormat.ReadHeader(rows.Key.Length, rows.Row);
            if (cleanup.Keys.Contains(key))
            {
                cleanup.Existing[key] = row;
            }
            else
            {
                batch.Remove(key, ExistingRow.Entry(row));
                removed++;
            }
        }

        return true;
    }

    /// <summary>Progress of <see cref="RemoveMissing"/> for one page.</summary>
    private sealed class RangeCleanup(KeyPage page)
    {
        private HashSet<string>? _keys; // created on demand: most pages fill an empty range

        public KeyPage Page => page;

        public HashSet<string> Keys =>
            _keys ??= page.Entries.Select(static entry => entry.Key).ToHashSet(StringComparer.Ordinal);

        public Dictionary<string, StoredRow> Existing { get; } = new(StringComparer.Ordinal);

        /// <summary>The key to continue with.</summary>
        public byte[]? ResumeKey { get; set; }
    }
}

/// <summary>The change index row of an expired idempotency record.</summary>
/// <param name="Sequence">The sequence of the record.</param>
/// <param name="Key">Its key.</param>
/// <param name="Row">Its row, as far as the index shows it.</param>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct ExpiredIdempotencyRow(long Sequence, string Key, ExistingRow Row)
{
    /// <summary>Parses a row of the change index.</summary>
    public static ExpiredIdempotencyRow Read(long sequence, string key, ReadOnlySpan<byte> row)
    {
        int bytes = new RowReader(row).Int();
        bool hasSeparateValue = bytes - key.Length > RowFormat.MaxInlineBytes; // the key is ASCII
        // The index has no epoch, and removing a row needs only the sequence.
        var version = new LogPosition(0, sequence);
        var header = new StoredRow(version, TombstoneTicks: null, ExpiryTicks: null, bytes, hasSeparateValue);
        return new ExpiredIdempotencyRow(sequence, key, ExistingRow.Entry(header));
    }
}

/// <summary>A row of the tombstone index.</summary>
internal readonly record struct AgedTombstone(long Ticks, long Sequence, string Key);
