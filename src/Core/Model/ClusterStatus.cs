using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model;

/// <summary>The role of a node in a view.</summary>
public enum NodeRole
{
    /// <summary>Not a master. It caches the entries that it has read.</summary>
    Cache = 0,

    /// <summary>Orders all writes.</summary>
    Primary = 1,

    /// <summary>The other in-sync master.</summary>
    Secondary = 2,

    /// <summary>Chosen as a master, still syncing.</summary>
    Learner = 3,
}

/// <summary>Extensions of <see cref="NodeRole"/>.</summary>
public static class NodeRoles
{
    /// <summary>Returns true for the primary and the secondary.</summary>
    public static bool IsInSyncMaster(this NodeRole role) => role is NodeRole.Primary or NodeRole.Secondary;

    /// <summary>Returns the name of a role in responses and metrics.</summary>
    public static string ToName(this NodeRole role) =>
        role switch
        {
            NodeRole.Primary => "primary",
            NodeRole.Secondary => "secondary",
            NodeRole.Learner => "learner",
            _ => "cache",
        };
}

/// <summary>The way in which a node asks the other nodes for a key.</summary>
public enum WhoHasMode
{
    /// <summary>One datagram goes to the multicast group.</summary>
    Multicast = 0,

    /// <summary>One datagram goes to each node, because multicast is turned off or does not arrive.</summary>
    Unicast = 1,

    /// <summary>The last queries got no answer. The node still sends queries, but asks the primary at once.</summary>
    Unanswered = 2,
}

/// <summary>The state of one live node.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Role">
/// Its role. The role is taken from the newer of two views: this node's own, and that of the node that collected this
/// status.
/// </param>
/// <param name="Reachable">True if the node answered. If not, its key count, positions and epoch are zero.</param>
/// <param name="Keys">
/// The number of keys that it holds, as a master, in its cache, or local-only. While an operator may have to choose
/// whose data to keep, the number of replicated keys on its disk.
/// </param>
/// <param name="Applied">The last position that its reads include.</param>
/// <param name="Last">The end of its log.</param>
/// <param name="Epoch">The highest epoch that it has seen.</param>
/// <param name="Url">The URL of its HTTP API.</param>
/// <param name="Version">The version of its software.</param>
/// <param name="WhoHas">The way in which it asks for keys; <see langword="null"/> if that is unknown.</param>
/// <param name="Limits">Its limits that must equal those of other processes, by the name of their setting.</param>
/// <param name="ReserveBytes">The free space below which its disk is low; zero if it is unknown.</param>
[GenerateSerializer, Immutable, Alias("diststore.nodestatus")]
public sealed record NodeStatus(
    [property: Id(0)] string Name,
    [property: Id(1)] NodeRole Role,
    [property: Id(2)] bool Reachable,
    [property: Id(3)] long Keys,
    [property: Id(4)] LogPosition Applied,
    [property: Id(5)] LogPosition Last,
    [property: Id(6)] long Epoch,
    [property: Id(7)] string? Url = null,
    [property: Id(8)] string? Version = null,
    [property: Id(10)] WhoHasMode? WhoHas = null,
    [property: Id(12)] Dictionary<string, string>? Limits = null,
    [property: Id(13)] long ReserveBytes = 0
);

/// <summary>
/// A master that does not answer, and that the cluster waits for because the master is in sync or has a restart grace.
/// </summary>
/// <param name="Name">Its name.</param>
/// <param name="Since">
/// When the node that collected this status first got no answer from the master, by the collecting node's clock.
/// </param>
/// <param name="IsInMaintenance">True if an operator announced that the master stops for a while.</param>
[GenerateSerializer, Immutable, Alias("diststore.missingmaster")]
public sealed record MissingMaster(
    [property: Id(0)] string Name,
    [property: Id(1)] DateTimeOffset Since,
    [property: Id(2)] bool IsInMaintenance = false
);

/// <summary>The state of the masters, as one node sees it.</summary>
/// <param name="View">The newest view that the node knows.</param>
/// <param name="Missing">The masters that the cluster waits for.</param>
[GenerateSerializer, Immutable, Alias("diststore.mastersstatus")]
public sealed record MastersStatus([property: Id(0)] MasterView View, [property: Id(1)] MissingMaster[] Missing);

