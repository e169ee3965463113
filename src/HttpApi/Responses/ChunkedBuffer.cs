using System.Buffers;
using System.IO.Pipelines;

namespace Diststore.HttpApi.Responses;

/// <summary>
/// The text of one page of a streamed response. It grows in chunks that stay out of the large object heap. Once it is
/// written, many responses can send it at once.
/// </summary>
internal sealed class ChunkedBuffer : IBufferWriter<byte>
{
    /// <summary>The size of the first chunk. A size hint up to this size leaves little of a chunk unused.</summary>
    public const int MinChunkBytes = 1024;

    private readonly List<Memory<byte>> _written = []; // the used part of each chunk
    private byte[] _lastChunk = [];

    public long Length { get; private set; }

    public void Advance(int count)
    {
        _written[^1] = _lastChunk.AsMemory(0, _written[^1].Length + count);
        Length += count;
    }

    public Span<byte> GetSpan(int sizeHint = 0) => GetMemory(sizeHint).Span;

    public Memory<byte> GetMemory(int sizeHint = 0)
    {
        if (_written.Count == 0 || _lastChunk.Length - _written[^1].Length < Math.Max(sizeHint, 1))
        {
            long doubling = Math.Clamp(Length, MinChunkBytes, ResponseWriter.PieceBytes);
            _lastChunk = new byte[Math.Max(sizeHint, doubling)];
            _written.Add(Memory<byte>.Empty);
        }

        return _lastChunk.AsMemory(_written[^1].Length);
    }

    /// <summary>Sends the text, and waits while the client is behind.</summary>
    /// <exception cref="OperationCanceledException">The connection is closed.</exception>
    public async Task SendAsync(PipeWriter writer)
    {
        for (int i = 0; i < _written.Count; i++)
        {
            writer.Write(_written[i].Span);

            // The short chunks at the beginning share one flush.
            if (i == _written.Count - 1 || _written[i].Length >= ResponseWriter.PieceBytes / 4)
            {
                FlushResult flushed = await writer.FlushAsync();
                if (flushed.IsCompleted)
                {
                    throw new OperationCanceledException("the client has disconnected");
                }
            }
        }
    }
}
