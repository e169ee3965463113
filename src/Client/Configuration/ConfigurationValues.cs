using System.Text;
using System.Text.Json;
using Diststore.Core.Formats;
using Microsoft.Extensions.Configuration;

namespace Diststore.Client;

/// <summary>
/// Converts entries to the keys and values of a configuration. An invalid entry keeps its last good values, so that it
/// does not hold up the others. One caller at a time.
/// </summary>
/// <param name="prefix">The prefix of the entries' keys.</param>
/// <param name="report">Gets each invalid entry once, and each entry that stops being JSON.</param>
internal sealed class ConfigurationValues(string prefix, Action<Exception> report)
{
    /// <summary>The syntax of the settings files of .NET.</summary>
    public static readonly JsonDocumentOptions LenientJson = new()
    {
        AllowTrailingCommas = true,
        CommentHandling = JsonCommentHandling.Skip,
    };

    private Dictionary<string, Converted> _last = [];

    /// <summary>The errors of the entries that are invalid now. Thread-safe.</summary>
    public FormatException[] Errors { get; private set; } = [];

    /// <summary>Returns the text of a value that a configuration can use as JSON.</summary>
    /// <param name="name">The name of the value in an error.</param>
    /// <param name="value">The value.</param>
    /// <param name="values">Receives the configuration values, if it is not null.</param>
    /// <param name="configKey">The configuration key of the whole value.</param>
    /// <param name="encoding">The encoding of a value without a byte order mark. Default: UTF-8.</param>
    /// <exception cref="FormatException">The value is not valid JSON.</exception>
    public static string ReadJson(
        string name,
        byte[] value,
        Dictionary<string, string?>? values = null,
        string configKey = "",
        Encoding? encoding = null
    )
    {
        try
        {
            string text = TextBytes.Decode(value, encoding);
            using JsonDocument json = JsonDocument.Parse(text, LenientJson);
            Add(values ?? [], configKey, json.RootElement);
            return text;
        }
        catch (Exception e) when (e is JsonException or InvalidOperationException or DecoderFallbackException)
        {
            // The message of a JsonException can quote the rest of the value, and so its secrets. InvalidOperationException
            // means that a string has an unpaired surrogate.
            string place = e is JsonException json
                ? $"see line {json.LineNumber + 1}, byte {json.BytePositionInLine + 1}"
                : "it is not valid Unicode text";
            throw new FormatException($"{name} is not valid JSON: {place}.");
        }
    }

    /// <summary>
    /// Converts all entries. If two keys differ only in upper and lower case, the value of the later entry is used.
    /// </summary>
    /// <param name="entries">The entries.</param>
    /// <param name="inUse">The values in use, for an entry that has been invalid from the start.</param>
    public Dictionary<string, string?> Convert(IEnumerable<DiststoreEntry> entries, IDictionary<string, string?> inUse)
    {
        Dictionary<string, Converted> next = [];
        var values = new Dictionary<string, string?>(StringComparer.OrdinalIgnoreCase);
        foreach (DiststoreEntry entry in entries)
        {
            Converted? last = _last.GetValueOrDefault(entry.Key);
            next[entry.Key] =
                last is not null && last.Entry.Version == entry.Version ? last : Convert(entry, last, inUse);
            foreach ((string configKey, string? value) in next[entry.Key].Values)
            {
                values[configKey] = value;
            }
        }

        _last = next;
        Errors = [.. next.Values.Select(static one => one.Error).OfType<FormatException>()];
        return values;
    }

    // Returns null if the media type has no known charset, such as the common utf8.
    private static Encoding? EncodingOf(DiststoreEntry entry)
    {
        string charset = MediaTypes.CharsetOf(entry.ContentType) ?? "utf-8";
        try
        {
            return CodePagesEncodingProvider.Instance.GetEncoding(charset)
                ?? Encoding.GetEncoding(charset, EncoderFallback.ExceptionFallback, DecoderFallback.ExceptionFallback);
        }
        catch (Exception e) when (e is ArgumentException or NotSupportedException)
        {
            return null;
        }
    }

    private Converted Convert(DiststoreEntry entry, Converted? last, IDictionary<string, string?> inUse)
    {
        string configKey = entry.Key[prefix.Length..].Replace("/", ConfigurationPath.KeyDelimiter);
        Dictionary<string, string?> values = [];
        try
        {
            if (MediaTypes.IsJson(entry.ContentType))
            {
                ReadJson(
                    $"The value of '{entry.Key}' has the media type {entry.ContentType}, but",
                    entry.Value.ToArray(),
                    values,
                    configKey,
                    EncodingOf(entry)
                );
                return new Converted(entry, values);
            }

            if (last is not null && MediaTypes.IsJson(last.Entry.ContentType))
            {
                report(
                    new FormatException(
                        $"The value of '{entry.Key}' is no longer JSON but {entry.ContentType}, so its members are gone."
                    )
                );
            }

            values[configKey] = TextBytes.Decode(entry.Value.ToArray(), EncodingOf(entry));
            return new Converted(entry, values);
        }
        catch (Exception e) when (e is FormatException or DiststoreRequestException or DecoderFallbackException)
        {
            // A DiststoreRequestException means that the key is a large collection.
            var error = e as FormatException ?? new FormatException($"'{entry.Key}': {e.Message}", e);
            report(error);
            var section = inUse.Where(pair =>
                $"{pair.Key}:".StartsWith($"{configKey}:", StringComparison.OrdinalIgnoreCase)
            );
            return new Converted(entry, last?.Values ?? section.ToDictionary(), error);
        }
    }

    /// <summary>
    /// Adds a JSON value under a configuration key. Each JSON member or array element gets a child key of that
    /// configuration key.
    /// </summary>
    private static void Add(Dictionary<string, string?> values, string configKey, JsonElement json)
    {
        switch (json.ValueKind)
        {
            // As in appsettings.json, an empty object or array still gets a configuration key. The configuration binder
            // reads the value "" as an empty array.
            case JsonValueKind.Object when json.GetPropertyCount() == 0 && configKey.Length > 0:
                values[configKey] = null;
                break;
            case JsonValueKind.Array when json.GetArrayLength() == 0 && configKey.Length > 0:
                values[configKey] = "";
                break;
            case JsonValueKind.Object:
                foreach (JsonProperty member in json.EnumerateObject())
                {
                    Add(values, Child(configKey, member.Name), member.Value);
                }

                break;
            case JsonValueKind.Array:
                int index = 0;
                foreach (JsonElement element in json.EnumerateArray())
                {
                    Add(values, Child(configKey, $"{index}"), element);
                    index++;
                }

                break;
            default:
                values[configKey] = json.ValueKind == JsonValueKind.Null ? null : json.ToString();
                break;
        }
    }

    // Returns the configuration key of a JSON member or element. The parent's configuration key is empty if the entry's
    // key equals the prefix. The members of that entry then become top-level configuration keys.
    private static string Child(string configKey, string name) =>
        configKey.Length == 0 ? name : ConfigurationPath.Combine(configKey, name);

    private sealed record Converted(
        DiststoreEntry Entry,
        Dictionary<string, string?> Values,
        FormatException? Error = null
    );
}
