using System.Buffers;
using System.Text.Encodings.Web;
using System.Text.Json;
using System.Text.Json.Serialization;

namespace Diststore.Http.Responses;

/// <summary>Writes JSON responses.</summary>
internal static class JsonText
{
    /// <summary>Escapes only what JSON requires. The responses are never part of an HTML page.</summary>
    public static readonly JsonWriterOptions Readable = new() { Encoder = JavaScriptEncoder.UnsafeRelaxedJsonEscaping };

    private static readonly JsonSerializerOptions Options = new(JsonSerializerDefaults.Web)
    {
        Encoder = Readable.Encoder,
        Converters = { new JsonStringEnumConverter(JsonNamingPolicy.KebabCaseLower), new TimeConverter() },
    };

    /// <summary>Returns an object's properties, with names in camelCase, enumerations in kebab-case, and times as in RFC 3339.</summary>
    public static byte[] Of<T>(T value) => JsonSerializer.SerializeToUtf8Bytes(value, Options);

    /// <summary>Writes an object directly, for reads and writes. <paramref name="capacity"/> is its estimated length in bytes.</summary>
    public static byte[] Object(Action<Utf8JsonWriter> write, int capacity = 256) => LargeObject(write, capacity).ToArray();

    /// <summary>Like <see cref="Object"/>, without a copy. <paramref name="capacity"/> is the maximum length.</summary>
    public static ReadOnlyMemory<byte> LargeObject(Action<Utf8JsonWriter> write, int capacity)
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
        public override DateTimeOffset Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) => reader.GetDateTimeOffset();

        public override void Write(Utf8JsonWriter writer, DateTimeOffset value, JsonSerializerOptions options) =>
            writer.WriteStringValue(Rfc3339.Format(value));
    }
}
