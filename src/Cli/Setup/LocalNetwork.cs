using System.Net;
using System.Net.Sockets;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Setup;

/// <summary>Finds this machine's address, and checks that its ports are free. Sends nothing.</summary>
internal static class LocalNetwork
{
    public static bool IsOwnAddress(string address) => TryBind(address, port: 0, SocketType.Dgram) is null;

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
            // Connecting a UDP socket only chooses the route.
            using var socket = new Socket(AddressFamily.InterNetwork, SocketType.Dgram, ProtocolType.Udp);
            socket.Connect(IPAddress.Parse(listed[0]), ServerSettings.SiloPort);
            return ((IPEndPoint)socket.LocalEndPoint!).Address.ToString();
        }
        catch (SocketException exception)
        {
            throw new UsageException($"this machine has no route to {listed[0]}: {exception.Message}");
        }
    }

    /// <summary>Throws if another program uses one of the ports of a server.</summary>
    /// <param name="settings">The settings of the server.</param>
    /// <param name="includesLoopback">True to check the ports for clients on 127.0.0.1 too.</param>
    public static void RequireFreePorts(ServerSettings settings, bool includesLoopback)
    {
        bool hasTls = settings.HasCertificate;
        (int Port, string Option, bool HasTls)[] clientPorts =
        [
            (settings.HttpPort, "--http-port", false),
            (hasTls ? settings.HttpsPort : 0, "--https-port", hasTls),
            (settings.PortOf("Redis:Port"), "--redis-port", hasTls),
            (settings.PortOf("Redis:LocalCachePort"), "--redis-local-cache-port", hasTls),
        ];
        string[] addresses = includesLoopback ? [settings.Address, ServerSettings.Loopback] : [settings.Address];
        foreach ((int port, string option, bool withTls) in clientPorts)
        {
            foreach (string address in addresses.Where(own => settings.AcceptsClientsAt(own, withTls)))
            {
                string advice = $"Stop the program that uses it, or choose another port with {option}";
                RequireFree(address, port, SocketType.Stream, advice);
            }
        }

        foreach (string address in addresses)
        {
            const string Advice = "Stop the program that uses it, or choose another port with --health-port";
            RequireFree(address, settings.PortOf("Http:HealthPort"), SocketType.Stream, Advice);
        }

        if (!settings.IsGateway)
        {
            const string Advice = "Stop the program that uses it, because the nodes need this port";
            RequireFree(settings.Address, ServerSettings.SiloPort, SocketType.Dgram, Advice);
            RequireFree(settings.Address, ServerSettings.SiloPort, SocketType.Stream, Advice);
            RequireFree(settings.Address, ServerSettings.VoterPort, SocketType.Stream, Advice);
            RequireFree(settings.Address, ServerSettings.GatewayPort, SocketType.Stream, Advice);
        }
    }

    private static void RequireFree(string address, int port, SocketType type, string advice)
    {
        if (TryBind(address, port, type) is { } error)
        {
            string protocol = type == SocketType.Stream ? "TCP" : "UDP";
            throw new UsageException(
                $"cannot listen on the {protocol} port {port} of {address}: {error}. Nothing was changed. {advice}"
            );
        }
    }

    // Returns the error, or null.
    private static string? TryBind(string address, int port, SocketType type)
    {
        try
        {
            // Only with ProtocolType.Tcp does .NET ignore the closed connections of a program that has just exited.
            ProtocolType protocol = type == SocketType.Stream ? ProtocolType.Tcp : ProtocolType.Udp;
            using var socket = new Socket(AddressFamily.InterNetwork, type, protocol);
            socket.Bind(new IPEndPoint(IPAddress.Parse(address), port));
            return null;
        }
        catch (SocketException exception)
        {
            return exception.Message;
        }
    }
}
