using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;

namespace Diststore.Redis.Types;

/// <summary>The type of a value for Redis clients. Its number is stored as <see cref="ValueFormat.Type"/>.</summary>
internal enum ValueKind : byte
{
    String,
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

/// <summary>The format of the values that are no strings (<c>docs/formats.md</c>).</summary>
internal static class CollectionValues
{
    /// <summary>The length of the hash code in front of a field, in the key of an item.</summary>
    public const int HashBytes = sizeof(uint);

    /// <summary>The bytes of the score in front of a member, in the key of an item.</summary>
    public const int ScoreBytes = sizeof(ulong);

    private const ulong SignBit = 1UL << 63;

    // In the order of ValueKind.
    private static readonly string[] Names = ["string", "hash", "list", "set", "zset", "stream"];

    /// <summary>Returns the type of a value. A missing key counts as a string.</summary>
    public static ValueKind KindOf(ValueFormat? format) => (ValueKind)format.GetValueOrDefault().Type;

    /// <summary>Returns the name of a type in Redis.</summary>
    public static string NameOf(ValueKind kind) => Names[(int)kind];

    public static int TreeCountOf(ValueKind kind) => kind is ValueKind.SortedSet or ValueKind.Stream ? 2 : 1;

    /// <summary>Reads the trees of an inline collection.</summary>
    public static RootPage[] ReadTrees(ValueKind kind, byte[] value)
    {
        var reader = new PageReader(value);
        return TreeCountOf(kind) == 1 ? [RootPage.Read(reader)] : [RootPage.Read(reader), RootPage.Read(reader)];
    }

    /// <summary>Returns a number whose order is that of the scores. 0.0 and -0.0 have the same one.</summary>
    public static ulong SortableBitsOf(double score)
    {
        ulong bits = BitConverter.DoubleToUInt64Bits(score + 0.0);
        return score < 0 ? ~bits : bits | SignBit;
    }

    /// <summary>Reads the score whose <see cref="SortableBitsOf"/> the bytes begin with.</summary>
    public static double ReadScore(ReadOnlySpan<byte> bytes)
    {
        ulong order = BinaryPrimitives.ReadUInt64BigEndian(bytes);
        return BitConverter.UInt64BitsToDouble(order >= SignBit ? order & ~SignBit : ~order);
    }

    /// <summary>Returns an inline collection as JSON.</summary>
    public static byte[] ToJson(ValueKind kind, byte[] value)
    {
        var buffer = new ArrayBufferWriter<byte>();
        using var json = new Utf8JsonWriter(buffer);
        List<Item> items = ReadTrees(kind, value)[0].Page.Items;
        if (kind is ValueKind.List or ValueKind.Set)
        {
            json.WriteStartArray();
            items.ForEach(item => WriteBytes(json, kind == ValueKind.List ? item.Value : item.Key[HashBytes..]));
            json.WriteEndArray();
        }
        else
        {
            json.WriteStartObject();
            items.ForEach(item => WritePair(json, kind, item));
            json.WriteEndObject();
        }

        json.Flush();
        return buffer.WrittenSpan.ToArray();
    }

    private static void WritePair(Utf8JsonWriter json, ValueKind kind, Item item)
    {
        if (kind == ValueKind.Stream)
        {
            StreamRecord entry = StreamRecord.Read(item.Key, item.Value);
            json.WriteStartArray(entry.Id.ToText());
            entry.Parts.ForEach(part => WriteBytes(json, part));
            json.WriteEndArray();
            return;
        }

        int nameAt = kind == ValueKind.Hash ? HashBytes : ScoreBytes;
        json.WritePropertyName(Encoding.UTF8.GetString(item.Key.Span[nameAt..]));
        if (kind == ValueKind.Hash)
        {
            WriteBytes(json, item.Value);
        }
        else
        {
            json.WriteStringValue(ReadScore(item.Key.Span).ToString(CultureInfo.InvariantCulture));
        }
    }

    private static void WriteBytes(Utf8JsonWriter json, ReadOnlyMemory<byte> bytes)
    {
        if (Utf8.IsValid(bytes.Span))
        {
            json.WriteStringValue(bytes.Span);
            return;
        }

        json.WriteStartObject();
        json.WriteBase64String("base64", bytes.Span);
        json.WriteEndObject();
    }
}
