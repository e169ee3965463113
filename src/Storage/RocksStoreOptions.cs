using Diststore.Core.Model.Monitoring;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Storage;

/// <summary>Options of a <see cref="RocksStore"/>.</summary>
public sealed record RocksStoreOptions
{
    /// <summary>The data directory. It is created if necessary. Only one process at a time can open it.</summary>
    public required string Path { get; init; }

    /// <summary>The name of the cluster that the data belongs to. A store of another cluster does not open.</summary>
    public required string ClusterId { get; init; }

    /// <summary>
    /// The store's clock. For example, it dates the tombstones that a learner receives in a sync.
    /// </summary>
    public required TimeProvider TimeProvider { get; init; }

    /// <summary>The node's name, used as a tag of the metrics.</summary>
    public string NodeName { get; init; } = "";

    /// <summary>
    /// Memory for caches in bytes, at least 1 MiB. Two thirds are for entry rows, and a twelfth is for long values. A
    /// quarter is RocksDB's cache for the blocks, indexes and filters of its files. The write buffers take a further
    /// quarter, but 32 to 256 MiB. No other memory of the store grows with the number of keys.
    /// </summary>
    public long CacheBytes { get; init; } = 64L << 20;

    /// <summary>The logger.</summary>
    public ILogger<RocksStore> Logger { get; init; } = NullLogger<RocksStore>.Instance;

    /// <summary>Records a failure of the store.</summary>
    public EventRecorder Events { get; init; } = EventRecorder.None;

    /// <summary>Replaces <see cref="DiskBudget.TableBytes"/>, so that a test can fold often.</summary>
    internal long? TableBytes { get; init; }

    /// <summary>Runs at the start of each fold, so that a test can make it hang or fail.</summary>
    internal Action? BeforeFold { get; init; }

    // The system would refuse to reserve more memory than it has.
    internal long RowCacheBytes => Math.Min(CacheBytes / 3 * 2, GC.GetGCMemoryInfo().TotalAvailableMemoryBytes / 3 * 2);

    internal long EntryCacheBytes => CacheBytes / 12;

    internal long BlockCacheBytes => CacheBytes / 4;

    internal void Check()
    {
        ArgumentException.ThrowIfNullOrEmpty(Path);
        ArgumentException.ThrowIfNullOrEmpty(ClusterId);
        ArgumentOutOfRangeException.ThrowIfLessThan(CacheBytes, 1L << 20);
    }
}
