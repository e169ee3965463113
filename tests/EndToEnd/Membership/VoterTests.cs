using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>Voters whose machines or disks are lost for good.</summary>
public sealed class VoterTests
{
    private const int Keys = 50;

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(45);

    [Fact, Trait("Category", "nightly")]
    public async Task Another_machine_takes_the_place_of_a_lost_one_by_one_command_and_no_write_fails()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        ClusterView view = await RestartTests.FillAsync(cluster, Keys);
        SiloProcess primary = cluster[view.Primary!];
        SiloProcess secondary = cluster[view.Secondary!];
        SiloProcess lost = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));
        lost.Kill();
        await cluster.WaitUntilCompleteAsync();

        using var stop = new CancellationTokenSource();
        Task<int> writing = WriteAsync(primary, stop.Token);
        SiloProcess next = cluster.Another("next", "127.1.2.9");
        next.Start();
        await next.WaitUntilReadyAsync();
        (int code, string output) = await primary.RunAsync(
            Timeout,
            "--voters",
            $"replace {lost.Address} {next.Address}"
        );
        Assert.True(
            code == 0
                && output.Contains(
                    $"\"address\":\"{cluster.VoterOf(next)}\",\"role\":\"voter\"",
                    StringComparison.Ordinal
                ),
            output
        );
        await stop.CancelAsync();
        Assert.True(await writing > Keys);

        // With the secondary gone too, the new voter is needed for the majority that lets the primary go on.
        secondary.Kill();
        await primary.Http.PostUntilDoneAsync("after", "1", cluster.Tails);
    }

    [Fact, Trait("Category", "long")]
    public Task After_a_majority_of_the_voters_lost_their_disks_every_acknowledged_write_is_there() =>
        LoseVotersAsync(2);

    [Fact, Trait("Category", "nightly")]
    public Task After_all_voters_lost_their_disks_every_acknowledged_write_is_there() => LoseVotersAsync(3);

    private static async Task LoseVotersAsync(int count)
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        ClusterView before = await RestartTests.FillAsync(cluster, Keys);
        foreach (SiloProcess node in cluster.Nodes)
        {
            node.Kill();
        }

        foreach (SiloProcess node in cluster.Nodes.Take(count))
        {
            Directory.Delete(Path.Combine(cluster.DataOf(node), "voter"), recursive: true);
        }

        foreach (SiloProcess node in cluster.Nodes)
        {
            node.Start();
        }

        if (count < cluster.Nodes.Count)
        {
            // One remembers the former voters. Only an operator knows that they will not come back.
            await cluster[3].WaitForLogAsync("Waiting for the voters: no majority of the voters answers");
            (int code, string output) = await cluster[1].RunAsync(Timeout, "--voters", "new");
            Assert.True(code == 0, output);
        }

        await Task.WhenAll(cluster.Nodes.Select(static node => node.WaitUntilReadyAsync()));
        await cluster[1].Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Timeout);
        Assert.True(after.Epoch > before.Epoch, $"{before} then {after}");
        foreach (SiloProcess node in cluster.Nodes)
        {
            await RestartTests.HoldsAsync(cluster, node, [.. RestartTests.Keys(Keys), "after"]);
        }
    }

    // Returns the number of writes. Each must be acknowledged at the first attempt.
    private static async Task<int> WriteAsync(SiloProcess node, CancellationToken stop)
    {
        int done = 0;
        while (!stop.IsCancellationRequested)
        {
            Answer answer = await node.Http.PostAsync($"under load {++done}", "1");
            Assert.True(answer.Status == 200, $"write {done}: {answer}");
        }

        return done;
    }
}
