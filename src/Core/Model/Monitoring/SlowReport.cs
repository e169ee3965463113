using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Commands;

namespace Diststore.Core.Model.Monitoring;

/// <summary>A query that the primary answers from its own measurements, and not from keys. It is alone in its request.</summary>
[GenerateSerializer, Immutable, Alias("diststore.primaryquery")]
public abstract record PrimaryQuery : StoreCommand
{
    /// <inheritdoc/>
    public override bool IsQuery => true;

    /// <inheritdoc/>
    public override bool IsValid => true;

    /// <summary>Leaves the query to the node's scheduler.</summary>
    public override byte[] Evaluate(KeySpace keys) => throw new TooCostlyException();
}

/// <summary>Asks for the JSON of a <see cref="SlowReport"/>.</summary>
[GenerateSerializer, Immutable, Alias("diststore.readslow")]
public sealed record ReadSlow : PrimaryQuery;

/// <summary>The response of <c>/v1/slow</c>.</summary>
/// <param name="Primary">The primary's name.</param>
/// <param name="OtherMaster">The name of the secondary, or else of the witness; null if there is none.</param>
/// <param name="Writes">The time of recent writes; null without any.</param>
/// <param name="Commands">The commands that still run, and then the costliest first.</param>
public sealed record SlowReport(string Primary, string? OtherMaster, WriteTimes? Writes, CostlyCommand[] Commands)
{
    /// <summary>Returns the JSON.</summary>
    public byte[] Encode() => JsonSerializer.SerializeToUtf8Bytes(this, SlowJson.Default.SlowReport);
}

/// <summary>The average time of a write at the primary, in milliseconds.</summary>
/// <param name="Queue">The wait for earlier batches.</param>
/// <param name="Evaluation">The evaluation of its batch.</param>
/// <param name="Disk">The primary's fsync, and making the batch visible.</param>
/// <param name="OtherMaster">The further wait for the second disk, which writes at the same time.</param>
/// <param name="Largest">The name of the largest of these.</param>
/// <param name="BusiestStep">The name of the part for which the queue waits most.</param>
public sealed record WriteTimes(
    double Queue,
    double Evaluation,
    double Disk,
    double OtherMaster,
    string Largest,
    string BusiestStep
);

/// <summary>The slow runs of one command, with one first key, from one client's machine.</summary>
/// <param name="Time">The end of the last run, or the start of one that still runs.</param>
/// <param name="Name">See <see cref="Command.Name"/>.</param>
/// <param name="Key">Its first key; null if it names none.</param>
/// <param name="Token">The name of the client's access token.</param>
/// <param name="Client">The address of the last connection; null for the cluster's own work.</param>
/// <param name="Process">The node or gateway of that connection.</param>
/// <param name="Runs">The number of slow runs.</param>
/// <param name="Milliseconds">The primary's time for all of them.</param>
/// <param name="Waited">The number of other writes that have waited for them.</param>
/// <param name="Running">True if this is one run, which has not ended.</param>
public sealed record CostlyCommand(
    DateTime Time,
    string Name,
    string? Key,
    string? Token,
    string? Client,
    string? Process,
    long Runs,
    long Milliseconds,
    long Waited,
    bool Running = false
);

[JsonSourceGenerationOptions(PropertyNamingPolicy = JsonKnownNamingPolicy.CamelCase)]
[JsonSerializable(typeof(SlowReport))]
internal sealed partial class SlowJson : JsonSerializerContext;
