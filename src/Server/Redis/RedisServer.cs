using System.IO.Pipelines;
using System.Net;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Redis.Resp;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Tls;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;
using Diststore.Server.Settings;
using Diststore.Server.Settings.Cluster;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Hosting;
using Microsoft.AspNetCore.Server.Kestrel.Core;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Redis;

/// <summary>A port for the Redis protocol.</summary>
/// <param name="Endpoint">The address and the port.</param>
/// <param name="UsesLocalCache">
/// If true, reads may come from the local cache. Otherwise reads return the newest value.
/// </param>
/// <param name="Certificates">If set, a connection that begins with a TLS handshake gets TLS.</param>
/// <param name="RequiresTls">If true, connections without TLS are refused.</param>
/// <param name="Announced">The address of this process for clients of Sentinel. All ports have the same one.</param>
public sealed record RedisPort(
    IPEndPoint Endpoint,
    bool UsesLocalCache,
    CertificateFiles? Certificates = null,
    bool RequiresTls = false,
    Uri? Announced = null
);

/// <summary>
/// Adds the Redis protocol to a host that has the HTTP API. Both protocols share access tokens, limits, the audit log
/// and statistics.
/// </summary>
public static class RedisServer
{
    /// <summary>Listens on a port.</summary>
    /// <param name="builder">The host.</param>
    /// <param name="port">The port.</param>
    /// <param name="store">Returns the node or the gateway.</param>
    public static void ListenForRedis(
        this WebApplicationBuilder builder,
        RedisPort port,
        Func<IServiceProvider, IDiststore> store
    )
    {
        ArgumentNullException.ThrowIfNull(builder);
        builder.Services.TryAddSingleton(services => new RedisServices(
            store(services),
            WaitTimesOf(services.GetRequiredService<ServerOptions>()),
            services.GetService<TimeProvider>() ?? TimeProvider.System,
            Random.Shared,
            services.GetRequiredService<ILogger<RedisServices>>(),
            services.GetRequiredService<ServerOptions>().MaxValueBytes,
            services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping
        )
        {
            Name = services.GetRequiredService<ServerOptions>().Name,
            Configuration = services.GetRequiredService<ConfigurationCopy>(),
            RequeuesPops = services.GetRequiredService<ServerOptions>().RequeuesPops,
            YieldAsync = YieldOn(services.GetRequiredService<ClientScheduler>()),
            MaxConnections = services.GetRequiredService<ServerOptions>().MaxConnections,
        });
        builder.Services.TryAddSingleton<CommandReporter>();
        builder.Services.TryAddSingleton<RedisInstruments>();
        builder.Services.TryAddSingleton<StallMonitor>();
        builder.Services.TryAddSingleton<ConnectionServices>();
        builder.Services.AddHostedService<PopDrain>();
        builder.WebHost.ConfigureKestrel(kestrel => kestrel.Listen(port.Endpoint, listen => Configure(listen, port)));
    }

    private static WaitTimes WaitTimesOf(ServerOptions options) => new(options.FailoverTimeout, options.MaxCommandTime);

    private static Func<ValueTask> YieldOn(ClientScheduler scheduler) => async () => await scheduler.Yield();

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
        ServerOptions options = services.GetRequiredService<ServerOptions>();
        TimeProvider time = services.GetRequiredService<TimeProvider>();
        CancellationToken stopping = services.GetRequiredService<IHostApplicationLifetime>().ApplicationStopping;
        using var ended = CancellationTokenSource.CreateLinkedTokenSource(connection.ConnectionClosed, stopping);
        await options.Configuration.FirstRead.WaitAsync(options.FailoverTimeout, time, ended.Token).IgnoreFailure();
        await services.GetRequiredService<ClientScheduler>().Yield();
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
