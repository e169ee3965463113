using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace Diststore.Server.Connections;

/// <summary>
/// Makes the operating system end a connection on which the other machine acknowledges nothing. The kernels send these
/// acknowledgements, so an idle connection, a slow reply and a pause of a process do not count as silence.
/// </summary>
public static class TcpOptions
{
    // The number of unanswered keepalive probes after which a connection ends.
    private const int Probes = 3;

    // Keepalive sends no probes while data is unacknowledged. Without TCP_USER_TIMEOUT, Linux would retransmit that
    // data for 15 minutes.
    private const int TcpUserTimeoutOption = 18; // the number of TCP_USER_TIMEOUT, see tcp(7)

    // Without TCP_NOTSENT_LOWAT, Linux would buffer megabytes for a slow client. The server would see no progress until
    // the client had read a third of that buffer.
    private const int TcpNotSentLowWaterOption = 25; // the number of TCP_NOTSENT_LOWAT
    private const int MaxUnsentBytes = 256 * 1024;

    /// <summary>
    /// Ends a connection between nodes after 5 s of silence. If a firewall has forgotten it, only a new one works.
    /// </summary>
    public static void SetForCluster(Socket socket) => EndIfSilent(socket, idleSeconds: 2, intervalSeconds: 1);

    /// <summary>
    /// Creates a socket that listens for clients. Its connections inherit the options, and end after 90 s of silence.
    /// Otherwise a subscriber whose machine has vanished would keep its connection forever.
    /// </summary>
    internal static Socket CreateClientListener(EndPoint endpoint)
    {
        Socket socket = SocketTransportOptions.CreateDefaultBoundListenSocket(endpoint);
        EndIfSilent(socket, idleSeconds: 60, intervalSeconds: 10);
        SetOnLinux(socket, TcpNotSentLowWaterOption, MaxUnsentBytes);
        return socket;
    }

    // Takes the silence before the first probe, and the time between probes.
    private static void EndIfSilent(Socket socket, int idleSeconds, int intervalSeconds)
    {
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, idleSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, intervalSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, Probes);
        SetOnLinux(socket, TcpUserTimeoutOption, (idleSeconds + (Probes * intervalSeconds)) * 1000);
    }

    private static void SetOnLinux(Socket socket, int option, int value)
    {
        if (OperatingSystem.IsLinux())
        {
            socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, option, BitConverter.GetBytes(value));
        }
    }
}
