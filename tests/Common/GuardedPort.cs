using System.Net.Sockets;
using Diststore.Server.Connections.Cluster;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Tests.Common;

/// <summary>The port of a voter that does nothing but the handshake.</summary>
internal static class GuardedPort
{
    /// <summary>Serves one connection after the other. Ends with an exception when it is stopped.</summary>
    public static async Task ServeAsync(TcpListener listener, string key, ushort protocol, CancellationToken stop)
    {
        await using ServiceProvider services = new ServiceCollection().AddLogging().BuildServiceProvider();
        var builder = new ConnectionBuilder(services);
        var release = new Release(protocol, "a");
        var guard = new ConnectionGuard(
            "diststore",
            release,
            TimeProvider.System,
            NullLogger<ConnectionGuard>.Instance
        );
        guard.Accept(builder, ClusterPort.Voter, [key]);
        builder.Run(static _ => Task.CompletedTask);
        using var sockets = new SocketConnectionContextFactory(
            new SocketConnectionFactoryOptions(),
            NullLogger.Instance
        );
        while (true)
        {
            await using ConnectionContext connection = sockets.Create(await listener.AcceptSocketAsync(stop));
            await builder.Build()(connection);
        }
    }
}
