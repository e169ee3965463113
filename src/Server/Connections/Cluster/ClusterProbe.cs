using System.Net;
using System.Net.Sockets;
using Diststore.Server.Settings.Values;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;
using static Diststore.Server.Connections.Cluster.ProbeResult;

namespace Diststore.Server.Connections.Cluster;

/// <summary>The reaction of a node to a <see cref="ClusterProbe"/>.</summary>
public enum ProbeResult
{
    /// <summary>The node has not answered in time.</summary>
    Silent,

    /// <summary>The node has accepted the key.</summary>
    Answers,

    /// <summary>The port is closed.</summary>
    Refused,

    /// <summary>The node has another key.</summary>
    OtherKey,

    /// <summary>The node has the same key, but runs a release with another protocol.</summary>
    OtherProtocol,
}

/// <summary>Tries a key at nodes, for the commands <c>init</c> and <c>join</c>.</summary>
/// <param name="clusterId">The name of the cluster.</param>
/// <param name="release">The software of this process.</param>
/// <param name="port">The kind of port that the nodes are asked at.</param>
/// <param name="identity">The identity of this process.</param>
public sealed class ClusterProbe(string clusterId, Release release, ClusterPort port, PeerIdentity identity)
{
    // One failed handshake proves nothing: on a busy machine, the first one of a new process can miss its timeout.
    private const int MaxHandshakes = 3;

    /// <summary>Connects to a node, and closes the connection after the handshake.</summary>
    public async Task<ProbeResult> RunAsync(HostAndPort node)
    {
        ProbeResult result = Silent;
        for (int handshakes = 0; handshakes < MaxHandshakes && result != Answers; handshakes++)
        {
            using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            using var timeout = new CancellationTokenSource(ConnectionGuard.Timeout, TimeProvider.System);
            try
            {
                await socket.ConnectAsync(new DnsEndPoint(node.Host, node.Port), timeout.Token);
            }
            catch (Exception exception) when (exception is SocketException or OperationCanceledException)
            {
                bool isClosed = exception is SocketException { SocketErrorCode: SocketError.ConnectionRefused };
                return isClosed ? Refused : Silent;
            }

            try
            {
                result = await ShakeHandsAsync(socket);
            }
            catch (SocketException)
            {
                // The node has reset the connection before the handshake began, because this process was too slow.
                result = Silent;
            }
        }

        return result;
    }

    private async Task<ProbeResult> ShakeHandsAsync(Socket socket)
    {
        await using ServiceProvider services = new ServiceCollection().AddLogging().BuildServiceProvider();
        var builder = new ConnectionBuilder(services);
        var guard = new ConnectionGuard(clusterId, release, TimeProvider.System, NullLogger<ConnectionGuard>.Instance);
        guard.Connect(builder, port, identity);
        builder.Run(static _ => Task.CompletedTask);

        using var sockets = new SocketConnectionContextFactory(
            new SocketConnectionFactoryOptions(),
            NullLogger.Instance
        );
        await using ConnectionContext connection = sockets.Create(socket);
        try
        {
            await builder.Build()(connection);
            return Answers;
        }
        catch (ConnectionAbortedException) when (!OpeningConnection.Of(connection).HasTimedOut)
        {
            // A node with another key closes the connection at once.
            return OpeningConnection.Of(connection).HasOtherProtocol ? OtherProtocol : OtherKey;
        }
        catch (Exception)
        {
            // A timeout aborts the connection, which the TLS layer can report with any type of exception.
            return Silent;
        }
    }
}
