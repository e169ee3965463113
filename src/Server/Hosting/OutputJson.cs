using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Server.Hosting;

/// <summary>The lines of JSON that <c>diststored</c> prints for other programs.</summary>
[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(NodeAddresses))]
[JsonSerializable(typeof(VoterList))]
public sealed partial class OutputJson : JsonSerializerContext;

/// <summary>The output of <c>--http-port 0</c>. Programs find the line by its first member, so keep that.</summary>
public sealed record NodeAddresses(string Url, string? Redis, string? RedisLocalCache, string ForGateways);

/// <summary>The output of <c>--voters</c>.</summary>
public sealed record VoterList(ListedVoter[] Voters);

/// <summary>One voter in the output of <c>--voters</c>.</summary>
public sealed record ListedVoter(string Address, string Role, bool Answers, Guid? Id)
{
    /// <summary>True if the process is known to be one of the voters.</summary>
    [JsonIgnore]
    public bool IsMember => Role is not ("none" or "unknown");
}
