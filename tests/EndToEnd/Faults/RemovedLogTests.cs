using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// A master that has lost a WAL file of RocksDB, but not the newest one. Its log still ends where it must.
/// </summary>
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class RemovedLogTests
{
    private const int Keys = 200;

    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_master_without_an_older_log_never_serves_or_passes_on_an_earlier_value(bool whileRunning)
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        var keys = new KnownKeys();
        await keys.WriteAsync(cluster[1].Http, KnownKeys.Numbered("key", 0, Keys), "first", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        Parallel.ForEach(cluster.Nodes, static node => node.Kill());
        // Writes tables, so that only the second value of each key is in a log that is removed.
        await cluster.StartAgainAsync();
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Deadline);
        SiloProcess damaged = cluster[view.Secondary!];
        await keys.WriteAsync(cluster[1].Http, KnownKeys.Numbered("key", 0, Keys), "second", cluster.Tails);
        await StoreFile.BeginLogAsync(cluster, damaged);
        await keys.WriteAsync(cluster[1].Http, KnownKeys.Numbered("key", 0, Keys / 2), "third", cluster.Tails);
        if (whileRunning)
        {
            // As a log cleaner does.
            Array.ForEach([.. StoreFile.Logs(cluster.DataOf(damaged)).SkipLast(1)], File.Delete);
            damaged.Kill();
        }
        else
        {
            damaged.Process.Terminate();
            Assert.Equal(0, await damaged.Process.WaitForExitAsync(Deadline));
            File.Delete(StoreFile.OlderLog.Find(cluster.DataOf(damaged))!);
        }

        damaged.Start();
        await keys.WaitUntilCompleteAsync(cluster, Deadline);
        await cluster.FailOverToAsync(damaged, Deadline);
        await Eventually.TrueAsync(
            async () => await keys.CheckAsync(cluster) ? null : "not every node answers",
            Deadline,
            cluster.Tails
        );
    }
}
