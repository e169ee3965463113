using System.Text.Json.Serialization;
using Diststore.Client;

namespace Diststore.Cli.Invocation;

// The lines that commands print with --output json. Scripts depend on the names of the members.

internal sealed record BackupOutput(string File, long Bytes, IReadOnlyList<string> Deleted);

internal sealed record CheckOutput(string Level, IReadOnlyList<string> Findings);

internal sealed record DeleteOutput(long Deleted);

internal sealed record DoneOutput(string Done);

internal sealed record DryRunOutput(long ToImport, long Expired);

// Id is the resume token from before the export, for "diststore watch --since".
internal sealed record ExportOutput(long Exported, string Id);

internal sealed record ImportOutput(long Imported, long Expired);

internal sealed record IncrementOutput(string Key, long Number, string? Version);

internal sealed record NewTokenOutput(string Name, string Role, string Token);

// In a dry run, Copied and Skipped are the numbers that an import would have. Different is null without a comparison.
// Deleted is null except in a dry run with --replace.
internal sealed record RedisImportOutput(long Copied, long Skipped, long? Different, long? Deleted = null);

internal sealed record RestoreOutput(long Restored, long Deleted);

internal sealed record VerifyOutput(
    string Cluster,
    long Entries,
    long Bytes,
    long Sequence,
    long Epoch,
    DateTimeOffset MadeAt
);

internal sealed record WriteOutput(string Status, string Key, string? Version);

internal sealed record ClusterOutput(
    MastersState? Masters,
    IEnumerable<NodeOutput> Nodes,
    IReadOnlyList<MissingNode> Down,
    IReadOnlyList<GatewayState> Gateways,
    string? WritesRefused,
    string? WritesRefusedBecause,
    bool RegistryReachable,
    bool FailoverPossible,
    string? NoFailoverBecause,
    IReadOnlyList<string> Warnings
);

// Applied and Last are log positions. Version is the server's release. Behind is the number of changes by which the
// node lags behind the primary. Synced is the progress of a learner: the share of the primary's keys that the learner
// has, from 0 to 1.
internal sealed record NodeOutput(
    string Name,
    string Role,
    string State,
    bool Reachable,
    long Keys,
    string? Applied,
    string? Last,
    long Epoch,
    string? Url,
    string? Version,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] long? Behind,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] double? Synced,
    [property: JsonIgnore(Condition = JsonIgnoreCondition.WhenWritingNull)] string? WhoHas
);
