using System.Net;
using System.Net.Sockets;
using Diststore.Server.Connections.Cluster;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Tests.Connections;

/// <summary>The probe of <c>diststore join</c>, at a guarded port with TLS.</summary>
public sealed class ClusterProbeTests
{
    private const string Key = "the cluster's key";

    [Theory]
    [InlineData(Key, 1, "answers")]
    [InlineData(Key, 2, "other-protocol")]
    [InlineData("the key of others", 1, "other-key")]
    [InlineData("the key of others", 2, "other-key")]
    public async Task The_result_says_why_a_node_refuses(string key, ushort protocol, string expected)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var stop = new CancellationTokenSource();
        Task serving = ServeAsync(listener, stop.Token);
        string open = $"{listener.LocalEndpoint}";
        string closed = $"127.0.0.1:{Ports.Free(1, [IPAddress.Loopback])[0]}";

        PeerIdentity identity = ClusterKey.IdentityOf(key, PeerRole.Node, "b");
        var probe = new ClusterProbe("diststore", new Release(protocol, "b"), ClusterPort.Voter, identity);
        Assert.Equal($"{open} {expected}\n{closed} refused", await probe.RunAsync([open, closed]));
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => serving);
    }

    // Many probes run at once, so that a race between two timers would show.
    [Fact, Trait("Category", "long")]
    public async Task A_frozen_node_is_silent()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start(); // the kernel accepts the connections, and nobody reads them
        string frozen = $"{listener.LocalEndpoint}";

        PeerIdentity identity = ClusterKey.IdentityOf(Key, PeerRole.Node, "b");
        var probe = new ClusterProbe("diststore", new Release(Protocol: 1, "b"), ClusterPort.Voter, identity);
        string results = await probe.RunAsync(Enumerable.Repeat(frozen, 40));
        Assert.All(results.Split('\n'), line => Assert.Equal($"{frozen} silent", line));
    }

    // Many probes run at once, so that some resets arrive between the connect and the handshake.
    [Fact]
    public async Task A_connection_that_is_reset_at_once_has_a_result()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var stop = new CancellationTokenSource();
        Task resetting = Task.Run(async () =>
        {
            while (true)
            {
                using Socket accepted = await listener.AcceptSocketAsync(stop.Token);
                accepted.Close(timeout: 0);
            }
        });

        PeerIdentity identity = ClusterKey.IdentityOf(Key, PeerRole.Node, "b");
        var probe = new ClusterProbe("diststore", new Release(Protocol: 1, "b"), ClusterPort.Voter, identity);
        string results = await probe.RunAsync(Enumerable.Repeat($"{listener.LocalEndpoint}", 40));
        Assert.Equal(40, results.Split('\n').Length);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => resetting);
    }

    private static async Task ServeAsync(TcpListener listener, CancellationToken stop)
    {
        await using ServiceProvider services = new ServiceCollection().AddLogging().BuildServiceProvider();
        var builder = new ConnectionBuilder(services);
        var release = new Release(Protocol: 1, "a");
        var guard = new ConnectionGuard(
            "diststore",
            release,
            TimeProvider.System,
            NullLogger<ConnectionGuard>.Instance
        );
        guard.Accept(builder, ClusterPort.Voter, [Key]);
        builder.Run(static _ => Task.CompletedTask);
        using var sockets = new SocketConnectionContextFactory(
            new SocketConnectionFactoryOptions(),
            NullLogger.Instance
        );
        while (true)
        {
            await using ConnectionContext connection = sockets.Create(await listener.AcceptSocketAsync(stop));
            await builder.Build()(connection);
        }
    }
}
