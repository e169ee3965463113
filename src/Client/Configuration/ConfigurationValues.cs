using System.Net.Http.Headers;
using System.Text;
using System.Text.Json;
using Microsoft.Extensions.Configuration;

namespace Diststore.Client;

/// <summary>Converts entries to the keys and values of a configuration.</summary>
internal static class ConfigurationValues
{
    /// <summary>
    /// Converts all entries. If two keys differ only in upper and lower case, the value of the later entry is used.
    /// </summary>
    /// <exception cref="FormatException">A value with the media type of JSON is not valid JSON.</exception>
    public static Dictionary<string, string?> Of(IEnumerable<DiststoreEntry> entries, string prefix)
    {
        var values = new Dictionary<string, string?>(StringComparer.OrdinalIgnoreCase);
        foreach (DiststoreEntry entry in entries)
        {
            string path = entry.Key[prefix.Length..];
            string configKey = path.Replace("/", ConfigurationPath.KeyDelimiter);

            // Editors on Windows begin a file with a byte order mark.
            ReadOnlyMemory<byte> value = entry.Value.Span.StartsWith(Encoding.UTF8.Preamble)
                ? entry.Value[Encoding.UTF8.Preamble.Length..]
                : entry.Value;
            if (!IsJson(entry.ContentType))
            {
                values[configKey] = Encoding.UTF8.GetString(value.Span);
                continue;
            }

            try
            {
                using JsonDocument json = JsonDocument.Parse(
                    value,
                    new JsonDocumentOptions { AllowTrailingCommas = true, CommentHandling = JsonCommentHandling.Skip }
                );
                Add(values, configKey, json.RootElement);
            }
            catch (Exception e) when (e is JsonException or InvalidOperationException)
            {
                // InvalidOperationException means that a string has an unpaired surrogate.
                throw new FormatException(
                    $"The value of '{entry.Key}' has the media type {entry.ContentType}, "
                        + $"but is not valid JSON: {e.Message}",
                    e
                );
            }
        }

        return values;
    }

    private static bool IsJson(string contentType)
    {
        if (!MediaTypeHeaderValue.TryParse(contentType, out MediaTypeHeaderValue? type))
        {
            return false;
        }

        // Compares the whole name, because application/jsonl is another type.
        return string.Equals(type.MediaType, "application/json", StringComparison.OrdinalIgnoreCase)
            || type.MediaType!.EndsWith("+json", StringComparison.OrdinalIgnoreCase);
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
}
