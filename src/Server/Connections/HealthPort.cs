using System.Net;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Connections;

/// <summary>
/// Gives the connections of <c>Http:HealthPort</c> their own limits and worker. At the ports for clients, a health
/// check waits behind a crowd of them, and a proxy would then cut all clients of a healthy process. Thread-safe.
/// </summary>
public sealed class HealthPort(AcceptLimit accepts, TimeProvider time)
{
    /// <summary>The maximum number of connections. Beyond it, <see cref="NewConnections"/> evicts one.</summary>
    internal const int MaxConnections = 32;

    /// <summary>The maximum age of a connection. With a higher one, an unfinished request could delay a stop.</summary>
    internal static readonly TimeSpan Lifetime = ConnectionLimit.StopTimeout;

    private const int MaxBytes = 1024 * 1024;

    private readonly NewConnections _connections = new(MaxBytes, time);
    private readonly ClientScheduler _worker = new(maxWorkers: 1);

    /// <summary>Listens without TLS. Each connection has this object as a feature.</summary>
    public static void Listen(WebApplicationBuilder builder, IReadOnlyList<IPAddress> addresses, int port)
    {
        builder.Services.AddSingleton<HealthPort>();
        builder.WebHost.ConfigureKestrel(kestrel =>
        {
            foreach (IPAddress address in addresses)
            {
                kestrel.Listen(address, port, Configure);
            }
        });

        static void Configure(ListenOptions listen)
        {
            HealthPort health = listen.ApplicationServices.GetRequiredService<HealthPort>();
            listen.Protocols = HttpProtocols.Http1;
            listen.Use(next => connection => health.ServeAsync(connection, next));
        }
    }

    private async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve)
    {
        NewConnection counted = _connections.Add(connection.RemoteEndPoint, MaxConnections, connection.Abort);
        accepts.OnCounted();
        connection.Features.Set(this);
        using var lifetime = new CancellationTokenSource(Lifetime, time);
        await using CancellationTokenRegistration onEnd = lifetime.Token.Register(connection.Abort);
        try
        {
            await _worker.ServeAsync(connection, queued => NewConnectionPipe.ServeAsync(queued, counted, serve));
        }
        finally
        {
            _connections.Remove(counted);
        }
    }
}
