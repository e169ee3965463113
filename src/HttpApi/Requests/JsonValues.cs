using System.Buffers.Text;
using System.Collections.ObjectModel;
using System.Text;
using System.Text.Json;
using System.Text.Json.Serialization;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;

namespace Diststore.HttpApi.Requests;

/// <summary>
/// Reads single values of JSON bodies. If a value has the wrong JSON type, <see cref="Utf8JsonReader"/> throws, and the
/// serializer turns the exception into a <see cref="JsonException"/> with the value's path.
/// </summary>
internal static class JsonValues
{
    // The longest key as a JSON string. With an escape, each byte of the key can take six: "a" as \u0061.
    private const int MaxEscapedTextBytes = 6 * KeyRules.MaxBytes;

    /// <summary>
    /// Reads a string. Checks the length first, so that a string that is too long to be a key is never allocated. Only
    /// the member <c>value</c> may be longer than a key, and <see cref="ReadBase64"/> reads that member.
    /// </summary>
    public static string ReadText(ref Utf8JsonReader reader)
    {
        if (reader.ValueSpan.Length > MaxEscapedTextBytes)
        {
            throw new InvalidJsonValueException($"the string is longer than {KeyRules.MaxBytes} bytes of UTF-8");
        }

        return reader.GetString()!;
    }

    /// <summary>Reads Base64 with padding and without whitespace (RFC 4648, section 4).</summary>
    public static byte[] ReadBase64(ref Utf8JsonReader reader)
    {
        // Base64 needs no JSON escapes, but some clients write its slash as "\/". So the text is unescaped if it has
        // escapes. Base64.IsValid accepts white space. The comparison of the lengths below detects and refuses white
        // space.
        ReadOnlySpan<byte> text = reader.ValueIsEscaped
            ? Encoding.UTF8.GetBytes(reader.GetString()!)
            : reader.ValueSpan;
        if (
            reader.TokenType != JsonTokenType.String
            || !Base64.IsValid(text, out int length)
            || text.Length != Base64.GetMaxEncodedToUtf8Length(length)
        )
        {
            throw new InvalidJsonValueException("the value is not Base64");
        }

        byte[] bytes = new byte[length];
        Base64.DecodeFromUtf8(text, bytes, out _, out _);
        return bytes;
    }

    public static LogPosition ReadVersion(ref Utf8JsonReader reader)
    {
        string text = ReadText(ref reader);
        if (!LogPosition.TryParse(text, out LogPosition version) || version == LogPosition.Zero)
        {
            throw new InvalidJsonValueException("this must be a version, like \"1-2\"");
        }

        return version;
    }

    /// <summary>Reads a number of seconds. Returns <see cref="Timeout.InfiniteTimeSpan"/> for <c>"none"</c>.</summary>
    public static TimeSpan ReadTimeToLive(ref Utf8JsonReader reader)
    {
        if (reader.TokenType == JsonTokenType.String && reader.ValueTextEquals("none"u8))
        {
            return Timeout.InfiniteTimeSpan;
        }

        if (!TimeToLive.TryCreate(reader.GetDecimal(), out TimeSpan? timeToLive, out string? problem))
        {
            throw new InvalidJsonValueException(problem);
        }

        return timeToLive!.Value;
    }

    /// <summary>Reads a time in the format of RFC 3339.</summary>
    public static DateTimeOffset ReadTime(ref Utf8JsonReader reader) =>
        Rfc3339.Parse(ReadText(ref reader)) ?? throw new InvalidJsonValueException(Rfc3339.InvalidExpiry);
}

/// <summary>A value that the API refuses. The message goes to the client; the serializer adds the path.</summary>
internal sealed class InvalidJsonValueException(string message) : JsonException(message);

internal delegate T JsonValueReader<out T>(ref Utf8JsonReader reader);

/// <summary>Makes the serializer read values of a type with <paramref name="read"/>.</summary>
internal sealed class JsonValueConverter<T>(JsonValueReader<T> read) : JsonConverter<T>
{
    public override T Read(ref Utf8JsonReader reader, Type typeToConvert, JsonSerializerOptions options) =>
        read(ref reader);

    public override void Write(Utf8JsonWriter writer, T value, JsonSerializerOptions options) =>
        throw new NotSupportedException();
}

/// <summary>
/// A JSON array that refuses null elements, invalid elements, and more than <paramref name="maxElements"/> elements.
/// </summary>
internal abstract class BoundedArray<T>(int maxElements) : Collection<T>
{
    protected override void InsertItem(int index, T item)
    {
        if (item is null)
        {
            throw new InvalidJsonValueException("null is not allowed here");
        }

        if (Count == maxElements)
        {
            throw new InvalidJsonValueException($"there are more than {maxElements} elements");
        }

        if (Problem(item) is { } problem)
        {
            throw new InvalidJsonValueException(problem);
        }

        base.InsertItem(index, item);
    }

    /// <summary>Returns the reason to refuse an element, or null.</summary>
    protected abstract string? Problem(T item);
}
