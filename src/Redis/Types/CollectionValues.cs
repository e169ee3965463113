using System.Buffers.Binary;
using Diststore.Core.Model.Entries;

namespace Diststore.Redis.Types;

/// <summary>
/// The type of a value for Redis clients. Its number is stored as <see cref="ValueFormat.Type"/>. Stores refuse a
/// number above <see cref="ValueFormat.MaxType"/>.
/// </summary>
internal enum ValueKind : byte
{
    String,
    Hash,
    List,
    Set,
    SortedSet,
    Stream,
}

/// <summary>The format of the values that are no strings (<c>docs/design/formats.md</c>).</summary>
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

    /// <summary>Reads the one or two root pages in a value.</summary>
    public static RootPage[] ReadTrees(int count, byte[] value, bool isForQuery = false)
    {
        var reader = new PageReader(value, isForQuery);
        return count == 1 ? [RootPage.Read(reader)] : [RootPage.Read(reader), RootPage.Read(reader)];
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
}
