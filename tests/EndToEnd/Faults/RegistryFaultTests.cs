using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Membership;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>The loss of the node with the registry. <see cref="VoterOutageTests"/> stops the voter.</summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class RegistryFaultTests
{
    private const int Keys = 50;

    [Fact]
    public async Task The_registry_leaves_a_node_that_becomes_the_secondary_and_so_can_drop_it_when_it_pauses()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        (ClusterView first, SiloProcess secondary) = await cluster.MakeMastersApartFromRegistryAsync();
        SiloProcess primary = cluster[first.Primary!];
        Answer answer = await primary.Http.SendAsync(HttpMethod.Post, $"/v1/cluster/step-down?node={first.Secondary}");
        Assert.True(answer.Status == 200, $"{answer}\n{cluster.Tails()}");
        await Eventually.TrueAsync(
            async () => (await primary.Http.ClusterAsync()).Secondary == secondary.Name,
            cluster.Tails
        );

        (_, SiloProcess third) = await cluster.WaitForRegistryOnThirdNodeAsync();
        secondary.Process.Pause();

        await primary.Http.PutUntilDoneAsync("key", "1", cluster.Tails);
        await third.WaitForLogAsync(", because ");
    }

    [Fact]
    public async Task The_registrys_silo_is_killed_the_pair_goes_on_and_the_registry_comes_back_elsewhere_with_its_view()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        (ClusterView before, SiloProcess third) = await cluster.MakeMastersApartFromRegistryAsync();
        SiloProcess primary = cluster[before.Primary!];
        SiloProcess secondary = cluster[before.Secondary!];

        // No write may fail at either master.
        third.Kill();
        foreach (string key in RestartTests.Keys(Keys))
        {
            Answer answer = await (key.EndsWith('1') ? secondary : primary).Http.PostAsync(
                key,
                RestartTests.ValueOf(key)
            );
            Assert.True(answer.Status == 200, $"{key}: {answer}\n{cluster.Tails()}");
        }

        // A master that answers late is missing from a single response. A lost one would come back in a higher epoch.
        ClusterView still = await cluster.WaitForTwoMastersAsync(primary, Eventually.Timeout);
        Assert.True(still.Epoch == before.Epoch, $"{before} -> {still}\n{cluster.Tails()}");

        // Another activation of the registry creates the next view from this one.
        await cluster.StartAgainAsync();
        primary.Kill();
        await third.Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        ClusterView after = await cluster.WaitForTwoMastersAsync(third, Eventually.Timeout);
        Assert.True(
            after.Epoch > before.Epoch && after.Primary == secondary.Name,
            $"{before} -> {after}\n{cluster.Tails()}"
        );
        await Eventually.TrueAsync(
            () =>
                Task.FromResult(
                    cluster.Nodes.Any(static node => node.HasLogged(", because the primary is lost"))
                        ? null
                        : "no node logged the reason"
                ),
            Eventually.Timeout,
            cluster.Tails
        );
        await RestartTests.HoldsAsync(cluster, third, [.. RestartTests.Keys(Keys), "after"]);
    }
}
