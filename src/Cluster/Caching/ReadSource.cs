using Diststore.Core.Model;

namespace Diststore.Cluster.Caching;

/// <summary>The data from which a node serves local reads.</summary>
internal enum ReadSourceKind
{
    /// <summary>None: the node is starting or has stopped.</summary>
    None = 0,

    /// <summary>The node's local cache.</summary>
    LocalCache = 1,

    /// <summary>The store of a secondary. Entries expire by an upper bound of the cluster's time.</summary>
    Store = 2,

    /// <summary>The store of the primary. Entries expire by the cluster's time.</summary>
    StoreAsPrimary = 3,
}

/// <summary>
/// Describes the data from which a node serves local reads, and its freshness. Immutable, so thread-safe. A reader
/// takes the current <c>ReadSource</c> first, and then reads the entry. The node updates its data first, and then
/// publishes the next <c>ReadSource</c>. Therefore a value is never older than reported.
/// </summary>
/// <param name="Kind">The source.</param>
/// <param name="Timeline">The timeline id of a master's store.</param>
/// <param name="CurrentAsOf">
/// The time at which a master's store was last known to be current. It is <see cref="FreshnessTimestamp.Always"/> if no
/// other node can become the primary, because every write then goes through this store. For the local cache, use
/// <see cref="LocalCache.CurrentState"/> instead.
/// </param>
internal sealed record ReadSource(ReadSourceKind Kind, Guid Timeline, FreshnessTimestamp CurrentAsOf)
{
    /// <summary>The source before the first view.</summary>
    public static ReadSource None { get; } = new(ReadSourceKind.None, Guid.Empty, FreshnessTimestamp.Never);

    public bool IsFromStore => Kind is ReadSourceKind.Store or ReadSourceKind.StoreAsPrimary;

    /// <summary>
    /// Returns the maximum age of a master's data; <see cref="TimeSpan.MaxValue"/> if the age is unknown.
    /// </summary>
    public TimeSpan Age(TimeProvider time) => CurrentAsOf.Age(time);

    /// <summary>
    /// Returns the cluster's time: exact on the primary, an upper bound on the secondary; <see langword="null"/> if it
    /// is unknown. Entries with an expiry time cannot be served while the time is unknown.
    /// </summary>
    public DateTimeOffset? ReadClock(ClusterClock clock) =>
        Kind == ReadSourceKind.StoreAsPrimary ? clock.Now : clock.UpperBound;
}
