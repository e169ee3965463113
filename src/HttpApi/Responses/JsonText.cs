using System.Buffers;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Server.Formats;

namespace Diststore.HttpApi.Responses;

/// <summary>Writes JSON responses.</summary>
internal static class JsonText
{
    /// <summary>
    /// Options that escape only the characters that JSON requires. This is safe because the responses are never part of
    /// an HTML page.
    /// </summary>
    public static readonly JsonWriterOptions Readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    // The options are set here and not by an attribute of ResponseBodies, because an attribute cannot set the encoder.
    private static readonly ResponseBodies Bodies = new(
        new JsonSerializerOptions(JsonSerializerDefaults.Web)
        {
            Encoder = Readable.Encoder,
            Converters = { new JsonStringEnumConverter(JsonNamingPolicy.KebabCaseLower), new TimeConverter() },
        }
    );

    /// <summary>Serializes one of the types in <see cref="ResponseBodies"/>.</summary>
    public static byte[] Serialize<T>(T body) => JsonSerializer.SerializeToUtf8Bytes(body, typeof(T), Bodies);

    /// <summary>
    /// Writes a JSON object by hand, for responses with stored values. The buffer starts with
    /// <paramref name="capacity"/> bytes.
    /// </summary>
    public static ReadOnlyMemory<byte> WriteObject(Action<Utf8JsonWriter> write, int capacity)
    {
        var buffer = new ArrayBufferWriter<byte>(capacity);
        using (var json = new Utf8JsonWriter(buffer, Readable))
        {
            json.WriteStartObject();
            write(json);
            json.WriteEndObject();
        }

        return buffer.WrittenMemory;
    }

    private sealed class TimeConverter : JsonConverter<DateTimeOffset>
    {
        public override DateTimeOffset Read(
            ref Utf8JsonReader reader,
            Type typeToConvert,
            JsonSerializerOptions options
        ) => reader.GetDateTimeOffset();

        public override void Write(Utf8JsonWriter writer, DateTimeOffset value, JsonSerializerOptions options) =>
            writer.WriteStringValue(Rfc3339.Format(value));
    }
}
