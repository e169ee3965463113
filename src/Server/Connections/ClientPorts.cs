using Diststore.Server.Connections.Tls;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.AspNetCore.Server.Kestrel.Https;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Connections;

/// <summary>The limits that the ports for HTTP and for Redis share.</summary>
public static class ClientPorts
{
    /// <summary>Kestrel's buffer for a response that the client has not read, in bytes.</summary>
    public const int ResponseBufferBytes = 64 * 1024;

    /// <summary>
    /// The bytes that Kestrel receives before a parser has looked at them. No budget counts them, so they must be few.
    /// </summary>
    internal const int ReadAheadBytes = 8 * 1024;

    /// <summary>The TLS handshakes per second and processor core, at all ports together.</summary>
    internal const int HandshakesPerCore = 200;

    /// <summary>
    /// Counts the connections of a port against <c>Limits:MaxConnections</c> and in the statistics, and runs the
    /// connections on the <see cref="ClientScheduler"/>. A client that is refused at the limit gets the bytes of
    /// <paramref name="refusal"/>.
    /// </summary>
    public static void UseLimits(this ListenOptions listen, byte[]? refusal = null)
    {
        IServiceProvider services = listen.ApplicationServices;
        ConnectionLimit limit = services.GetRequiredService<ConnectionLimit>();
        ClientScheduler scheduler = services.GetRequiredService<ClientScheduler>();
        RequestStats stats = services.GetRequiredService<RequestStats>();
        AcceptLimit accepts = services.GetRequiredService<AcceptLimit>();
        listen.Use(next =>
            connection =>
            {
                Task serving = limit.ServeAsync(connection, next, refusal); // counts before its first wait
                limit.AfterDisconnects(accepts.OnCounted);
                return serving;
            }
        );
        listen.Use(next => connection => stats.ServeAsync(connection, next));
        listen.Use(next => connection => scheduler.ServeAsync(connection, next));
        listen.Use(static next =>
            connection =>
            {
                NewConnection asNew = connection.Features.GetRequiredFeature<TrackedConnection>().AsNew;
                return NewConnectionPipe.ServeAsync(connection, asNew, next);
            }
        );
    }

    /// <summary>
    /// Requires TLS. Call it after <see cref="UseLimits"/>, so that the limits cover the handshake. The timeout of a
    /// handshake begins after its wait in the <see cref="HandshakeQueue"/>.
    /// </summary>
    public static void UseTls(this ListenOptions listen, CertificateFiles certificates)
    {
        IServiceProvider services = listen.ApplicationServices;
        HandshakeQueue queue = services.GetRequiredService<HandshakeQueue>();
        ClientScheduler scheduler = services.GetRequiredService<ClientScheduler>();
        TimeSpan timeout = services.GetRequiredService<ServerOptions>().TlsHandshakeTimeout;
        TlsRefusals refusals = services.GetRequiredService<TlsRefusals>();
        listen.Use(next =>
            async connection =>
            {
                if (await TryAdmitAsync((NewConnectionPipe)connection.Transport))
                {
                    await scheduler.Yield(); // the wait may have ended on any thread
                    await next(connection);
                }
            }
        );
        listen.UseHttps(
            new TlsHandshakeCallbackOptions
            {
                HandshakeTimeout = timeout,
                OnConnection = context =>
                    ValueTask.FromResult(
                        certificates.ForServer(problem => refusals.Log(context.Connection.RemoteEndPoint, problem))
                    ),
            }
        );
        listen.Use(static next =>
            connection =>
            {
                NewConnection asNew = connection.Features.GetRequiredFeature<TrackedConnection>().AsNew;
                asNew.Owner.FinishHandshake(asNew);
                return next(connection);
            }
        );
        listen.UseCloseNotify();

        async Task<bool> TryAdmitAsync(NewConnectionPipe pipe)
        {
            using var helloTimeout = new CancellationTokenSource(timeout);
            try
            {
                return await pipe.TryReadHelloAsync(helloTimeout.Token) && await queue.TryWaitAsync(pipe);
            }
            catch (Exception exception) when (exception is IOException or OperationCanceledException)
            {
                return false; // the client has gone or is too slow, or the connection was evicted
            }
        }
    }
}
