using Diststore.Core.Model.Monitoring;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Limits;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Diststore.Server.Hosting;

/// <summary>Adds the services that the HTTP API and the Redis ports share to a host.</summary>
public static class DiststoreServer
{
    // The number of connections that the operating system queues until they are accepted. If the queue is full, a
    // client tries again only after a second or more. Linux lowers the number to net.core.somaxconn, which is 4,096 by
    // default.
    private const int AcceptQueueLength = 4096;

    /// <summary>
    /// Adds the settings, the access tokens, the limits of connections, the statistics, TLS and the telemetry. The host
    /// reloads <paramref name="certificates"/> when their files change.
    /// </summary>
    public static void AddDiststoreServer(
        this IServiceCollection services,
        ServerOptions options,
        CertificateFiles? certificates = null
    )
    {
        services.TryAddSingleton(TimeProvider.System);
        services.AddSingleton(options).AddSingleton(options.Limits).AddSingleton(options.Redis);
        services.AddSingleton(options.Configuration).AddSingleton(options.Configuration.Tokens);
        services.AddSingleton(provider => ActivatorUtilities.CreateInstance<AuditLog>(provider, options.AuditsWrites));

        // In an orderly stop, running requests finish for as long as the host waits for them.
        services.AddSingleton(provider =>
            options.WaitTimes with
            {
                MaxStopTime = provider.GetRequiredService<IOptions<HostOptions>>().Value.ShutdownTimeout,
            }
        );
        AddConnections(services, options);
        services.AddSingleton<RequestStats>();
        services.AddSingleton<IRequestStats>(static provider => provider.GetRequiredService<RequestStats>());
        services.AddTelemetry(options.Name);
        if (certificates is not null)
        {
            AddTls(services, certificates, options.Name);
        }
    }

    private static void AddConnections(IServiceCollection services, ServerOptions options)
    {
        services.Configure<SocketTransportOptions>(static sockets =>
        {
            sockets.MaxReadBufferSize = ClientPorts.ReadAheadBytes;
            sockets.MaxWriteBufferSize = ClientPorts.ResponseBufferBytes;
            sockets.Backlog = AcceptQueueLength;
            sockets.CreateBoundListenSocket = TcpOptions.CreateClientListener;

            // Saves a switch of threads for each request and response. It is unsafe only for code that blocks, and the
            // code of the APIs never blocks.
            sockets.UnsafePreferInlineScheduling = true;
        });
        services.AddSingleton<SocketTransportFactory>();
        services.AddSingleton<AcceptLimit>();
        services.AddSingleton<IConnectionListenerFactory>(static provider =>
            provider.GetRequiredService<AcceptLimit>()
        );
        services.AddSingleton(static _ => new ClientScheduler());
        services.AddSingleton(provider => new MemoryBudget(options.Limits.MaxClientMemory.Bytes, Time(provider)));
        services.AddSingleton(provider =>
        {
            var limit = new ConnectionLimit(
                options.MaxConnections,
                provider.GetRequiredService<MemoryBudget>(),
                Time(provider),
                provider.GetRequiredService<ILogger<ConnectionLimit>>(),
                onReached: () => options.Descriptors?.OnReached()
            );
            provider.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping.Register(limit.OnStopping);
            return limit;
        });
    }

    private static void AddTls(IServiceCollection services, CertificateFiles certificates, string name)
    {
        int handshakesPerSecond = ClientPorts.HandshakesPerCore * Environment.ProcessorCount;
        services.AddSingleton(provider => new HandshakeQueue(handshakesPerSecond, Time(provider)));
        services.AddSingleton<TlsRefusals>();
        services.AddHostedService(provider =>
            ActivatorUtilities.CreateInstance<CertificateWatcher>(provider, certificates, name)
        );
    }

    private static TimeProvider Time(IServiceProvider services) => services.GetRequiredService<TimeProvider>();
}
