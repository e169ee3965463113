using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Cluster.Paxos;
using Diststore.Silo.Configuration;
using Diststore.Silo.Membership;

namespace Diststore.Silo.Voters;

/// <summary>The JSON of voters, on disk and between processes.</summary>
[JsonSourceGenerationOptions(
    JsonSerializerDefaults.Web,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault,
    MaxDepth = 16,
    RespectNullableAnnotations = true
)]
[JsonSerializable(typeof(FoundingOffer))]
[JsonSerializable(typeof(ProposalReply))]
[JsonSerializable(typeof(MembershipDocument))]
[JsonSerializable(typeof(IAmAliveTable))]
[JsonSerializable(typeof(VoterCall))]
[JsonSerializable(typeof(VoterInfo))]
[JsonSerializable(typeof(VoterReply))]
[JsonSerializable(typeof(VoterState))]
internal sealed partial class VoterJson : JsonSerializerContext;

/// <summary>The arguments of a call to a voter. Each method of <see cref="IVoter"/> uses some of them.</summary>
/// <param name="Voter">
/// The id of the voter that is asked. For <c>describe</c> and <c>probe</c>, the id of the voter that asks.
/// </param>
/// <param name="Ballot">The ballot of <c>prepare</c> and <c>accept</c>.</param>
/// <param name="Value">The cluster metadata to accept.</param>
/// <param name="Change">The change of the cluster metadata that the voter should propose.</param>
/// <param name="Alive">A silo's report that it is alive; null to read the reports only.</param>
/// <param name="Generation">For <c>new</c>: how often an operator has started new cluster metadata.</param>
/// <param name="WriteCounts">
/// For each voter id, how often that voter has written its state. A voter whose own count is lower was restored from an
/// old copy of its folder.
/// </param>
internal sealed record VoterCall(
    [property: JsonPropertyName("voter")] Guid Voter = default,
    [property: JsonPropertyName("ballot")] Ballot Ballot = default,
    [property: JsonPropertyName("value")] MetadataValue? Value = null,
    [property: JsonPropertyName("change")] MetadataChange? Change = null,
    [property: JsonPropertyName("alive")] IAmAlive? Alive = null,
    [property: JsonPropertyName("generation")] long Generation = 0,
    [property: JsonPropertyName("writeCounts")] IReadOnlyDictionary<Guid, long>? WriteCounts = null
);
