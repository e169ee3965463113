using System.Net;
using Diststore.Cluster.Gateways;
using Diststore.Contracts;
using Diststore.Gateway.Settings;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Hosting;
using Orleans.Configuration;

namespace Diststore.Gateway;

/// <summary>Connects the gateway to each node with an Orleans client of its own.</summary>
internal sealed class OrleansTransport(
    GatewaySettings settings,
    ConnectionGuard guard,
    TimeProvider time,
    ILoggerFactory loggers
) : IGatewayTransport<NodeGrains>
{
    private readonly GatewayEndpoints _join = new(settings.Gateways, settings.Names, time);

    public string JoinDescription => _join.Description;

    public int JoinCount => settings.Gateways.Count;

    public Task<string[]> ResolveJoinAsync() => _join.ResolveAsync();

    public async Task<INodeConnection<NodeGrains>> ConnectAsync(
        string endpoint,
        Action<Exception> onRetry,
        CancellationToken cancellationToken
    )
    {
        // Building a client takes long enough to delay the caller's other work.
        await Task.Yield();
        var connection = new SiloConnection(
            IPEndPoint.Parse(endpoint),
            settings.Configuration,
            Configure,
            onRetry,
            time
        );
        try
        {
            await connection.StartAsync(cancellationToken);
            return connection;
        }
        catch (Exception)
        {
            await connection.DisposeAsync();
            throw;
        }
    }

    private void Configure(IClientBuilder client)
    {
        client.Services.AddSingleton(loggers);
        client.Configure<ClusterOptions>(cluster =>
        {
            cluster.ClusterId = settings.Cluster.Id;
            cluster.ServiceId = settings.Cluster.Id;
        });
        client.Configure<ClientMessagingOptions>(static messaging =>
        {
            messaging.ResponseTimeout = GatewayTimeouts.Call;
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
    }
}
