using System.Text.Json.Serialization;

namespace Diststore.Client;

/// <summary>The masters and all live nodes, as known to the node that responded.</summary>
/// <param name="Masters">
/// The masters. Null before the first election, which the first request to a new cluster triggers.
/// </param>
/// <param name="Nodes">The live nodes.</param>
public sealed record ClusterState(MastersState? Masters, IReadOnlyList<NodeState> Nodes)
{
    /// <summary>The reason code if writes are refused, such as <c>quota-reached</c>.</summary>
    public string? WritesRefused { get; init; }

    /// <summary>The reason why writes are refused, as text without a final period.</summary>
    public string? WritesRefusedBecause { get; init; }

    /// <summary>
    /// Indicates whether the registry can store a new view. If the registry cannot, a lost master is not replaced.
    /// </summary>
    [JsonPropertyName("registryReachable")]
    public bool IsRegistryReachable { get; init; } = true;

    /// <summary>The reason why no failover is possible, as text, or null if a failover is possible.</summary>
    public string? NoFailoverBecause { get; init; }

    /// <summary>The nodes that have left the membership by a failure, and that no operator has forgotten.</summary>
    public IReadOnlyList<MissingNode> Down
    {
        get => field ?? [];
        init;
    }

    /// <summary>The gateways that have reported to a node in the last ten seconds.</summary>
    public IReadOnlyList<GatewayState> Gateways
    {
        get => field ?? [];
        init;
    }

    /// <summary>The problems that operators should act on, such as a certificate that expires soon.</summary>
    public IReadOnlyList<string> Warnings
    {
        // The deserializer sets null if the response lacks this member. The same holds for the lists in MastersState.
        get => field ?? [];
        init;
    }

    /// <summary>The problems that <c>diststore check</c> shows. Null if the server is too old to send them.</summary>
    [JsonInclude]
    internal IReadOnlyList<Finding>? Findings { get; set; }
}

/// <summary>A problem of the cluster.</summary>
/// <param name="Text">A sentence without a final period.</param>
/// <param name="Critical">True if the cluster does not work.</param>
/// <param name="ExpectedMasters">If set, it applies only to a cluster that should have that many masters.</param>
internal sealed record Finding(string Text, bool Critical = false, int? ExpectedMasters = null);

/// <summary>A gateway.</summary>
/// <param name="Name">The name.</param>
/// <param name="Url">The address of the gateway's HTTP API.</param>
/// <param name="Version">The release of the gateway's software.</param>
/// <param name="Nodes">The names of the nodes that the gateway is connected to, and that answer.</param>
public sealed record GatewayState(string Name, string Url, string Version, IReadOnlyList<string> Nodes)
{
    /// <summary>Indicates whether the gateway can serve requests.</summary>
    [JsonPropertyName("ready")]
    public bool IsReady { get; init; }
}

/// <summary>The state of the masters.</summary>
public sealed record MastersState
{
    /// <summary>The epoch of the current view. Each new view has a higher epoch.</summary>
    public required long Epoch { get; init; }

    /// <summary>The name of the primary.</summary>
    public required string Primary { get; init; }

    /// <summary>The name of the secondary, if there is one.</summary>
    public string? Secondary { get; init; }

    /// <summary>The name of the learner, a master that is still syncing.</summary>
    public string? Learner { get; init; }

    /// <summary>
    /// The name of the node that stores each write while there is no secondary. Without either, writes are on one disk.
    /// </summary>
    public string? Witness { get; init; }

    /// <summary>
    /// The name of the master that has left, if there is a witness. Its data and the witness's log have every
    /// acknowledged write.
    /// </summary>
    public string? FormerMaster { get; init; }

    /// <summary>Indicates whether the primary is lost, and the former master replays the witness's log.</summary>
    [JsonPropertyName("recovering")]
    public bool IsRecovering { get; init; }

    /// <summary>The names of the live masters that hold every acknowledged write.</summary>
    public IReadOnlyList<string> InSync
    {
        get => field ?? [];
        init;
    }

    /// <summary>Indicates whether writes are accepted.</summary>
    [JsonPropertyName("writable")]
    public bool IsWritable { get; init; }

    /// <summary>The masters that are absent, and whose return the cluster waits for.</summary>
    public IReadOnlyList<MissingNode> Missing
    {
        get => field ?? [];
        init;
    }
}

/// <summary>A master that is missing, or a node that is down.</summary>
/// <param name="Name">The name.</param>
/// <param name="Since">The time at which the node went missing.</param>
public sealed record MissingNode(string Name, DateTimeOffset? Since)
{
    /// <summary>Indicates whether an operator announced that the master will be stopped for a while.</summary>
    [JsonPropertyName("maintenance")]
    public bool IsInMaintenance { get; init; }
}

/// <summary>A live node.</summary>
public sealed record NodeState
{
    /// <summary>The name.</summary>
    public required string Name { get; init; }

    /// <summary>
    /// <c>primary</c>, <c>secondary</c>, <c>learner</c>, or <c>cache</c> for a node that is not a master.
    /// </summary>
    public required string Role { get; init; }

    /// <summary>Indicates whether the node answered when this state was collected.</summary>
    [JsonPropertyName("reachable")]
    public bool IsReachable { get; init; }

    /// <summary>The number of keys that the node holds.</summary>
    public long Keys { get; init; }

    /// <summary>The log position up to which the node has applied writes.</summary>
    public string? Applied { get; init; }

    /// <summary>The last position in the node's log.</summary>
    public string? Last { get; init; }

    /// <summary>The epoch of the node's view.</summary>
    public long Epoch { get; init; }

    /// <summary>The address of the node's HTTP API.</summary>
    public string? Url { get; init; }

    /// <summary>The release of the server's software.</summary>
    public string? Version { get; init; }

    /// <summary>
    /// The way in which the node asks the other nodes for a key: <c>multicast</c>, <c>unicast</c>, or <c>unanswered</c>
    /// if no answers arrive. It is <see langword="null"/> for the primary, and for a node that is not reachable.
    /// </summary>
    public string? WhoHas { get; init; }

    /// <summary>
    /// The free space that the node needs on its disk, or 0 if that is unknown. If a master has less, writes that store
    /// more are refused.
    /// </summary>
    public long ReserveBytes { get; init; }
}
