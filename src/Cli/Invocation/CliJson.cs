using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Cli.Setup;
using Diststore.Client;
using Diststore.Server.Formats;

namespace Diststore.Cli.Invocation;

/// <summary>The JSON that commands print.</summary>
[JsonSerializable(typeof(BackupOutput))]
[JsonSerializable(typeof(CheckOutput))]
[JsonSerializable(typeof(ClusterEvent))]
[JsonSerializable(typeof(ClusterOutput))]
[JsonSerializable(typeof(ConfigurationChangeResponse))]
[JsonSerializable(typeof(DeleteOutput))]
[JsonSerializable(typeof(DeploymentBody))]
[JsonSerializable(typeof(DoneOutput))]
[JsonSerializable(typeof(DryRunOutput))]
[JsonSerializable(typeof(ExportOutput))]
[JsonSerializable(typeof(ImportOutput))]
[JsonSerializable(typeof(IncrementOutput))]
[JsonSerializable(typeof(JoinFile))]
[JsonSerializable(typeof(JoinFileVersion))]
[JsonSerializable(typeof(KeyCount))]
[JsonSerializable(typeof(NewTokenOutput))]
[JsonSerializable(typeof(RedisImportOutput))]
[JsonSerializable(typeof(RestoreOutput))]
[JsonSerializable(typeof(SettingBody))]
[JsonSerializable(typeof(SlowResponse))]
[JsonSerializable(typeof(TokenBody))]
[JsonSerializable(typeof(VerifyOutput))]
[JsonSerializable(typeof(WriteOutput))]
internal sealed partial class CliJson : JsonSerializerContext
{
    // Replaces the generated Default context, because the attribute JsonSourceGenerationOptions cannot set an encoder.
    // The relaxed encoder does not escape characters that are special only in HTML, so people can read the output.
    private static readonly CliJson Readable = new(
        new JsonSerializerOptions
        {
            Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping,
            PropertyNamingPolicy = JsonNamingPolicy.CamelCase,
            RespectRequiredConstructorParameters = true,
            Converters = { new TimeConverter() },
        }
    );

    /// <summary>Returns a value as a line without its line feed.</summary>
    public static string Line(object value) => JsonSerializer.Serialize(value, value.GetType(), Readable);

    /// <summary>Parses a line that another command has printed.</summary>
    /// <exception cref="JsonException">The line does not match the type.</exception>
    public static T Parse<T>(string line) =>
        (T)(JsonSerializer.Deserialize(line, typeof(T), Readable) ?? throw new JsonException());

    private sealed class TimeConverter : JsonConverter<DateTimeOffset>
    {
        public override DateTimeOffset Read(ref Utf8JsonReader reader, Type type, JsonSerializerOptions options) =>
            reader.GetDateTimeOffset();

        public override void Write(Utf8JsonWriter writer, DateTimeOffset value, JsonSerializerOptions options) =>
            writer.WriteStringValue(Rfc3339.Format(value));
    }
}
