using System.Buffers;
using System.Buffers.Text;
using System.Text;

namespace Diststore.Server.Redis.Protocol;

/// <summary>Writes replies in RESP2 or RESP3 (the Redis serialization protocol) to memory. Not thread-safe.</summary>
internal sealed class RespWriter(int protocol = 2)
{
    /// <summary>
    /// A longer buffer is not kept for the next replies. Otherwise each idle connection could hold one.
    /// </summary>
    public const int MaxKeptBytes = 16 * 1024;

    private const int MaxHeaderBytes = 1 + 20 + 2;

    private ArrayBufferWriter<byte> _bytes = new(2 * MaxHeaderBytes);

    /// <summary>The version of the protocol: 2 or 3.</summary>
    public int Protocol { get; set; } = protocol;

    /// <summary>The number of written bytes.</summary>
    public int Length => _bytes.WrittenCount;

    /// <summary>The written bytes. They are valid until the next write after <see cref="Clear"/>.</summary>
    public ReadOnlyMemory<byte> Written => _bytes.WrittenMemory;

    /// <summary>Returns the reply for an error.</summary>
    public static byte[] ErrorOf(string text) => Encode(reply => reply.Error(text));

    /// <summary>Returns the bytes that a function writes.</summary>
    public static byte[] Encode(Action<RespWriter> write)
    {
        var reply = new RespWriter();
        write(reply);
        return reply.Take();
    }

    /// <summary>Returns the written bytes, and begins anew.</summary>
    public byte[] Take()
    {
        byte[] bytes = _bytes.WrittenSpan.ToArray();
        Clear();
        return bytes;
    }

    /// <summary>Begins anew. A long buffer is left to the holders of <see cref="Written"/>.</summary>
    public void Clear()
    {
        _bytes = _bytes.Capacity > MaxKeptBytes ? new(2 * MaxHeaderBytes) : _bytes;
        _bytes.ResetWrittenCount();
    }

    public void Raw(ReadOnlySpan<byte> reply) => _bytes.Write(reply);

    public void Ok() => Raw("+OK\r\n"u8);

    public void Status(string text) => Raw(Encoding.UTF8.GetBytes($"+{text}\r\n"));

    /// <summary>
    /// Writes an error. Its first word is the code. The text may quote the client, so line ends are replaced.
    /// </summary>
    public void Error(string text) => Raw(Encoding.UTF8.GetBytes($"-{text.Replace('\r', ' ').Replace('\n', ' ')}\r\n"));

    public void Integer(long number) => Header(':', number);

    public void Integer(bool isTrue) => Header(':', isTrue ? 1 : 0);

    public void Bulk(ReadOnlySpan<byte> value) => Sized('$', value);

    public void Bulk(string text) => Bulk(Encoding.UTF8.GetBytes(text));

    /// <summary>Writes an item of a collection, which has one character for each byte, or null.</summary>
    public void Item(string? item) => BulkOrNull(item is null ? null : Encoding.Latin1.GetBytes(item));

    public void BulkOrNull(byte[]? value)
    {
        if (value is null)
        {
            Raw(Protocol == 3 ? "_\r\n"u8 : "$-1\r\n"u8);
        }
        else
        {
            Bulk(value);
        }
    }

    public void NullArray() => Raw(Protocol == 3 ? "_\r\n"u8 : "*-1\r\n"u8);

    /// <summary>Writes a text for people.</summary>
    public void Verbatim(string text) =>
        Sized(Protocol == 3 ? '=' : '$', Encoding.UTF8.GetBytes(Protocol == 3 ? $"txt:{text}" : text));

    /// <summary>Begins an array. Its elements follow.</summary>
    public void Array(int count) => Header('*', count);

    /// <summary>Begins a map. Its names and values follow.</summary>
    public void Map(int pairs) => Header(Protocol == 3 ? '%' : '*', Protocol == 3 ? pairs : 2 * pairs);

    /// <summary>Writes a push, which RESP2 knows as an array. It begins with the number of its elements.</summary>
    public void Push(ReadOnlySpan<byte> head, ReadOnlySpan<byte> tail)
    {
        Raw(Protocol == 3 ? ">"u8 : "*"u8);
        Raw(head);
        Raw(tail);
    }

    /// <summary>Begins a set. Its members follow.</summary>
    public void Set(int count) => Header(Protocol == 3 ? '~' : '*', count);

    /// <summary>Writes a number with a fraction, or null.</summary>
    public void Double(string? text)
    {
        if (Protocol == 3 && text is not null)
        {
            Raw(Encoding.ASCII.GetBytes($",{text}\r\n"));
        }
        else
        {
            Item(text);
        }
    }

    private void Sized(char type, ReadOnlySpan<byte> value)
    {
        _ = _bytes.GetSpan(MaxHeaderBytes + value.Length + 2); // grows once
        Header(type, value.Length);
        Raw(value);
        Raw("\r\n"u8);
    }

    private void Header(char type, long number)
    {
        Span<byte> header = _bytes.GetSpan(MaxHeaderBytes);
        header[0] = (byte)type;
        Utf8Formatter.TryFormat(number, header[1..], out int digits);
        "\r\n"u8.CopyTo(header[(1 + digits)..]);
        _bytes.Advance(1 + digits + 2);
    }
}
