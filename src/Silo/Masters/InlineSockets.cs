using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.Options;
using Orleans.Networking.Shared;

namespace Diststore.Silo.Masters;

/// <summary>
/// Kestrel's sockets for the connections between nodes. The thread that receives bytes also handles them, as on the
/// HTTP port. Orleans' own sockets pass each message to another thread.
/// </summary>
internal sealed class InlineSockets(ILoggerFactory loggers) : IConnectionFactory, IDisposable
{
    // These sockets use Orleans' defaults for TCP keep-alive. With the operating system's default of two hours,
    // firewalls would forget an idle connection.
    private static readonly SocketConnectionOptions OrleansDefaults = new();

    // The number of unsent bytes above which a write to a connection has to wait. When Orleans closes a TLS connection,
    // it blocks a thread until the remaining bytes are written. With Kestrel's default limit of 64 KiB, that thread
    // would hang if the other end does not read. Orleans' own sockets have no limit.
    private const long MaxUnsentBytes = 256 << 20;

    private readonly SocketConnectionContextFactory _connectionFactory = new(
        new SocketConnectionFactoryOptions { UnsafePreferInlineScheduling = true, MaxWriteBufferSize = MaxUnsentBytes },
        loggers.CreateLogger<InlineSockets>()
    );

    /// <summary>Makes Orleans use these sockets. Call it after Orleans has added its services.</summary>
    public static void AddTo(IServiceCollection services)
    {
        services.AddSingleton<InlineSockets>();
        for (int i = 0; i < services.Count; i++)
        {
            ServiceDescriptor service = services[i];
            if (!service.IsKeyedService)
            {
                continue;
            }

            // Orleans registers its socket factories as keyed services. Each replacement needs the same service key.
            object? serviceKey = service.ServiceKey;
            if (service.ServiceType == typeof(IConnectionListenerFactory))
            {
                services[i] = ServiceDescriptor.KeyedSingleton<IConnectionListenerFactory>(
                    serviceKey,
                    CreateListenerFactory
                );
            }
            else if (service.ServiceType == typeof(IConnectionFactory))
            {
                services[i] = ServiceDescriptor.KeyedSingleton<IConnectionFactory>(serviceKey, GetConnectionFactory);
            }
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
            EnableKeepAlive(socket);
            await socket.ConnectAsync(endpoint, cancellationToken);
            return _connectionFactory.Create(socket);
        }
        catch (Exception)
        {
            socket.Dispose();
            throw;
        }
    }

    /// <inheritdoc/>
    public void Dispose() => _connectionFactory.Dispose();

    private static InlineSockets GetConnectionFactory(IServiceProvider services, object? serviceKey) =>
        services.GetRequiredService<InlineSockets>();

    private static SocketTransportFactory CreateListenerFactory(IServiceProvider services, object? serviceKey)
    {
        var options = new SocketTransportOptions
        {
            UnsafePreferInlineScheduling = true,
            MaxWriteBufferSize = MaxUnsentBytes,
        };
        Func<EndPoint, Socket> createDefaultSocket = options.CreateBoundListenSocket;
        options.CreateBoundListenSocket = endpoint =>
        {
            Socket socket = createDefaultSocket(endpoint);
            EnableKeepAlive(socket); // accepted sockets inherit it
            return socket;
        };
        return new SocketTransportFactory(Options.Create(options), services.GetRequiredService<ILoggerFactory>());
    }

    private static void EnableKeepAlive(Socket socket)
    {
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        SetTcpOption(SocketOptionName.TcpKeepAliveTime, OrleansDefaults.KeepAliveTimeSeconds);
        SetTcpOption(SocketOptionName.TcpKeepAliveInterval, OrleansDefaults.KeepAliveIntervalSeconds);
        SetTcpOption(SocketOptionName.TcpKeepAliveRetryCount, OrleansDefaults.KeepAliveRetryCount);

        void SetTcpOption(SocketOptionName name, int value) =>
            socket.SetSocketOption(SocketOptionLevel.Tcp, name, value);
    }
}
