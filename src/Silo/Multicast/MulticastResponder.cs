using Diststore.Cluster.Nodes;

namespace Diststore.Silo.Multicast;

/// <summary>Passes received datagrams to the node while the host runs.</summary>
internal sealed class MulticastResponder(Node node, DatagramSockets sockets) : BackgroundService
{
    protected override Task ExecuteAsync(CancellationToken stoppingToken) =>
        sockets.ReceiveAsync(node.ReceiveDatagram, stoppingToken);
}
