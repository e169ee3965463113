using System.Net;
using System.Net.Security;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Core.Features;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.Logging;

namespace Diststore.Http.Tls;

/// <summary>
/// Begins TLS on HTTP connections. Offers HTTP/2 while fewer than <paramref name="maxHttp2"/> connections use it, and
/// only HTTP/1.1 to further clients.
/// </summary>
internal sealed partial class HttpsConnections(
    CertificateFiles certificates, int maxHttp2, HttpScheduler scheduler, TimeProvider time, ILogger<HttpsConnections> logger)
{
    private readonly ILogger _logger = logger;

    // Otherwise clients without a certificate could fill the log.
    private readonly RefusalLimit _refusals = new(time, TimeSpan.FromMinutes(1));

    private int _http2; // connections that use HTTP/2 or were offered it; interlocked

    /// <summary>Adds TLS to the connections of an endpoint.</summary>
    public void AddTo(ListenOptions listen, TimeSpan handshakeTimeout)
    {
        listen.Protocols = HttpProtocols.Http1AndHttp2;
        listen.Use(next => async connection =>
        {
            try
            {
                await next(connection);
            }
            finally
            {
                EndHttp2(connection);
            }
        });
        listen.UseHttps(new TlsHandshakeCallbackOptions
        {
            HandshakeTimeout = handshakeTimeout,
            OnConnection = context => new(OptionsFor(context.Connection)),
        });
        listen.Use(next => connection =>
        {
            if (connection.Features.Get<ITlsApplicationProtocolFeature>()!.ApplicationProtocol.Span.SequenceEqual("h2"u8))
            {
                connection.Features.Get<TrackedConnection>()!.Http2 = new Http2Requests(scheduler, time);
            }
            else
            {
                EndHttp2(connection);
            }

            return next(connection);
        });
    }

    private SslServerAuthenticationOptions OptionsFor(ConnectionContext connection)
    {
        SslServerAuthenticationOptions options = certificates.ForServer(problem => OnRefused(connection.RemoteEndPoint, problem));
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

    private void OnRefused(EndPoint? client, string problem)
    {
        // All clients share one line.
        if (_refusals.TryAdmit(IPAddress.None, out _))
        {
            LogRefused(client, problem);
        }
    }

    [LoggerMessage(1022, LogLevel.Warning, "The HTTPS client {Client} is refused: {Problem}. Other refusals are not logged for a minute.")]
    private partial void LogRefused(EndPoint? client, string problem);

    // A feature of the connections that _http2 counts.
    private sealed class Http2Offer;
}
