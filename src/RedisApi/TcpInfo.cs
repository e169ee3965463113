using System.Net.Sockets;

namespace Diststore.RedisApi;

/// <summary>The kernel's knowledge of a TCP connection: TCP_INFO, see tcp(7). Only Linux has it.</summary>
/// <param name="State">The state of the connection, as Linux numbers it.</param>
/// <param name="AckedBytes">
/// The sent bytes that the other machine has acknowledged; null if the kernel does not count them, as in gVisor.
/// </param>
/// <param name="SentBytes">The bytes that have left the socket, without repetitions; 0 before Linux 4.19.</param>
internal readonly record struct TcpInfo(byte State, long? AckedBytes, long SentBytes = 0)
{
    private const int Option = 11;
    private const int BytesAckedOffset = 120;
    private const int BytesReceivedOffset = 128;
    private const int BytesSentOffset = 200;
    private const int BytesRetransmittedOffset = 208;
    private const byte EstablishedState = 1;
    private const byte ClosedState = 7;

    /// <summary>False if either side has begun to close, even if its last bytes are still unread.</summary>
    public bool IsEstablished => State == EstablishedState;

    /// <summary>True if no further acknowledgement can arrive.</summary>
    public bool IsClosed => State == ClosedState;

    /// <summary>Returns null if the system does not tell. The other side must have sent something.</summary>
    public static TcpInfo? Of(Socket? socket)
    {
        if (!OperatingSystem.IsLinux() || socket is null)
        {
            return null;
        }

        Span<byte> info = stackalloc byte[BytesRetransmittedOffset + sizeof(long)];
        try
        {
            socket.GetRawSocketOption((int)SocketOptionLevel.Tcp, Option, info);
        }
        catch (ObjectDisposedException)
        {
            return new TcpInfo(ClosedState, AckedBytes: 0); // an aborted connection has no socket
        }
        catch (SocketException)
        {
            return null;
        }

        bool hasCounters = BitConverter.ToInt64(info[BytesReceivedOffset..]) > 0;
        long sent =
            BitConverter.ToInt64(info[BytesSentOffset..]) - BitConverter.ToInt64(info[BytesRetransmittedOffset..]);
        return new TcpInfo(info[0], hasCounters ? BitConverter.ToInt64(info[BytesAckedOffset..]) : null, sent);
    }
}
