using System.Net.Sockets;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Requests;

/// <summary>Connections to a node that is too busy to accept them.</summary>
public sealed class ConnectionQueueTests
{
    private const int Clients = 1000;

    // Otherwise a crowd of new clients would delay the connections of others by seconds.
    [Fact, Trait("Category", "long")]
    public async Task A_thousand_clients_connect_while_a_node_is_paused()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 1 });
        int port = new Uri(cluster[1].Http.Url).Port;
        TcpClient[] clients = [.. Enumerable.Range(0, Clients).Select(static _ => new TcpClient())];
        cluster[1].Process.Pause();
        try
        {
            await Task.WhenAll(clients.Select(client => client.ConnectAsync(cluster[1].Address, port)))
                .WaitAsync(Eventually.Timeout);
        }
        finally
        {
            cluster[1].Process.Resume();
            Array.ForEach(clients, static client => client.Dispose());
        }
    }
}
