using System.Diagnostics.Metrics;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage;

/// <summary>Metrics of a store and its disk, tagged with the node's name. Thread-safe.</summary>
internal sealed class StorageInstruments : IDisposable
{
    private const double HighPercentile = 0.99;
    private const long Unknown = -1;

    private readonly TimeProvider _time;
    private readonly DriveInfo _disk;
    private readonly SharedResult<long> _freeBytesRefresh;
    private long _lastFreeBytes; // the last reading, or Unknown
    private readonly Meter _meter;
    private readonly Counter<long> _batches;
    private readonly Counter<long> _fsyncs;
    private readonly Histogram<double> _fsyncDuration;
    private readonly Counter<long> _writtenBytes;
    private readonly KeyValuePair<string, object?> _nodeTag;
    private readonly Lock _lock = new();
    private readonly LatencyHistogram _fsyncLatencies = new(); // guarded by _lock
    private readonly DecayingWindow _window = new(TimeSpan.FromSeconds(10)); // guarded by _lock
    private long _windowAdvancedAt; // guarded by _lock

    public StorageInstruments(string node, string path, TimeProvider time)
    {
        _time = time;
        _windowAdvancedAt = time.GetTimestamp();
        _disk = new DriveInfo(Path.GetFullPath(path));
        _lastFreeBytes = CurrentFreeBytes ?? Unknown;
        _freeBytesRefresh = new(() => Task.Run(RefreshFreeBytes), TimeSpan.FromSeconds(1), time);
        _nodeTag = new("node", node);
        _meter = new Meter("Diststore.Storage");
        _batches = _meter.CreateCounter<long>("diststore.storage.batches", "{batch}", "Atomic batches written.");
        _fsyncs = _meter.CreateCounter<long>(
            "diststore.storage.fsyncs",
            "{fsync}",
            "Syncs of the log; many batches may share one."
        );
        _fsyncDuration = _meter.CreateHistogram(
            "diststore.storage.fsync.duration",
            "s",
            "Duration of syncs of the log.",
            tags: null,
            NodeMeters.LatencyBuckets
        );
        _writtenBytes = _meter.CreateCounter<long>(
            "diststore.storage.written",
            "By",
            "Keys and rows written, before RocksDB's write amplification."
        );
    }

    /// <summary>
    /// The free space of the disk in bytes as last read, or <see langword="null"/>. Starts a new reading in the
    /// background, at most once a second. The getter does not wait for the new reading, because a disk may hang.
    /// </summary>
    public long? RecentFreeBytes
    {
        get
        {
            _ = _freeBytesRefresh.GetAsync();
            long free = Volatile.Read(ref _lastFreeBytes);
            return free >= 0 ? free : null;
        }
    }

    private long? CurrentFreeBytes => QueryDisk(static disk => disk.AvailableFreeSpace);

    private long? DiskSizeBytes => QueryDisk(static disk => disk.TotalSize);

    /// <summary>Adds gauges of the store's state. <paramref name="state"/> must be thread-safe.</summary>
    public void Observe(Func<StoreState> state)
    {
        AddGauge("diststore.storage.entries", "{entry}", "Applied entries without tombstones.", () => state().Entries);
        AddGauge("diststore.storage.local_entries", "{entry}", "Local-only entries.", () => state().LocalEntries);
        AddGauge("diststore.storage.pending", "{batch}", "Batches persisted but not applied.", () =>
            state().Pending.Count
        );
        AddGauge("diststore.storage.applied", "{sequence}", "The last applied sequence.", () =>
            state().Applied.Sequence
        );
        AddGauge("diststore.storage.data", "By", "Keys and values of applied entries.", () => state().LiveBytes);
        AddGauge("diststore.disk.free", "By", "Free bytes of the file system of the data directory.", () =>
            CurrentFreeBytes
        );
        AddGauge("diststore.disk.size", "By", "Bytes of the file system of the data directory.", () => DiskSizeBytes);
    }

    public void OnBatchWritten(long bytes)
    {
        _batches.Add(1, _nodeTag);
        _writtenBytes.Add(bytes, _nodeTag);
    }

    public void OnWalFsynced(TimeSpan duration)
    {
        _fsyncs.Add(1, _nodeTag);
        _fsyncDuration.Record(duration.TotalSeconds, _nodeTag);
        lock (_lock)
        {
            DecayOldLatencies();
            _fsyncLatencies.Add(duration, 1);
        }
    }

    public DiskStats ReadDiskStats()
    {
        double? fsyncSeconds;
        lock (_lock)
        {
            DecayOldLatencies();
            fsyncSeconds = _fsyncLatencies.Percentile(HighPercentile);
        }

        // The free space and the size are read outside the lock. Otherwise a disk that hangs would block the writer
        // thread, which takes the lock after each fsync.
        return new DiskStats(fsyncSeconds, CurrentFreeBytes, DiskSizeBytes);
    }

    public void Dispose() => _meter.Dispose();

    private long RefreshFreeBytes() => Interlocked.Exchange(ref _lastFreeBytes, CurrentFreeBytes ?? Unknown);

    // Lowers the weight of earlier fsyncs according to their age, so that the percentile reflects recent fsyncs. The
    // caller holds _lock.
    private void DecayOldLatencies()
    {
        long now = _time.GetTimestamp();
        _window.Advance(_time.GetElapsedTime(_windowAdvancedAt, now).TotalSeconds);
        _fsyncLatencies.Decay(_window.OldCountsFactor);
        _windowAdvancedAt = now;
    }

    // Returns null if the disk fails, so that the other metrics are still reported.
    private long? QueryDisk(Func<DriveInfo, long> read)
    {
        try
        {
            return read(_disk);
        }
        catch (IOException)
        {
            return null;
        }
    }

    private void AddGauge(string name, string unit, string description, Func<long?> value)
    {
        IEnumerable<Measurement<long>> Measure() => value() is { } known ? [new(known, _nodeTag)] : [];

        _meter.CreateObservableGauge(name, Measure, unit, description);
    }
}
