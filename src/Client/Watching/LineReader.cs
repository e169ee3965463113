namespace Diststore.Client;

/// <summary>A line exceeds the maximum length.</summary>
internal sealed class LineTooLongException(string message) : IOException(message);

/// <summary>
/// Reads lines from a stream. The memory of a returned line is valid only until the next call of
/// <see cref="ReadAsync"/>.
/// </summary>
/// <param name="stream">The stream.</param>
/// <param name="maxBytes">The maximum length of a line.</param>
internal sealed class LineReader(Stream stream, int maxBytes)
{
    private const int InitialBytes = 16 * 1024; // the size of the buffer while all lines are short

    private byte[] _buffer = new byte[InitialBytes];
    private int _start; // the offset in the buffer of the first byte that was not returned yet
    private int _end; // the offset after the last byte that was read from the stream

    /// <summary>Returns the next line without its line feed, or null at the end of the stream.</summary>
    /// <exception cref="EndOfStreamException">A response ends within a line.</exception>
    /// <exception cref="LineTooLongException">The line exceeds the maximum length.</exception>
    public async ValueTask<ReadOnlyMemory<byte>?> ReadAsync(CancellationToken cancellationToken)
    {
        int searchFrom = _start;
        while (true)
        {
            int lineFeed = Array.IndexOf(_buffer, (byte)'\n', searchFrom, _end - searchFrom);
            if (lineFeed >= 0)
            {
                ReadOnlyMemory<byte> line = _buffer.AsMemory(_start, lineFeed - _start);
                _start = lineFeed + 1;
                return line;
            }

            if (_end - _start > maxBytes)
            {
                throw new LineTooLongException(
                    $"The line exceeds {nameof(DiststoreClientOptions.MaxChangeBytes)} ({maxBytes} bytes)."
                );
            }

            EnsureSpace();
            searchFrom = _end;
            int read = await stream.ReadAsync(_buffer.AsMemory(_end), cancellationToken).ConfigureAwait(false);
            if (read == 0)
            {
                return _start == _end ? null : throw new EndOfStreamException("The response ends within a line.");
            }

            _end += read;
        }
    }

    /// <summary>
    /// Makes room for the next read: moves the incomplete line to the front, and grows a full buffer.
    /// </summary>
    private void EnsureSpace()
    {
        int buffered = _end - _start;
        if (_start > 0)
        {
            // A long line may have enlarged the buffer. The buffer returns to its initial size once the bytes that are
            // not returned yet fit into that size.
            bool canShrink = buffered < InitialBytes && _buffer.Length > InitialBytes;
            byte[] target = canShrink ? new byte[InitialBytes] : _buffer;
            _buffer.AsSpan(_start, buffered).CopyTo(target);
            _buffer = target;
            _start = 0;
            _end = buffered;
        }

        if (_end == _buffer.Length)
        {
            // The buffer can grow slightly beyond maxBytes. It must hold a line of maxBytes with its line feed, and
            // ReadAsync notices a line that is too long only if more than maxBytes are buffered.
            Array.Resize(ref _buffer, (int)Math.Min(2L * _buffer.Length, maxBytes + 2L));
        }
    }
}
