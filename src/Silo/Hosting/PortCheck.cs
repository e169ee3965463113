using System.Net;
using System.Net.Sockets;
using Diststore.Server.Settings;
using Diststore.Silo.Multicast;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>Binds every port once, because a silo that fails to start does not name the port or its setting.</summary>
internal static class PortCheck
{
    public static void Run(SiloSettings settings)
    {
        if (settings.Http.Enabled)
        {
            Try(settings, "Http:Port", settings.Http.Port, SocketType.Stream);
        }

        if (settings.Certificate is not null)
        {
            Try(settings, "Https:Port", settings.Https.Port, SocketType.Stream);
        }

        foreach ((string name, int port) in settings.RedisPorts)
        {
            Try(settings, name, port, SocketType.Stream, settings.RedisAddress);
        }

        Try(settings, "Silo:Port", settings.Silo.Port, SocketType.Stream);
        Try(settings, "Silo:Port", settings.Silo.Port, SocketType.Dgram);
        Try(settings, "Silo:GatewayPort", settings.Silo.GatewayPort, SocketType.Stream);
        if (settings.Cluster.Join.Count > 0)
        {
            Try(settings, "Cluster:Port", settings.Cluster.Port, SocketType.Stream);
        }

        if (settings.Group is not { } group)
        {
            return;
        }

        try
        {
            DatagramSockets.OpenGroup(group, settings.Address).Dispose();
        }
        catch (SocketException exception)
        {
            throw new ConfigurationException(
                $"{settings.Node.Name} cannot join the multicast group {group} at {settings.Address}: "
                    + $"{exception.Message}. Change Diststore:Multicast:Group and Port, or set Diststore:Multicast:Enabled=false."
            );
        }
    }

    private static void Try(SiloSettings settings, string name, int port, SocketType type, IPAddress? address = null)
    {
        address ??= settings.Address;
        string kind = type == SocketType.Stream ? "TCP" : "UDP";
        try
        {
            using var socket = new Socket(
                AddressFamily.InterNetwork,
                type,
                type == SocketType.Stream ? ProtocolType.Tcp : ProtocolType.Udp
            );
            socket.Bind(new IPEndPoint(address, port));
        }
        catch (SocketException exception)
        {
            throw exception.SocketErrorCode switch
            {
                SocketError.AddressAlreadyInUse => new ConfigurationException(
                    $"{settings.Node.Name} cannot use {kind} port {port} on {address}: it is in use. "
                        + $"Stop the other process, or change Diststore:{name}."
                ),
                SocketError.AddressNotAvailable => new ConfigurationException(
                    $"Diststore:Node:Address takes an IPv4 address of this machine, not {settings.Address}."
                ),
                _ => new ConfigurationException(
                    $"{settings.Node.Name} cannot use {kind} port {port} on {address} (Diststore:{name}): {exception.Message}."
                ),
            };
        }
    }
}
