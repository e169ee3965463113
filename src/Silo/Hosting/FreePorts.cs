using System.Net;
using System.Net.Sockets;
using Diststore.Server.Settings;
using Diststore.Silo.Settings;

namespace Diststore.Silo.Hosting;

/// <summary>Chooses the ports of a node with <c>Http:Port=0</c>, and reserves them until it is disposed of.</summary>
/// <remarks>
/// The listeners cannot choose their own ports: a node must know its addresses before it listens, and must keep them
/// when its host restarts. So each port has a socket that is bound, but does not listen. Linux gives such a port to no
/// other process that asks for a free one. The node can still listen there, because .NET sets <c>SO_REUSEADDR</c>.
/// </remarks>
internal sealed class FreePorts : IDisposable
{
    private readonly List<Socket> _reservations = [];

    /// <summary>Changes the HTTP port of a node, and each port that the configuration does not set.</summary>
    /// <exception cref="ConfigurationException">The machine has no free port.</exception>
    public void AssignTo(SiloSettings node, IConfiguration configuration)
    {
        node.Http.Port = Reserve();
        node.Https.Port = Choose("Https:Port", node.Https.Port);
        node.Redis.Port = Choose("Redis:Port", node.Redis.Port);
        node.Redis.LocalCachePort = Choose("Redis:LocalCachePort", node.Redis.LocalCachePort);
        node.Silo.Port = Choose("Silo:Port", node.Silo.Port);
        node.Silo.GatewayPort = Choose("Silo:GatewayPort", node.Silo.GatewayPort);
        if (!OperatingSystem.IsLinux())
        {
            // Other systems have other rules for sharing a port, so a reservation could block the node itself.
            Dispose();
        }

        int Choose(string setting, int value) => configuration[$"Diststore:{setting}"] is null ? Reserve() : value;
    }

    public void Dispose() => _reservations.ForEach(static socket => socket.Dispose());

    private int Reserve()
    {
        var socket = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Tcp);
        _reservations.Add(socket);
        try
        {
            // The port must be free on all addresses, because a node can listen on two.
            socket.Bind(new IPEndPoint(IPAddress.Any, port: 0));
            return ((IPEndPoint)socket.LocalEndPoint!).Port;
        }
        catch (SocketException exception)
        {
            throw new ConfigurationException($"Found no free port for Diststore:Http:Port=0: {exception.Message}.");
        }
    }
}
