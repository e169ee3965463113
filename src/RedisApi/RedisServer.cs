using System.IO.Pipelines;
using System.Net;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Hosting;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Diststore.Server.Settings.Sections;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.RedisApi;

/// <summary>
/// A port for the Redis protocol. Its reads return the newest value, unless it <paramref name="UsesLocalCache"/>. With
/// <paramref name="Certificates"/>, a connection that begins with a TLS handshake gets TLS. Clients of Sentinel get the
/// address <paramref name="Announced"/>, which is the same for all ports.
/// </summary>
internal sealed record RedisPort(
    IPEndPoint Endpoint,
    bool UsesLocalCache,
    CertificateFiles? Certificates = null,
    bool RequiresTls = false,
    Uri? Announced = null
);

/// <summary>Adds the Redis protocol to a host. Both nodes and gateways use this class.</summary>
public static class RedisServer
{
    /// <summary>
    /// Listens on the Redis ports that are set. Call <see cref="DiststoreServer.AddDiststoreServer"/> first. The host
    /// must have the services <see cref="IDiststore"/> and <see cref="IMessageBus"/>, and a node also
    /// <see cref="IRedisLocator"/>.
    /// </summary>
    public static void AddRedisApi(this WebApplicationBuilder builder, CommonSettings settings)
    {
        foreach ((_, int port) in settings.RedisPorts)
        {
            foreach (IPAddress address in settings.WithLoopback(settings.RedisAddress))
            {
                var redisPort = new RedisPort(
                    new IPEndPoint(address, port),
                    UsesLocalCache: port == settings.Redis.LocalCachePort,
                    settings.Certificate,
                    RequiresTls: !settings.AllowsPlainClients(address),
                    settings.RedisUrl
                );
                builder.ListenForRedis(redisPort);
            }
        }
    }

    /// <summary>Listens on one port. All ports of a host share their services.</summary>
    internal static void ListenForRedis(this WebApplicationBuilder builder, RedisPort port)
    {
        builder.Services.TryAddSingleton(CreateServices);

        // The HTTP API waits with the Redis ports, so that a process probes an outage once.
        builder.Services.AddSingleton<ClusterCalls>(static all => all.GetRequiredService<RedisServices>().Cluster);
        builder.Services.AddSingleton(static all => all.GetRequiredService<RedisServices>().Writes);
        builder.Services.TryAddSingleton<CommandReporter>();
        builder.Services.TryAddSingleton<RedisInstruments>();
        builder.Services.TryAddSingleton<StallMonitor>();
        builder.Services.TryAddSingleton<ConnectionServices>();
        builder.Services.AddHostedService<PopDrain>();
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(port.Endpoint, listen => Configure(listen, port)));
    }

    private static RedisServices CreateServices(IServiceProvider services)
    {
        var server = services.GetRequiredService<ServerOptions>();
        var redis = services.GetRequiredService<RedisOptions>();
        var scheduler = services.GetRequiredService<ClientScheduler>();
        return new RedisServices(
            services.GetRequiredService<IDiststore>(),
            services.GetRequiredService<IMessageBus>(),
            services.GetService<IRedisLocator>(),
            services.GetRequiredService<WaitTimes>(),
            services.GetRequiredService<TimeProvider>(),
            Random.Shared,
            services.GetRequiredService<ILogger<RedisServices>>(),
            server.MaxValueBytes,
            services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping
        )
        {
            Name = server.Name,
            Configuration = server.Configuration,
            RequeuesPops = redis.RequeuePops,
            YieldAsync = async () => await scheduler.Yield(),
            MaxConnections = server.MaxConnections,
        };
    }

    private static void Configure(ListenOptions listen, RedisPort port)
    {
        IServiceProvider services = listen.ApplicationServices;
        listen.Protocols = HttpProtocols.Http1; // otherwise Kestrel warns that HTTP/2 needs TLS
        listen.UseLimits(refusal: RespWriter.ErrorOf(Failure.MaxClients));
        if (port.Certificates is { } certificates)
        {
            UseTlsOnDemand(listen, port, certificates);
        }

        listen.Run(connection => ServeAsync(connection, services, port));

        // The metrics must exist before the first client does. Otherwise a rate would miss the first errors.
        services
            .GetRequiredService<IHostApplicationLifetime>()
            .ApplicationStarted.Register(() => services.GetRequiredService<RedisInstruments>());
    }

    // One port serves clients with and without TLS. The first byte of a connection decides. serveWithTls is the
    // middleware that UseTls adds below. A connection without TLS bypasses that middleware and goes directly to
    // ServeAsync.
    private static void UseTlsOnDemand(ListenOptions listen, RedisPort port, CertificateFiles certificates)
    {
        IServiceProvider services = listen.ApplicationServices;
        listen.Use(serveWithTls =>
            async connection =>
            {
                if (await BeginsWithTlsAsync(connection))
                {
                    await serveWithTls(connection);
                }
                else if (port.RequiresTls)
                {
                    await connection.Transport.Output.WriteAsync(
                        RespWriter.ErrorOf("ERR this port requires TLS; see Security:PlainClients")
                    );
                }
                else
                {
                    await ServeAsync(connection, services, port);
                }
            }
        );
        listen.UseTls(certificates);
    }

    private static async Task ServeAsync(ConnectionContext connection, IServiceProvider services, RedisPort port)
    {
        ConnectionServices shared = services.GetRequiredService<ConnectionServices>();
        ConfigurationCopy configuration = shared.Services.Configuration;
        if (configuration is { RequiresTokens: true, Refusal: not null })
        {
            await WaitForTokensAsync(connection, services);
            if (configuration.Refusal is { } refusal)
            {
                await connection.Transport.Output.WriteAsync(RespWriter.ErrorOf($"LOADING {refusal}"));
                return;
            }
        }

        shared.Services.Announcer.StartOnce(port.Announced);
        await using var redis = new RedisConnection(connection, shared, port.UsesLocalCache);
        await redis.RunAsync();
    }

    // Waits until this process has read the cluster's access tokens. Otherwise the first clients of a starting gateway
    // would get WRONGPASS, after which many libraries give up.
    private static async Task WaitForTokensAsync(ConnectionContext connection, IServiceProvider services)
    {
        var redis = services.GetRequiredService<RedisServices>();
        TimeSpan timeout = redis.Cluster.Times.FailoverTimeout;
        CancellationToken stopping = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(connection.ConnectionClosed, stopping);
        await redis.Configuration.FirstRead.WaitAsync(timeout, redis.Cluster.Time, ended.Token).IgnoreFailure();
        await redis.YieldAsync();
    }

    private static async Task<bool> BeginsWithTlsAsync(ConnectionContext connection)
    {
        PipeReader input = connection.Transport.Input;
        try
        {
            ReadResult read = await input.ReadAsync();
            bool isTls = read.Buffer.FirstSpan is [ClientHello.RecordType, ..];
            input.AdvanceTo(read.Buffer.Start); // consumes nothing, so the next reader gets the same bytes
            return isTls;
        }
        catch (Exception exception) when (exception is IOException or OperationCanceledException)
        {
            return false; // the client has gone; the next read fails too, and ends the connection
        }
    }
}

/// <summary>The services that all connections of a host share.</summary>
internal sealed record ConnectionServices(
    RedisServices Services,
    CommandReporter Reporter,
    TokenAuthenticator Tokens,
    ConnectionLimit Connections,
    RequestStats Stats,
    StallMonitor Stalls
);
