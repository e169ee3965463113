using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Client;

// The bodies of the HTTP API, as openapi.json describes them. A parameter without a default is required.

internal sealed record ProblemResponse(string? Type = null, string? Detail = null, int[]? Failed = null);

internal sealed record CountResponse(long Count, long Bytes, string? Next = null);

internal sealed record DeleteResponse(long Deleted, bool More = false);

internal sealed record EventsResponse(ClusterEvent[] Events);

internal sealed record ListResponse(EntryBody[] Keys, string Id, string? Next = null);

internal sealed record ReadRequest(string[] Keys);

internal sealed record ReadResponse(EntryBody?[] Entries, long? Next = null);

internal sealed record TransactionRequest(List<ConditionBody> Conditions, List<OperationBody> Operations);

internal sealed record ConditionBody(
    string Key,
    string? Version = null,
    bool? Exists = null,
    ReadOnlyMemory<byte>? Value = null
);

// Exactly one of Put, Delete, Add and Touch is set, to the key. Ttl is a number of seconds, or "none".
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

/// <summary>An entry in a response, or a line of a watch. Only a watch sends Id, Deleted and Gone.</summary>
internal sealed record EntryBody(
    string? Key = null,
    string? Version = null,
    string? ContentType = null,
    long? Size = null,
    DateTimeOffset? ExpiresAt = null,
    byte[]? Value = null,
    string? Id = null,
    bool Deleted = false,
    bool Gone = false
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
        byte[] value = Value ?? throw Missing("value");
        return new DiststoreEntry(ToInfo(node) with { Size = value.Length, Age = age }, value);
    }

    /// <summary>Returns the entry as a change, with its value if it has one.</summary>
    public Change ToPut(string? node)
    {
        DiststoreEntry? entry = Value is null ? null : ToEntry(node);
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

    /// <summary>Returns the error for a missing member.</summary>
    public static JsonException Missing(string name) => new($"The member \"{name}\" is missing.");
}
