using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>
/// Two nodes, and a third one with <c>Masters:Eligible=false</c>. <c>bench/failover.sh</c> measures the same.
/// </summary>
[Trait("Category", "nightly")]
public sealed class SmallThirdNodeTests
{
    [Fact]
    public async Task Either_master_can_be_killed_and_the_third_node_never_takes_its_place()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape
            {
                Nodes = 3,
                SettingsOf = static name => name == "node-01" ? ["Masters:Eligible=false"] : [],
            }
        );
        // Would win the first election: it has the lowest name, and gets the first write.
        SiloProcess small = cluster[1];
        var keys = new KnownKeys();
        await keys.WriteAsync(small.Http, KnownKeys.Numbered("key", 0, 20), "first", cluster.Tails);
        foreach (bool killsPrimary in new[] { true, false })
        {
            ClusterView view = await cluster.WaitForTwoMastersAsync(small, Eventually.Timeout);
            Assert.DoesNotContain(small.Name, view.Masters);
            cluster[killsPrimary ? view.Primary! : view.Secondary!].Kill();
            await keys.WriteAsync(small.Http, KnownKeys.Numbered("key", 10, 20), $"after {view}", cluster.Tails);
            Assert.Equal("cache", (await small.Http.ClusterAsync()).Roles[small.Name]);
            await cluster.StartAgainAsync();
            await keys.WaitUntilCompleteAsync(cluster, Eventually.Timeout);
        }
    }
}
