using Diststore.Storage.Recent;

namespace Diststore.Storage.Reads;

/// <summary>
/// The time below which a part of the expiry index has no rows. <see cref="StoreScanner.ReadExpired"/> begins its scans
/// at this watermark. Otherwise each scan would step over deleted rows that RocksDB has not yet compacted.
/// <see cref="TableWriter"/> lowers the watermark before new rows become visible. A finished scan raises the watermark to
/// the time of the first row found. But the watermark never passes a row that was written during the scan, because the
/// scan's snapshot may lack that row. Thread-safe, for one scan at a time.
/// </summary>
internal sealed class ExpiryScanWatermark
{
    private readonly Lock _lock = new();
    private long _watermarkTicks = long.MinValue; // all three fields are guarded by _lock
    private long _earliestBeingWritten = long.MaxValue; // the earliest expiry ticks of the batch in progress
    private long _earliestPossiblyMissed = long.MaxValue; // the earliest expiry ticks that the scan may not see

    /// <summary>The watermark in UTC ticks.</summary>
    public long Ticks => Volatile.Read(ref _watermarkTicks);

    /// <summary>Lowers the watermark for a row that is about to be written. Writer thread only.</summary>
    public void Lower(long ticks)
    {
        lock (_lock)
        {
            _earliestBeingWritten = Math.Min(_earliestBeingWritten, ticks);
            _watermarkTicks = Math.Min(_watermarkTicks, ticks);
            _earliestPossiblyMissed = Math.Min(_earliestPossiblyMissed, ticks);
        }
    }

    /// <summary>
    /// Notes that the rows of all calls of <see cref="Lower"/> are visible. Writer thread only.
    /// </summary>
    public void EndWrite()
    {
        lock (_lock)
        {
            _earliestBeingWritten = long.MaxValue;
        }
    }

    /// <summary>Returns the time where a scan begins. Call this before you take the snapshot.</summary>
    public long BeginScan()
    {
        lock (_lock)
        {
            _earliestPossiblyMissed = _earliestBeingWritten;
            return _watermarkTicks;
        }
    }

    /// <summary>Ends a scan with the time of its first row, or <see cref="long.MaxValue"/> if it found none.</summary>
    public void Raise(long firstRowTicks)
    {
        lock (_lock)
        {
            _watermarkTicks = Math.Min(firstRowTicks, _earliestPossiblyMissed);
        }
    }
}
