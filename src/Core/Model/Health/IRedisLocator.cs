namespace Diststore.Core.Model.Health;

/// <summary>Tells Redis clients which nodes they can use. Only nodes implement it.</summary>
public interface IRedisLocator
{
    /// <summary>Returns what this node knows now, without a call. Thread-safe.</summary>
    RedisLocations Locate();
}

/// <summary>The Redis ports of other nodes, each as <c>redis://host:port</c>.</summary>
/// <param name="HasView">False before the first election.</param>
/// <param name="Primary">The primary's port; null if the node is the primary, relays, or knows no such port.</param>
/// <param name="Others">The ports of the members that have replied to a ping. They include the masters.</param>
public sealed record RedisLocations(bool HasView, string? Primary, string[] Others);
