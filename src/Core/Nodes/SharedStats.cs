using Diststore.Core.Concurrency;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Core.Nodes;

/// <summary>Shares each result of another instance among all callers of a second. Thread-safe.</summary>
public sealed class SharedStats : IClusterStats
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private readonly SharedResult<ClusterStats> _rates;
    private readonly SharedResult<HotKeys> _hotKeys;

    /// <param name="source">Collects the activity. Its calls must end on their own.</param>
    /// <param name="time">The clock.</param>
    public SharedStats(IClusterStats source, TimeProvider time)
    {
        // On the thread pool, because the first caller may be a grain that also replicates.
        _rates = new SharedResult<ClusterStats>(() => Task.Run(source.GetStatsAsync), Period, time);
        _hotKeys = new SharedResult<HotKeys>(() => Task.Run(source.GetHotKeysAsync), Period, time);
    }

    /// <inheritdoc/>
    public Task<ClusterStats> GetStatsAsync() => _rates.GetAsync();

    /// <inheritdoc/>
    public Task<HotKeys> GetHotKeysAsync() => _hotKeys.GetAsync();
}
