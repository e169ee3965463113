using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Writes;

/// <summary>
/// Decides when the <see cref="Compactor"/> runs: once the live bytes have fallen to half of their peak, and by at
/// least <see cref="MinFreedBytes"/>. So a compaction never rewrites more live bytes than were deleted, unless the disk
/// is low. Sequences are those of RocksDB. Thread-safe.
/// </summary>
internal sealed class CompactionPolicy
{
    // The approximate size of an entry on disk besides its key and value: the header of its row, and its index rows.
    private const int EntryOverheadBytes = 100;

    private const long MinFreedBytesOfLargeDisk = 64 << 20;

    // The first compaction can miss values that were replaced while it ran. If the disk is tight after the second too,
    // the files have grown for another reason.
    private const int MaxCompactionsWhileTight = 2;

    private readonly DiskBudget _budget;
    private readonly Lock _lock = new(); // guards the fields below
    private long _peakBytes; // the most live bytes since a compaction last became due
    private long _liveBytes;
    private long _leastExcessBytes; // of the table files over the live bytes; no compaction is expected to free these
    private int _compactionsWhileTight; // since the disk became tight
    private long? _dueSince;

    /// <summary>
    /// Starts with the state of a store that was just opened. The peak is not stored, so this estimates it from the
    /// size of the entries' table files. Otherwise a restart after the deletes would keep the space for good.
    /// </summary>
    public CompactionPolicy(StoreState state, long tableBytes, long sequence, DiskBudget budget)
    {
        _budget = budget;
        _peakBytes = tableBytes - OverheadBytes(state);
        _leastExcessBytes = OverheadBytes(state);
        OnWritten(state.LiveBytes, sequence);
    }

    /// <summary>True if a compaction is due, although it may still have to wait.</summary>
    public bool IsDue
    {
        get
        {
            lock (_lock)
            {
                return _dueSince is not null;
            }
        }
    }

    private long MinFreedBytes => Math.Min(MinFreedBytesOfLargeDisk, _budget.CompactionBytes);

    /// <summary>Returns whether a compaction is due, and must wait for the snapshot with this sequence.</summary>
    public bool WaitsFor(long snapshot)
    {
        lock (_lock)
        {
            return snapshot < _dueSince;
        }
    }

    /// <summary>Returns the free bytes that a compaction needs, because it deletes the old files last.</summary>
    /// <param name="state">The store's state.</param>
    /// <param name="tombstoneIndexBytes">The size of the tombstone index. The tombstones take up to twice that.</param>
    /// <param name="bufferBytes">The size of the write buffers, which are flushed first.</param>
    /// <param name="isSnapshotOpen">True if a snapshot may keep values that were deleted after it.</param>
    /// <param name="isDiskLow">
    /// True if only the room for single steps is required. That is not enough if a backup begins during the compaction
    /// and keeps the old files. But on a low disk, the room for all new files would never come.
    /// </param>
    public long RequiredFreeBytes(
        StoreState state,
        long tombstoneIndexBytes,
        long bufferBytes,
        bool isSnapshotOpen,
        bool isDiskLow
    )
    {
        lock (_lock)
        {
            long keptBytes = isSnapshotOpen ? _peakBytes : state.LiveBytes;
            keptBytes += OverheadBytes(state) + (2 * tombstoneIndexBytes);
            long newFileBytes = isDiskLow ? _budget.RoomToCompact(keptBytes) : keptBytes;

            // The writes that arrive during the compaction need room too.
            return newFileBytes + bufferBytes + _budget.WriteBufferBytes;
        }
    }

    /// <summary>Records the live bytes after the write with this sequence.</summary>
    public void OnWritten(long liveBytes, long sequence)
    {
        lock (_lock)
        {
            _liveBytes = liveBytes;
            _peakBytes = Math.Max(_peakBytes, liveBytes);
            if (liveBytes <= _peakBytes / 2 && _peakBytes - liveBytes >= MinFreedBytes)
            {
                _peakBytes = liveBytes;
                _dueSince = sequence;
            }
        }
    }

    /// <summary>
    /// Makes a compaction due after smaller deletes too. A low disk refuses the writes that would make RocksDB compact.
    /// </summary>
    public void OnDiskLow(long sequence)
    {
        lock (_lock)
        {
            if (_dueSince is null && _peakBytes - _liveBytes >= MinFreedBytes)
            {
                _peakBytes = _liveBytes;
                _dueSince = sequence;
            }
        }
    }

    /// <summary>
    /// Makes a compaction due if the disk <see cref="DiskBudget.IsTight"/>, and the table files have grown more than
    /// the data. Changes of long values wait on a full disk, and would wait for good for the space of the replaced
    /// copies.
    /// </summary>
    public void OnMeasured(long tableBytes, bool isTight, long sequence)
    {
        lock (_lock)
        {
            long excessBytes = tableBytes - _liveBytes;
            bool isInVain = isTight && _compactionsWhileTight >= MaxCompactionsWhileTight;
            _leastExcessBytes = isInVain ? excessBytes : Math.Min(_leastExcessBytes, excessBytes);
            if (isInVain || !isTight)
            {
                _compactionsWhileTight = 0;
            }

            if (isTight && excessBytes - _leastExcessBytes >= _budget.WriteBufferBytes / 2)
            {
                _dueSince ??= sequence;
            }
        }
    }

    /// <summary>
    /// Returns true, once, if a compaction is due and no snapshot is older than the deletes that made it due. Such a
    /// snapshot would keep the deleted rows.
    /// </summary>
    /// <param name="readOldestSnapshot">Returns the sequence of the oldest open snapshot, or null.</param>
    public bool TryStart(Func<long?> readOldestSnapshot)
    {
        long? dueSince;
        lock (_lock)
        {
            dueSince = _dueSince;
        }

        // RocksDB is asked outside the lock, because each fold takes the lock.
        if (dueSince is null || readOldestSnapshot() < dueSince)
        {
            return false;
        }

        lock (_lock)
        {
            _compactionsWhileTight++;

            // If the live bytes have halved again meanwhile, the next compaction stays due.
            if (_dueSince == dueSince)
            {
                _dueSince = null;
            }
        }

        return true;
    }

    private static long OverheadBytes(StoreState state) =>
        ((state.Entries + state.Idempotency.Count) * EntryOverheadBytes)
        + state.ShortIdempotencySize
        + state.LocalBytes;
}
