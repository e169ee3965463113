using System.Buffers.Binary;
using System.Text;
using Diststore.Core.Model.Commands;

namespace Diststore.Core.Model.Entries;

/// <summary>Says how to read the value of an entry. The default stands for plain bytes without a media type.</summary>
/// <param name="Type">0 for plain bytes. Only the <see cref="ICommandEngine"/> writes and knows other types.</param>
/// <param name="ContentType">The media type of plain bytes.</param>
/// <param name="Tree">
/// The id of the tree whose pages hold the elements; null if the value holds them. A write that replaces the entry
/// drops the tree.
/// </param>
/// <param name="Length">The number of elements; 0 for plain bytes.</param>
[GenerateSerializer, Immutable, Alias("diststore.valueformat")]
public readonly record struct ValueFormat(
    [property: Id(0)] byte Type,
    [property: Id(1)] string? ContentType,
    [property: Id(2)] string? Tree = null,
    [property: Id(3)] long Length = 0
)
{
    /// <summary>The highest <see cref="Type"/> that this version knows.</summary>
    public const byte MaxType = 5;

    private const int TreeOffset = 1 + sizeof(long);

    /// <summary>Returns the format of plain bytes with a media type.</summary>
    public static implicit operator ValueFormat(string? contentType) => new(Type: 0, contentType);

    /// <summary>Reads the result of <see cref="Encode"/>.</summary>
    /// <exception cref="ArgumentOutOfRangeException">The bytes end too early.</exception>
    public static ValueFormat Decode(ReadOnlySpan<byte> bytes)
    {
        if (bytes.IsEmpty)
        {
            return default;
        }

        if (bytes[0] == 0)
        {
            // Entries share the media types that are literals in the code, which saves memory.
            string contentType = Encoding.UTF8.GetString(bytes[1..]);
            return string.IsInterned(contentType) ?? contentType;
        }

        string? tree = bytes.Length == TreeOffset ? null : Encoding.UTF8.GetString(bytes[TreeOffset..]);
        return new ValueFormat(bytes[0], ContentType: null, tree, DecodeLength(bytes));
    }

    /// <summary>Reads only the length from the result of <see cref="Encode"/>, whose type must not be 0.</summary>
    internal static long DecodeLength(ReadOnlySpan<byte> bytes) => BinaryPrimitives.ReadInt64BigEndian(bytes[1..]);

    /// <summary>
    /// Returns the bytes that are stored, sent and hashed: the type, and then either the media type, or the length and
    /// the tree. The default has no bytes.
    /// </summary>
    public byte[] Encode()
    {
        if (Type == 0)
        {
            return ContentType is null ? [] : Encoding.UTF8.GetBytes('\0' + ContentType);
        }

        Span<byte> length = stackalloc byte[sizeof(long)];
        BinaryPrimitives.WriteInt64BigEndian(length, Length);
        return [Type, .. length, .. Encoding.UTF8.GetBytes(Tree ?? "")];
    }
}
