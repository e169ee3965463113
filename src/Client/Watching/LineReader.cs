namespace Diststore.Client;

/// <summary>A line exceeds the maximum length.</summary>
internal sealed class LineTooLongException(string message) : IOException(message);

/// <summary>Reads lines from a stream. Each is valid until the next read.</summary>
internal sealed class LineReader(Stream stream, int maxBytes)
{
    private const int InitialBufferBytes = 16 * 1024;

    private byte[] _buffer = new byte[InitialBufferBytes];
    private int _start;
    private int _end;

    /// <summary>Returns the next line without its line feed, or null at the end of the stream.</summary>
    /// <exception cref="EndOfStreamException">The stream ends within a line.</exception>
    /// <exception cref="LineTooLongException">The line exceeds the maximum length.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        for (int seen = _start; ; )
        {
            int length = _buffer.AsSpan(seen, _end - seen).IndexOf((byte)'\n');
            if (length >= 0)
            {
                ReadOnlyMemory<byte> line = _buffer.AsMemory(_start, seen + length - _start);
                _start = seen + length + 1;
                return line;
            }

            if (_end - _start > maxBytes)
            {
                throw new LineTooLongException(
                    $"The line exceeds {nameof(DiststoreClientOptions.MaxChangeBytes)} ({maxBytes} bytes)."
                );
            }

            EnsureSpace();
            seen = _end;
            int read = await stream.ReadAsync(_buffer.AsMemory(_end), cancellationToken).ConfigureAwait(false);
            if (read == 0)
            {
                return _start == _end ? null : throw new EndOfStreamException("The response ends within a line.");
            }

            _end += read;
        }
    }

    private void EnsureSpace()
    {
        int buffered = _end - _start;
        if (_start > 0)
        {
            // Releases the large buffer of a long line.
            byte[] to =
                buffered < InitialBufferBytes && _buffer.Length > InitialBufferBytes
                    ? new byte[InitialBufferBytes]
                    : _buffer;
            _buffer.AsSpan(_start, buffered).CopyTo(to);
            (_buffer, _start, _end) = (to, 0, buffered);
        }

        if (_end == _buffer.Length)
        {
            Array.Resize(ref _buffer, (int)Math.Min(2L * _buffer.Length, maxBytes + 2L));
        }
    }
}
