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
/// Adds TLS to HTTP connections. At most <paramref name="maxHttp2Connections"/> connections may use HTTP/2; further
/// clients are offered only HTTP/1.1. To count them, a connection takes an HTTP/2 <i>slot</i> before its handshake. The
/// slot is released when the client chooses HTTP/1.1, or else when the connection ends.
/// </summary>
internal sealed class HttpsConnections(
    CertificateFiles certificates,
    int maxHttp2Connections,
    HttpScheduler scheduler,
    TimeProvider time,
    TlsRefusals refusals
)
{
    private int _usedHttp2Slots; // connections that use HTTP/2 or were offered it; interlocked

    /// <summary>Adds TLS to the connections of an endpoint.</summary>
    public void AddTo(ListenOptions listen, TimeSpan handshakeTimeout)
    {
        listen.Protocols = HttpProtocols.Http1AndHttp2;
        listen.Use(next => connection => ServeAndReleaseSlotAsync(connection, next));
        listen.UseHttps(
            new TlsHandshakeCallbackOptions
            {
                HandshakeTimeout = handshakeTimeout,
                OnConnection = context => ValueTask.FromResult(OptionsFor(context.Connection)),
            }
        );

        // Ends each TLS session with the alert close_notify.
        listen.UseCloseNotify();
        listen.Use(next => connection => ServeAfterHandshakeAsync(connection, next));
    }

    private async Task ServeAndReleaseSlotAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        try
        {
            await next(connection);
        }
        finally
        {
            ReleaseHttp2Slot(connection);
        }
    }

    private Task ServeAfterHandshakeAsync(ConnectionContext connection, ConnectionDelegate next)
    {
        ReadOnlyMemory<byte> protocol = connection.Features.Get<ITlsApplicationProtocolFeature>()!.ApplicationProtocol;
        if (protocol.Span.SequenceEqual("h2"u8))
        {
            connection.Features.Get<TrackedConnection>()!.Http2 = new Http2Requests(scheduler, time);
        }
        else
        {
            ReleaseHttp2Slot(connection);
        }

        return next(connection);
    }

    private SslServerAuthenticationOptions OptionsFor(ConnectionContext connection)
    {
        SslServerAuthenticationOptions options = certificates.ForServer(problem =>
            refusals.Log(connection.RemoteEndPoint, problem)
        );
        options.AllowRenegotiation = false; // RFC 9113, section 9.2.1
        options.ApplicationProtocols = TryTakeHttp2Slot(connection)
            ? [SslApplicationProtocol.Http2, SslApplicationProtocol.Http11]
            : [SslApplicationProtocol.Http11];
        return options;
    }

    private bool TryTakeHttp2Slot(ConnectionContext connection)
    {
        connection.Features.Set(new Http2Slot());
        if (Interlocked.Increment(ref _usedHttp2Slots) <= maxHttp2Connections)
        {
            return true;
        }

        ReleaseHttp2Slot(connection);
        return false;
    }

    private void ReleaseHttp2Slot(ConnectionContext connection)
    {
        if (connection.Features.Get<Http2Slot>() is not null)
        {
            connection.Features.Set<Http2Slot>(null);
            Interlocked.Decrement(ref _usedHttp2Slots);
        }
    }

    // A feature that marks a connection as counted in _usedHttp2Slots.
    private sealed class Http2Slot;
}
