using System.Net;
using System.Net.Sockets;
using Diststore.Server.Settings;
using Diststore.Silo.Hosting;
using Diststore.Silo.Settings;
using Diststore.Tests.Common;

namespace Diststore.Silo.Tests;

public sealed class FreePortsTests : IDisposable
{
    private readonly FreePorts _ports = new();

    public void Dispose() => _ports.Dispose();

    [Fact]
    public void Two_nodes_share_no_port_and_no_multicast_group()
    {
        Needs.Linux("reserved ports");
        SiloSettings[] nodes = [Assign(), Assign()];

        Assert.Distinct(nodes.SelectMany(PortsOf));
        Assert.All(nodes, static node => Assert.Null(node.Group));
    }

    [Fact]
    public void A_port_stays_reserved_while_the_host_restarts()
    {
        Needs.Linux("reserved ports");
        var endpoint = new IPEndPoint(IPAddress.Loopback, Assign().Http.Port);
        for (int host = 0; host < 2; host++)
        {
            // Without a protocol, .NET does not set SO_REUSEADDR. So this socket can bind only a port that is free.
            using var other = new Socket(AddressFamily.InterNetwork, SocketType.Stream, ProtocolType.Unspecified);
            Assert.Throws<SocketException>(() => other.Bind(endpoint));

            using var listener = new TcpListener(endpoint);
            listener.Start();
        }
    }

    [Fact]
    public void Ports_that_are_set_stay_and_are_reported()
    {
        SiloSettings node = Assign("--Diststore:Redis:Port=7", "--Diststore:Redis:LocalCachePort=0");

        Assert.Equal(
            $$"""{"url":"http://127.0.0.1:{{node.Http.Port}}","redis":"127.0.0.1:7","redisLocalCache":null,"""
                + $"\"forGateways\":\"127.0.0.1:{node.Silo.GatewayPort}\"}}",
            StartupBanner.Json(node)
        );
    }

    [Theory]
    [InlineData("--nodes", "2")]
    [InlineData("--join", "127.0.0.1")]
    public void A_cluster_cannot_take_free_ports(string option, string value)
    {
        var refusal = Assert.Throws<ConfigurationException>(() => Startup.Read(["--http-port", "0", option, value]));
        Assert.Contains("only for a single node", refusal.Message, StringComparison.Ordinal);
    }

    private static int[] PortsOf(SiloSettings node) =>
        [
            node.Http.Port,
            node.Https.Port,
            node.Redis.Port,
            node.Redis.LocalCachePort,
            node.Silo.Port,
            node.Silo.GatewayPort,
        ];

    private SiloSettings Assign(params string[] arguments)
    {
        StartupOptions options = Startup.Read(["--name", "test", "--http-port", "0", .. arguments]);
        _ports.AssignTo(options.Nodes[0], options.Configuration);
        return options.Nodes[0];
    }
}
