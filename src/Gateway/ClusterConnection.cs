using System.Net;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Gateway.Settings;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Http;
using Orleans.Configuration;
using Orleans.Messaging;
using Orleans.Serialization;

namespace Diststore.Gateway;

/// <summary>
/// Runs the Orleans client in its own host, so that the gateway can answer 503 before a silo is up. Once connected,
/// this service keeps the list of live nodes and the local cache up to date, and reports the gateway's stats. In the
/// names of Orleans' types, "gateway" means the port of a silo for clients, and not this process.
/// </summary>
internal sealed partial class ClusterConnection(
    GatewaySettings settings,
    ConnectionGuard guard,
    NodePool nodes,
    GatewayCache cache,
    InvalidationUpstream upstream,
    StatsReporter reporter,
    TimeProvider time,
    IHostApplicationLifetime lifetime,
    ILoggerFactory loggers,
    ILogger<ClusterConnection> logger
) : BackgroundService
{
    private static readonly TimeSpan RetryPeriod = TimeSpan.FromMilliseconds(500);
    private static readonly TimeSpan EndpointRefreshPeriod = TimeSpan.FromSeconds(1);

    private readonly GatewayEndpoints _endpoints = new(
        settings.Gateways,
        Dns.GetHostAddressesAsync,
        EndpointRefreshPeriod,
        time
    );
    private readonly RetryLog _retryLog = new();

    /// <inheritdoc/>
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        try
        {
            // Wait until the gateway listens. If the HTTP port is in use, the operator then sees only that error, and
            // no messages about connecting.
            var listening = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
            using CancellationTokenRegistration started = lifetime.ApplicationStarted.Register(listening.SetResult);
            await listening.Task.WaitAsync(stoppingToken);

            LogConnecting();
            using IHost client = await ConnectAsync(stoppingToken);
            LogConnected();

            var grains = client.Services.GetRequiredService<IClusterClient>();
            nodes.Serializer = client.Services.GetRequiredService<Serializer>();
            nodes.Connect(name => grains.GetGrain<INodeGrain>(name));
            var membershipWatcher = new MembershipWatcher(
                nodes,
                () => _endpoints.Description,
                time,
                loggers.CreateLogger<MembershipWatcher>()
            );
            await Task.WhenAll(
                membershipWatcher.RunAsync(grains.GetGrain<IMembersGrain>(primaryKey: 0), stoppingToken),
                cache.FollowAsync(upstream, time, stoppingToken),
                reporter.RunAsync(stoppingToken)
            );
        }
        catch (OperationCanceledException) when (stoppingToken.IsCancellationRequested)
        {
            // The gateway is stopping.
        }
    }

    private async Task<IHost> ConnectAsync(CancellationToken stopping)
    {
        while (true)
        {
            IHost client = BuildClientHost();
            try
            {
                await client.StartAsync(stopping);
                return client;
            }
            catch (Exception exception) when (!stopping.IsCancellationRequested)
            {
                LogFailure(exception);
                client.Dispose();
            }

            await Task.Delay(RetryPeriod, time, stopping);
        }
    }

    private IHost BuildClientHost()
    {
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(
            new HostApplicationBuilderSettings { DisableDefaults = true }
        );
        builder.Services.AddSingleton(loggers);
        builder.UseOrleansClient(ConfigureClient);
        return builder.Build();
    }

    private void ConfigureClient(IClientBuilder client)
    {
        client.Configure<ClusterOptions>(cluster =>
        {
            cluster.ClusterId = settings.Cluster.Id;
            cluster.ServiceId = settings.Cluster.Id;
        });
        client.Configure<GatewayOptions>(gateway => gateway.GatewayListRefreshPeriod = EndpointRefreshPeriod);
        client.Configure<ClientMessagingOptions>(messaging =>
        {
            messaging.ResponseTimeout = NodePool.CallTimeout;
            messaging.MaxMessageBodySize = CallLimits.MaxMessageBytes;

            // A cancelled call still waits for the node's reply, because the node may have done the write anyway.
            messaging.WaitForCancellationAcknowledgement = true;
        });
        if (settings.Identity is { } identity)
        {
            client.Configure<ClientConnectionOptions>(connections =>
                connections.ConfigureConnection(connection => guard.Connect(connection, ClusterPort.Gateway, identity))
            );
        }

        if (Telemetry.IsExported)
        {
            client.AddActivityPropagation();
        }

        client.AddGatewayCountChangedHandler(OnConnectionCountChanged);

        // Turns off Orleans' retries, which would go on for half a minute and log nothing. ConnectAsync retries
        // instead.
        client.UseConnectionRetryFilter(static (_, _) => Task.FromResult(false));
        client.Services.AddSingleton<IGatewayListProvider>(_endpoints);
    }

    private void LogFailure(Exception exception)
    {
        string message = exception.GetBaseException().Message.ReplaceLineEndings(" ").TrimEnd('.');
        string reason = $"{_endpoints.Description}: {message}";

        if (_retryLog.OnFailure(reason))
        {
            LogNotConnected(reason);
        }
    }

    // In Orleans' terms, a "gateway" is a silo that accepts connections of clients.
    private void OnConnectionCountChanged(object? sender, GatewayCountChangedEventArgs connections)
    {
        if (connections.NumberOfConnectedGateways < connections.PreviousNumberOfConnectedGateways)
        {
            nodes.OnConnectionLost();
        }
    }

    [LoggerMessage(2010, LogLevel.Information, "Connecting to the cluster. Requests get 503 until then.")]
    private partial void LogConnecting();

    [LoggerMessage(2011, LogLevel.Information, "Connected to the cluster.")]
    private partial void LogConnected();

    [LoggerMessage(2012, LogLevel.Warning, "Cannot connect to the cluster, trying again: {Reason}.")]
    private partial void LogNotConnected(string reason);
}
