using System.Net;
using System.Net.Sockets;
using Diststore.Server.Connections.Cluster;
using Diststore.Server.Settings.Values;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Connections;

/// <summary>The probe of <c>diststore join</c>, at a guarded port with TLS.</summary>
public sealed class ClusterProbeTests
{
    private const string Key = "the cluster's key";

    [Theory]
    [InlineData(Key, 1, ProbeResult.Answers)]
    [InlineData(Key, 2, ProbeResult.OtherProtocol)]
    [InlineData("the key of others", 1, ProbeResult.OtherKey)]
    [InlineData("the key of others", 2, ProbeResult.OtherKey)]
    public async Task The_result_says_why_a_node_refuses(string key, ushort protocol, ProbeResult expected)
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start();
        using var stop = new CancellationTokenSource();
        Task serving = GuardedPort.ServeAsync(listener, Key, protocol: 1, stop.Token);
        var closed = new HostAndPort("127.0.0.1", Ports.Free(1, [IPAddress.Loopback])[0]);

        PeerIdentity identity = ClusterKey.IdentityOf(key, PeerRole.Node, "b");
        var probe = new ClusterProbe("diststore", new Release(protocol, "b"), ClusterPort.Voter, identity);
        Assert.Equal(expected, await probe.RunAsync(AddressOf(listener)));
        Assert.Equal(ProbeResult.Refused, await probe.RunAsync(closed));
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => serving);
    }

    // Many probes run at once, so that a race between two timers would show.
    [Fact, Trait("Category", "long")]
    public async Task A_frozen_node_is_silent()
    {
        using var listener = new TcpListener(IPAddress.Loopback, 0);
        listener.Start(); // the kernel accepts the connections, and nobody reads them

        PeerIdentity identity = ClusterKey.IdentityOf(Key, PeerRole.Node, "b");
        var probe = new ClusterProbe("diststore", new Release(Protocol: 1, "b"), ClusterPort.Voter, identity);
        ProbeResult[] results = await Task.WhenAll(Enumerable.Repeat(AddressOf(listener), 40).Select(probe.RunAsync));
        Assert.All(results, static result => Assert.Equal(ProbeResult.Silent, result));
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
        ProbeResult[] results = await Task.WhenAll(Enumerable.Repeat(AddressOf(listener), 40).Select(probe.RunAsync));
        Assert.DoesNotContain(ProbeResult.Answers, results);
        await stop.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => resetting);
    }

    private static HostAndPort AddressOf(TcpListener listener) => HostAndPort.TryParse($"{listener.LocalEndpoint}")!;
}
