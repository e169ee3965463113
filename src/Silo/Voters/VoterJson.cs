using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Paxos;

namespace Diststore.Silo.Voters;

/// <summary>The JSON of voters, on disk and between processes.</summary>
[JsonSourceGenerationOptions(
    JsonSerializerDefaults.Web,
    DefaultIgnoreCondition = JsonIgnoreCondition.WhenWritingDefault,
    MaxDepth = 16,
    RespectNullableAnnotations = true
)]
[JsonSerializable(typeof(ChangeReply))]
[JsonSerializable(typeof(MembershipDocument))]
[JsonSerializable(typeof(SignsOfLife))]
[JsonSerializable(typeof(VoterCall))]
[JsonSerializable(typeof(VoterInfo))]
[JsonSerializable(typeof(VoterReply))]
[JsonSerializable(typeof(VoterState))]
internal sealed partial class VoterJson : JsonSerializerContext;

/// <summary>The arguments of a call to a voter. Each method uses some of them.</summary>
internal sealed record VoterCall(
    Guid Voter = default,
    Ballot Ballot = default,
    MetadataValue? Value = null,
    MetadataChange? Change = null,
    SignOfLife? Alive = null,
    long Generation = 0,
    IReadOnlyDictionary<Guid, long>? Counts = null
);
