using Diststore.Cluster.Context;
using Diststore.Tests.Common;

namespace Diststore.Integration.Tests;

/// <summary>The cluster's status if processes differ in a limit that each takes from its own settings.</summary>
[Trait("Category", "long")]
public sealed class DifferentLimitsTests(ITestOutputHelper output)
{
    private const string Limit = "Limits:MaxValueBytes";

    [Fact]
    public async Task The_status_names_the_gateway_whose_limit_differs()
    {
        const string Warning = $"gateway other: {Limit} is 1 MiB, but 4 MiB at node-0, gateway asked";
        var settings = new NodeSettings
        {
            Name = "",
            ComparedLimits = new() { [Limit] = "4 MiB" },
        };
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1, settings);
        await using TestGateway asked = await TestGateway.StartAsync(nodes, ("Node:Name", "asked"), (Limit, "4096KiB"));
        await using TestGateway other = await TestGateway.StartAsync(nodes, ("Node:Name", "other"), (Limit, "1MiB"));

        await Eventually.TrueAsync(FindProblemAsync, Eventually.Timeout);

        async Task<string?> FindProblemAsync()
        {
            string status = (await asked.GetAsync("/v1/cluster")).Body;
            return status.Contains(Warning, StringComparison.Ordinal) ? null : status;
        }
    }
}
