using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Client;

// The bodies of the HTTP API, as openapi.json describes them. A parameter without a default is required.

internal sealed record ProblemResponse(string? Type = null, string? Detail = null, int[]? Failed = null);

// Next is the key after which the count continues, or null on the last page.
internal sealed record CountResponse(long Count, long Bytes, string? Next = null);

internal sealed record DatabasesResponse(long SizeBytes);

internal sealed record TimeResponse(DateTimeOffset Time);

// More is true if keys with the prefix may remain, so that the request must be repeated.
internal sealed record DeleteResponse(long Deleted, bool More = false);

internal sealed record EventsResponse(ClusterEvent[] Events);

// Id is the resume token for a watch. Next is the key after which the next page begins, or null on the last page.
internal sealed record ListResponse(EntryBody[] Keys, string Id, string? Next = null);

internal sealed record ReadRequest(string[] Keys);

// An entry is null if its key does not exist. Next is the index of the first requested key whose entry did not fit into
// the response, or null if all entries fit.
internal sealed record ReadResponse(EntryBody?[] Entries, long? Next = null);

internal sealed record TransactionRequest(
    List<ConditionBody> Conditions,
    List<OperationBody> Operations,
    DeploymentPartBody? Deployment = null
);

internal sealed record ConditionBody(
    string Key,
    string? Version = null,
    bool? Exists = null,
    ReadOnlyMemory<byte>? Value = null
);

// Exactly one of Put, Delete, Add and Touch is set, and holds the key. Ttl is a number of seconds, or "none".
internal sealed record OperationBody(
    string? Put = null,
    string? Delete = null,
    string? Add = null,
    string? Touch = null,
    ReadOnlyMemory<byte>? Value = null,
    string? ContentType = null,
    long? By = null,
    object? Ttl = null,
    string? ExpiresAt = null
);

internal sealed record TransactionResponse(ResultBody[] Results);

internal sealed record ResultBody(
    string Key,
    string? Version = null,
    [property: JsonNumberHandling(JsonNumberHandling.AllowReadingFromString)] long? Number = null
);

/// <summary>
/// An entry in a response, or a line of a watch. Only a watch sends <c>Id</c> (the resume token), <c>Deleted</c> and
/// <c>Gone</c> (the next changes are no longer available). A paged key has <c>ValueError</c> instead of its value.
/// </summary>
internal sealed record EntryBody(
    string? Key = null,
    string? Version = null,
    string? ContentType = null,
    long? Size = null,
    DateTimeOffset? ExpiresAt = null,
    byte[]? Value = null,
    string? Id = null,
    bool Deleted = false,
    bool Gone = false,
    string? ValueError = null,
    bool BatchEnd = false,
    bool Kept = false
)
{
    /// <summary>Returns the metadata of the entry.</summary>
    public EntryInfo ToInfo(string? node) =>
        new()
        {
            Key = Key ?? throw Missing("key"),
            Version = EntryVersion.ParseOrNull(Version),
            ContentType = ContentType ?? throw Missing("contentType"),
            Size = Size,
            ExpiresAt = ExpiresAt,
            Node = node,
        };

    /// <summary>Returns the entry with its value.</summary>
    public DiststoreEntry ToEntry(string? node, TimeSpan? age = null)
    {
        if (ValueError is not null)
        {
            return new DiststoreEntry(ToInfo(node), value: default, ValueError);
        }

        byte[] value = Value ?? throw Missing("value");
        return new DiststoreEntry(ToInfo(node) with { Size = value.Length, Age = age }, value);
    }

    /// <summary>
    /// Returns the entry as a change of the kind <see cref="ChangeKind.Put"/>, with the value if the response includes
    /// it.
    /// </summary>
    public Change ToPut(string? node)
    {
        DiststoreEntry? entry = Value is null && ValueError is null ? null : ToEntry(node);
        EntryInfo info = entry?.Info ?? ToInfo(node);
        return new Change
        {
            Kind = ChangeKind.Put,
            Key = info.Key,
            Version = info.Version,
            Info = info,
            Entry = entry,
        };
    }

    /// <summary>Returns the exception for a required JSON member that the response lacks.</summary>
    public static JsonException Missing(string name) => new($"The member \"{name}\" is missing.");
}

// CompleteSince is the time after which each change has a record; null if the keys have no history.
internal sealed record HistoryResponse(
    DateTimeOffset Now,
    List<KeyHistoryBody> Keys,
    DateTimeOffset? CompleteSince = null,
    string? Next = null,
    DateTimeOffset? TimeJumpedAt = null
);

// The newest record comes first.
internal sealed record KeyHistoryBody(
    string Key,
    DateTimeOffset CompleteSince,
    RecordBody[] Records,
    bool ValuesHidden = false
);

// Former is the state that the change has replaced; null if the key was absent. It lacks a long value, even if it is Kept.
internal sealed record RecordBody(
    DateTimeOffset Time,
    string? Token,
    string Version,
    bool Deleted,
    EntryBody? Former = null,
    string? Deployment = null
);

// The newest deployment comes first.
internal sealed record DeploymentsResponse(
    DeploymentBody[] Deployments,
    string[] HistoryPrefixes,
    int MaxValueBytes,
    string? After = null
);

internal sealed record DeploymentBody(
    string Id,
    string Prefix,
    DateTimeOffset Time,
    string? Token,
    long Changes,
    bool Complete,
    NoteBody Note
);

internal sealed record NoteBody(
    string? Message = null,
    string? Commit = null,
    string? Author = null,
    string? Subject = null,
    bool? Uncommitted = null,
    string? Undoes = null
);

internal sealed record DeploymentPartBody(
    string Prefix,
    string? After,
    NoteBody Note,
    string? Id = null,
    bool More = false
);

internal sealed record SlowResponse(
    string Primary,
    string? OtherMaster,
    WriteTimesBody? Writes,
    SlowCommandBody[] Commands
);

// The times are in milliseconds. Largest and BusiestStep name one of them.
internal sealed record WriteTimesBody(
    double Queue,
    double Evaluation,
    double Disk,
    double OtherMaster,
    string Largest,
    string BusiestStep
);

internal sealed record SlowCommandBody(
    DateTimeOffset Time,
    string Name,
    string? Key,
    string? Token,
    string? Client,
    string? Process,
    long Runs,
    long Milliseconds,
    long Waited,
    bool Running
);

internal sealed record ElementsResponse(string Version, long Length, JsonElement[] Elements);

internal sealed record ConfigurationResponse(SettingBody[] Settings, TokenBody[] Tokens, string[] Revoked, string File);

internal sealed record SettingBody(string Name, string Value, bool IsDefault);

internal sealed record TokenBody(string Name, string Role, string Id, string? Prefix, RuleBody[]? Rules = null);

internal sealed record RuleBody(string Role, string Prefix);

// Has exactly one of Set, Create, Revoke and Apply.
internal sealed record ConfigurationRequest(
    NewValueBody? Set = null,
    NewTokenBody? Create = null,
    string? Revoke = null,
    string? Apply = null,
    string? Keep = null,
    bool AllowEvictionOrWriteStop = false,
    bool AllowRevocation = false
);

internal sealed record NewValueBody(string Name, string Value);

internal sealed record NewTokenBody(
    string Name,
    string Role,
    string Sha256,
    string? Prefix,
    RuleBody[]? MoreRules = null
);

internal sealed record ConfigurationChangeResponse(string[] Changes, bool MayRevoke, string[] Unconfirmed);
