using System.Buffers.Text;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Storage;

namespace Diststore.Redis.Resp;

/// <summary>Writes replies in RESP2 or RESP3 (the Redis serialization protocol) to memory. Not thread-safe.</summary>
internal sealed class RespWriter(int protocol = 2)
{
    /// <summary>
    /// The size of the largest buffer that <see cref="Clear"/> keeps for reuse. Without this limit, each idle
    /// connection could hold a huge buffer.
    /// </summary>
    public const int MaxKeptBytes = PooledBuffers.MaxKeptBytes;

    private const int LineEndBytes = 2;
    private const int MaxHeaderBytes = 1 + 20 + LineEndBytes; // the type, a 64-bit number and the line end

    private byte[] _buffer = [];

    /// <summary>The version of the protocol: 2 or 3.</summary>
    public int Protocol { get; set; } = protocol;

    /// <summary>The limit for the written bytes. A write beyond it throws <see cref="WorkLimitException"/>.</summary>
    public long MaxBytes { get; set; } = long.MaxValue;

    /// <summary>The status of the outermost command; a nested error leaves it. <see cref="Clear"/> resets it.</summary>
    public CommandStatus Outcome { get; set; }

    public int Length { get; private set; }

    /// <summary>The written bytes. They are valid until the next write or <see cref="Clear"/>.</summary>
    public ReadOnlyMemory<byte> Written => _buffer.AsMemory(0, Length);

    public static byte[] ErrorOf(string text) => CommandResult.OfError(text).Reply!;

    /// <summary>Returns the bytes that a function writes.</summary>
    public static byte[] Encode(Action<RespWriter> write)
    {
        var reply = new RespWriter();
        write(reply);
        return reply.Take();
    }

    /// <summary>Returns a copy of the written bytes, and clears the writer.</summary>
    public byte[] Take()
    {
        byte[] bytes = Written.ToArray();
        Clear();
        return bytes;
    }

    public void Clear() => PooledBuffers.Release(Detach());

    /// <summary>
    /// Empties the writer. A buffer above <see cref="MaxKeptBytes"/> is returned and not overwritten, so the caller can
    /// keep using <see cref="Written"/> until it releases that buffer. Otherwise the result is empty.
    /// </summary>
    public byte[] Detach()
    {
        Outcome = CommandStatus.Ok;
        Length = 0;
        return _buffer.Length > MaxKeptBytes ? Interlocked.Exchange(ref _buffer, []) : [];
    }

    /// <summary>Drops all but the first bytes.</summary>
    public void Truncate(int length) => Length = length;

    /// <summary>Appends bytes that are already encoded.</summary>
    public void Raw(ReadOnlySpan<byte> reply)
    {
        CheckLength(reply.Length);
        reply.CopyTo(PooledBuffers.Reserve(ref _buffer, Length, reply.Length));
        Length += reply.Length;
    }

    public void Ok() => Raw("+OK\r\n"u8);

    public void Status(string text) => Raw(Encoding.UTF8.GetBytes($"+{text}\r\n"));

    /// <summary>Writes an error. The first word of the text is the error code.</summary>
    public void Error(string text)
    {
        if (Length == 0)
        {
            Outcome = CommandStatus.Error;
        }

        Raw(ErrorOf(text));
    }

    public void Integer(long number) => WriteHeader(':', number);

    public void Integer(bool isTrue) => WriteHeader(':', isTrue ? 1 : 0);

    public void Bulk(ReadOnlySpan<byte> value) => WriteWithLength('$', value);

    public void Bulk(string text) => Bulk(Encoding.UTF8.GetBytes(text));

    /// <summary>Writes two bulk strings, such as a name and its value in a <see cref="Map"/>.</summary>
    public void Bulks(string first, string second)
    {
        Bulk(first);
        Bulk(second);
    }

    /// <summary>Writes a string in which each character stands for one byte (Latin-1), or a null reply.</summary>
    public void Latin1BulkOrNull(string? item) => BulkOrNull(item is null ? null : Encoding.Latin1.GetBytes(item));

    public void Null() => Raw(Protocol == 3 ? "_\r\n"u8 : "$-1\r\n"u8);

