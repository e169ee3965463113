namespace Diststore.Storage;

/// <summary>
/// The time below which the expiry index has no rows. Scans begin there. Otherwise they would step over deleted rows
/// that the engine has not yet compacted. The writer lowers the watermark before its rows become visible. One reader at
/// a time raises it after a scan, but not above rows that were written meanwhile, because the scan may miss them.
/// </summary>
internal sealed class ExpiryScanWatermark
{
    private readonly Lock _lock = new();
    private long _ticks = long.MinValue; // guarded by _lock, like the next two
    private long _earliestBeingWritten = long.MaxValue; // of the rows in the batch that is being written
    private long _earliestMissed = long.MaxValue; // of the rows that the current scan may miss

    /// <summary>Announces rows that expire at <paramref name="ticks"/> (UTC) or later. Writer thread only.</summary>
    public void Lower(long ticks)
    {
        lock (_lock)
        {
            _earliestBeingWritten = ticks;
            _ticks = Math.Min(_ticks, ticks);
            _earliestMissed = Math.Min(_earliestMissed, ticks);
        }
    }

    /// <summary>Notes that the announced batch is visible, or has failed. Writer thread only.</summary>
    public void Written()
    {
        lock (_lock)
        {
            _earliestBeingWritten = long.MaxValue;
        }
    }

    /// <summary>Returns the time where a scan begins. Call this before you take the snapshot.</summary>
    public long Begin()
    {
        lock (_lock)
        {
            _earliestMissed = _earliestBeingWritten;
            return _ticks;
        }
    }

    /// <summary>Ends a scan with the time of its first row, or <see cref="long.MaxValue"/> if it found none.</summary>
    public void Raise(long first)
    {
        lock (_lock)
        {
            _ticks = Math.Min(first, _earliestMissed);
        }
    }
}
