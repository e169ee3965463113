using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Silo;

/// <summary>The lines of JSON that <c>diststored</c> prints, and the command <c>diststore</c> reads.</summary>
[JsonSourceGenerationOptions(JsonSerializerDefaults.Web)]
[JsonSerializable(typeof(VerifiedBackup))]
[JsonSerializable(typeof(VoterList))]
internal sealed partial class OutputJson : JsonSerializerContext;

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
