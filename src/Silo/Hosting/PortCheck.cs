using System.Net;
using System.Net.Sockets;
using Diststore.Server.Settings;
using Diststore.Silo.Multicast;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>
/// Binds every port of a node once before the start. If a port is in use, the error of this check names the port and
/// its setting. Orleans' own error would not.
/// </summary>
internal static class PortCheck
{
    public static void Run(SiloSettings settings)
    {
        foreach (IPAddress address in settings.PlainHttpAddresses)
        {
            CheckPort(settings, "Http:Port", settings.Http.Port, SocketType.Stream, address);
        }

        foreach (IPAddress address in settings.HealthAddresses)
        {
            CheckPort(settings, "Http:HealthPort", settings.Http.HealthPort, SocketType.Stream, address);
        }

        if (settings.Certificate is not null)
        {
            CheckClientPort(settings, "Https:Port", settings.Https.Port, settings.HttpAddress);
        }

        foreach ((string name, int port) in settings.RedisPorts)
        {
            CheckClientPort(settings, name, port, settings.RedisAddress);
        }

        CheckPort(settings, "Silo:Port", settings.Silo.Port, SocketType.Stream);
        if (!settings.TakesFreePorts)
        {
            CheckPort(settings, "Silo:Port", settings.Silo.Port, SocketType.Dgram);
        }

        CheckPort(settings, "Silo:GatewayPort", settings.Silo.GatewayPort, SocketType.Stream);
        if (settings.Cluster.Join.Count > 0)
        {
            CheckPort(settings, "Cluster:Port", settings.Cluster.Port, SocketType.Stream);
        }

        if (settings.Group is { } group)
        {
            CheckMulticastGroup(settings, group);
        }
    }

    private static void CheckClientPort(SiloSettings settings, string settingName, int port, IPAddress ownAddress)
    {
        foreach (IPAddress address in settings.WithLoopback(ownAddress))
        {
            CheckPort(settings, settingName, port, SocketType.Stream, address);
        }
    }

    private static void CheckMulticastGroup(SiloSettings settings, IPEndPoint group)
    {
        try
        {
            DatagramSockets.OpenGroupSocket(group, settings.Address).Dispose();
        }
        catch (SocketException exception)
        {
            throw new ConfigurationException(
                $"{settings.Node.Name} cannot join the multicast group {group} at {settings.Address}: "
                    + $"{exception.Message}. "
                    + "Change Diststore:Multicast:Group and Port, or set Diststore:Multicast:Enabled=false."
            );
        }
    }

    private static void CheckPort(
        SiloSettings settings,
        string settingName,
        int port,
        SocketType type,
        IPAddress? address = null
    )
    {
        address ??= settings.Address;
        bool isTcp = type == SocketType.Stream;
        try
        {
            using var socket = new Socket(
                AddressFamily.InterNetwork,
                type,
                isTcp ? ProtocolType.Tcp : ProtocolType.Udp
            );
            socket.Bind(new IPEndPoint(address, port));
        }
        catch (SocketException exception)
        {
            string protocol = isTcp ? "TCP" : "UDP";
            string failure = $"{settings.Node.Name} cannot use {protocol} port {port} on {address}";
            string message = exception.SocketErrorCode switch
            {
                SocketError.AddressAlreadyInUse =>
                    $"{failure}: it is in use. Stop the other process, or change Diststore:{settingName}.",
                SocketError.AddressNotAvailable =>
                    $"Diststore:Node:Address takes an IPv4 address of this machine, not {settings.Address}.",
                _ => $"{failure} (Diststore:{settingName}): {exception.Message}.",
            };
            throw new ConfigurationException(message);
        }
    }
}
