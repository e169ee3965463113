using System.Text;
using System.Text.Json;
using System.Text.Json.Nodes;
using Diststore.Cli.Configuring;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Transfer;

/// <summary>Converts the JSON array of <c>consul kv export</c>, or of <c>/v1/kv/?recurse</c>, to the lines of an export.</summary>
internal static class ConsulExport
{
    private static readonly HashSet<string> Members = new(
        ["key", "value", "flags", "namespace", "partition", "session", "lockIndex", "createIndex", "modifyIndex"],
        StringComparer.OrdinalIgnoreCase
    );

    /// <summary>Returns a line for each entry. It is blank for the marker of a folder. Flags are left out.</summary>
    /// <exception cref="UsageException">The file is no such array.</exception>
    public static Queue<byte[]> ToLines(Stream file, Action<string> warn)
    {
        try
        {
            ConsulEntry[] entries =
            [
                .. JsonNode.Parse(file, new() { PropertyNameCaseInsensitive = true })!.AsArray().Select(Read),
            ];
            Check([.. entries.Where(static entry => !entry.IsFolder)], warn);
            return new(entries.Select(ToLine));
        }
        catch (Exception e)
            when (e is JsonException or InvalidOperationException or FormatException or ArgumentException)
        {
            string reason = e is ArgumentException ? "an entry has a member twice, such as key and Key" : e.Message;
            throw new UsageException($"the file begins like one of 'consul kv export', but is invalid: {reason}");
        }
    }

    private static ConsulEntry Read(JsonNode? entry)
    {
        // An array of other entries, such as an export in brackets, must not empty its keys.
        if (entry is not JsonObject members || !members.All(static member => Members.Contains(member.Key)))
        {
            throw new FormatException("each entry has a key and a value, and no members that Consul lacks");
        }

        return new(
            (string?)entry["key"],
            Convert.FromBase64String((string?)entry["value"] ?? ""),
            $"{NameOf(entry["partition"])}/{NameOf(entry["namespace"])}"
        );

        static string NameOf(JsonNode? name) => (string?)name is { Length: > 0 } text ? text : "default";
    }

    private static void Check(ConsulEntry[] entries, Action<string> warn)
    {
        string[] shared =
        [
            .. entries
                .GroupBy(static entry => entry.Key ?? "", static entry => entry.Space)
                .Where(static spaces => spaces.Distinct().Count() > 1)
                .Select(static spaces => spaces.Key),
        ];
        if (shared is not [])
        {
            throw new UsageException(
                $"these keys are in several namespaces or partitions: {EscapedText.OfSome(shared)}; "
                    + "give the keys of each its own prefix"
            );
        }

        string[] reserved =
        [
            .. entries
                .Select(static entry => entry.Key ?? "")
                .Where(static key => key.StartsWith(DatabaseOption.Reserved, StringComparison.Ordinal)),
        ];
        if (reserved is not [])
        {
            warn(
                $"{DatabaseOption.Reserved} has the Redis databases 1 to 15, so a FLUSHDB can delete these keys; "
                    + $"give them another prefix: {EscapedText.OfSome(reserved)}"
            );
        }
    }

    private static byte[] ToLine(ConsulEntry entry)
    {
        (string? key, byte[] value, _) = entry;
        if (entry.IsFolder)
        {
            return [];
        }

        return Encoding.UTF8.GetBytes(
            EntryJson.Line(json =>
            {
                json.WriteString("key", key);
                byte[]? asObject = AsObject(value);
                json.WriteBase64String("value", asObject ?? value);
                json.WriteString("contentType", asObject is null ? MediaTypes.Of(value) : MediaTypes.Json);
            })
        );
    }

    private static byte[]? AsObject(byte[] value)
    {
        try
        {
            string text = ConfigurationValues.ReadJson(name: "", value);
            return text.AsSpan().TrimStart() is ['{', ..] ? StrictJson.Of(text) : null;
        }
        catch (FormatException)
        {
            return null; // such as a template
        }
    }

    // Space names the partition and the namespace.
    private sealed record ConsulEntry(string? Key, byte[] Value, string Space)
    {
        public bool IsFolder => Key is [.., '/'] && Value is [];
    }
}
