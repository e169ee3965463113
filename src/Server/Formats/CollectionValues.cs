using System.Buffers;
using System.Buffers.Binary;
using System.Globalization;
using System.Text;
using System.Text.Json;
using System.Text.Unicode;
using Diststore.Core.Model.Entries;

namespace Diststore.Server.Formats;

/// <summary>The type of a value for Redis clients. Its media type decides.</summary>
internal enum ValueKind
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
    /// <summary>The bytes of the hash in front of a field, in the key of an item.</summary>
    public const int HashBytes = sizeof(uint);

    /// <summary>The bytes of the score in front of a member, in the key of an item.</summary>
    public const int ScoreBytes = sizeof(ulong);

    private const ulong SignBit = 1UL << 63;

    // In the order of ValueKind.
    private static readonly string[] Names = ["string", "hash", "list", "set", "zset", "stream"];
    private static readonly string[] MediaTypes = Array.ConvertAll(Names, static name => PagedValues.Prefix + name);

    /// <summary>Returns the type of a value with this media type.</summary>
    public static ValueKind KindOf(string? mediaType)
    {
        if (mediaType is null || !mediaType.StartsWith(PagedValues.Prefix, StringComparison.Ordinal))
        {
            return ValueKind.String;
        }

        if (PagedValues.TreeOf(mediaType) is not null)
        {
            mediaType = mediaType[..mediaType.IndexOf(';', StringComparison.Ordinal)];
        }

        int index = Array.IndexOf(MediaTypes, mediaType);
        return index < 0 ? ValueKind.String : (ValueKind)index;
    }

    /// <summary>Returns the name of a type in Redis.</summary>
    public static string NameOf(ValueKind kind) => Names[(int)kind];

    /// <summary>Returns the media type of a collection that is not paged.</summary>
    public static string MediaTypeOf(ValueKind kind) => MediaTypes[(int)kind];

    /// <summary>Returns the number of trees of a collection.</summary>
    public static int TreeCountOf(ValueKind kind) => kind is ValueKind.SortedSet or ValueKind.Stream ? 2 : 1;

    /// <summary>Reads the trees of a collection that is not paged. Returns null if the value is malformed.</summary>
    public static TopPage[]? ReadTrees(ValueKind kind, byte[] value)
    {
        var reader = new PageReader(value);
        var trees = new TopPage[TreeCountOf(kind)];
        try
        {
            for (int i = 0; i < trees.Length; i++)
            {
                trees[i] = TopPage.Read(reader);
            }
        }
        catch (FormatException)
        {
            return null;
        }

        // A stream can be without entries, but not without its state.
        bool isEmpty = trees[^1].Page.Count == 0 || (trees[0].Page.Count == 0 && kind != ValueKind.Stream);
        if (!reader.IsAtEnd || isEmpty || !Array.TrueForAll(trees, static tree => tree.Page.IsLeaf))
        {
            return null;
        }

        if (kind == ValueKind.SortedSet && !trees[1].Page.Items.TrueForAll(IsIndexRow))
        {
            return null;
        }

        int minKeyBytes = PrefixBytesOf(kind);
        return trees[0].Page.Items.TrueForAll(item => item.Key.Length >= minKeyBytes) ? trees : null;
    }

    /// <summary>Returns a number whose order is that of the scores. Both zeros have the same one.</summary>
    public static ulong OrderOf(double score)
    {
        ulong bits = BitConverter.DoubleToUInt64Bits(score + 0.0);
        return score < 0 ? ~bits : bits | SignBit;
    }

    /// <summary>Reads the score whose <see cref="OrderOf"/> the bytes begin with.</summary>
    public static double ReadScore(ReadOnlySpan<byte> bytes)
    {
        ulong order = BinaryPrimitives.ReadUInt64BigEndian(bytes);
        return BitConverter.UInt64BitsToDouble(order >= SignBit ? order & ~SignBit : ~order);
    }

    /// <summary>Returns a collection that is not paged as JSON; null if it is malformed.</summary>
    public static byte[]? ToJson(ValueKind kind, byte[] value)
    {
        if (ReadTrees(kind, value) is not { } trees)
        {
            return null;
        }

        var buffer = new ArrayBufferWriter<byte>();
        using var json = new Utf8JsonWriter(buffer);
        List<Item> items = trees[0].Page.Items;
        if (kind is ValueKind.List or ValueKind.Set)
        {
            json.WriteStartArray();
            items.ForEach(item => WriteBytes(json, kind == ValueKind.List ? item.Value : item.Key[HashBytes..]));
            json.WriteEndArray();
        }
        else
        {
            json.WriteStartObject();
            try
            {
                items.ForEach(item => WritePair(json, kind, item));
            }
            catch (FormatException)
            {
                return null;
            }

            json.WriteEndObject();
        }

        json.Flush();
        return buffer.WrittenSpan.ToArray();
    }

    // Any other row would fail each step of the index's cleaning, and so hold up the due rows of other keys.
    private static bool IsIndexRow(Item item) => item.Key.Length >= HashBytes && item.Value.Length == ScoreBytes;

    private static int PrefixBytesOf(ValueKind kind) =>
        kind switch
        {
            ValueKind.List => 0,
            ValueKind.SortedSet => ScoreBytes,
            ValueKind.Stream => StreamIds.Bytes,
            _ => HashBytes,
        };

    private static void WritePair(Utf8JsonWriter json, ValueKind kind, Item item)
    {
        if (kind == ValueKind.Stream)
        {
            StreamRow entry = StreamRow.Read(item.Key, item.Value);
            json.WriteStartArray(entry.Id.ToText());
            entry.Parts.ForEach(part => WriteBytes(json, part));
            json.WriteEndArray();
            return;
        }

        json.WritePropertyName(Encoding.UTF8.GetString(item.Key.Span[PrefixBytesOf(kind)..]));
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
