using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Configuration;

/// <summary>A node's access to the <see cref="ClusterConfiguration"/>. Thread-safe.</summary>
public interface INodeConfiguration
{
    /// <summary>The newest configuration that this process has read.</summary>
    ClusterConfiguration Current { get; }

    /// <summary>The settings of <see cref="Current"/>. Each change replaces this object.</summary>
    IClusterSettings Settings { get; }

    /// <summary>Fetches the configuration in the background, if another process has a newer version.</summary>
    void CatchUp(ConfigurationVersion seen);
}

/// <summary>The cluster-wide settings that the protocol needs. Immutable.</summary>
public interface IClusterSettings
{
    /// <summary>The share of the quota from which the primary evicts keys.</summary>
    const double EvictionShare = 0.9;

    /// <summary>The primary refuses writes while the in-sync set has fewer members than this: 1 or 2.</summary>
    int MinInSync { get; }

    /// <summary>True if writes go on without a second disk, see <see cref="Views.MasterView.NeedsTwoDisks"/>.</summary>
    bool AllowsOneDisk { get; }

    /// <summary>The time at which an operator has confirmed the clock of a lone node; null for none.</summary>
    DateTimeOffset? ConfirmedTime { get; }

    /// <summary>The duration of the restart grace for a master that stopped gracefully.</summary>
    TimeSpan RestartGrace { get; }

    /// <summary>The time for which tombstones are kept.</summary>
    TimeSpan TombstoneRetention { get; }

    /// <summary>The minimum time that idempotency records are kept. A new primary counts it from zero again.</summary>
    TimeSpan IdempotencyRetention { get; }

    /// <summary>
    /// The quota: the bytes of live keys and values at which the primary refuses to store more; 0 for no limit.
    /// </summary>
    long DataMaxBytes { get; }

    /// <summary>The databases from which the primary evicts keys; never database 0. Needs a quota.</summary>
    IReadOnlyList<int> EvictableDatabases { get; }

    /// <summary>The keys that have a history.</summary>
    PrefixSet HistoryKeys { get; }
}
