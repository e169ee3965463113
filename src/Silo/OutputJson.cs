using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Silo;

/// <summary>The lines of JSON that <c>diststored</c> prints for other programs.</summary>
[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(NodeAddresses))]
[JsonSerializable(typeof(VerifiedBackup))]
[JsonSerializable(typeof(VoterList))]
internal sealed partial class OutputJson : JsonSerializerContext;

/// <summary>The output of <c>--http-port 0</c>. Programs find the line by its first member, so keep that.</summary>
internal sealed record NodeAddresses(string Url, string? Redis, string? RedisLocalCache, string ForGateways);

/// <summary>The output of <c>--verify</c>.</summary>
internal sealed record VerifiedBackup(
    string Cluster,
    long Entries,
    long Bytes,
    long Sequence,
    long Epoch,
    DateTimeOffset MadeAt
);

/// <summary>The output of <c>--voters</c>.</summary>
internal sealed record VoterList(IEnumerable<ListedVoter> Voters);

/// <summary>One voter in the output of <c>--voters</c>.</summary>
internal sealed record ListedVoter(string Address, string Role, bool Answers, Guid? Id);
