using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Core.Nodes;

/// <summary>
/// Caches the cluster's statistics for one second, so that many callers cause one collection. Thread-safe.
/// </summary>
public sealed class SharedStats : IClusterStats
{
    private static readonly TimeSpan CacheTime = TimeSpan.FromSeconds(1);

    private readonly SharedResult<ClusterStats> _stats;
    private readonly SharedResult<HotKeys> _hotKeys;

    /// <param name="source">Collects the statistics. Its calls must have their own timeout.</param>
    /// <param name="time">The clock.</param>
    public SharedStats(IClusterStats source, TimeProvider time)
    {
        // Task.Run moves the collection to the thread pool. Otherwise it could run on the scheduler of NodeGrain, and
        // delay the replication calls there.
        _stats = new SharedResult<ClusterStats>(() => Task.Run(source.GetStatsAsync), CacheTime, time);
        _hotKeys = new SharedResult<HotKeys>(() => Task.Run(source.GetHotKeysAsync), CacheTime, time);
    }

    /// <inheritdoc/>
    public Task<ClusterStats> GetStatsAsync() => _stats.GetAsync();

    /// <inheritdoc/>
    public Task<HotKeys> GetHotKeysAsync() => _hotKeys.GetAsync();
}
