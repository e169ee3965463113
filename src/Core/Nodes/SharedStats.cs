using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Core.Nodes;

/// <summary>
/// Caches the cluster's statistics for one second, so that many callers cause one collection. Thread-safe.
/// </summary>
public sealed class SharedStats : IClusterStats
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private readonly SharedResult<ClusterStats> _stats;
    private readonly SharedResult<HotKeys> _hotKeys;

    /// <param name="source">Collects the statistics. Its calls must have their own timeout.</param>
    /// <param name="time">The clock.</param>
    public SharedStats(IClusterStats source, TimeProvider time)
    {
        // On the thread pool, because the first caller may be a grain that also replicates.
        _stats = new SharedResult<ClusterStats>(() => Task.Run(source.GetStatsAsync), Period, time);
        _hotKeys = new SharedResult<HotKeys>(() => Task.Run(source.GetHotKeysAsync), Period, time);
    }

    /// <inheritdoc/>
    public Task<ClusterStats> GetStatsAsync() => _stats.GetAsync();

    /// <inheritdoc/>
    public Task<HotKeys> GetHotKeysAsync() => _hotKeys.GetAsync();
}
