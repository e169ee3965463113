using System.Net;
using System.Net.Sockets;

namespace Diststore.Tests.Common;

/// <summary>
/// Finds free ports. It hands them out in turn, so tests that run at once get different ones, also while the port of a
/// killed node is unused. Thread-safe.
/// </summary>
internal static class Ports
{
    // Below the kernel's range for outgoing connections (from 32768 on). Otherwise such a connection could take the
    // port.
    private const int Lowest = 20000;
    private const int Highest = 32000;

    private static readonly Lock Gate = new();
    private static int _next = Random.Shared.Next(Lowest, Highest);

    /// <summary>Returns consecutive ports that are free for TCP and UDP on all addresses.</summary>
    public static int[] Free(int count, IReadOnlyList<IPAddress> addresses)
    {
        lock (Gate)
        {
            for (int tried = 0; tried < Highest - Lowest; tried += count)
            {
                int first = _next + count > Highest ? Lowest : _next;
                _next = first + count;
                int[] ports = [.. Enumerable.Range(first, count)];
                if (ports.All(port => addresses.All(address => IsFree(address, port))))
                {
                    return ports;
                }
            }
        }

        throw new InvalidOperationException("no free ports");
    }

    private static bool IsFree(IPAddress address, int port)
    {
        try
        {
            using var tcp = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
            tcp.Bind(new IPEndPoint(address, port));
            using var udp = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            udp.Bind(new IPEndPoint(address, port));
            return true;
        }
        catch (SocketException)
        {
            return false;
        }
    }
}
