using System.Net;
using System.Net.Sockets;
using Microsoft.AspNetCore.Server.Kestrel.Transport.Sockets;

namespace Diststore.Server.Connections;

/// <summary>
/// The TCP options of the ports for clients. Keepalive closes the connection of a client whose machine has vanished.
/// Otherwise a subscriber would keep its connection forever.
/// </summary>
internal static class ClientSockets
{
    // Keepalive: the silence before the first probe, the time between probes, and the number of unanswered probes after
    // which the connection is closed.
    private const int IdleSeconds = 60;
    private const int IntervalSeconds = 10;
    private const int Probes = 3;

    // Keepalive sends no probes while data is unacknowledged. Without TCP_USER_TIMEOUT, Linux would retransmit that
    // data for 15 minutes.
    private const int TcpUserTimeoutOption = 18; // the number of TCP_USER_TIMEOUT, see tcp(7)
    private const int UserTimeoutMilliseconds = (IdleSeconds + (Probes * IntervalSeconds)) * 1000;

    // Without TCP_NOTSENT_LOWAT, Linux would buffer megabytes for a slow client. The server would see no progress until
    // the client had read a third of that buffer.
    private const int TcpNotSentLowWaterOption = 25; // the number of TCP_NOTSENT_LOWAT
    private const int MaxUnsentBytes = 256 * 1024;

    /// <summary>Creates a socket for listening. Its connections inherit the options.</summary>
    public static Socket CreateListenSocket(EndPoint endpoint)
    {
        Socket socket = SocketTransportOptions.CreateDefaultBoundListenSocket(endpoint);
        socket.SetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive, true);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime, IdleSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveInterval, IntervalSeconds);
        socket.SetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveRetryCount, Probes);
        if (OperatingSystem.IsLinux())
        {
            byte[] timeout = BitConverter.GetBytes(UserTimeoutMilliseconds);
            socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, TcpUserTimeoutOption, timeout);
            byte[] unsent = BitConverter.GetBytes(MaxUnsentBytes);
            socket.SetRawSocketOption((int)SocketOptionLevel.Tcp, TcpNotSentLowWaterOption, unsent);
        }

        return socket;
    }
}
