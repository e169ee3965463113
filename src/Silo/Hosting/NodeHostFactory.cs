using System.Diagnostics.Metrics;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Grains;
using Diststore.Grains.Events;
using Diststore.Grains.Hosting;
using Diststore.HttpApi;
using Diststore.RedisApi;
using Diststore.Server.Connections;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Diststore.Silo.Configuration;
using Diststore.Silo.Membership;
using Diststore.Silo.Multicast;
using Diststore.Silo.Settings;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.DependencyInjection.Extensions;
using OpenTelemetry.Metrics;
using Orleans.Configuration;

namespace Diststore.Silo.Hosting;

/// <summary>Builds the host of one node: its silo, its sockets and its APIs.</summary>
internal sealed partial class NodeHostFactory(
    SiloSettings settings,
    IConfiguration configuration,
    ConsoleLog console,
    ILoggerFactory loggers,
    DateTimeOffset? startTime = null
)
{
    // The time limit of an orderly stop, in which the node finishes its HTTP requests, hands over its roles, and leaves
    // the membership.
    public static readonly TimeSpan ShutdownTimeout = TimeSpan.FromSeconds(30);

    /// <summary>
    /// Builds the host of the node, without starting it. When the host starts, it stops <paramref name="outageServer"/>
    /// and then takes over the HTTP port.
    /// </summary>
    public async Task<WebApplication> BuildAsync(
        IStore store,
        EventLog events,
        Clustering clustering,
        SiloFault fault,
        OutageServer outageServer
    )
    {
        // Hosted services start in the order in which they are added below, and stop in reverse. Kestrel starts last
        // and stops first.
        WebApplicationBuilder builder = CreateBuilder();
        builder.Services.AddSingleton(events);
        builder.UseOrleans(silo => AddSilo(silo, store, clustering, fault));
        AddNode(builder.Services);
        AddHttp(builder);
        builder.AddRedisApi(settings);
        builder.Services.AddHostedService(_ => new PortHandover(outageServer));

        WebApplication app = builder.Build();
        try
        {
            // LocalSilo must read the membership table before anything reads the silo's address. The address contains a
            // generation number, which is chosen when the address is first read. That number must exceed the
            // generations of this node's former incarnations.
            var membership = app.Services.GetRequiredService<IMembershipTable>();
            await app.Services.GetRequiredService<LocalSilo>().ObserveFormerIncarnationsAsync(membership);
        }
        catch (Exception)
        {
            await app.DisposeAsync();
            throw;
        }

        // The exporter must listen before the node creates its counters. Otherwise it would miss their initial zeros.
        app.Services.GetRequiredService<MeterProvider>();
        var node = app.Services.GetRequiredService<Node>();
        fault.Oracle = app.Services.GetRequiredService<ISiloStatusOracle>();

        // The HTTP server stops before Node.StopAsync is called. So the node must report itself as not ready earlier,
        // as soon as the host begins to stop.
        app.Lifetime.ApplicationStopping.Register(node.ReportStopping);
        app.UseDiststore();
        return app;
    }

    /// <summary>Builds a host that only answers HTTP requests, while the node itself is down.</summary>
    public WebApplication BuildOutageHost(Func<string> reason)
    {
        WebApplicationBuilder builder = CreateBuilder();
        AddHttp(builder);
        builder.Services.AddSingleton<IMeterFactory, UnexportedMeters>();
        WebApplication app = builder.Build();
        app.UseOutage(settings.Node.Name, reason);
        return app;
    }

    private WebApplicationBuilder CreateBuilder()
    {
        WebApplicationBuilder builder = WebApplication.CreateEmptyBuilder(
            new WebApplicationOptions { ApplicationName = "Diststore.Silo" }
        );
        builder.Configuration.AddConfiguration(configuration);
        console.AddTo(builder.Logging);

        // StopSignals handles Ctrl-C for the whole process, so a host must not handle it.
        builder.Services.AddSingleton<IHostLifetime, NoLifetime>();
        builder.Services.Configure<HostOptions>(static options => options.ShutdownTimeout = ShutdownTimeout);
        return builder;
    }

    private void AddSilo(ISiloBuilder silo, IStore store, Clustering clustering, SiloFault fault)
    {
        silo.Configure<SiloOptions>(options => options.SiloName = settings.Node.Name);
        silo.Configure<ClusterOptions>(options =>
        {
            options.ClusterId = settings.Cluster.Id;
            options.ServiceId = settings.Cluster.Id;
        });
        silo.ConfigureEndpoints(settings.Address, settings.Silo.Port, settings.Silo.GatewayPort);
        clustering.Configure(silo);
        if (settings.Cluster.Join.Count > 0)
        {
            silo.Configure<SiloMessagingOptions>(options =>
                options.ClientGatewayShutdownNotificationTimeout = settings.GatewayDrainTime
            );
        }

        silo.Configure<SiloConnectionOptions>(options =>
            EndSilentConnections(options, loggers.CreateLogger<NodeHostFactory>())
        );
        if (settings.Identity is { } identity)
        {
            GuardPorts(silo.Services, identity);
        }

        HostServices hostServices = settings.ToHostServices() with
        {
            Configuration = clustering.Configuration,
            Warnings = () => [.. settings.CurrentWarnings, .. clustering.Configuration.Warnings],
            ProcessorWarning = static () => ProcessorShortage.OfProcess.Warning,
            ClusterWarnings = () => clustering.Warnings,
            Voters = () => clustering.Voters,
            VoterProblem = () => clustering.VoterProblem,
            Down = () => clustering.Roster.Down,
            IsCacheOnly = clustering.Roster.IsCacheOnly,
        };
        silo.AddDiststoreGrains(
            settings.ToNodeSettings(),
            hostServices,
            (int)settings.Limits.MaxValueBytes.Bytes,
            startTime
        );
        if (Telemetry.IsExported)
        {
            silo.AddRequestTracing();
        }

        silo.Services.AddSingleton(store);
        silo.Services.AddSingleton(fault);
        silo.Services.Replace(ServiceDescriptor.Singleton<IFatalErrorHandler>(fault));
        silo.Services.AddSingleton<OperatorCheck>(settings.Configuration.Tokens.IsAdmin);
        silo.Services.AddSingleton<LocalSilo>();
        silo.Services.Replace(
            ServiceDescriptor.Singleton<ILocalSiloDetails>(static provider => provider.GetRequiredService<LocalSilo>())
        );
        silo.Services.AddHostedService<MembershipTableRepair>();
    }

    // Only the kernel can tell whether a connection works. Two silos can have two connections, and send the replies to
    // the calls of one through the other. Gateways watch their own connections, see NodePool.
    internal static void EndSilentConnections(SiloConnectionOptions connections, ILogger logger)
    {
        bool hasWarned = false;
        connections.ConfigureSiloInboundConnection(builder => builder.Use(SetOptions));
        connections.ConfigureSiloOutboundConnection(builder => builder.Use(SetOptions));

        ConnectionDelegate SetOptions(ConnectionDelegate next) =>
            connection =>
            {
                if (OrleansInternals.SocketOf(connection) is { } socket)
                {
                    TcpOptions.SetForCluster(socket);
                }
                else if (!Interlocked.Exchange(ref hasWarned, true))
                {
                    LogNoSocket(logger);
                }

                return next(connection);
            };
    }

    // Requires the handshake with the cluster key on all connections of the silo, to and from silos and gateways.
    private void GuardPorts(IServiceCollection services, PeerIdentity identity)
    {
        settings.AddConnectionGuard(services);
        services.AddOptions<SiloConnectionOptions>().Configure<ConnectionGuard>(RequireHandshake);

        // Orleans registers one factory of listeners for each of its two ports. The last registration of a key counts.
        foreach (ServiceDescriptor port in services.Where(IsListenerFactory).ToArray())
        {
            services.AddKeyedSingleton(port.ServiceKey, (provider, key) =>
                ConnectionGuard.PaceAccepts((IConnectionListenerFactory)port.KeyedImplementationFactory!(provider, key))
            );
        }

        static bool IsListenerFactory(ServiceDescriptor service) =>
            service.IsKeyedService && service.ServiceType == typeof(IConnectionListenerFactory);

        void RequireHandshake(SiloConnectionOptions connections, ConnectionGuard guard)
        {
            connections.ConfigureSiloInboundConnection(connection =>
                guard.Accept(connection, ClusterPort.Silo, settings.ClusterKeys)
            );
            connections.ConfigureSiloOutboundConnection(connection =>
                guard.Connect(connection, ClusterPort.Silo, identity)
            );
            connections.ConfigureGatewayInboundConnection(connection =>
                guard.Accept(connection, ClusterPort.Gateway, settings.ClusterKeys)
            );
        }
    }

    private void AddNode(IServiceCollection services)
    {
        services.AddSingleton(settings);
        services.AddSingleton<IDiststore>(GetNode);
        services.AddSingleton<IMessageBus>(GetNode);
        services.AddSingleton<IRedisLocator>(GetNode);
        services.AddSingleton(static provider => provider.GetRequiredService<Node>().Admin);
        services.AddSingleton(static provider => provider.GetRequiredService<Node>().NamedNodeEntries);
        services.AddSingleton<IConfigurationChanger, ConfigurationChanger>();
        services.AddSingleton<DatagramSockets>();
        services.AddSingleton<DuplicateNodeCheck>();
        services.AddSingleton<IDatagrams>(static provider => provider.GetRequiredService<DatagramSockets>());
        services.AddHostedService<NodeService>();
        services.AddHostedService<MulticastResponder>();
    }

    private static Node GetNode(IServiceProvider services) => services.GetRequiredService<Node>();

    private void AddHttp(WebApplicationBuilder builder)
    {
        builder.WebHost.UseKestrelCore();
        builder.Services.AddDiststoreServer(settings.ToServerOptions(), settings.Certificate);
        builder.AddHttpApi(settings);
    }

    // Stops the outage server, so that Kestrel can bind the port. PortHandover is the last hosted service that starts
    // before Kestrel.
    private sealed class PortHandover(OutageServer outageServer) : IHostedService
    {
        public Task StartAsync(CancellationToken cancellationToken) => outageServer.StopAsync();

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    /// <summary>
    /// Gives the outage server, which has no <c>/metrics</c>, a meter that is not exported. Otherwise the outage server
    /// would create meters with the same names as the node's, and disposing those meters would also end the export of
    /// the node's metrics.
    /// </summary>
    private sealed class UnexportedMeters : IMeterFactory
    {
        private readonly Meter _meter = new("Outage");

        public Meter Create(MeterOptions options) => _meter;

        public void Dispose() => _meter.Dispose();
    }

    // Replaces the default lifetime of a host, which would handle Ctrl-C itself.
    private sealed class NoLifetime : IHostLifetime
    {
        public Task WaitForStartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

        public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;
    }

    [LoggerMessage(
        3030,
        LogLevel.Warning,
        "Silent connections between nodes will end late: this version of Orleans hides its sockets. Report this bug"
    )]
    private static partial void LogNoSocket(ILogger logger);
}
