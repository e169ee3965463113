using System.Collections.Immutable;
using System.Runtime.InteropServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Storage.Files;
using Diststore.Storage.Reads;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Writes;

/// <summary>
/// Implements the write operations of <see cref="IStore"/>. Each operation writes one atomic <see cref="RowBatch"/> to
/// RocksDB, by the rules of <see cref="StoreState"/>. When an operation returns, its rows are visible but not fsynced.
/// <see cref="GroupCommitter"/> runs the operations and then fsyncs the rows. The committer needs a return value, so an
/// operation without a result always returns true. A "sync" here is always a learner's transfer of the primary's data.
/// Writer thread only.
/// </summary>
internal sealed class StoreWriter(
    RocksDatabase rocksDb,
    EntryCache cache,
    CompactionPolicy compactionPolicy,
    DataDirectory directory,
    StorageInstruments instruments,
    RocksStoreOptions options,
    OpenedStore opened
)
{
    // Limits of one call of RemoveKeysNotInPage, so that other operations wait only a few milliseconds.
    private const int MaxRemovedEntries = 1024;
    private const int MaxScannedRows = 16 * 1024;

    private readonly Guid _storeId = opened.Id;
    private readonly RowWriter _rowBuffer = new();
    private readonly Dictionary<string, RowMetadata?> _reusedMetadata = [];
    private volatile StoreState _state = opened.State;
    private long _manifestLengthAtFullMetaWrite = -1; // see WriteMeta
    private RangeCleanup? _cleanup; // set while one page of a full sync takes several calls of WritePage
    private long _startedSyncs;

    /// <summary>The last written state, fsynced or not. Thread-safe.</summary>
    public StoreState State => _state;

    public StoreState Adopt(MasterView view, bool asPrimary)
    {
        using var rows = NewRowBatch();

        // Writes even if nothing changes. A node tests whether its disk accepts writes by adopting the same view again.
        Write(rows, State.WithView(view, asPrimary, ReadHighestVersion), evenIfUnchanged: true);
        return State;
    }

    public bool ForgetView(long epoch, Guid cluster)
    {
        using var rows = NewRowBatch();
        Write(rows, State.WithoutView(epoch, cluster));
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

        // WithAppended returns the same state if the log already has the batch, as after a repeated call.
        bool isNew = !ReferenceEquals(next, State);
        if (isNew)
        {
            using var rows = NewRowBatch();
            rows.PutPending(appended);
            Write(rows, next);
        }

        return new AppendResult(status, State.Last);
    }

    public bool ReconcileLog(long epoch, EpochHistory epochs, LogPosition end)
    {
        if (State.ReconciledWith(epoch, epochs, end) is not { } next)
        {
            return false;
        }

        using var rows = NewRowBatch();
        Write(rows, next);
        return true;
    }

    public StoreState Apply(LogPosition commit)
    {
        (ImmutableList<Batch> applied, StoreState next) = State.ApplyThrough(commit);
        using var rows = NewRowBatch();
        List<Entry> cached = [];
        foreach (Batch batch in applied)
        {
            foreach (Entry entry in batch.Entries)
            {
                rows.Put(entry, batch.OrderedAt);
                if (RowFormat.HasSeparateValue(entry) && cache.Contains(entry.Key))
                {
                    cached.Add(entry);
                }
            }
        }

        Write(rows, next);

        // A cached key stays cached. Otherwise each batch would read the pages of a busy collection again.
        foreach (Entry entry in cached.Where(entry => rows.Find(entry.Key)?.Version == entry.Version))
        {
            cache.Offer(entry, cache.GenerationOf(entry.Key));
        }

        return State;
    }

    public bool RememberCandidate(long epoch, MasterId candidate)
    {
        using var rows = NewRowBatch();
        Write(rows, State.WithCandidate(epoch, candidate));
        return true;
    }

    public WriteOutcome PutLocal(Entry entry, long maxBytes)
    {
        long? oldBytes = LocalBytesOf(entry.Key);
        long newBytes = RowFormat.LiveBytes(entry);
        WriteOutcome outcome = State.EvaluateLocalOnlyWrite(oldBytes, newBytes, maxBytes);
        if (outcome != WriteOutcome.OverQuota)
        {
            using var rows = NewRowBatch();
            rows.PutLocal(entry);
            Write(rows, State.WithLocalOnlyChange(oldBytes, newBytes));
        }

        return outcome;
    }

    public bool DeleteLocal(string key)
    {
        long? oldBytes = LocalBytesOf(key);
        if (oldBytes is null)
        {
            return false;
        }

        using var rows = NewRowBatch();
        rows.DeleteLocal(key);
        Write(rows, State.WithLocalOnlyChange(oldBytes, bytes: null));
        return true;
    }

    // Returns the size in bytes of a local-only entry's key and value, or null if there is no such entry.
    private long? LocalBytesOf(string key)
    {
        byte[] encodedKey = RowFormat.EncodeKey(key);
        return rocksDb.Get<long?>(ColumnFamily.Local, encodedKey, row =>
            RowFormat.ReadRowMetadata(encodedKey.Length, row).LiveBytes
        );
    }

    private RowBatch NewRowBatch() => new(rocksDb, _reusedMetadata);

    // Returns the version of the entry with the highest sequence.
    private LogPosition ReadHighestVersion()
    {
        using RowIterator changes = rocksDb.Scan(ColumnFamily.Changes);
        changes.SeekToLast();
        if (!changes.IsValid)
        {
            return LogPosition.Zero;
        }

        // In the change index, the entry's key follows its sequence.
        ReadOnlySpan<byte> key = changes.Key[sizeof(long)..];
        int keyLength = key.Length;
        RowMetadata? metadata = rocksDb.Get<RowMetadata?>(ColumnFamily.Entries, key, row =>
            RowFormat.ReadRowMetadata(keyLength, row)
        );
        if (metadata is null)
        {
            throw rocksDb.Fail(
                "reading",
                $"the change index names '{SystemKeys.NameOf(RowFormat.DecodeText(key))}', which has no entry",
                isDamage: true
            );
        }

        return metadata.Value.Version;
    }

    // Writes the rows together with the state `next`. The counts in `next` are ignored: the new counts are those of
    // State plus the changes in `rows`. Also deletes the rows of log batches that are no longer pending. The entry
    // cache drops the changed keys before the new rows become visible.
    private void Write(RowBatch rows, StoreState next, bool evenIfUnchanged = false)
    {
        StoreState old = State;
        next = rows.Counts.ApplyTo(next, old);
        if (rows.IsEmpty && next == old && !evenIfUnchanged)
        {
            return;
        }

        if (next.Pending.Count < old.Pending.Count)
        {
            foreach (Batch dropped in old.Pending.Except(next.Pending))
            {
                rows.DeletePending(dropped);
            }
        }

        WriteMeta(rows, old, next);
        cache.StartChange(rows.Keys);
        try
        {
            rows.Write();
        }
        finally
        {
            cache.EndChange(rows.Keys);
        }

        _state = next;
        compactionPolicy.OnWritten(next.LiveBytes, rocksDb.Sequence);
        directory.RecordWritten(rocksDb.Sequence);
        instruments.OnBatchWritten(rows.Bytes);
    }

    /// <summary>Writes all meta rows again, so that they have a second copy after a compaction.</summary>
    public bool RepeatMeta()
    {
        _manifestLengthAtFullMetaWrite = -1;
        using var rows = NewRowBatch();
        Write(rows, State, evenIfUnchanged: true);
        return true;
    }

    // Usually writes only the meta rows that change. Writes all meta rows again whenever RocksDB has written new table
    // files, which a longer manifest shows. Without this repetition, one table file would have the only copy of the
    // store's id and epoch history. No other node can supply these rows, so a repair would fail if that table file is
    // damaged.
    private void WriteMeta(RowBatch rows, StoreState old, StoreState next)
    {
        if (_manifestLengthAtFullMetaWrite == directory.ManifestLength)
        {
            MetaRows.Write(_rowBuffer, rows.PutMeta, old, next);
        }
        else
        {
            MetaRows.WriteAll(_rowBuffer, rows.PutMeta, options.ClusterId, _storeId, next);
            _manifestLengthAtFullMetaWrite = directory.ManifestLength;
        }
    }

    /// <summary>
    /// The number of syncs that this store has started as a learner since it was opened. A sync replaces rows, so the
    /// result of a scan is stale if this number has changed since the scan began. Thread-safe.
    /// </summary>
    public long StartedLearnerSyncs => Volatile.Read(ref _startedSyncs);

    public bool StartSync(long epoch, SyncKind kind, Guid timeline)
    {
        if (State.StartSync(epoch, kind, timeline) is not { } started)
        {
            return false;
        }

        _cleanup = null;
        Volatile.Write(ref _startedSyncs, _startedSyncs + 1);
        using var rows = NewRowBatch();
        Write(rows, started);
        return true;
    }

    /// <summary>
    /// Writes a page of a full sync, which covers the keys after <paramref name="after"/>. First removes the store's
    /// entries that lie in the page's range of keys but are not in the page. If the removal needs another call, returns
    /// <see cref="PageOutcome.Partial"/>, and the caller passes the same page again.
    /// </summary>
    public PageOutcome WritePage(long epoch, string? after, KeyPage page)
    {
        StoreState state = State;
        (bool isAccepted, StoreState stateIfRefused) = state.EvaluatePage(epoch, after, page);
        using var rows = NewRowBatch();
        if (!isAccepted)
        {
            Write(rows, stateIfRefused);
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
            bool isCleanedUp = RemoveKeysNotInPage(rows, after, _cleanup);
            if (!isCleanedUp)
            {
                Write(rows, state);
                return PageOutcome.Partial;
            }
        }

        Dictionary<string, RowMetadata> existing = _cleanup.Existing;
        _cleanup = null;
        DateTimeOffset now = page.ReadAt ?? options.TimeProvider.GetUtcNow();
        foreach (Entry entry in page.Entries)
        {
            rows.Put(entry, now, ExistingRowOf(entry.Key, after, existing));
        }

        Write(rows, state.AfterPage(after, page));
        return PageOutcome.Written;
    }

    private static ExistingRow ExistingRowOf(string key, string? after, Dictionary<string, RowMetadata> existing)
    {
        if (existing.TryGetValue(key, out RowMetadata metadata))
        {
            return ExistingRow.Entry(metadata);
        }

        // RemoveKeysNotInPage has seen all rows in the page's range of keys. So a key in that range has no row if
        // `existing` lacks the key.
        bool isInRange = after is null || KeyOrder.Instance.Compare(key, after) > 0;
        return isInRange ? ExistingRow.None : ExistingRow.Unknown;
    }

    public bool WriteChanges(long epoch, ChangePage page)
    {
        if (State.AfterChanges(epoch, page) is not { } next)
        {
            return false;
        }

        using var rows = NewRowBatch();
        DateTimeOffset now = page.ReadAt ?? options.TimeProvider.GetUtcNow();
        foreach (Entry entry in page.Entries)
        {
            rows.Put(entry, now);
        }

        Write(rows, next);
        return true;
    }

    /// <summary>
    /// Removes each tombstone in <paramref name="found"/> that still exists and whose sequence is below
    /// <paramref name="keepFrom"/>, the first sequence that a learner still needs.
    /// </summary>
    public bool PurgeTombstones(List<AgedTombstone> found, long keepFrom)
    {
        long lastRemovableSequence = State.CompactableThrough(keepFrom);
        long compactedThrough = 0;
        using var rows = NewRowBatch();
        foreach ((long ticks, long sequence, string key) in found)
        {
            if (sequence > lastRemovableSequence)
            {
                continue;
            }

            // If the index row still exists, the tombstone was not replaced.
            if (HasRow(ColumnFamily.Tombstones, RowFormat.TombstoneKey(_rowBuffer, ticks, sequence, key)))
            {
                // The epoch 0 is a placeholder: the index has no epoch, and a removal needs only the sequence.
                var metadata = new RowMetadata(new LogPosition(0, sequence), ticks, ExpiryTicks: null, LiveBytes: 0);
                rows.Remove(key, ExistingRow.Entry(metadata));
                compactedThrough = Math.Max(compactedThrough, sequence);
            }
        }

        Write(rows, State.WithCompactedThrough(compactedThrough));
        return true;
    }

    /// <summary>
    /// Removes the expired idempotency records that a scan has found, unless they were replaced after the scan. Notes
    /// in the state that the purge has reached the sequence <paramref name="through"/>. Returns false and changes
    /// nothing if a learner's sync has started since the scan.
    /// </summary>
    public bool PurgeIdempotencyRecords(
        IdempotencyPurge purge,
        List<ExpiredIdempotencyRow> found,
        long through,
        long syncsBeforeScan
    )
    {
        if (syncsBeforeScan != _startedSyncs)
        {
            return false;
        }

        using var rows = NewRowBatch();
        foreach ((long sequence, string key, ExistingRow row) in found)
        {
            if (HasRow(ColumnFamily.Changes, RowFormat.ChangeKey(_rowBuffer, sequence, key)))
            {
                rows.Remove(key, row);
            }
        }

        Write(rows, State.WithPurged(purge, through));
        return true;
    }

    private bool HasRow(ColumnFamily family, RowWriter key) => rocksDb.Get(family, key.Written, static _ => true);

    // Scans the store's entries in the page's range of keys. Removes each entry whose key is not in the page. Collects
    // the metadata of the remaining entries, so that WritePage need not read those rows again. Returns false if the
    // scan stops at MaxRemovedEntries or MaxScannedRows; the next call continues at cleanup.ResumeKey. Splitting a page
    // into several writes is safe, because a store serves no reads during a full sync, and the same page can be written
    // again after a crash.
    private bool RemoveKeysNotInPage(RowBatch rows, string? after, RangeCleanup cleanup)
    {
        KeyPage page = cleanup.Page;
        // The range begins after `afterKey` and ends with `lastKey`. A null key means that the range is open at that
        // end.
        byte[]? afterKey = after is null ? null : RowFormat.EncodeKey(after);
        byte[]? lastKey = null;
        if (page.HasMore)
        {
            lastKey = page.Entries.Length > 0 ? RowFormat.EncodeKey(page.Entries[^1].Key) : afterKey;
        }

        int scanned = 0;
        int removed = 0;
        int removedCharacters = 0;
        byte[]? startKey = cleanup.ResumeKey ?? afterKey;
        using RowIterator entryRows = rocksDb.Scan(ColumnFamily.Entries);
        for (entryRows.Seek(startKey ?? []); entryRows.IsValid; entryRows.Next())
        {
            if (lastKey is not null && entryRows.Key.SequenceCompareTo(lastKey) > 0)
            {
                break;
            }

            if (afterKey is not null && entryRows.Key.SequenceEqual(afterKey))
            {
                continue;
            }

            bool hasRemovedEnough = removed >= MaxRemovedEntries || removedCharacters >= KeyRules.MaxCharactersPerStep;
            if (hasRemovedEnough || scanned >= MaxScannedRows)
            {
                cleanup.ResumeKey = entryRows.Key.ToArray();
                return false;
            }

            scanned++;
            string key = RowFormat.DecodeText(entryRows.Key);
            RowMetadata metadata = RowFormat.ReadRowMetadata(entryRows.Key.Length, entryRows.Row);
            if (cleanup.PageKeys.Contains(key))
            {
                cleanup.Existing[key] = metadata;
            }
            else
            {
                rows.Remove(key, ExistingRow.Entry(metadata));
                removed++;
                removedCharacters += key.Length;
            }
        }

        return true;
    }

    /// <summary>Progress of <see cref="RemoveKeysNotInPage"/> for one page.</summary>
    private sealed class RangeCleanup(KeyPage page)
    {
        private HashSet<string>? _pageKeys; // created on demand: usually the store has no entries in the page's range

        public KeyPage Page => page;

        public HashSet<string> PageKeys => _pageKeys ??= page.Entries.Select(static entry => entry.Key).ToHashSet();

        /// <summary>The metadata of the store's present entries whose keys the page also has.</summary>
        public Dictionary<string, RowMetadata> Existing { get; } = [];

        public byte[]? ResumeKey { get; set; }
    }
}

/// <summary>
/// The change index row of an expired idempotency record. <paramref name="Row"/> has the metadata of the record's own
/// row, as far as the index row shows it.
/// </summary>
[StructLayout(LayoutKind.Auto)]
internal readonly record struct ExpiredIdempotencyRow(long Sequence, string Key, ExistingRow Row)
{
    public static ExpiredIdempotencyRow Read(long sequence, string key, ReadOnlySpan<byte> row)
    {
        int liveBytes = new RowReader(row).Int();
        bool hasSeparateValue = liveBytes - key.Length > RowFormat.MaxInlineBytes; // system keys are ASCII
        // The epoch 0 is a placeholder: the index has no epoch, and a removal needs only the sequence.
        var version = new LogPosition(0, sequence);
        var metadata = new RowMetadata(version, TombstoneTicks: null, ExpiryTicks: null, liveBytes, hasSeparateValue);
        return new ExpiredIdempotencyRow(sequence, key, ExistingRow.Entry(metadata));
    }
}

/// <summary>
/// A row of the tombstone index. <c>Ticks</c> is the UTC time from which the tombstone's retention counts.
/// </summary>
internal readonly record struct AgedTombstone(long Ticks, long Sequence, string Key);
