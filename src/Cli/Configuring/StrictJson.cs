using System.Text;
using System.Text.Encodings.Web;
using System.Text.Json;
using Diststore.Client;

namespace Diststore.Cli.Configuring;

/// <summary>Removes comments and trailing commas, which .NET allows in settings, and other programs refuse.</summary>
internal static class StrictJson
{
    private static readonly JsonWriterOptions Readable = new()
    {
        Indented = true,
        NewLine = "\n",
        Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
    };

    /// <summary>Returns a result of <see cref="ConfigurationValues.ReadJson"/> in UTF-8; unchanged if it is valid.</summary>
    public static byte[] Of(string text)
    {
        byte[] json = Encoding.UTF8.GetBytes(text);
        try
        {
            JsonDocument.Parse(json).Dispose();
            return json;
        }
        catch (JsonException)
        {
            using JsonDocument lenient = JsonDocument.Parse(json, ConfigurationValues.LenientJson);
            using var strict = new MemoryStream();
            using (var writer = new Utf8JsonWriter(strict, Readable))
            {
                lenient.WriteTo(writer);
            }

            return [.. strict.ToArray(), (byte)'\n'];
        }
    }
}
