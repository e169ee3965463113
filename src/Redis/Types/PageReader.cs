using System.Runtime.CompilerServices;

namespace Diststore.Redis.Types;

/// <summary>
/// Reads the fields that <see cref="PageWriter"/> has written. Throws <see cref="FormatException"/> if they are
/// malformed.
/// </summary>
internal sealed class PageReader(byte[] bytes, bool isForQuery = false)
{
    private const int MaxShift = 56;

    public int Position { get; set; }

    /// <summary>True if the pages will not change, so that others may read the same bytes again.</summary>
    public bool IsForQuery => isForQuery;

    /// <summary>All bytes, whether they were read or not.</summary>
    public byte[] All => bytes;

    public bool IsAtEnd => Position == bytes.Length;

    /// <summary>Returns the place of the bytes whose length is at a position.</summary>
    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    public static Range FieldAt(ReadOnlySpan<byte> all, int position)
    {
        bool isShort = position < all.Length && all[position] < 0x80;
        (long length, int start) = isShort ? (all[position], position + 1) : VarintAt(all, position);
        return start..(start + Checked(length, all.Length - start));
    }

    public long ReadVarint()
    {
        (long number, Position) = VarintAt(bytes, Position);
        return number;
    }

    /// <summary>Reads a number of items, which cannot exceed the bytes that are left.</summary>
    public int Length() => Checked(ReadVarint(), bytes.Length - Position);

    public ReadOnlyMemory<byte> Bytes()
    {
        Range field = FieldAt(bytes, Position);
        Position = field.End.Value;
        return bytes.AsMemory(field);
    }

    /// <summary>Notes the position of each item, and last that of their end. Returns their size.</summary>
    public int SkipItems(Span<int> offsets)
    {
        ReadOnlySpan<byte> all = bytes;
        int position = Position;
        int sizeBytes = 0;
        foreach (ref int offset in offsets[..^1])
        {
            offset = position;
            Range key = FieldAt(all, position);
            Range value = FieldAt(all, key.End.Value);
            position = value.End.Value;
            sizeBytes += Item.SizeOf(key.End.Value - key.Start.Value, position - value.Start.Value);
        }

        offsets[^1] = position;
        Position = position;
        return sizeBytes;
    }

    [MethodImpl(MethodImplOptions.AggressiveInlining)]
    private static int Checked(long length, int left) =>
        length <= left ? (int)length : throw new FormatException("a length is too large");

    private static (long Number, int End) VarintAt(ReadOnlySpan<byte> all, int position)
    {
        long number = 0;
        for (int shift = 0; shift <= MaxShift && position < all.Length; shift += 7)
        {
            byte next = all[position];
            position++;
            number |= (long)(next & 0x7F) << shift;
            if (next < 0x80)
            {
                return (number, position);
            }
        }

        throw new FormatException("a number does not end");
    }
}
