using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>The reply to a gateway's poll: the members of the cluster, and the state of the responding node.</summary>
/// <param name="Version">
/// The version of the membership. It rises with each change, and begins anew only if the cluster metadata does.
/// </param>
/// <param name="Members">
/// All nodes that are not declared dead. Names are unique. Empty on the network if the poll has named this version.
/// </param>
/// <param name="Responder">The responding node.</param>
/// <param name="Configuration">The cluster's configuration, if it is newer than the gateway's.</param>
/// <param name="IsStandalone">True if the responder is a single node without <c>Cluster:Join</c>.</param>
[GenerateSerializer, Immutable, Alias("diststore.memberlist")]
public sealed record MemberList(
    [property: Id(0)] long Version,
    [property: Id(1)] Member[] Members,
    [property: Id(4)] ResponderState Responder,
    [property: Id(5)] ClusterConfiguration? Configuration = null,
    [property: Id(6)] bool IsStandalone = false
)
{
    /// <summary>The time for which a node waits for a new view before it replies to a poll.</summary>
    public static readonly TimeSpan PollWait = TimeSpan.FromMilliseconds(250);

    /// <summary>
    /// The version that the next poll names. It is null while an endpoint is missing, because the node can learn an
    /// endpoint without a new version.
    /// </summary>
    public long? KnownVersion => Members.All(static member => member.Endpoint is not null) ? Version : null;

    /// <summary>Returns the reply that a node sends: without the members, if the gateway has them already.</summary>
    public MemberList WithoutKnownMembers(long? knownVersion) =>
        Version == knownVersion ? this with { Members = [] } : this;

    /// <summary>Returns the reply with the members that the node has left out.</summary>
    /// <param name="known">The former reply of the same node, whose <see cref="KnownVersion"/> the poll named.</param>
    public MemberList WithKnownMembers(MemberList? known) =>
        Version == known?.KnownVersion ? this with { Members = known.Members } : this;
}

/// <summary>A node of the cluster, in its current incarnation.</summary>
/// <param name="Name">The node's name.</param>
/// <param name="Incarnation">Identifies this start of the node. Differs after each restart.</param>
/// <param name="IsLeaving">True while the node shuts down and completes the requests that it has received.</param>
/// <param name="Endpoint">The node's <c>address:port</c> for gateways; null if the responder does not know it.</param>
[GenerateSerializer, Immutable, Alias("diststore.member")]
public sealed record Member(
    [property: Id(0)] string Name,
    [property: Id(1)] string Incarnation,
    [property: Id(2)] bool IsLeaving,
    [property: Id(3)] string? Endpoint
);

/// <summary>The state of a node, as it reports it to gateways.</summary>
/// <param name="Id">The node.</param>
/// <param name="HasStarted">False until the node has joined the cluster. Its silo answers earlier.</param>
/// <param name="NotReadyReason">The reason why the node is not ready, or null.</param>
/// <param name="View">The newest view that the node knows; null before the first election.</param>
/// <param name="Availability">Tells whether writes can be acknowledged.</param>
[GenerateSerializer, Immutable, Alias("diststore.responderstate")]
public sealed record ResponderState(
    [property: Id(0)] MasterId Id,
    [property: Id(1)] bool HasStarted,
    [property: Id(2)] string? NotReadyReason,
    [property: Id(3)] MasterView? View,
    [property: Id(4)] Availability Availability
)
{
    /// <summary>The epoch of the view; 0 without a view.</summary>
    public long Epoch => View?.Epoch ?? 0;
}
