using System.Net;

namespace Diststore.Client;

/// <summary>A request body that reads the caller's stream, and does not close that stream.</summary>
internal sealed class BorrowedStreamContent : HttpContent
{
    private const int BufferBytes = 64 * 1024;

    private readonly Stream _source;
    private readonly long? _start; // the offset from which each attempt reads; null if the stream cannot seek

    public BorrowedStreamContent(Stream stream, long? start)
    {
        _source = stream;
        _start = start;
    }

    protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
        SerializeToStreamAsync(stream, context, CancellationToken.None);

    protected override Task SerializeToStreamAsync(
        Stream stream,
        TransportContext? context,
        CancellationToken cancellationToken
    )
    {
        if (_start is { } start)
        {
            _source.Position = start;
        }

        return _source.CopyToAsync(stream, BufferBytes, cancellationToken);
    }

    protected override bool TryComputeLength(out long length)
    {
        length = _start is { } start ? _source.Length - start : 0;
        return _start is not null;
    }
}
