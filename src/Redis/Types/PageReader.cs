namespace Diststore.Redis.Types;

/// <summary>
/// Reads the fields that <see cref="PageWriter"/> has written. Throws <see cref="FormatException"/> if they are
/// malformed.
/// </summary>
internal sealed class PageReader(byte[] bytes)
{
    private const int MaxShift = 56;

    private int _position;

    public bool IsAtEnd => _position == bytes.Length;

    public long ReadVarint()
    {
        long number = 0;
        for (int shift = 0; shift <= MaxShift && !IsAtEnd; shift += 7)
        {
            byte next = bytes[_position];
            _position++;
            number |= (long)(next & 0x7F) << shift;
            if (next < 0x80)
            {
                return number;
            }
        }

        throw new FormatException("a number does not end");
    }

    /// <summary>Reads a number of bytes or items, which cannot exceed the bytes that are left.</summary>
    public int Length()
    {
        long length = ReadVarint();
        return length <= bytes.Length - _position ? (int)length : throw new FormatException("a length is too large");
    }

    public ReadOnlyMemory<byte> Bytes()
    {
        int length = Length();
        _position += length;
        return bytes.AsMemory(_position - length, length);
    }
}
