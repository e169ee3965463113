using Diststore.Core.Model.Health;

namespace Diststore.Contracts;

/// <summary>The members of the cluster in one version of the membership.</summary>
/// <param name="Version">
/// The version of Orleans' membership table. It rises with each change, and begins anew only if the table is created
/// anew.
/// </param>
/// <param name="Members">All nodes that are not declared dead. Names are unique.</param>
/// <param name="Availability">Tells whether writes can be acknowledged, as the responding node sees it.</param>
/// <param name="NodesWithTokens">The responding node and the primary, if they require access tokens.</param>
[GenerateSerializer, Immutable, Alias("diststore.memberlist")]
public sealed record MemberList(
    [property: Id(0)] long Version,
    [property: Id(1)] Member[] Members,
    [property: Id(2)] Availability? Availability = null,
    [property: Id(3)] string[]? NodesWithTokens = null
);

/// <summary>A node of the cluster, in its current incarnation.</summary>
/// <param name="Name">The node's name.</param>
/// <param name="Incarnation">Identifies this start of the node. Differs after each restart.</param>
/// <param name="IsLeaving">True while the node shuts down and completes the requests that it has received.</param>
[GenerateSerializer, Immutable, Alias("diststore.member")]
public readonly record struct Member(
    [property: Id(0)] string Name,
    [property: Id(1)] string Incarnation,
    [property: Id(2)] bool IsLeaving
);
