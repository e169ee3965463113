using System.Buffers;
using System.Text;
using System.Text.Json;
using Diststore.Cli.Invocation;
using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Transfer;

/// <summary>
/// An entry as one line of JSON in an export file. The line omits the entry's version, so that exports of the same data
/// are equal.
/// </summary>
internal sealed record FileEntry(string Key, byte[] Value, string? ContentType, DateTimeOffset? ExpiresAt)
{
    // The longest line that an import accepts. JSON escapes a byte with up to six characters, so the longest value that
    // a server can allow, 64 MiB, takes up to 384 MiB. The limit leaves a margin above that.
    public const int MaxLineBytes = 385 * 1024 * 1024;

    private static readonly JsonDocumentOptions StrictJsonOptions = new()
    {
        AllowDuplicateProperties = false,
        MaxDepth = 2,
    };

    public Expiry Expiry => ExpiresAt is { } end ? Expiry.At(end) : Expiry.Never;

    public static void Write(Utf8JsonWriter json, IBufferWriter<byte> to, DiststoreEntry entry)
    {
        json.Reset(to);
        json.WriteStartObject();
        EntryJson.Write(json, entry.Info, entry, withVersion: false);
        json.WriteEndObject();
        json.Flush();
        to.Write("\n"u8);
    }

    /// <summary>
    /// Parses a line. Ignores the members "version" and "size", so that the JSON output of other commands can be
    /// imported too.
    /// </summary>
    /// <exception cref="UsageException">The line is not an entry. The message has the reason.</exception>
    public static FileEntry Parse(ReadOnlyMemory<byte> line)
    {
        try
        {
            using JsonDocument json = JsonDocument.Parse(line, StrictJsonOptions);
            return Read(json.RootElement);
        }
        catch (JsonException e)
        {
            string location = e.BytePositionInLine is { } position ? $" at byte {position}" : "";
            throw new UsageException($"invalid JSON{location}, or a duplicate member");
        }
        catch (Exception e) when (e is InvalidOperationException or ArgumentException)
        {
            // A member has the wrong type or an invalid value.
            throw new UsageException(Failures.MessageOf(e));
        }
    }

    private static FileEntry Read(JsonElement root)
    {
        string? key = null;
        string? contentType = null;
        byte[]? value = null;
        DateTimeOffset? expiresAt = null;

        // The entry's value is in one of two JSON members: "text" as a string, or "value" in Base64.
        foreach (JsonProperty member in root.EnumerateObject())
        {
            switch (member.Name)
            {
                case "key":
                    key = member.Value.GetString();
                    break;
                case "contentType":
                    // An empty string means that the entry has no content type.
                    contentType = member.Value.GetString() is { Length: > 0 } given ? given : null;
                    break;
                case "expiresAt":
                    expiresAt = ReadExpiry(member.Value);
                    break;
                case "text" or "value" when value is not null:
                    throw new UsageException("text and value cannot be combined");
                case "text":
                    string text = member.Value.GetString() ?? throw new UsageException("text is null");
                    value = Encoding.UTF8.GetBytes(text);
                    break;
                case "value":
                    value = ReadBase64(member.Value);
                    break;
                case "version" or "size":
                    break;
                default:
                    throw new UsageException($"unknown member '{EscapedText.Of(member.Name)}'");
            }
        }

        if (key is null)
        {
            throw new UsageException("key is missing");
        }

        Keys.Check(key);
        if (value is null)
        {
            throw new UsageException("text or value is missing");
        }

        return new FileEntry(key, value, contentType, expiresAt);
    }

    private static DateTimeOffset? ReadExpiry(JsonElement json) =>
        json.ValueKind == JsonValueKind.Null
            ? null
            : Rfc3339.Parse($"{json}") ?? throw new UsageException(Rfc3339.InvalidExpiry);

    private static byte[] ReadBase64(JsonElement json)
    {
        if (!json.TryGetBytesFromBase64(out byte[]? bytes))
        {
            throw new UsageException("value is not valid Base64");
        }

        return bytes;
    }
}
