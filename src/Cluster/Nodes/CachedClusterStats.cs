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

    private readonly SharedResult<ClusterStats> _stats = new(source.GetStatsAsync, CacheTime, time);
    private readonly SharedResult<HotKeys> _hotKeys = new(source.GetHotKeysAsync, CacheTime, time);

    /// <inheritdoc/>
    public Task<ClusterStats> GetStatsAsync() => _stats.GetAsync();

    /// <inheritdoc/>
    public Task<HotKeys> GetHotKeysAsync() => _hotKeys.GetAsync();
}
