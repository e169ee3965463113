using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Transfer;

/// <summary>Converts the file of <c>consul kv export</c>, a JSON array, to the lines of an export.</summary>
internal static class ConsulExport
{
    /// <summary>Returns a line for each entry. It is blank for the marker of a folder. Flags are left out.</summary>
    /// <exception cref="UsageException">The file is no such array.</exception>
    public static Queue<byte[]> ToLines(Stream file)
    {
        try
        {
            return new(JsonNode.Parse(file)!.AsArray().Select(ToLine));
        }
        catch (Exception e)
            when (e is JsonException or InvalidOperationException or FormatException or ArgumentException)
        {
            throw new UsageException($"the file begins like one of 'consul kv export', but is invalid: {e.Message}");
        }
    }

    private static byte[] ToLine(JsonNode? entry)
    {
        // An array of other entries, such as an export in brackets, must not empty its keys.
        if (entry is not JsonObject members || !members.ContainsKey("flags") || !members.ContainsKey("value"))
        {
            throw new FormatException("each entry needs the members key, flags and value");
        }

        string? key = (string?)entry["key"];
        byte[] value = Convert.FromBase64String((string?)entry["value"] ?? "");
        if (key is [.., '/'] && value is [])
        {
            return [];
        }

        return Encoding.UTF8.GetBytes(
            EntryJson.Line(json =>
            {
                json.WriteString("key", key);
                json.WriteBase64String("value", value);
                json.WriteString("contentType", IsObject(value) ? MediaTypes.Json : MediaTypes.Of(value));
            })
        );
    }

    private static bool IsObject(byte[] value)
    {
        try
        {
            return ConfigurationValues.ReadJson(name: "", value).AsSpan().TrimStart() is ['{', ..];
        }
        catch (FormatException)
        {
            return false; // such as a template
        }
    }
}
