using System.Buffers.Binary;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Storage;

namespace Diststore.Storage.Rows;

/// <summary>
/// Builds a row or the key of a row: each method appends one field. Numbers are big-endian, so that the byte order of
/// keys is the order of their leading numbers.
/// </summary>
internal sealed class RowWriter
{
    private byte[] _buffer = new byte[256];
    private int _length;

    public ReadOnlySpan<byte> Written => _buffer.AsSpan(0, _length);

    public RowWriter Clear()
    {
        _length = 0;
        return this;
    }

    /// <summary>Empties the writer, and gives its buffer to others.</summary>
    public void Release()
    {
        PooledBuffers.Release(_buffer);
        _buffer = [];
        _length = 0;
    }

    /// <summary>Returns the written bytes from an offset on, to fill in a field that is known only later.</summary>
    public Span<byte> Rewrite(int offset) => _buffer.AsSpan(offset.._length);

    public RowWriter Byte(byte value)
    {
        Append(1)[0] = value;
        return this;
    }

    public RowWriter Flag(bool value) => Byte(value ? (byte)1 : (byte)0);

    public RowWriter Int(int value)
    {
        BinaryPrimitives.WriteInt32BigEndian(Append(sizeof(int)), value);
        return this;
    }

    public RowWriter Long(long value)
    {
        BinaryPrimitives.WriteInt64BigEndian(Append(sizeof(long)), value);
        return this;
    }

    public RowWriter Position(LogPosition value) => Long(value.Epoch).Long(value.Sequence);

    public RowWriter Id(Guid value)
    {
        value.TryWriteBytes(Append(16));
        return this;
    }

    /// <summary>Appends a text without its length. Only for the last field of a row.</summary>
    public RowWriter Tail(string value)
    {
        Span<byte> free = PooledBuffers.Reserve(ref _buffer, _length, Encoding.UTF8.GetMaxByteCount(value.Length));
        _length += Encoding.UTF8.GetBytes(value, free);
        return this;
    }

    public RowWriter Bytes(ReadOnlySpan<byte> value)
    {
        value.CopyTo(Append(value.Length));
        return this;
    }

    /// <summary>
    /// Appends the length of a text in bytes, and then the text in UTF-8. A null text is only the length -1.
    /// </summary>
    public RowWriter Text(string? value)
    {
        if (value is null)
        {
            return Int(-1);
        }

        return Int(Encoding.UTF8.GetByteCount(value)).Tail(value);
    }

    // Extends the row, and returns the new bytes for the caller to fill.
    private Span<byte> Append(int bytes)
    {
        Span<byte> appended = PooledBuffers.Reserve(ref _buffer, _length, bytes)[..bytes];
        _length += bytes;
        return appended;
    }
}

/// <summary>
/// Reads the fields that a <see cref="RowWriter"/> has appended: each method consumes one. Throws
/// <see cref="ArgumentOutOfRangeException"/> if the row is too short.
/// </summary>
internal ref struct RowReader(ReadOnlySpan<byte> row)
{
    private ReadOnlySpan<byte> _rest = row;

    public readonly ReadOnlySpan<byte> Rest => _rest;

    public byte Byte() => Take(1)[0];

    public bool Flag() => Byte() != 0;

    public int Int() => BinaryPrimitives.ReadInt32BigEndian(Take(sizeof(int)));

    public long Long() => BinaryPrimitives.ReadInt64BigEndian(Take(sizeof(long)));

    public LogPosition Position()
    {
        long epoch = Long();
        return new LogPosition(epoch, Long());
    }

    public Guid Id() => new(Take(16));

    public string? Text()
    {
        int length = Int();
        return length < 0 ? null : Encoding.UTF8.GetString(Take(length));
    }

    /// <summary>Reads a text without decoding it. A <see langword="null"/> text gives no bytes.</summary>
    public ReadOnlySpan<byte> TextBytes()
    {
        int length = Int();
        return Take(Math.Max(0, length));
    }

    public ReadOnlySpan<byte> Take(int count)
    {
        ReadOnlySpan<byte> taken = _rest[..count];
        _rest = _rest[count..];
        return taken;
    }
}
