using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests;

/// <summary>The connection of its own that the primary has to the other master, between machines.</summary>
[Trait("Category", "nightly")]
public sealed class MasterConnectionTests
{
    /// <summary>
    /// Each round leaves a half-open connection behind. The first secondary returns in the third round.
    /// </summary>
    [SkippableFact]
    public async Task It_is_open_to_each_new_secondary_after_the_former_one_was_cut_off()
    {
        Skip.IfNot(NetworkNamespace.Missing is null, NetworkNamespace.Missing);
        using Lan lan = Lan.Create(3);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3, Lan = lan });
        await cluster[1].Http.PostUntilDoneAsync("key", "first", cluster.Tails);
        var opened = new Dictionary<string, int>(); // connections so far, by both ends
        for (int round = 0; round < 3; round++)
        {
            ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
            SiloProcess primary = cluster[view.Primary!],
                secondary = cluster[view.Secondary!];
            string connected = $"Batches to {secondary.Name} have a connection of their own";
            string ends = $"{primary.Name} {secondary.Name}";
            await Eventually.TrueAsync(
                async () =>
                {
                    // The primary opens the connection when it needs one.
                    await primary.Http.PostAsync("key", $"{round}");
                    int count = primary.Output.Split(connected).Length - 1;
                    return count > opened.GetValueOrDefault(ends)
                        ? null
                        : $"round {round}: {count} connections of {ends}";
                },
                Eventually.Timeout,
                cluster.Tails
            );
            opened[ends] = primary.Output.Split(connected).Length - 1;

            lan.CutOff(secondary.Network!);
            await Eventually.TrueAsync(
                async () =>
                {
                    ClusterView now = await primary.Http.ClusterAsync();
                    return now.HasTwoMasters && !now.Masters.Contains(secondary.Name) ? null : $"round {round}: {now}";
                },
                Eventually.Timeout,
                cluster.Tails
            );
            lan.Heal();
            await cluster.WaitUntilCompleteAsync();
            await cluster[1].Http.PostUntilDoneAsync("key", $"after {round}", cluster.Tails);
        }

        Assert.Equal("after 2", (await cluster[2].Http.ReadStrongAsync("key")).Text);
    }
}
