using System.Collections.Concurrent;
using Diststore.Grains;
using Diststore.Silo;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;
using Orleans;
using Orleans.Hosting;
using Orleans.Runtime;

namespace Diststore.Cluster.Tests;

/// <summary>The masters' own connection beside the calls of Orleans, over real sockets.</summary>
public sealed class MasterTransportTests
{
    // A slow machine must not look like a lost master.
    private static readonly TimeSpan s_replyTimeout = TimeSpan.FromSeconds(20);

    private readonly ConcurrentStack<ConnectionContext> _accepted = new(); // newest first
    private int _batchesInGrainCalls;

    [Fact, Trait("Category", "long")]
    public async Task Writes_take_the_connection_and_the_secondary_stays_in_sync_when_it_breaks()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(2, new NodeSettings { Name = "", ReplyTimeout = s_replyTimeout }, Configure);
        await WriteAsync(nodes);
        MasterView view = await nodes.TwoMastersAsync();
        for (int round = 0; round < 3; round++)
        {
            await Eventually.TrueAsync("a write takes the connection", async () => await GrainCallsOfWriteAsync(nodes) == 0);
            Assert.Equal(round + 1, _accepted.Count);
            Assert.True(_accepted.TryPeek(out ConnectionContext? connection));
            Task writing = Task.WhenAll(Enumerable.Range(0, 20).Select(_ => WriteAsync(nodes)));
            connection.Abort();
            await writing;
            await WriteAsync(nodes);
            Assert.Equal(view.Epoch, nodes.Named(view.Primary.Name).KnownView!.Epoch);
        }
    }

    private static async Task WriteAsync(TestNodes nodes)
    {
        WriteResult result = await nodes.Nodes[0].WriteAsync(new Write("key", [1]));
        Assert.True(result.IsAcknowledged, $"{result.Outcome}: {result.Detail}");
    }

    private async Task<int> GrainCallsOfWriteAsync(TestNodes nodes)
    {
        int before = Volatile.Read(ref _batchesInGrainCalls);
        await WriteAsync(nodes);
        return Volatile.Read(ref _batchesInGrainCalls) - before;
    }

    // Orleans' connections stay in memory, so the ports of the silos are free.
    private void Configure(ISiloBuilder silo)
    {
        silo.Services.AddSingleton<InlineSockets>();
        silo.Services.Replace(ServiceDescriptor.Singleton<ITransport>(static services => new MasterTransport(services, identity: null, s_replyTimeout)));
        silo.Services.AddHostedService(services => new SiloPort(services, _accepted));
        silo.AddIncomingGrainCallFilter(context =>
        {
            if (context.ImplementationMethod.Name == nameof(IPeer.ReplicateAsync))
            {
                Interlocked.Increment(ref _batchesInGrainCalls);
            }

            return context.Invoke();
        });
    }

    private sealed class SiloPort(IServiceProvider services, ConcurrentStack<ConnectionContext> accepted) : IHostedService
    {
        private IConnectionListener? _listener;

        public async Task StartAsync(CancellationToken cancellationToken)
        {
            var sockets = new SocketTransportFactory(Options.Create(new SocketTransportOptions()), services.GetRequiredService<ILoggerFactory>());
            _listener = await sockets.BindAsync(services.GetRequiredService<ILocalSiloDetails>().SiloAddress.Endpoint, cancellationToken);
            var builder = new ConnectionBuilder(services);
            MasterTransport.Accept(builder, services);
            _ = AcceptAsync(_listener, builder.Build());
        }

        public async Task StopAsync(CancellationToken cancellationToken) => await _listener!.UnbindAsync(cancellationToken);

        private async Task AcceptAsync(IConnectionListener listener, ConnectionDelegate serve)
        {
            while (await listener.AcceptAsync() is { } connection)
            {
                accepted.Push(connection);
                _ = serve(connection).ContinueWith(_ => connection.DisposeAsync().AsTask(), TaskScheduler.Default);
            }
        }
    }
}
