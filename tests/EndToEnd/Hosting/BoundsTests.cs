using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Hosting;

/// <summary>Starts two nodes and a gateway with the smallest and the largest value of every setting.</summary>
[Trait("Category", "nightly")]
public sealed class BoundsTests
{
    // The free ports depend on the machine. MinInSync=2 refuses writes until two masters are in sync.
    private static readonly string[] Excluded =
    [
        "Http:Port",
        "Http:HealthPort",
        "Redis:Port",
        "Redis:LocalCachePort",
        "Silo:Port",
        "Silo:GatewayPort",
        "Cluster:Port",
        "Multicast:Port",
        "Masters:MinInSync",
    ];

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Nodes_and_gateway_serve(bool greatest)
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 2, Settings = Of(SettingBounds.Silo, greatest) }
        );
        using GatewayProcess gateway = await cluster.StartGatewayAsync(Of(SettingBounds.Gateway, greatest));
        await gateway.Http.PutUntilDoneAsync("key", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        foreach (HttpCalls http in new[] { cluster[1].Http, cluster[2].Http, gateway.Http })
        {
            await http.PutUntilDoneAsync("key", "2", cluster.Tails);
            await Eventually.TrueAsync(
                async () => await http.ReadStrongAsync("key") is { Status: 200, Text: "2" } ? null : "not shown",
                Eventually.Timeout,
                cluster.Tails
            );
            await Eventually.TrueAsync(
                async () => await http.ReadAsync("key") is { Status: 200, Text: "2" } ? null : "not shown",
                Eventually.Timeout,
                cluster.Tails
            );
            Assert.Equal(
                200,
                (await HttpCalls.UntilKnownAsync(() => http.FetchAsync("/v1/changes?live=false"), cluster.Tails)).Status
            );
            await http.PutUntilDoneAsync("gone", "1", cluster.Tails);
            await http.PutUntilDoneAsync("gone", null, cluster.Tails);
        }

        foreach (ChildProcess process in new[] { gateway.Process, cluster[2].Process, cluster[1].Process })
        {
            process.Terminate();
            int exit = await process.WaitForExitAsync(Eventually.Timeout);
            Assert.True(exit == 0, $"exit code {exit}:\n{process.Tail()}");
        }
    }

    private static string[] Of(IEnumerable<(string Name, string Least, string Greatest)> settings, bool greatest) =>
        [
            .. settings
                .Where(static setting => !Excluded.Contains(setting.Name))
                .Select(setting => $"{setting.Name}={(greatest ? setting.Greatest : setting.Least)}"),
        ];
}