/// <summary>The state of a voter: a node that keeps the cluster metadata.</summary>
/// <param name="Address">Its address as a voter, <c>host:port</c>.</param>
/// <param name="Answers">True if it answered the last call.</param>
/// <param name="Name">The name of its node, if it is known.</param>
[GenerateSerializer, Immutable, Alias("diststore.voterstatus")]
public sealed record VoterStatus(
    [property: Id(0)] string Address,
    [property: Id(1)] bool Answers,
    [property: Id(2)] string? Name = null
)
{
    /// <summary>Returns the name, or else the address.</summary>
    public override string ToString() => Name ?? Address;
}

/// <summary>
/// A node that has exited without leaving the cluster. It is listed for a day, or until it is back or an operator
/// removes it. A cache-only node is never listed.
/// </summary>
/// <param name="Name">Its name.</param>
/// <param name="Since">When the others declared it dead.</param>
[GenerateSerializer, Immutable, Alias("diststore.downnode")]
public sealed record DownNode([property: Id(0)] string Name, [property: Id(1)] DateTimeOffset Since);

/// <summary>The state of a gateway, as it reports it.</summary>
/// <param name="Name">Its name.</param>
/// <param name="Url">The URL of its HTTP API.</param>
/// <param name="Version">The version of its software.</param>
/// <param name="Nodes">The names of the nodes that it is connected to, and that answer.</param>
/// <param name="Warnings">Its problems that operators should act on.</param>
/// <param name="IsReady">True if it can serve requests.</param>
/// <param name="Limits">Its limits that must equal those of other processes, by the name of their setting.</param>
[GenerateSerializer, Immutable, Alias("diststore.gatewaystatus")]
public sealed record GatewayStatus(
    [property: Id(0)] string Name,
    [property: Id(1)] string Url,
    [property: Id(2)] string Version,
    [property: Id(3)] string[] Nodes,
    [property: Id(5)] string[] Warnings,
    [property: Id(6)] bool IsReady,
    [property: Id(8)] Dictionary<string, string>? Limits = null
);

/// <summary>One voter's report on all voters.</summary>
/// <param name="Number">
/// The number of the set of voters, which rises with each change of the set. The report with the highest number is
/// current.
/// </param>
/// <param name="Voters">The voters; empty if the node is not a voter.</param>
/// <param name="Own">The address of the voter that made this report.</param>
[GenerateSerializer, Immutable, Alias("diststore.voterreport")]
public sealed record VoterReport(
    [property: Id(0)] long Number,
    [property: Id(1)] VoterStatus[] Voters,
    [property: Id(2)] string? Own = null
)
{
    /// <summary>With fewer voters, a majority needs all of them.</summary>
    public const int MinToSpareOne = 3;

    /// <summary>The report of a node that is not a voter.</summary>
    public static VoterReport None { get; } = new(Number: 0, Voters: []);

    /// <summary>
    /// Merges the reports with the highest <see cref="Number"/>. A voter counts as answering if any of these reports
    /// says so.
    /// </summary>
    public static VoterReport Merge(IReadOnlyCollection<VoterReport> reports)
    {
        long newestNumber = reports.Select(static report => report.Number).DefaultIfEmpty().Max();
        IEnumerable<VoterStatus> voters = reports
            .Where(report => report.Number == newestNumber)
            .SelectMany(static report => report.Voters)
            .GroupBy(static voter => voter.Address)
            .Select(MergeStatuses);
        return new VoterReport(newestNumber, [.. voters]);
    }

    private static VoterStatus MergeStatuses(IGrouping<string, VoterStatus> statuses)
    {
        bool answers = statuses.Any(static voter => voter.Answers);
        string? name = statuses.Max(static voter => voter.Name); // any name that is not null
        return new VoterStatus(Address: statuses.Key, answers, name);
    }
}

/// <summary>The state of the cluster, as one node sees it.</summary>
/// <param name="Masters">The masters; null before the first election.</param>
/// <param name="Nodes">All live nodes, sorted by name.</param>
/// <param name="Node">The node that answered the caller.</param>
/// <param name="Availability">Tells whether writes can be acknowledged now.</param>
/// <param name="Warnings">The problems that operators should act on. Each begins with the name of a process.</param>
/// <param name="Voters">The voters, if the cluster has any.</param>
/// <param name="Down">The nodes that are down.</param>
[GenerateSerializer, Immutable, Alias("diststore.clusterstatus")]
public sealed record ClusterStatus(
    [property: Id(0)] MastersStatus? Masters,
    [property: Id(1)] NodeStatus[] Nodes,
    [property: Id(2)] string Node,
    [property: Id(3)] Availability Availability,
    [property: Id(4)] string[]? Warnings = null,
    [property: Id(5)] VoterStatus[]? Voters = null,
    [property: Id(6)] DownNode[]? Down = null
);
