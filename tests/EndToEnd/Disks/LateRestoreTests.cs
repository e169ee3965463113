using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Disks;

/// <summary>A backup that was restored on one node, while the voters of the cluster kept their folders.</summary>
public sealed class LateRestoreTests
{
    private const int Keys = 50;

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(60);

    [Fact, Trait("Category", "nightly")]
    public async Task A_restored_node_that_starts_late_does_not_take_over_a_live_cluster()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        SiloProcess restored = cluster[1];
        await StopAndRestoreAsync(cluster, restored);
        SiloProcess[] others = [.. cluster.Nodes.Where(node => node != restored)];
        Array.ForEach(others, static node => node.Start());
        await Task.WhenAll(others.Select(static node => node.WaitUntilReadyAsync()));
        string[] newer = [.. Enumerable.Range(0, Keys).Select(static number => $"newer {number}")];
        foreach (string key in newer)
        {
            await others[0].Http.PostUntilDoneAsync(key, RestartTests.ValueOf(key), cluster.Tails);
        }

        restored.Start();
        Assert.Equal(1, await restored.Process.WaitForExitAsync(Timeout));
        Assert.Matches(
            "the cluster has newer data: .*'diststore restore --empty' here and .* --source",
            restored.Output
        );
        await RestartTests.HoldsAsync(cluster, others[1], newer);

        await EmptyAsync(restored);
        await cluster.StartAgainAsync();
        await RestartTests.HoldsAsync(cluster, restored, [.. RestartTests.Keys(Keys), .. newer]);
    }

    /// <summary>The steps of the runbook.</summary>
    [Theory, Trait("Category", "nightly")]
    [InlineData(true)]
    [InlineData(false)]
    public async Task With_the_others_emptied_the_restored_node_is_the_source_whichever_starts_first(bool isFirst)
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        SiloProcess restored = cluster[2];
        await StopAndRestoreAsync(cluster, restored);
        SiloProcess[] others = [.. cluster.Nodes.Where(node => node != restored)];
        await Task.WhenAll(others.Select(EmptyAsync));
        foreach (SiloProcess node in isFirst ? [restored, .. others] : (SiloProcess[])[.. others, restored])
        {
            node.Start();
            await Task.Delay(TimeSpan.FromSeconds(5), TimeProvider.System); // an operator has no event for the next machine
        }

        await Task.WhenAll(cluster.Nodes.Select(static node => node.WaitUntilReadyAsync()));
        await cluster.WaitForTwoMastersAsync(cluster[1], Timeout);
        foreach (SiloProcess node in cluster.Nodes)
        {
            await RestartTests.HoldsAsync(cluster, node, RestartTests.Keys(Keys));
            Assert.Equal(
                404,
                (await HttpCalls.UntilKnownAsync(() => node.Http.GetAsync("after the backup"), cluster.Tails)).Status
            );
        }
    }

    // Writes a key after the backup, stops all nodes in an orderly way, and restores the backup on one.
    private static async Task StopAndRestoreAsync(ProcessCluster cluster, SiloProcess restored)
    {
        await RestartTests.FillAsync(cluster, Keys);
        using var directory = new TempDirectory();
        string file = Path.Combine(directory.Path, "backup");
        Answer backup = await HttpCalls.SteadyAsync(() =>
            cluster[1].Http.SendAsync(HttpMethod.Post, "/v1/cluster/backup")
        );
        await File.WriteAllBytesAsync(file, backup.Body);
        await cluster[1].Http.PostUntilDoneAsync("after the backup", "1", cluster.Tails);

        // The last master to stop has the newest data. It must be one of the others, which can then go on without the
        // restored node.
        foreach (SiloProcess[] stopped in new[] { [restored], cluster.Nodes.Where(node => node != restored).ToArray() })
        {
            Array.ForEach(stopped, static node => node.Process.Terminate());
            await Task.WhenAll(stopped.Select(static node => node.Process.WaitForExitAsync(Timeout)));
        }

        (int exit, string output) = await restored.RunAsync(Timeout, "--restore", file);
        Assert.True(exit == 0, output);
    }

    private static async Task EmptyAsync(SiloProcess node)
    {
        (int exit, string output) = await node.RunAsync(Timeout, "--empty");
        Assert.True(exit == 0, output);
    }
}
