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
        // The collection runs on the thread pool. Its first caller may be the node's grain, whose scheduler also
        // handles replication calls and must not be kept busy.
        _stats = new SharedResult<ClusterStats>(() => Task.Run(source.GetStatsAsync), CacheTime, time);
        _hotKeys = new SharedResult<HotKeys>(() => Task.Run(source.GetHotKeysAsync), CacheTime, time);
    }

    /// <inheritdoc/>
    public Task<ClusterStats> GetStatsAsync() => _stats.GetAsync();

    /// <inheritdoc/>
    public Task<HotKeys> GetHotKeysAsync() => _hotKeys.GetAsync();
}
