using System.Collections.Concurrent;
using System.IO.Pipelines;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Replication;
using Diststore.Silo.Masters;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.DependencyInjection.Extensions;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;
using Microsoft.Extensions.Options;

namespace Diststore.Integration.Tests;

/// <summary>The masters' own connection beside the calls of Orleans, over real sockets.</summary>
public sealed class MasterTransportTests
{
    private readonly ConcurrentStack<ConnectionContext> _accepted = new(); // newest first
    private TimeSpan _replyTimeout = TimeSpan.FromSeconds(20); // a slow machine must not look like a lost master
    private int _batchesInGrainCalls;

    [Fact, Trait("Category", "long")]
    public async Task Writes_take_the_connection_and_the_secondary_stays_in_sync_when_it_breaks()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(
            2,
            new NodeSettings { Name = "", ReplyTimeout = _replyTimeout },
            Configure
        );
        await WriteAsync(nodes);
        MasterView view = await nodes.TwoMastersAsync();
        for (int round = 0; round < 3; round++)
        {
            await Eventually.TrueAsync("a write takes the connection", async () =>
                await GrainCallsOfWriteAsync(nodes) == 0
            );
            Assert.Equal(round + 1, _accepted.Count);
            Assert.True(_accepted.TryPeek(out ConnectionContext? connection));
            Task writing = Task.WhenAll(Enumerable.Range(0, 20).Select(_ => WriteAsync(nodes)));
            connection.Abort();
            await writing;
            await WriteAsync(nodes);
            Assert.Equal(view.Epoch, nodes.Named(view.Primary.Name).KnownView!.Epoch);
        }
    }

    [Fact, Trait("Category", "long")]
    public async Task The_secondary_stays_in_sync_when_only_the_connection_goes_silent()
    {
        _replyTimeout = TimeSpan.FromSeconds(6);
        await using TestNodes nodes = await TestNodes.StartAsync(
            2,
            new NodeSettings { Name = "", ReplyTimeout = _replyTimeout },
            Configure
        );
        await WriteAsync(nodes);
        MasterView view = await nodes.TwoMastersAsync();
        await Eventually.TrueAsync("a write takes the connection", async () =>
            await GrainCallsOfWriteAsync(nodes) == 0
        );

        Assert.True(_accepted.TryPeek(out ConnectionContext? connection));
        connection.Features.Get<Silencer>()!.IsSilent = true;

        Assert.Equal(1, await GrainCallsOfWriteAsync(nodes));
        await WriteAsync(nodes);
        Assert.Equal(view.Epoch, nodes.Named(view.Primary.Name).KnownView!.Epoch);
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
        silo.Services.Replace(
            ServiceDescriptor.Singleton<ITransport>(services => new MasterTransport(
                services,
                identity: null,
                _replyTimeout
            ))
        );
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

    // Drops what the other master writes, as a lost route does.
    private sealed class Silencer(IDuplexPipe inner) : PipeWriter, IDuplexPipe
    {
        public bool IsSilent { get; set; }

        public PipeReader Input => inner.Input;

        public PipeWriter Output => this;

        public override void Advance(int bytes) => inner.Output.Advance(IsSilent ? 0 : bytes);

        public override Memory<byte> GetMemory(int sizeHint = 0) => inner.Output.GetMemory(sizeHint);

        public override Span<byte> GetSpan(int sizeHint = 0) => inner.Output.GetSpan(sizeHint);

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default) =>
            inner.Output.FlushAsync(cancellationToken);

        public override void CancelPendingFlush() => inner.Output.CancelPendingFlush();

        public override void Complete(Exception? exception = null) => inner.Output.Complete(exception);
    }

    private sealed class SiloPort(IServiceProvider services, ConcurrentStack<ConnectionContext> accepted)
        : IHostedService
    {
        private IConnectionListener? _listener;

        public async Task StartAsync(CancellationToken cancellationToken)
        {
            var sockets = new SocketTransportFactory(
                Options.Create(new SocketTransportOptions()),
                services.GetRequiredService<ILoggerFactory>()
            );
            _listener = await sockets.BindAsync(
                services.GetRequiredService<ILocalSiloDetails>().SiloAddress.Endpoint,
                cancellationToken
            );
            var builder = new ConnectionBuilder(services);
            MasterTransport.Accept(builder, services);
            _ = AcceptAsync(_listener, builder.Build());
        }

        public async Task StopAsync(CancellationToken cancellationToken) =>
            await _listener!.UnbindAsync(cancellationToken);

        private async Task AcceptAsync(IConnectionListener listener, ConnectionDelegate serve)
        {
            while (await listener.AcceptAsync() is { } connection)
            {
                var silencer = new Silencer(connection.Transport);
                connection.Transport = silencer;
                connection.Features.Set(silencer);
                accepted.Push(connection);
                _ = serve(connection).ContinueWith(_ => connection.DisposeAsync().AsTask(), TaskScheduler.Default);
            }
        }
    }
}
