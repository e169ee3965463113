using System.Net;
using System.Net.Sockets;
using Diststore.Server.Settings.Sections;

namespace Diststore.Server.Hosting;

/// <summary>A port on which a server listens.</summary>
/// <param name="Setting">The name of the port's setting.</param>
/// <param name="Address">One of the addresses of the port.</param>
/// <param name="Number">The number of the port.</param>
/// <param name="IsUdp">False for TCP.</param>
public sealed record ListeningPort(string Setting, IPAddress Address, int Number, bool IsUdp = false)
{
    /// <summary>Returns the ports for HTTP and Redis clients.</summary>
    public static IEnumerable<ListeningPort> ForClients(CommonSettings settings) =>
        [
            .. At(settings.PlainHttpAddresses, "Http:Port", settings.Http.Port),
            .. At(settings.HealthAddresses, "Http:HealthPort", settings.Http.HealthPort),
            .. At(
                settings.HasCertificate ? settings.WithLoopback(settings.HttpAddress) : [],
                "Https:Port",
                settings.Https.Port
            ),
            .. settings.RedisPorts.SelectMany(redis =>
                At(settings.WithLoopback(settings.RedisAddress), redis.Name, redis.Port)
            ),
        ];

    /// <summary>Returns all ports of a node, but that of the multicast group.</summary>
    public static IEnumerable<ListeningPort> OfNode(
        CommonSettings settings,
        SiloPortOptions silo,
        NodeClusterOptions cluster
    ) =>
        [
            .. ForClients(settings),
            new("Silo:Port", settings.Address, silo.Port),
            new("Silo:Port", settings.Address, silo.Port, IsUdp: true),
            new("Silo:GatewayPort", settings.Address, silo.GatewayPort),
            .. At(cluster.Join.Count > 0 ? [settings.Address] : [], "Cluster:Port", cluster.Port),
        ];

    /// <summary>Binds the port for a moment. Returns the error, or null if the port is free.</summary>
    public SocketException? TryBind()
    {
        try
        {
            // Only with ProtocolType.Tcp does .NET ignore the closed connections of a program that has just exited.
            using Socket socket = IsUdp
                ? new(Address.AddressFamily, SocketType.Dgram, ProtocolType.Udp)
                : new(Address.AddressFamily, SocketType.Stream, ProtocolType.Tcp);
            socket.Bind(new IPEndPoint(Address, Number));
            return null;
        }
        catch (SocketException exception)
        {
            return exception;
        }
    }

    /// <inheritdoc/>
    public override string ToString() => $"{(IsUdp ? "UDP" : "TCP")} port {Number} of {Address}";

    private static IEnumerable<ListeningPort> At(IEnumerable<IPAddress> addresses, string setting, int number) =>
        addresses.Select(address => new ListeningPort(setting, address, number));
}