    public void BulkOrNull(byte[]? value)
    {
        if (value is null)
        {
            Null();
        }
        else
        {
            Bulk(value);
        }
    }

    public void NullArray() => Raw(Protocol == 3 ? "_\r\n"u8 : "*-1\r\n"u8);

    /// <summary>Writes a text for people: a verbatim string in RESP3, and a bulk string in RESP2.</summary>
    public void Verbatim(string text)
    {
        if (Protocol == 3)
        {
            WriteWithLength('=', Encoding.UTF8.GetBytes($"txt:{text}"));
        }
        else
        {
            Bulk(text);
        }
    }

    /// <summary>Writes the reply of TIME.</summary>
    public void Time(DateTimeOffset now)
    {
        (long seconds, long ticks) = Math.DivRem((now - DateTimeOffset.UnixEpoch).Ticks, TimeSpan.TicksPerSecond);
        Array(2);
        Bulks($"{seconds}", $"{ticks / TimeSpan.TicksPerMicrosecond}");
    }

    /// <summary>Begins an array. Its elements follow.</summary>
    public void Array(long count) => WriteHeader('*', count);

    /// <summary>Begins a map. Its names and values follow.</summary>
    public void Map(long pairs)
    {
        if (Protocol == 3)
        {
            WriteHeader('%', pairs);
        }
        else
        {
            Array(2 * pairs);
        }
    }

    /// <summary>
    /// Writes a push, which is an array in RESP2. This method adds only the type marker. The header has the number of
    /// elements, and all elements but the last. The tail is the last element. Header and tail are already encoded.
    /// Without a header, the tail is a whole reply.
    /// </summary>
    public void Push(ReadOnlySpan<byte> header, ReadOnlySpan<byte> tail)
    {
        if (!header.IsEmpty)
        {
            Raw(Protocol == 3 ? ">"u8 : "*"u8);
            Raw(header);
        }

        Raw(tail);
    }

    /// <summary>Begins a set. Its members follow.</summary>
    public void Set(long count) => WriteHeader(Protocol == 3 ? '~' : '*', count);

    /// <summary>Writes a number with a fraction: a double in RESP3, and a bulk string in RESP2.</summary>
    public void Double(double number) => Double(Numbers.Format(number));

    public void Double(string text)
    {
        if (Protocol == 3)
        {
            Raw(Encoding.ASCII.GetBytes($",{text}\r\n"));
        }
        else
        {
            Bulk(text);
        }
    }

    /// <summary>Begins an array whose elements may be pairs. RESP2 does not nest the pairs.</summary>
    public void Elements(long count, bool arePairs) => Array(arePairs && Protocol == 2 ? 2 * count : count);

    /// <summary>Begins a pair among the <see cref="Elements"/>.</summary>
    public void Pair() => Raw(Protocol == 3 ? "*2\r\n"u8 : []);

    // Returns the length of the header.
    private static int FormatHeader(Span<byte> free, char type, long number)
    {
        free[0] = (byte)type;
        Utf8Formatter.TryFormat(number, free[1..], out int digits);
        "\r\n"u8.CopyTo(free[(1 + digits)..]);
        return 1 + digits + LineEndBytes;
    }

    private void CheckLength(int further)
    {
        if ((long)Length + further > MaxBytes)
        {
            throw new WorkLimitException($"its reply has more than {MaxBytes >> 20} MiB", LimitKind.Bytes);
        }
    }

    private void WriteWithLength(char type, ReadOnlySpan<byte> value)
    {
        Span<byte> free = PooledBuffers.Reserve(ref _buffer, Length, MaxHeaderBytes + value.Length + LineEndBytes);
        int headerBytes = FormatHeader(free, type, value.Length);
        int end = headerBytes + value.Length;
        CheckLength(end + LineEndBytes);
        value.CopyTo(free[headerBytes..]);
        "\r\n"u8.CopyTo(free[end..]);
        Length += end + LineEndBytes;
    }

    private void WriteHeader(char type, long number) =>
        Length += FormatHeader(PooledBuffers.Reserve(ref _buffer, Length, MaxHeaderBytes), type, number);
}
