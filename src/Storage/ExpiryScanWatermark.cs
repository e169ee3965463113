namespace Diststore.Storage;

/// <summary>
/// The time below which the expiry index has no rows. Scans for expired entries begin there. Otherwise they would step
/// over deleted rows that RocksDB has not yet compacted. The writer lowers the watermark before its rows become
/// visible. After a scan, the reader raises it to the first row that it found. It never raises it above a row that was
/// written during the scan, because the scan's snapshot may lack that row. Thread-safe, for one scan at a time.
/// </summary>
internal sealed class ExpiryScanWatermark
{
    private readonly Lock _lock = new();
    private long _watermarkTicks = long.MinValue; // guarded by _lock, like the next two
    private long _earliestBeingWritten = long.MaxValue; // expiry ticks in the batch that is being written
    private long _earliestPossiblyMissed = long.MaxValue; // expiry ticks that the current scan may not see

    /// <summary>
    /// Lowers the watermark for a batch that is about to be written, and whose earliest expiry time is
    /// <paramref name="ticks"/> (UTC). Writer thread only.
    /// </summary>
    public void Lower(long ticks)
    {
        lock (_lock)
        {
            _earliestBeingWritten = ticks;
            _watermarkTicks = Math.Min(_watermarkTicks, ticks);
            _earliestPossiblyMissed = Math.Min(_earliestPossiblyMissed, ticks);
        }
    }

    /// <summary>
    /// Notes that the batch of the last <see cref="Lower"/> is visible, or has failed. Writer thread only.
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
