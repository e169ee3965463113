using System.Diagnostics.Metrics;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage;

/// <summary>Metrics of a store and its disk, tagged with the node's name. Thread-safe.</summary>
internal sealed class StorageInstruments : IDisposable
{
    private const double HighPercentile = 0.99;

    private readonly TimeProvider _time;
    private readonly string _path;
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
        _path = path;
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

    /// <summary>Adds gauges of the store's state. <paramref name="state"/> must be thread-safe.</summary>
    public void Observe(Func<StoreState> state)
    {
        AddGauge("diststore.storage.entries", "{entry}", "Applied entries without tombstones.", () => state().Entries);
        AddGauge("diststore.storage.local_entries", "{entry}", "Local-only entries.", () => state().LocalOnlyEntries);
        AddGauge("diststore.storage.pending", "{batch}", "Batches persisted but not applied.", () =>
            state().Pending.Count
        );
        AddGauge("diststore.storage.applied", "{sequence}", "The last applied sequence.", () =>
            state().Applied.Sequence
        );
        AddGauge("diststore.storage.data", "By", "Keys and values of applied entries.", () => state().LiveBytes);
        AddGauge("diststore.disk.free", "By", "Free bytes of the file system of the data directory.", () =>
            DiskUsage.Read(_path)?.FreeBytes
        );
        AddGauge("diststore.disk.size", "By", "Bytes of the file system of the data directory.", () =>
            DiskUsage.Read(_path)?.SizeBytes
        );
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
        DiskUsage? disk = DiskUsage.Read(_path);
        return new DiskStats(fsyncSeconds, disk?.FreeBytes, disk?.SizeBytes);
    }

    public void Dispose() => _meter.Dispose();

    // Lowers the weight of earlier fsyncs according to their age, so that the percentile reflects recent fsyncs. The
    // caller holds _lock.
    private void DecayOldLatencies()
    {
        long now = _time.GetTimestamp();
        _window.Advance(_time.GetElapsedTime(_windowAdvancedAt, now).TotalSeconds);
        _fsyncLatencies.Decay(_window.OldCountsFactor);
        _windowAdvancedAt = now;
    }

    private void AddGauge(string name, string unit, string description, Func<long?> value)
    {
        IEnumerable<Measurement<long>> Measure() => value() is { } known ? [new(known, _nodeTag)] : [];

        _meter.CreateObservableGauge(name, Measure, unit, description);
    }
}
