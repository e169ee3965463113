using Diststore.Cli.Invocation;

namespace Diststore.Cli.Transfer;

/// <summary>Reads the lines of a stream.</summary>
internal sealed class FileLines(Stream stream)
{
    private const int InitialBufferBytes = 256 * 1024;

    // Some Windows editors put these bytes at the start of a UTF-8 file.
    private static ReadOnlySpan<byte> ByteOrderMark => [0xEF, 0xBB, 0xBF];

    private byte[] _buffer = new byte[InitialBufferBytes];
    private int _start; // the index in _buffer of the first byte that was not returned yet
    private int _end; // the index in _buffer behind the last byte that was read from the stream

    /// <summary>The number of the line that was returned last. The first line has number 1.</summary>
    public long LineNumber { get; private set; }

    /// <summary>
    /// Returns the next line without its line feed, or null at the end. The next call overwrites the returned memory.
    /// </summary>
    /// <exception cref="UsageException">The line is too long.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        int searchFrom = _start;
        while (true)
        {
            int lineFeed = Array.IndexOf(_buffer, (byte)'\n', searchFrom, _end - searchFrom);
            if (lineFeed >= 0)
            {
                return Take(lineFeed - _start, terminatorBytes: 1);
            }

            if (_end - _start > FileEntry.MaxLineBytes)
            {
                throw new UsageException($"line {LineNumber + 1} is longer than {FileEntry.MaxLineBytes} bytes");
            }

            EnsureSpace();
            searchFrom = _end;
            int read = await stream.ReadAsync(_buffer.AsMemory(_end), cancellationToken);
            if (read == 0)
            {
                if (_start == _end)
                {
                    return null;
                }

                return Take(_end - _start, terminatorBytes: 0);
            }

            _end += read;
        }
    }

    private ReadOnlyMemory<byte> Take(int length, int terminatorBytes)
    {
        ReadOnlyMemory<byte> line = _buffer.AsMemory(_start, length);
        if (LineNumber == 0 && line.Span.StartsWith(ByteOrderMark))
        {
            line = line[ByteOrderMark.Length..];
        }

        _start += length + terminatorBytes;
        LineNumber++;
        return line;
    }

    // Makes room behind _end: moves the bytes that were not returned yet to the start, and grows or shrinks the buffer.
    private void EnsureSpace()
    {
        if (_start == 0 && _end < _buffer.Length)
        {
            return;
        }

        int buffered = _end - _start;
        byte[] target = _buffer;
        if (buffered == _buffer.Length)
        {
            target = new byte[2 * _buffer.Length];
        }
        else if (buffered < InitialBufferBytes && _buffer.Length > InitialBufferBytes)
        {
            // Releases the large buffer of a long line.
            target = new byte[InitialBufferBytes];
        }

        _buffer.AsSpan(_start, buffered).CopyTo(target);
        _buffer = target;
        _start = 0;
        _end = buffered;
    }
}
