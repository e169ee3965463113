using Diststore.EndToEnd.Tests.Failovers;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Membership;

/// <summary>Nodes with the name or the data of another one, and nodes whose clock was wrong.</summary>
[Trait("Category", "nightly")]
public sealed class JoinTests
{
    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(45);

    [Fact]
    public async Task Another_node_of_the_same_name_is_refused_as_long_as_the_first_one_answers()
    {
        using var elsewhere = new TempDirectory();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 2 });
        SiloProcess first = cluster[2];
        await first.Http.PostUntilDoneAsync("key", "1", cluster.Tails);

        SiloProcess second = cluster.Another(first.Name, "127.1.2.9", elsewhere.Path);
        second.Start();
        Assert.Equal(1, await second.Process.WaitForExitAsync(Timeout));
        Assert.Contains(
            $"Another node named {first.Name} runs at {first.Address}",
            second.Output,
            StringComparison.Ordinal
        );
        Assert.Equal("1", (await first.Http.GetAsync("key")).Text);
        await cluster.WaitUntilCompleteAsync();

        // After a kill, another machine may use the name. It waits until the cluster has declared the old node dead.
        first.Kill();
        second.Start();
        await second.WaitUntilReadyAsync();
        await RestartTests.HoldsAsync(cluster, second, ["key"]);
    }

    [Fact]
    public async Task A_copied_folder_is_refused_as_long_as_the_original_runs()
    {
        using var elsewhere = new TempDirectory();
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 2 });
        await cluster[1].Http.PostUntilDoneAsync("key", "1", cluster.Tails);
        cluster[2].Process.Terminate();
        Assert.Equal(0, await cluster[2].Process.WaitForExitAsync(Timeout));
        string copy = Path.Combine(elsewhere.Path, "copy");
        await Folder.CopyAsync(cluster.DataOf(cluster[2]), copy);
        await cluster.StartAgainAsync();

        SiloProcess copied = cluster.Another("copy", "127.1.2.9", elsewhere.Path, settings: $"Data:Path={copy}");
        copied.Start();
        Assert.Equal(1, await copied.Process.WaitForExitAsync(Timeout));
        Assert.Contains(
            $"belongs to {cluster[2].Name}, which runs at {cluster[2].Address}",
            copied.Output,
            StringComparison.Ordinal
        );
        await cluster.WaitUntilCompleteAsync();

        // The copy waits until the cluster declares the silent original dead. When the original resumes, it is the
        // second one and must exit.
        cluster[2].Process.Pause();
        copied.Start();
        await copied.WaitUntilReadyAsync();
        cluster[2].Process.Resume();
        Assert.Equal(1, await cluster[2].Process.WaitForExitAsync(Timeout));
        Assert.Contains("belongs to copy, which runs at", cluster[2].Output, StringComparison.Ordinal);
        await RestartTests.HoldsAsync(cluster, copied, ["key"]);
    }

    [Fact]
    public async Task A_node_that_once_ran_with_its_clock_in_the_future_joins_again_with_the_right_one()
    {
        Needs.NothingMissing(FakeClock.Missing);
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 2 });
        await cluster[1].Http.PostUntilDoneAsync("key", "1", cluster.Tails);
        const int YearsInHours = 14 * 8766;
        SiloProcess future = cluster.Another("late", "127.1.2.9", prefix: FakeClock.OffByHours(YearsInHours));
        future.Start();
        await future.WaitUntilReadyAsync();
        future.Kill();
        await cluster.WaitUntilCompleteAsync();

        SiloProcess now = cluster.Another("late", "127.1.2.9");
        for (int start = 0; start < 2; start++)
        {
            now.Start();
            await now.WaitUntilReadyAsync();
            await RestartTests.HoldsAsync(cluster, now, ["key"]);
            await Eventually.TrueAsync(
                async () =>
                    await cluster[1].Http.ClusterAsync() is var view && view.Nodes.ContainsKey("late")
                        ? null
                        : $"{view}",
                Eventually.Timeout,
                cluster.Tails
            );
            now.Process.Terminate();
            Assert.Equal(0, await now.Process.WaitForExitAsync(Timeout));
        }
    }
}
