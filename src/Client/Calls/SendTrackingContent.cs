using System.Net;
using System.Net.Http.Headers;

namespace Diststore.Client;

/// <summary>
/// Wraps a request's body, and records whether the client has begun to send the body. Until sending begins, the server
/// cannot have applied the request.
/// </summary>
internal sealed class SendTrackingContent : HttpContent
{
    private readonly HttpContent _body;
    private volatile bool _hasBegun;

    public SendTrackingContent(HttpContent body)
    {
        _body = body;

        // Any other way to read a header would parse and rewrite it.
        foreach ((string name, HeaderStringValues values) in body.Headers.NonValidated)
        {
            Headers.TryAddWithoutValidation(name, values);
        }
    }

    public bool HasBegun => _hasBegun;

    protected override Task SerializeToStreamAsync(Stream stream, TransportContext? context) =>
        SerializeToStreamAsync(stream, context, default);

    protected override Task SerializeToStreamAsync(
        Stream stream,
        TransportContext? context,
        CancellationToken cancellationToken
    )
    {
        _hasBegun = true;
        return _body.CopyToAsync(stream, context, cancellationToken);
    }

    protected override bool TryComputeLength(out long length)
    {
        length = _body.Headers.ContentLength ?? 0;
        return _body.Headers.ContentLength is not null;
    }

    protected override void Dispose(bool disposing)
    {
        if (disposing)
        {
            _body.Dispose();
        }

        base.Dispose(disposing);
    }
}
