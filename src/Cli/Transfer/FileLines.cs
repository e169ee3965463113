using Diststore.Cli.Invocation;

namespace Diststore.Cli.Transfer;

/// <summary>Reads the lines of a stream.</summary>
internal sealed class FileLines(Stream stream)
{
    private const int InitialBufferBytes = 256 * 1024;

    // Some Windows editors add it to UTF-8 files.
    private static ReadOnlySpan<byte> ByteOrderMark => [0xEF, 0xBB, 0xBF];

    private byte[] _buffer = new byte[InitialBufferBytes];
    private int _start;
    private int _end;

    /// <summary>The number of lines so far.</summary>
    public long Count { get; private set; }

    /// <summary>Returns the next line, or null at the end. It is valid until the next call.</summary>
    /// <exception cref="UsageException">The line is too long.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        for (int seen = _start; ; )
        {
            int length = _buffer.AsSpan(seen, _end - seen).IndexOf((byte)'\n');
            if (length >= 0)
            {
                return Take(seen + length - _start, endBytes: 1);
            }

            if (_end - _start > FileEntry.MaxLineBytes)
            {
                throw new UsageException($"line {Count + 1} is longer than {FileEntry.MaxLineBytes} bytes");
            }

            EnsureSpace();
            seen = _end;
            int read = await stream.ReadAsync(_buffer.AsMemory(_end), cancellationToken);
            if (read == 0)
            {
                // Without the cast, null would become an empty line.
                return _start == _end ? (ReadOnlyMemory<byte>?)null : Take(_end - _start, endBytes: 0);
            }

            _end += read;
        }
    }

    private ReadOnlyMemory<byte> Take(int length, int endBytes)
    {
        ReadOnlyMemory<byte> line = _buffer.AsMemory(_start, length);
        if (Count == 0 && line.Span.StartsWith(ByteOrderMark))
        {
            line = line[ByteOrderMark.Length..];
        }

        _start += length + endBytes;
        Count++;
        return line;
    }

    private void EnsureSpace()
    {
        if (_start == 0 && _end < _buffer.Length)
        {
            return;
        }

        int buffered = _end - _start;
        // Releases the large buffer of a long line.
        byte[] to =
            buffered == _buffer.Length ? new byte[2 * _buffer.Length]
            : buffered < InitialBufferBytes && _buffer.Length > InitialBufferBytes ? new byte[InitialBufferBytes]
            : _buffer;
        _buffer.AsSpan(_start, buffered).CopyTo(to);
        (_buffer, _start, _end) = (to, 0, buffered);
    }
}
