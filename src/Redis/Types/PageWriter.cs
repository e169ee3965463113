namespace Diststore.Redis.Types;

/// <summary>
/// Writes the fields of pages: numbers that are not negative, as LEB128, and bytes with their length.
/// </summary>
internal sealed class PageWriter
{
    private const int MaxNumberBytes = 9;
    private const int MaxKeptBytes = 128 << 10;

    [ThreadStatic]
    private static byte[]? _spareBuffer; // saves an allocation for each page

    private byte[] _buffer;
    private int _length;

    public PageWriter()
    {
        _buffer = _spareBuffer ?? [];
        _spareBuffer = null;
    }

    public void WriteVarint(long number)
    {
        Reserve(MaxNumberBytes);
        while (number >= 0x80)
        {
            _buffer[_length] = (byte)(number | 0x80);
            _length++;
            number >>= 7;
        }

        _buffer[_length] = (byte)number;
        _length++;
    }

    public void Bytes(ReadOnlySpan<byte> bytes)
    {
        WriteVarint(bytes.Length);
        Raw(bytes);
    }

    /// <summary>Writes bytes without their length.</summary>
    public void Raw(ReadOnlySpan<byte> bytes)
    {
        Reserve(bytes.Length);
        bytes.CopyTo(_buffer.AsSpan(_length));
        _length += bytes.Length;
    }

    /// <summary>Returns the written bytes. The writer must not be used afterwards.</summary>
    public byte[] Finish()
    {
        _spareBuffer = _buffer.Length <= MaxKeptBytes ? _buffer : null;
        byte[] bytes = GC.AllocateUninitializedArray<byte>(_length);
        _buffer.AsSpan(0, _length).CopyTo(bytes);
        return bytes;
    }

    private void Reserve(int bytes)
    {
        if (_length + bytes > _buffer.Length)
        {
            Array.Resize(ref _buffer, Math.Max(_length + bytes, 2 * _buffer.Length));
        }
    }
}
