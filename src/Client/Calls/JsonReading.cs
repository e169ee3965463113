using System.Globalization;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>Reads members of a server's JSON. Unknown members are ignored.</summary>
internal static class JsonReading
{
    /// <summary>Returns a string member, or null.</summary>
    public static string? Text(this JsonElement json, string name) =>
        json.Member(name) is { ValueKind: JsonValueKind.String } member ? member.GetString() : null;

    /// <summary>Returns a required string member.</summary>
    public static string RequiredText(this JsonElement json, string name) => json.Text(name) ?? throw Missing(name);

    /// <summary>Returns an integer member, or null.</summary>
    public static long? Number(this JsonElement json, string name) =>
        json.Member(name) is { ValueKind: JsonValueKind.Number } member ? member.GetInt64() : null;

    /// <summary>Returns a required integer member.</summary>
    public static long RequiredNumber(this JsonElement json, string name) => json.Number(name) ?? throw Missing(name);

    /// <summary>Returns whether a Boolean member is there and true.</summary>
    public static bool Flag(this JsonElement json, string name) => json.Member(name)?.ValueKind == JsonValueKind.True;

    /// <summary>Returns the elements of an array member, or none.</summary>
    public static JsonElement.ArrayEnumerator Array(this JsonElement json, string name) =>
        json.Member(name) is { ValueKind: JsonValueKind.Array } member ? member.EnumerateArray() : default;

    /// <summary>Returns the elements of a required array member.</summary>
    public static JsonElement.ArrayEnumerator RequiredArray(this JsonElement json, string name) =>
        json.Member(name) is { ValueKind: JsonValueKind.Array } member ? member.EnumerateArray() : throw Missing(name);

    /// <summary>Returns an RFC 3339 timestamp, or null.</summary>
    public static DateTimeOffset? Timestamp(this JsonElement json, string name) =>
        json.Text(name) is { } text ? DateTimeOffset.Parse(text, CultureInfo.InvariantCulture, DateTimeStyles.AssumeUniversal) : null;

    /// <summary>Returns the version of an entry, or null if it has none.</summary>
    public static EntryVersion? Version(this JsonElement json) =>
        EntryVersion.TryParse(json.Text("version"), out EntryVersion version) ? version : null;

    /// <summary>Reads the metadata of an entry.</summary>
    public static EntryInfo Info(this JsonElement json, string? node = null) => new()
    {
        Key = json.RequiredText("key"),
        Version = json.Version(),
        ContentType = json.RequiredText("contentType"),
        Size = json.Number("size"),
        ExpiresAt = json.Timestamp("expiresAt"),
        Node = node,
    };

    /// <summary>Reads an entry with its value.</summary>
    public static DiststoreEntry Entry(this JsonElement json, string? node = null, TimeSpan? age = null)
    {
        byte[] value = json.Member("value") is { ValueKind: JsonValueKind.String } member ? member.GetBytesFromBase64() : throw Missing("value");
        return new DiststoreEntry(json.Info(node) with { Size = value.Length, Age = age }, value);
    }

    /// <summary>Reads a stored entry as a change, with its value if it has one.</summary>
    public static Change Put(this JsonElement json, string? node = null)
    {
        DiststoreEntry? entry = json.Member("value") is { ValueKind: JsonValueKind.String } ? json.Entry(node) : null;
        EntryInfo info = entry?.Info ?? json.Info(node);
        return new Change { Kind = ChangeKind.Put, Key = info.Key, Version = info.Version, Info = info, Entry = entry };
    }

    /// <summary>Returns a member of an object, or null.</summary>
    public static JsonElement? Member(this JsonElement json, string name) =>
        json.ValueKind == JsonValueKind.Object && json.TryGetProperty(name, out JsonElement member) ? member : null;

    private static JsonException Missing(string name) => new($"The member \"{name}\" is missing.");
}
