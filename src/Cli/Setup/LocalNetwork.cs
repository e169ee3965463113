using System.Net;
using System.Net.NetworkInformation;
using System.Net.Sockets;
using Diststore.Cli.Invocation;
using Diststore.Server.Hosting;

namespace Diststore.Cli.Setup;

/// <summary>Finds this machine's address, and checks that its ports are free. Sends nothing.</summary>
internal static class LocalNetwork
{
    /// <summary>
    /// Returns whether an interface has the address. With ip_nonlocal_bind=1, as beside keepalived, any address can be
    /// bound. Linux gives a loopback interface its whole network, and other systems do not.
    /// </summary>
    public static bool IsOwnAddress(string address)
    {
        var parsed = IPAddress.Parse(address);
        return IPAddress.IsLoopback(parsed)
            ? new ListeningPort("Node:Address", parsed, Number: 0, IsUdp: true).TryBind() is null
            : NetworkInterface
                .GetAllNetworkInterfaces()
                .Any(one => one.GetIPProperties().UnicastAddresses.Any(own => own.Address.Equals(parsed)));
    }

    /// <summary>Returns the listed address that is local, or else the source address towards a listed one.</summary>
    /// <exception cref="UsageException">There is no such address, or several listed ones are local.</exception>
    public static string FindOwnAddress(string[] listed)
    {
        string[] local = [.. listed.Where(IsOwnAddress)];
        if (local.Length > 1)
        {
            throw new UsageException(
                $"{string.Join(" and ", local)} are all addresses of this machine. Choose one with --address"
            );
        }

        if (local.Length == 1)
        {
            return local[0];
        }

        try
        {
            // Connecting a UDP socket only chooses the route, so any port will do.
            using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            socket.Connect(IPAddress.Parse(listed[0]), IPEndPoint.MaxPort);
            return ((IPEndPoint)socket.LocalEndPoint!).Address.ToString();
        }
        catch (SocketException exception)
        {
            throw new UsageException($"this machine has no route to {listed[0]}: {exception.Message}");
        }
    }

    /// <summary>Throws if another program uses one of the ports of a server.</summary>
    /// <param name="settings">The settings of the server.</param>
    /// <param name="skipped">An address whose ports are not checked.</param>
    public static void RequireFreePorts(ServerSettings settings, IPAddress? skipped = null)
    {
        var ports = settings.IsGateway
            ? ListeningPort.ForClients(settings)
            : ListeningPort.OfNode(settings, settings.Silo, settings.Cluster);
        foreach (ListeningPort port in ports.Where(port => !port.Address.Equals(skipped)))
        {
            if (port.TryBind() is { } error)
            {
                string advice = port.Setting switch
                {
                    "Http:Port" => "or choose another port with --http-port",
                    "Http:HealthPort" => "or choose another port with --health-port",
                    "Https:Port" => "or choose another port with --https-port",
                    "Redis:Port" => "or choose another port with --redis-port",
                    "Redis:LocalCachePort" => "or choose another port with --redis-local-cache-port",
                    _ => "because the nodes need this port",
                };
                throw new UsageException(
                    $"cannot listen on the {port}: {error.Message}. Nothing was changed. Stop the program that uses it, {advice}"
                );
            }
        }
    }
}
