using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Storage.Files;

namespace Diststore.Client;

/// <summary>
/// Keeps the last configuration values in a file, so that an application can start while the cluster is unavailable.
/// </summary>
internal static partial class LastKnownValues
{
    /// <summary>Replaces the file in one step.</summary>
    public static void Write(string path, IDictionary<string, string?> values)
    {
        byte[] json = JsonSerializer.SerializeToUtf8Bytes(new(values), ValuesContext.Default.DictionaryStringString);
        DurableFiles.WriteAtomically(path + ".partial", path, json);
    }

    /// <summary>Returns the values, or none if there is no file yet.</summary>
    public static Dictionary<string, string?> Read(string path)
    {
        if (!File.Exists(path))
        {
            return [];
        }

        using FileStream file = File.OpenRead(path);
        Dictionary<string, string?>? values = JsonSerializer.Deserialize(
            file,
            ValuesContext.Default.DictionaryStringString
        );
        return new Dictionary<string, string?>(values ?? [], StringComparer.OrdinalIgnoreCase);
    }

    [JsonSerializable(typeof(Dictionary<string, string?>))]
    private sealed partial class ValuesContext : JsonSerializerContext;
}
