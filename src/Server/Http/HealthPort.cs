using System.Net;
using Diststore.Server.Connections;
using Diststore.Server.Http.Middleware;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Http;

/// <summary>
/// Serves <c>Http:HealthPort</c>, with its own limits and its own worker. At the ports for clients, a health check
/// waits behind a crowd of them, and a proxy would then cut all clients of a healthy process. Thread-safe.
/// </summary>
internal sealed class HealthPort(AcceptLimit accepts, TimeProvider time)
{
    /// <summary>The maximum number of connections. Beyond it, <see cref="NewConnections"/> evicts one.</summary>
    public const int MaxConnections = 32;

    /// <summary>The maximum age of a connection. With a higher one, an unfinished request could delay a stop.</summary>
    public static readonly TimeSpan Lifetime = ConnectionLimit.StopTimeout;

    private const int MaxBytes = 1024 * 1024;

    private readonly NewConnections _connections = new(MaxBytes, time);
    private readonly ClientScheduler _worker = new(maxWorkers: 1);

    /// <summary>Listens for health checks, without TLS.</summary>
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

    /// <summary>Answers all requests of this port. Call it first, so that none of them reaches the API.</summary>
    public static void Use(WebApplication app, Func<bool> isReady) =>
        app.MapWhen(
            static context => context.Features.Get<HealthPort>() is not null,
            branch => branch.UseMiddleware<RequestCheckMiddleware>().Run(context => AnswerAsync(context, isReady))
        );

    // Sends only a status. The port has no TLS, and is open to clients that Https:ClientCaFile would refuse.
    private static Task AnswerAsync(HttpContext context, Func<bool> isReady)
    {
        context.Response.Headers.Connection = "close"; // otherwise the Lifetime could end during a later check
        context.Response.StatusCode = context.Request.Path.Value switch
        {
            _ when !context.Request.IsRead() => StatusCodes.Status404NotFound,
            "/health/live" => StatusCodes.Status200OK,
            "/health/ready" => isReady() ? StatusCodes.Status200OK : StatusCodes.Status503ServiceUnavailable,
            _ => StatusCodes.Status404NotFound,
        };
        return Task.CompletedTask;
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
