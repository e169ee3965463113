using Diststore.Cluster.Caching;
using Diststore.Core.Model;

namespace Diststore.Cluster.Replication;

/// <summary>Publishes the node's <see cref="ReadSource"/> whenever it changes. Node scheduler only.</summary>
/// <param name="time">The node's clock.</param>
/// <param name="views">Provides the timeline.</param>
/// <param name="chooseKind">Returns the data from which the node may read in its current role.</param>
internal sealed class ReadSourceTracker(TimeProvider time, ViewTracker views, Func<ReadSourceKind> chooseKind)
{
    private volatile ReadSource _current = ReadSource.None;

    /// <summary>The source of reads and its freshness. Thread-safe.</summary>
    public ReadSource Current => _current;

    /// <summary>Records that this master's data was current at <paramref name="timestamp"/>.</summary>
    public void SetFreshAsOf(FreshnessTimestamp timestamp)
    {
        if (timestamp.IsLaterThan(_current.CurrentAsOf))
        {
            Update(timestamp);
        }
    }

    /// <summary>
    /// Ends the state in which this primary's data counts as always current. That state holds while no other node can
    /// replace the primary, so it ends when another master becomes the synchronous replica. The data then counts as
    /// current as of now, and for later reads this node must verify again that it is the primary.
    /// </summary>
    public void StartAgingData()
    {
        if (_current.CurrentAsOf == FreshnessTimestamp.Always)
        {
            Update(FreshnessTimestamp.Now(time));
        }
    }

    /// <summary>Publishes a new source.</summary>
    public void Update(FreshnessTimestamp currentAsOf) =>
        _current = new ReadSource(chooseKind(), views.Active?.Timeline ?? Guid.Empty, currentAsOf);
}
