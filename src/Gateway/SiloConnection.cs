using System.Net;
using Diststore.Cluster.Gateways;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Server.Settings.Cluster;
using Microsoft.AspNetCore.Connections;
using Orleans.Configuration;

namespace Diststore.Gateway;

/// <summary>
/// An Orleans client that knows only one silo, and makes only one connection to it. A client that knows several silos
/// binds each grain to any of them, and keeps that binding even if the silo freezes. Thread-safe.
/// </summary>
internal sealed class SiloConnection : INodeConnection<NodeGrains>
{
    private static readonly TimeSpan RetryPause = TimeSpan.FromMilliseconds(250);

    // Limits an attempt to connect, with its handshake. Orleans' default is 5 s.
    private static readonly TimeSpan OpenTimeout = TimeSpan.FromSeconds(3);

    private readonly CancellationTokenSource _lost = new();
    private readonly IHost _host;
    private readonly ConfigurationCopy _configuration;
    private readonly TimeProvider _time;
    private ConnectionContext? _socket;
    private long _receivedAt;

    // configure adds the settings that all clients share. onRetry receives each failure to connect that is retried.
    public SiloConnection(
        IPEndPoint endpoint,
        ConfigurationCopy configuration,
        Action<IClientBuilder> configure,
        Action<Exception> onRetry,
        TimeProvider time
    )
    {
        _configuration = configuration;
        _time = time;
        HostApplicationBuilder builder = Host.CreateEmptyApplicationBuilder(settings: null);
        builder.UseOrleansClient(client =>
        {
            client.UseStaticClustering(endpoint);
            client.Configure<ConnectionOptions>(static options =>
            {
                options.ConnectionRetryDelay = TimeSpan.Zero; // ShouldRetryAsync makes the pause
                options.OpenConnectionTimeout = OpenTimeout;
            });
            client.Configure<ClientConnectionOptions>(options =>
                options.ConfigureConnection(connection => connection.Use(next => socket => ServeAsync(socket, next)))
            );
            client.UseConnectionRetryFilter((exception, stop) => ShouldRetryAsync(exception, onRetry, stop));
            configure(client);
        });
        _host = builder.Build();
    }

    public CancellationToken Lost => _lost.Token;

    public long ReceivedAt => Volatile.Read(ref _receivedAt);

    private IClusterClient Grains => _host.Services.GetRequiredService<IClusterClient>();

    /// <summary>Tries until the endpoint accepts a connection. Throws if no silo of this cluster answers.</summary>
    public async Task StartAsync(CancellationToken cancellationToken)
    {
        Task start = _host.StartAsync(cancellationToken);
        while (Volatile.Read(ref _socket) is null && !start.IsCompleted)
        {
            await start.WaitAsync(OpenTimeout, CancellationToken.None).IgnoreFailure();
        }

        // Orleans would wait without end for the first reply of a silo that has accepted the connection.
        await start.WaitAsync(GatewayTimeouts.Call, cancellationToken).IgnoreFailure();
        if (!start.IsCompleted)
        {
            throw new TimeoutException("it accepts the connection, but does not answer as the node at this address");
        }

        if (start.Exception?.GetBaseException() is { } failure)
        {
            throw new IOException($"{failure.Message.TrimEnd('.')}; if the node runs, compare Cluster:Id and the keys");
        }

        await start;
    }

    public Task<MemberList> PollAsync(long knownEpoch, long? knownVersion) =>
        Grains
            .GetGrain<IMembersGrain>(primaryKey: 0)
            .PollAsync(knownEpoch, knownVersion, _configuration.Current.Version);

    public NodeGrains GetNode(string name) =>
        new(Grains.GetGrain<INodeGrain>(name), Grains.GetGrain<IAdminGrain>(name));

    public async ValueTask DisposeAsync()
    {
        // An orderly close would wait until a frozen silo has read what was sent.
        Volatile.Read(ref _socket)?.Abort();
        using (_host)
        {
            await _host.StopAsync(OpenTimeout);
        }
    }

    // Retries until a socket has been opened, because a new client would cost about 0.1 s of processor time.
    private async Task<bool> ShouldRetryAsync(Exception exception, Action<Exception> onRetry, CancellationToken stop)
    {
        if (Volatile.Read(ref _socket) is not null)
        {
            return false;
        }

        onRetry(exception);
        await Task.Delay(RetryPause, stop);
        return true;
    }

    private async Task ServeAsync(ConnectionContext socket, ConnectionDelegate next)
    {
        // Refuses a second connection. Orleans would use it for calls that the gateway has already given up, and
        // another node may have the address by now.
        if (Interlocked.CompareExchange(ref _socket, socket, comparand: null) is not null)
        {
            throw new ConnectionAbortedException("the connection to the node was lost");
        }

        try
        {
            socket.Transport = new ObservedPipe(socket.Transport, () =>
                Volatile.Write(ref _receivedAt, _time.GetTimestamp())
            );
            await next(socket);
        }
        finally
        {
            await _lost.CancelAsync();
        }
    }
}
