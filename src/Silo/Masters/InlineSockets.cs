using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans.Networking.Shared;

namespace Diststore.Silo.Masters;

/// <summary>
/// Kestrel's sockets for the connections between nodes. The thread that receives bytes also handles them, as on the
/// HTTP port. Orleans' own sockets change the thread for each message.
/// </summary>
internal sealed class InlineSockets(ILoggerFactory loggers) : IConnectionFactory, IDisposable
{
    // The same times as Orleans' own sockets. The system's default of two hours is longer than firewalls remember an
    // idle connection.
    private static readonly SocketConnectionOptions Times = new();

    // Orleans' own sockets have no limit. With Kestrel's 64 KiB, Orleans could not close a connection with TLS while
    // the other end does not read: it first writes, on a blocked thread, what is left.
    private const long MaxUnsentBytes = 256 << 20;

    private readonly SocketConnectionContextFactory _connections = new(
        new SocketConnectionFactoryOptions { UnsafePreferInlineScheduling = true, MaxWriteBufferSize = MaxUnsentBytes },
        loggers.CreateLogger<InlineSockets>()
    );

    /// <summary>Makes Orleans use these sockets.</summary>
    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<InlineSockets>();
        for (int i = 0; i < services.Count; i++)
        {
            if (services[i] is not { IsKeyedService: true, ServiceKey: var key } service)
            {
                continue;
            }

            services[i] =
                service.ServiceType == typeof(IConnectionListenerFactory)
                    ? ServiceDescriptor.KeyedSingleton<IConnectionListenerFactory>(key, static (provider, _) =>
                        CreateListeners(provider)
                    )
                : service.ServiceType == typeof(IConnectionFactory)
                    ? ServiceDescriptor.KeyedSingleton<IConnectionFactory>(key, static (provider, _) =>
                        provider.GetRequiredService<InlineSockets>()
                    )
                : service;
        }
    }

    /// <inheritdoc/>
    public async ValueTask<ConnectionContext> ConnectAsync(
        EndPoint endpoint,
        CancellationToken cancellationToken = default
    )
    {
        var socket = new Socket(endpoint.AddressFamily, SocketType.Stream, ProtocolType.Tcp) { NoDelay = true };
        try
        {
            KeepAlive(socket);
            await socket.ConnectAsync(endpoint, cancellationToken);
            return _connections.Create(socket);
        }
        catch (Exception)
        {
            socket.Dispose();
            throw;
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _connections.Dispose();

    private static SocketTransportFactory CreateListeners(IServiceProvider services)
    {
        var options = new SocketTransportOptions
        {
            UnsafePreferInlineScheduling = true,
            MaxWriteBufferSize = MaxUnsentBytes,
        };
        Func<EndPoint, Socket> listen = options.CreateBoundListenSocket;
        options.CreateBoundListenSocket = endpoint =>
        {
            Socket socket = listen(endpoint);
            KeepAlive(socket); // accepted sockets inherit it
            return socket;
        };
        return new SocketTransportFactory(Options.Create(options), services.GetRequiredService<ILoggerFactory>());
    }

    private static void KeepAlive(Socket socket)
    {
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, Times.KeepAliveTimeSeconds);
        socket.SetSocketOption(
            SocketOptionLevel.Tcp,
            SocketOptionName.TcpKeepAliveInterval,
            Times.KeepAliveIntervalSeconds
        );
        socket.SetSocketOption(
            SocketOptionLevel.Tcp,
            SocketOptionName.TcpKeepAliveRetryCount,
            Times.KeepAliveRetryCount
        );
    }
}
