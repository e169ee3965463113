using System.Buffers;
using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Unicode;
using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Invocation;

/// <summary>
/// Formats entries as lines of JSON. A value is written as text if it is valid UTF-8, and otherwise as Base64.
/// </summary>
internal static class EntryJson
{
    // Does not escape characters that are special only in HTML.
    private static readonly JsonWriterOptions Options = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    /// <summary>Returns an entry as a line without its line feed.</summary>
    public static string Line(DiststoreEntry entry) => Line(json => Write(json, entry.Info, entry));

    /// <summary>Returns the metadata of an entry as a line without its line feed.</summary>
    public static string Line(EntryInfo info) => Line(json => Write(json, info, entry: null));

    /// <summary>Returns one line with a JSON object, whose members <paramref name="writeMembers"/> writes.</summary>
    public static string Line(Action<Utf8JsonWriter> writeMembers)
    {
        var buffer = new ArrayBufferWriter<byte>();
        using (Utf8JsonWriter json = Writer(buffer))
        {
            json.WriteStartObject();
            writeMembers(json);
            json.WriteEndObject();
        }

        return Encoding.UTF8.GetString(buffer.WrittenSpan);
    }

    public static Utf8JsonWriter Writer(IBufferWriter<byte> to) => new(to, Options);

    /// <summary>
    /// Writes the members of an entry. If <paramref name="entry"/> is null, writes the value's size instead of the
    /// value.
    /// </summary>
    public static void Write(Utf8JsonWriter json, EntryInfo info, DiststoreEntry? entry, bool withVersion = true)
    {
        json.WriteString("key", info.Key);
        if (withVersion && info.Version is { } version)
        {
            json.WriteString("version", version.ToString());
        }

        json.WriteString("contentType", info.ContentType);
        if (entry is null && info.Size is { } size)
        {
            json.WriteNumber("size", size);
        }

        if (info.ExpiresAt is { } expiresAt)
        {
            json.WriteString("expiresAt", Rfc3339.Format(expiresAt));
        }

        if (entry is not null && Utf8.IsValid(entry.Value.Span))
        {
            json.WriteString("text", entry.Value.Span);
        }
        else if (entry is not null)
        {
            json.WriteBase64String("value", entry.Value.Span);
        }
    }
}
