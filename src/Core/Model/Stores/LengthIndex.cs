using System.Numerics;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// The place of a key in the <see cref="LengthIndex"/>. The default stands for a key that is not in it.
/// </summary>
/// <param name="Type">The <see cref="ValueFormat.Type"/>.</param>
/// <param name="Group">Lower for longer collections. Lengths between two powers of two share a group.</param>
public readonly record struct LengthClass(byte Type, byte Group);

/// <summary>
/// The rules of the index by which a store finds its longest queues without a scan of all keys. The index is sorted by
/// type, group and key. So a write changes it only if a length passes a power of two.
/// </summary>
public static class LengthIndex
{
    /// <summary>
    /// Shorter collections are left out. Otherwise most writes to an idle queue would change the index.
    /// </summary>
    public const int MinLength = 32;

    /// <summary>The types that can be queues: list, sorted set and stream (<c>docs/design/formats.md</c>).</summary>
    public static ReadOnlySpan<byte> Types => [2, 4, 5];

    /// <summary>Returns the place of a value with this type and length.</summary>
    public static LengthClass ClassOf(byte type, long length)
    {
        if (length < MinLength || !Types.Contains(type))
        {
            return default;
        }

        return new LengthClass(type, (byte)BitOperations.LeadingZeroCount((ulong)length));
    }

    /// <summary>Returns the place of a value with the result of <see cref="ValueFormat.Encode"/>.</summary>
    public static LengthClass ClassOf(ReadOnlySpan<byte> format) =>
        format is [] or [0, ..] ? default : ClassOf(format[0], ValueFormat.DecodeLength(format));
}
