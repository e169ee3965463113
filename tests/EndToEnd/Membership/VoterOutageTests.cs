using System.Diagnostics;
using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>A cluster whose voters are away for a while.</summary>
[Trait("Category", "nightly")]
public sealed class VoterOutageTests
{
    private const int Writers = 4;

    // Longer than the silos' heartbeats stay valid in the membership table.
    private static readonly TimeSpan Outage = TimeSpan.FromSeconds(20);

    [Fact]
    public async Task Without_voters_the_pair_goes_on_and_afterwards_a_lost_master_is_replaced()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, HasSeparateVoter = true }
        );
        ClusterView before = await RestartTests.FillAsync(cluster, 20);
        using var stop = new CancellationTokenSource();
        var load = new SteadyLoad([.. cluster.Nodes.Select(static node => node.Http)]);
        Task writing = Task.WhenAll(Enumerable.Range(0, Writers).Select(number => load.RunAsync(number, stop.Token)));

        cluster.Voter.Stop();
        for (var down = Stopwatch.StartNew(); down.Elapsed < Outage; )
        {
            await load.WaitForProgressAsync();
        }

        await cluster.Voter.RunAsync();
        await load.WaitForProgressAsync();
        await stop.CancelAsync();
        await writing;
        Assert.True(load.Failed == 0, $"{load}\n{cluster.Tails()}");

        // The view and the processes are the same: no node was declared dead.
        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        Assert.True(before.Epoch == after.Epoch, $"{before} then {after}\n{cluster.Tails()}");
        Assert.All(cluster.Nodes, static node =>
            Assert.DoesNotContain("starts again", node.Output, StringComparison.Ordinal)
        );

        cluster[before.Primary!].Kill();
        SiloProcess third = cluster.Running.First(node => !before.Masters.Contains(node.Name));
        await third.Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        ClusterView replaced = await cluster.WaitForTwoMastersAsync(third, Eventually.Timeout);
        Assert.True(replaced.Epoch > after.Epoch, $"{after} then {replaced}");
        await load.CheckLastValuesAsync(third.Http, cluster.Tails);
    }
}
