using System.Net;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>A node without a role that is cut off from the primary, and later from all nodes.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class RelayTests
{
    private const int RedisPort = 6379;
    private const int WritesInARow = 100;

    private static readonly TimeSpan MaxRetransmissionPause = TimeSpan.FromMinutes(2); // of TCP on Linux
    private static readonly string[] Settings = [$"Redis:Port={RedisPort}"];

    [Fact]
    public async Task A_node_relays_while_it_is_cut_off_from_the_primary_and_is_not_ready_without_any_node()
    {
        Needs.NothingMissing(NetworkNamespace.Missing);
        using Lan lan = Lan.Create(4);
        var shape = new ClusterShape
        {
            Nodes = 4,
            Lan = lan,
            Settings = Settings,
        };
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(shape);
        (ClusterView before, SiloProcess registry) = await cluster.MakeMastersApartFromRegistryAsync();
        SiloProcess primary = cluster[before.Primary!];
        SiloProcess cut = cluster.Nodes.Single(node => node != registry && !before.Masters.Contains(node.Name));

        // This gateway reaches only the node that will be cut off.
        CutGatewayFromOthers();
        using GatewayProcess gateway = await cluster.StartGatewayAsync([
            .. Settings,
            $"Cluster:Join={cut.Address}:{cluster.SiloGatewayPort}",
        ]);
        using Wire atNode = await ConnectAsync(cut.Network!);
        using Wire atGateway = await ConnectAsync(lan.Server);

        Lan.Cut(primary.Network!, cut.Network!);
        await WaitForWritesAsync(cut.Http, cluster);
        await cut.WaitForLogAsync($"does not reach the primary {primary.Name}");
        await WaitForWritesAsync(gateway.Http, cluster);

        // The health follows with the next round of pings, and the writes can be faster than that.
        await Eventually.TrueAsync("the node says that it is writable", async () =>
            (await cut.Http.FetchAsync("/health/ready")).Text == "ok\n"
        );
        Assert.Equal($"{WritesInARow}", (await HttpCalls.SteadyAsync(() => cut.Http.ReadStrongAsync("key"))).Text);
        Assert.Equal("[first]", await atNode.AskAsync("KEYS fir*"));

        using Wire subscriber = await ConnectAsync(cut.Network!);
        await subscriber.AskAsync("SUBSCRIBE channel");
        Assert.Equal(":1", await atNode.AskAsync("PUBLISH channel text"));
        Assert.Equal("[message channel text]", await subscriber.ReadAsync());
        Assert.Equal(before.Epoch, (await cut.Http.ClusterAsync()).Epoch);

        lan.Heal();
        CutGatewayFromOthers();
        await Eventually.TrueAsync(
            "the node calls directly",
            () => Task.FromResult(cut.HasLogged("calls the primary directly again")),
            within: MaxRetransmissionPause + Eventually.Timeout
        );

        lan.CutOff(cut.Network!);
        await Eventually.TrueAsync("the node is not ready", async () =>
            (await cut.Http.FetchAsync("/health/ready")).Status == 503
        );
        Assert.Null(await atNode.ReadAsync()); // the node sends its clients to other nodes
        using Wire later = await ConnectAsync(cut.Network!);
        foreach (Wire client in new[] { later, atGateway })
        {
            await Eventually.TrueAsync("PING gets LOADING", async () =>
                (await client.AskAsync("PING")).StartsWith("-LOADING ", StringComparison.Ordinal)
            );
            Assert.Contains("loading:1", await client.AskAsync("INFO"), StringComparison.Ordinal);
        }

        void CutGatewayFromOthers()
        {
            foreach (SiloProcess other in cluster.Nodes.Except([cut]))
            {
                Lan.Cut(lan.Server, other.Network!);
            }
        }
    }

    private static async Task<Wire> ConnectAsync(NetworkNamespace machine)
    {
        return await NetworkNamespace.ConnectRedisAsync(machine, new IPEndPoint(IPAddress.Loopback, RedisPort));
    }

    private static Task WaitForWritesAsync(HttpCalls http, ProcessCluster cluster) =>
        Eventually.TrueAsync(
            async () =>
            {
                for (int i = 1; i <= WritesInARow; i++)
                {
                    Answer answer = await http.PutAsync("key", $"{i}");
                    if (answer.Status >= 300)
                    {
                        return $"write {i} at {http.Url}: {answer}";
                    }
                }

                return null;
            },
            Eventually.Timeout,
            cluster.Tails
        );
}
