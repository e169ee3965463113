using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Storage;

/// <summary>
/// Knows how long the operations of a store have waited for the disk. <see cref="FailureReportingStore"/> reports
/// them. Thread-safe.
/// </summary>
internal sealed class DiskMonitor(FailureTimeouts timeouts, TimeProvider time)
{
    // Each kind of read and each open snapshot has its own entry, because each has its own threads. Otherwise reads
    // that finish from memory would hide those that hang. Guarded by itself.
    private readonly HashSet<PendingOperations> _reads = [];
    private volatile Task? _fsync;
    private long _lastFsyncTicks; // volatile

    public PendingOperations Writes { get; } = new(timeouts.Disk, time);

    /// <summary>True if reads of one kind wait, and none of them has finished for too long.</summary>
    public bool HasHangingReads
    {
        get
        {
            lock (_reads)
            {
                return _reads.Any(static reads => reads.IsHanging);
            }
        }
    }

    /// <summary>A write that is under way and ends with an fsync, if there is one.</summary>
    public Task? PendingFsync => _fsync is { IsCompleted: false } pending ? pending : null;

    /// <summary>The duration of the last write that ended with an fsync.</summary>
    public TimeSpan LastFsync => TimeSpan.FromTicks(Volatile.Read(ref _lastFsyncTicks));

    public long Timestamp => time.GetTimestamp();

    public void OnFsyncBegun(Task write) => _fsync = write;

    /// <summary>Records the end of a write that began at that <see cref="Timestamp"/>.</summary>
    public void OnFsyncEnded(long beganAt) => Volatile.Write(ref _lastFsyncTicks, time.GetElapsedTime(beganAt).Ticks);

    /// <summary>Adds a kind of reads. Those of many rows get more time, because they need it on a cold disk.</summary>
    public PendingOperations AddReads(bool ofManyRows)
    {
        var reads = new PendingOperations(ofManyRows ? timeouts.Scan : timeouts.Disk, time);
        lock (_reads)
        {
            _reads.Add(reads);
        }

        return reads;
    }

    public void Remove(PendingOperations reads)
    {
        lock (_reads)
        {
            _reads.Remove(reads);
        }
    }
}

/// <summary>Counts the operations of one kind that are under way. Thread-safe.</summary>
internal sealed class PendingOperations(TimeSpan stallLimit, TimeProvider time)
{
    private readonly Lock _lock = new();
    private int _count; // guarded by _lock
    private long _progressedAt; // a timestamp; guarded by _lock

    /// <summary>The time for which operations have waited while none has finished.</summary>
    public TimeSpan Stall
    {
        get
        {
            lock (_lock)
            {
                return _count == 0 ? TimeSpan.Zero : time.GetElapsedTime(_progressedAt);
            }
        }
    }

    public bool IsHanging => Stall >= stallLimit;

    public void Begin()
    {
        lock (_lock)
        {
            _count++;
            if (_count == 1)
            {
                _progressedAt = time.GetTimestamp();
            }
        }
    }

    public void End()
    {
        lock (_lock)
        {
            _count--;
            if (_count > 0)
            {
                _progressedAt = time.GetTimestamp();
            }
        }
    }
}
