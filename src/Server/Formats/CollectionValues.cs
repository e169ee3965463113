using System.Buffers;
using System.Buffers.Binary;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;

namespace Diststore.Server.Formats;

/// <summary>The type of a value for Redis clients. Its media type decides.</summary>
internal enum ValueKind
{
    String,
    Hash,
    List,
    Set,
    SortedSet,
}

/// <summary>
/// The format of the values that are no strings: items, each with its length in front (<c>docs/formats.md</c>). An item
/// is held as a text with one character for each byte, so that it can be compared and be a dictionary's key.
/// </summary>
internal static class CollectionValues
{
    /// <summary>The maximum length of a value, in bytes. Each change writes all of it.</summary>
    public const int MaxBytes = 256 * 1024;

    /// <summary>The bytes in front of an item.</summary>
    public const int LengthBytes = 4;

    private const string Prefix = "application/vnd.diststore.";

    /// <summary>Returns the type of a value with this media type.</summary>
    public static ValueKind KindOf(string? mediaType) =>
        mediaType switch
        {
            Prefix + "hash" => ValueKind.Hash,
            Prefix + "list" => ValueKind.List,
            Prefix + "set" => ValueKind.Set,
            Prefix + "zset" => ValueKind.SortedSet,
            _ => ValueKind.String,
        };

    /// <summary>Returns the name of a type in Redis.</summary>
    public static string NameOf(ValueKind kind) =>
        kind == ValueKind.SortedSet ? "zset" : kind.ToString().ToLowerInvariant();

    public static string MediaTypeOf(ValueKind kind) => Prefix + NameOf(kind);

    /// <summary>Returns whether the items are pairs: a field and its value, or a member and its score.</summary>
    public static bool HasPairs(ValueKind kind) => kind is ValueKind.Hash or ValueKind.SortedSet;

    /// <summary>
    /// Returns the items; <see langword="null"/> if the value is malformed. An HTTP client can store any bytes.
    /// </summary>
    public static List<string>? Decode(ValueKind kind, ReadOnlySpan<byte> value)
    {
        var items = new List<string>();
        while (
            value.Length <= MaxBytes
            && BinaryPrimitives.TryReadUInt32BigEndian(value, out uint length)
            && length <= value.Length - LengthBytes
        )
        {
            items.Add(Encoding.Latin1.GetString(value.Slice(LengthBytes, (int)length)));
            value = value[(LengthBytes + (int)length)..];
        }

        return value.IsEmpty && items.Count > 0 && (!HasPairs(kind) || items.Count % 2 == 0) ? items : null;
    }

    /// <summary>
    /// Returns the value; <see langword="null"/> if it would be longer than <paramref name="maxBytes"/>.
    /// </summary>
    public static byte[]? Encode(IReadOnlyCollection<string> items, long maxBytes)
    {
        long bytes = items.Sum(static item => (long)LengthBytes + item.Length);
        if (bytes > maxBytes)
        {
            return null;
        }

        byte[] value = new byte[bytes];
        int at = 0;
        foreach (string item in items)
        {
            BinaryPrimitives.WriteInt32BigEndian(value.AsSpan(at), item.Length);
            at += LengthBytes + Encoding.Latin1.GetBytes(item, value.AsSpan(at + LengthBytes));
        }

        return value;
    }

    /// <summary>Returns a value as JSON; <see langword="null"/> if it is malformed.</summary>
    public static byte[]? ToJson(ValueKind kind, byte[] value)
    {
        if (Decode(kind, value) is not { } items)
        {
            return null;
        }

        var buffer = new ArrayBufferWriter<byte>();
        using (var json = new Utf8JsonWriter(buffer))
        {
            (HasPairs(kind) ? (Action)json.WriteStartObject : json.WriteStartArray)();
            foreach ((int i, byte[] item) in items.Select(Encoding.Latin1.GetBytes).Index())
            {
                if (HasPairs(kind) && i % 2 == 0)
                {
                    json.WritePropertyName(Encoding.UTF8.GetString(item));
                }
                else
                {
                    WriteItem(json, item);
                }
            }

            (HasPairs(kind) ? (Action)json.WriteEndObject : json.WriteEndArray)();
        }

        return buffer.WrittenSpan.ToArray();
    }

    private static void WriteItem(Utf8JsonWriter json, byte[] item)
    {
        if (Utf8.IsValid(item))
        {
            json.WriteStringValue(item);
            return;
        }

        json.WriteStartObject();
        json.WriteBase64String("base64", item);
        json.WriteEndObject();
    }
}
