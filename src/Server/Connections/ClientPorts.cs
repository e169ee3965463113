using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Connections;

/// <summary>The limits that the ports for HTTP and for Redis share.</summary>
internal static class ClientPorts
{
    /// <summary>Kestrel's buffer for a response that the client has not read, in bytes.</summary>
    public const int ResponseBufferBytes = 64 * 1024;

    /// <summary>
    /// Counts the connections of a port against <c>Limits:MaxConnections</c> and in the statistics, and runs the
    /// connections on the <see cref="ClientScheduler"/>.
    /// </summary>
    /// <param name="listen">The port.</param>
    /// <param name="refusal">The bytes that a client gets if its connection is refused at the limit.</param>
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
                accepts.OnCounted();
                return serving;
            }
        );
        listen.Use(next => connection => stats.ServeAsync(connection, next));
        listen.Use(next => connection => scheduler.ServeAsync(connection, next));
    }
}
