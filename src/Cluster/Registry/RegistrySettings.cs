namespace Diststore.Cluster.Registry;

/// <summary>Settings of the registry.</summary>
/// <param name="MinInSync">The smallest in-sync set with which the primary accepts writes.</param>
/// <param name="RestartGrace">
/// How long no other node replaces a master that has stopped gracefully. With zero, the
/// default, the master is replaced at once.
/// </param>
public sealed record RegistrySettings(int MinInSync = 1, TimeSpan RestartGrace = default)
{
    /// <summary>The setting <c>Masters:AllowOneDisk</c>.</summary>
    public bool AllowsOneDisk { get; init; }

    /// <summary>The timeout of a call between nodes. The registry's own timeouts follow from it.</summary>
    public TimeSpan ReplyTimeout { get; init; } = TimeSpan.FromSeconds(1);

    /// <summary>The longest <see cref="LonePrimaryDelay"/>, because a voter's node may never join.</summary>
    public TimeSpan MaxWaitForVoters { get; init; } = TimeSpan.FromSeconds(30);

    /// <summary>Returns whether the node of that name is a cache-only node, even if it does not reply.</summary>
    public Predicate<string> IsCacheOnly { get; init; } = static _ => false;
}
