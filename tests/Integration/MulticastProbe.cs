using System.Net;
using System.Net.Sockets;
using Diststore.Tests.Common;

namespace Diststore.Integration.Tests;

/// <summary>
/// Finds out whether this machine delivers multicast on its loopback interface. It uses no code of Diststore. Otherwise
/// a fault in that code would skip the tests that should find it.
/// </summary>
internal static class MulticastProbe
{
    private const int TimeoutMilliseconds = 5000;

    private static readonly IPAddress Group = IPAddress.Parse("239.192.74.254");

    /// <summary>The reason why multicast does not work, or <see langword="null"/> if it works.</summary>
    public static string? Problem { get; } = FindProblem();

    /// <summary>Skips a test on a machine without multicast. In CI, it fails the test instead.</summary>
    public static void SkipWithoutMulticast()
    {
        bool maySkip = Environment.GetEnvironmentVariable("CI") != "true";
        Needs.NothingMissing(maySkip ? Problem : null);
        Assert.True(Problem is null, Problem);
    }

    private static string? FindProblem()
    {
        try
        {
            using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            socket.ReceiveTimeout = TimeoutMilliseconds;
            socket.Bind(new IPEndPoint(IPAddress.Any, 0));
            var membership = new MulticastOption(Group, IPAddress.Loopback);
            socket.SetSocketOption(SocketOptionLevel.IP, SocketOptionName.AddMembership, membership);
            byte[] loopback = IPAddress.Loopback.GetAddressBytes();
            socket.SetSocketOption(SocketOptionLevel.IP, SocketOptionName.MulticastInterface, loopback);

            socket.SendTo([1], new IPEndPoint(Group, ((IPEndPoint)socket.LocalEndPoint!).Port));
            socket.Receive(new byte[1]);
            return null;
        }
        catch (SocketException exception)
        {
            return $"this machine has no multicast on its loopback interface: {exception.Message}";
        }
    }
}
