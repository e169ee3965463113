using System.Net;
using System.Net.Sockets;

namespace Diststore.Tests.Common;

/// <summary>Finds free ports.</summary>
internal static class Ports
{
    // Below the kernel's range for outgoing connections (from 32768 on). Otherwise such a connection could take the
    // port.
    private const int Lowest = 20000;
    private const int Highest = 32000;

    /// <summary>Returns ports that are free for TCP and UDP on all addresses.</summary>
    public static int[] Free(int count, IReadOnlyList<IPAddress> addresses)
    {
        int start = Random.Shared.Next(Lowest, Highest);
        int[] found = Enumerable
            .Range(0, Highest - Lowest)
            .Select(step => Lowest + ((start - Lowest + step) % (Highest - Lowest)))
            .Where(port => addresses.All(address => IsFree(address, port)))
            .Take(count)
            .ToArray();
        return found.Length == count ? found : throw new InvalidOperationException("no free ports");
    }

    /// <summary>Returns the first of consecutive ports that are all free in this way.</summary>
    public static int FreeRange(int count, IReadOnlyList<IPAddress> addresses)
    {
        while (true)
        {
            int first = Free(1, addresses)[0];
            if (Enumerable.Range(first, count).All(port => addresses.All(address => IsFree(address, port))))
            {
                return first;
            }
        }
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
