using System.Net.Security;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.AspNetCore.Server.Kestrel.Https;

namespace Diststore.Server.Http;

/// <summary>
/// Begins TLS on HTTP connections. Offers HTTP/2 while fewer than <paramref name="maxHttp2"/> connections use it, and
/// only HTTP/1.1 to further clients.
/// </summary>
internal sealed class HttpsConnections(
    CertificateFiles certificates,
    int maxHttp2,
    HttpScheduler scheduler,
    TimeProvider time,
    TlsRefusals refusals
)
{
    private int _http2; // connections that use HTTP/2 or were offered it; interlocked

    /// <summary>Adds TLS to the connections of an endpoint.</summary>
    public void AddTo(ListenOptions listen, TimeSpan handshakeTimeout)
    {
        listen.Protocols = HttpProtocols.Http1AndHttp2;
        listen.Use(next =>
            async connection =>
            {
                try
                {
                    await next(connection);
                }
                finally
                {
                    EndHttp2(connection);
                }
            }
        );
        listen.UseHttps(
            new TlsHandshakeCallbackOptions
            {
                HandshakeTimeout = handshakeTimeout,
                OnConnection = context => new(OptionsFor(context.Connection)),
            }
        );
        listen.UseCloseNotify();
        listen.Use(next =>
            connection =>
            {
                if (
                    connection
                        .Features.Get<ITlsApplicationProtocolFeature>()!
                        .ApplicationProtocol.Span.SequenceEqual("h2"u8)
                )
                {
                    connection.Features.Get<TrackedConnection>()!.Http2 = new Http2Requests(scheduler, time);
                }
                else
                {
                    EndHttp2(connection);
                }

                return next(connection);
            }
        );
    }

    private SslServerAuthenticationOptions OptionsFor(ConnectionContext connection)
    {
        SslServerAuthenticationOptions options = certificates.ForServer(problem =>
            refusals.Log(connection.RemoteEndPoint, problem)
        );
        options.AllowRenegotiation = false; // RFC 9113, section 9.2.1
        options.ApplicationProtocols = TryBeginHttp2(connection)
            ? [SslApplicationProtocol.Http2, SslApplicationProtocol.Http11]
            : [SslApplicationProtocol.Http11];
        return options;
    }

    private bool TryBeginHttp2(ConnectionContext connection)
    {
        connection.Features.Set(new Http2Offer());
        if (Interlocked.Increment(ref _http2) <= maxHttp2)
        {
            return true;
        }

        EndHttp2(connection);
        return false;
    }

    private void EndHttp2(ConnectionContext connection)
    {
        if (connection.Features.Get<Http2Offer>() is not null)
        {
            connection.Features.Set<Http2Offer>(null);
            Interlocked.Decrement(ref _http2);
        }
    }

    // A feature of the connections that _http2 counts.
    private sealed class Http2Offer;
}
