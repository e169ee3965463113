using System.Net;
using System.Net.Sockets;
using Diststore.Server.Hosting;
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
        foreach (ListeningPort port in settings.Ports.Where(port => !port.IsUdp || !settings.TakesFreePorts))
        {
            if (port.TryBind() is { } error)
            {
                throw new ConfigurationException(
                    error.SocketErrorCode == SocketError.AddressNotAvailable
                        ? $"Diststore:Node:Address takes an IPv4 address of this machine, not {settings.Address}."
                        : $"{settings.Node.Name} cannot use the {port}: {error.Message.TrimEnd('.')}. "
                            + $"Stop the process that uses it, or change Diststore:{port.Setting}."
                );
            }
        }

        if (settings.Group is { } group)
        {
            CheckMulticastGroup(settings, group);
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
}
