using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Server.Connections.Cluster;

/// <summary>Tries the key of this process at other nodes, for the option <c>--probe</c>.</summary>
/// <param name="clusterId">The name of the cluster.</param>
/// <param name="release">The software of this process.</param>
/// <param name="port">The kind of port that the nodes are asked at.</param>
/// <param name="identity">The identity of this process.</param>
public sealed class ClusterProbe(string clusterId, Release release, ClusterPort port, PeerIdentity identity)
{
    // The results. The command diststore reads these words.
    private const string Answers = "answers";
    private const string Refused = "refused"; // the port is closed
    private const string Silent = "silent";
    private const string OtherKey = "other-key";
    private const string OtherProtocol = "other-protocol";

    // One failed handshake proves nothing: on a busy machine, the first one of a new process can miss its timeout.
    private const int MaxHandshakes = 3;

    /// <summary>Returns a line for each address: the address, a space, and the result.</summary>
    /// <param name="addresses">The nodes, each as <c>host:port</c>.</param>
    public async Task<string> RunAsync(IEnumerable<string> addresses)
    {
        string[] lines = await Task.WhenAll(
            addresses.Select(async address => $"{address} {await ProbeAsync(address)}")
        );
        return string.Join('\n', lines);
    }

    private async Task<string> ProbeAsync(string address)
    {
        var url = new Uri($"tcp://{address}");
        string result = Silent;
        for (int handshakes = 0; handshakes < MaxHandshakes && result != Answers; handshakes++)
        {
            using var socket = new Socket(SocketType.Stream, ProtocolType.Tcp);
            using var timeout = new CancellationTokenSource(ConnectionGuard.Timeout, TimeProvider.System);
            try
            {
                await socket.ConnectAsync(new DnsEndPoint(url.IdnHost, url.Port), timeout.Token);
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

    private async Task<string> ShakeHandsAsync(Socket socket)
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
