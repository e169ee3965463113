using System.Diagnostics;

namespace Diststore.SystemTests;

/// <summary>A cluster whose voters are away for a while.</summary>
[Trait("Category", "nightly")]
public sealed class VoterOutageTests
{
    private const int Writers = 4;

    // Longer than the silos' heartbeats stay valid in the membership table.
    private static readonly TimeSpan Outage = TimeSpan.FromSeconds(20);

    [SkippableFact]
    public async Task Without_voters_the_pair_goes_on_and_afterwards_a_lost_master_is_replaced()
    {
        await using TestCluster cluster = await TestCluster.StartAsync(new ClusterShape { Nodes = 3, HasSeparateVoter = true });
        ClusterView before = await RestartTests.FillAsync(cluster, 20);
        using var stop = new CancellationTokenSource();
        OutageWriter[] writers = [.. Enumerable.Range(0, Writers).Select(number => new OutageWriter(number, cluster))];
        Task writing = Task.WhenAll(writers.Select(writer => writer.RunAsync(stop.Token)));

        cluster.Voter.Stop();
        var down = Stopwatch.StartNew();
        await WaitForProgressAsync(cluster, writers, writing, () => down.Elapsed > Outage);
        await cluster.Voter.RunAsync();
        await WaitForProgressAsync(cluster, writers, writing, static () => true);
        await stop.CancelAsync();
        await writing;

        // The view and the processes are the same: no node was declared dead.
        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        Assert.True(before.Epoch == after.Epoch, $"{before} then {after}\n{cluster.Tails()}");
        Assert.All(cluster.Nodes, static node => Assert.DoesNotContain("starts again", node.Output, StringComparison.Ordinal));

        cluster[before.Primary!].Kill();
        SiloProcess third = cluster.Running.First(node => !before.Masters.Contains(node.Name));
        await third.Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        ClusterView replaced = await cluster.WaitForTwoMastersAsync(third, Eventually.Timeout);
        Assert.True(replaced.Epoch > after.Epoch, $"{after} then {replaced}");
        foreach (OutageWriter writer in writers)
        {
            await writer.CheckAsync(third);
        }
    }

    // Checks repeatedly that every writer makes progress, until the condition holds.
    private static async Task WaitForProgressAsync(TestCluster cluster, OutageWriter[] writers, Task writing, Func<bool> isEnough)
    {
        do
        {
            int[] had = [.. writers.Select(static writer => writer.Acknowledged)];
            await Eventually.TrueAsync(
                async () =>
                {
                    if (writing.IsFaulted)
                    {
                        await writing;
                    }

                    return writers.Zip(had).All(static pair => pair.First.Acknowledged > pair.Second) ? null : "a writer makes no progress";
                },
                Eventually.Timeout,
                cluster.Tails);
        }
        while (!isEnough());
    }

    /// <summary>
    /// Writes numbered keys at one node and reads each from the next node. Every request must succeed.
    /// </summary>
    private sealed class OutageWriter(int number, TestCluster cluster)
    {
        private int _acknowledged;

        public int Acknowledged => Volatile.Read(ref _acknowledged);

        public async Task RunAsync(CancellationToken stop)
        {
            SiloProcess writer = cluster.Nodes[number % cluster.Nodes.Count];
            SiloProcess reader = cluster.Nodes[(number + 1) % cluster.Nodes.Count];
            while (!stop.IsCancellationRequested)
            {
                string key = Key(_acknowledged);
                Answer written = await writer.Http.PostAsync(key, key);
                Assert.True(written.Status == 200, $"POST {key} at {writer.Name}: {written}\n{cluster.Tails()}");
                Answer read = await reader.Http.GetAsync(key);
                Assert.True(read.Status == 200 && read.Text == key, $"GET {key} at {reader.Name}: {read}\n{cluster.Tails()}");
                Answer never = await reader.Http.GetAsync($"never {key}");
                Assert.True(never.Status == 404, $"GET never {key} at {reader.Name}: {never}\n{cluster.Tails()}");
                Interlocked.Increment(ref _acknowledged);
            }
        }

        public async Task CheckAsync(SiloProcess node)
        {
            for (int i = 0; i < Acknowledged; i++)
            {
                string key = Key(i);
                Answer answer = await HttpApi.UntilKnownAsync(() => node.Http.GetAsync(key), cluster.Tails);
                Assert.True(answer.Status == 200 && answer.Text == key, $"{key} at {node.Name}: {answer}\n{cluster.Tails()}");
            }
        }

        private string Key(int i) => $"writer {number} key {i}";
    }
}
