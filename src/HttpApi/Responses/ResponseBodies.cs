using System.Text.Json.Serialization;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Microsoft.AspNetCore.Mvc;

namespace Diststore.HttpApi.Responses;

/// <summary>
/// The JSON responses that contain no stored values. <c>openapi.json</c> describes their members. A record whose name
/// ends in "Response" is a whole response. A record whose name ends in "Body" is an object within a response.
/// </summary>
[JsonSerializable(typeof(AccessResponse))]
[JsonSerializable(typeof(StatsResponse))]
[JsonSerializable(typeof(ClusterResponse))]
[JsonSerializable(typeof(ConfigurationChangeResponse))]
[JsonSerializable(typeof(ConfigurationResponse))]
[JsonSerializable(typeof(CountResponse))]
[JsonSerializable(typeof(DatabasesResponse))]
[JsonSerializable(typeof(TimeResponse))]
[JsonSerializable(typeof(DeleteResponse))]
[JsonSerializable(typeof(EventList))]
[JsonSerializable(typeof(HotKeysResponse))]
[JsonSerializable(typeof(ProblemDetails))]
[JsonSerializable(typeof(TransactionResponse))]
[JsonSerializable(typeof(int[]))] // for the extension "failed" of a problem
internal sealed partial class ResponseBodies : JsonSerializerContext;

internal sealed record AccessResponse(string? Name, TokenRole Role, string? Prefix, TokenRule[] Rules);

// File is the same configuration in the format of "diststore config apply", with the hashes of the tokens.
internal sealed record ConfigurationResponse(
    IEnumerable<SettingBody> Settings,
    IEnumerable<TokenBody> Tokens,
    string[] Revoked,
    string File
);

internal sealed record SettingBody(string Name, string Value, bool IsDefault);

internal sealed record TokenBody(string Name, TokenRole Role, string Id, string? Prefix, TokenRule[] Rules);

internal sealed record ConfigurationChangeResponse(string[] Changes, bool MayRevoke, string[] Unconfirmed);

internal sealed record CountResponse(long Count, long Bytes, string? Next);

internal sealed record DatabasesResponse(long[] Keys, long SizeBytes, long? MaxBytes);

internal sealed record TimeResponse(string Time);

internal sealed record DeleteResponse(long Deleted, bool More);

internal sealed record TransactionResponse(IEnumerable<ResultBody> Results);

// The result of one operation of a transaction. Number is the new value after an addition. Number is a string, because
// many JSON parsers lose precision above 53 bits.
internal sealed record ResultBody(string Key, string? Version, string? Number);

internal sealed record ClusterResponse(
    MastersBody? Masters,
    IEnumerable<NodeBody> Nodes,
    IEnumerable<GatewayBody> Gateways,
    DownNode[] Down,
    WriteRefusal? WritesRefused,
    string? WritesRefusedBecause,
    bool RegistryReachable,
    bool FailoverPossible,
    string? NoFailoverBecause,
    VoterStatus[] Voters,
    string[] Warnings
)
{
    public FindingBody[] Findings => ClusterFindings.Of(this);
}

// If ExpectedMasters is set, the finding applies only to a cluster that should have that number of masters.
internal sealed record FindingBody(string Text, bool Critical = false, int? ExpectedMasters = null);

internal sealed record GatewayBody(string Name, string Url, string Version, string[] Nodes, bool Ready);

internal sealed record MastersBody(
    long Epoch,
    string Primary,
    string? Secondary,
    string? Learner,
    string? Witness,
    string? FormerMaster,
    bool Recovering,
    string[] InSync,
    bool Writable,
    IEnumerable<MissingBody> Missing
);

// A master that does not respond, but that the cluster waits for, because the master is in the in-sync set or in its
// restart grace.
internal sealed record MissingBody(string Name, DateTimeOffset Since, bool Maintenance);

// Applied is the node's applied position, Last the end of its log, and Version the version of its software.
internal sealed record NodeBody(
    string Name,
    string Role,
    bool Reachable,
    long Keys,
    string Applied,
    string Last,
    long Epoch,
    string? Url,
    string? Version,
    string? WhoHas,
    long ReserveBytes
);

internal sealed record StatsResponse(string Node, IEnumerable<ProcessBody> Processes);

internal sealed record ProcessBody(
    string Name,
    string Kind,
    bool Reachable,
    double ReadsPerSecond,
    double HitsPerSecond,
    double WritesPerSecond,
    double ErrorsPerSecond,
    double BytesPerSecond,
    double? ReadP99Ms,
    double? WriteP99Ms,
    int Connections,
    long? MemoryBytes,
    double? ProcessorCores,
    SyncEstimate? Sync,
    DiskBody? Disk,
    CommandStats? Redis
);

internal sealed record DiskBody(double? FsyncP99Ms, long? FreeBytes, long? SizeBytes);

internal sealed record HotKeysResponse(
    string Node,
    double Seconds,
    double RequestsPerSecond,
    IEnumerable<HotKeyBody> Keys,
    IEnumerable<RankHolders> Ranks
);

internal sealed record HotKeyBody(string Key, double RequestsPerSecond, string[] Nodes, string? ContentType, int? Size);
