using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Cluster.Nodes;

/// <summary>
/// Caches the cluster's statistics for one second, so that many callers share one result. Thread-safe.
/// </summary>
/// <param name="source">Collects the statistics. Its calls must have their own timeout.</param>
/// <param name="time">The clock.</param>
public sealed class CachedClusterStats(IClusterStats source, TimeProvider time) : IClusterStats
{
    private static readonly TimeSpan CacheTime = TimeSpan.FromSeconds(1);

    // Task.Run moves the work to the thread pool. Otherwise it could run on the scheduler of NodeGrain, and delay
    // the replication calls there.
    private readonly SharedResult<ClusterStats> _stats = new(() => Task.Run(source.GetStatsAsync), CacheTime, time);
    private readonly SharedResult<HotKeys> _hotKeys = new(() => Task.Run(source.GetHotKeysAsync), CacheTime, time);

    /// <inheritdoc/>
    public Task<ClusterStats> GetStatsAsync() => _stats.GetAsync();

    /// <inheritdoc/>
    public Task<HotKeys> GetHotKeysAsync() => _hotKeys.GetAsync();
}
