using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.EndToEnd.Tests.Workloads;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>
/// A master that was away while the other one continued. <c>DISTSTORE_AWAY_KEYS</c>, <c>_SECONDS</c> and <c>_RATE</c>
/// (writes per second) set a larger test.
/// </summary>
[Trait("Category", "nightly")]
public sealed class AwayTests(ITestOutputHelper output)
{
    /// <summary>The limit of entries that a returning master may sync, for any size of the store.</summary>
    private const long Bound = 100_000;

    private const int Connections = 64;

    // The last batch before the kill may not have been applied.
    private const int Slack = Connections;

    private const int EntriesPerWrite = 2; // at most: its key, and its idempotency record

    private const int SpotChecks = 300;

    private static readonly TimeSpan Recovery = TimeSpan.FromSeconds(60);

    [Theory]
    [InlineData("secondary")]
    [InlineData("primary")]
    public async Task A_master_that_returns_moves_what_was_written_while_it_was_away_and_no_more(string who)
    {
        int keys = LongRun.Number("DISTSTORE_AWAY_KEYS", 4000);
        int rate = LongRun.Number("DISTSTORE_AWAY_RATE", 300);
        var time = TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_AWAY_SECONDS", 2));

        // With two nodes, no other node can replace the one that is away.
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 2 });
        var clock = Stopwatch.StartNew();
        var writer = new NumberedWrites(keys);
        await writer.FillAsync(cluster[1].Http, Connections, cluster.Tails);
        ClusterView view = await cluster.WaitForTwoMastersAsync(cluster[1], Recovery);
        TimeSpan filled = clock.Elapsed;

        SiloProcess away = cluster[who == "primary" ? view.Primary! : view.Secondary!];
        SiloProcess stays = cluster.Nodes.Single(node => node != away);
        away.Kill();
        using var stop = new CancellationTokenSource();
        Task writing = writer.RunAsync(stays.Http, rate, Connections, cluster.Tails, stop.Token);
        await writer.UntilAsync((int)(rate * time.TotalSeconds), time + Recovery, cluster.Tails);
        TimeSpan gone = clock.Elapsed - filled;

        // Writes continue while it syncs.
        away.Start();
        await away.WaitUntilReadyAsync();
        await cluster.WaitForTwoMastersAsync(stays, Recovery);
        TimeSpan back = clock.Elapsed - filled - gone;
        await stop.CancelAsync();
        await writing;

        // Both metrics count from its restart.
        long full = await Metrics.SumAsync(away.Http, "diststore_sync_entries_total", "kind=\"full\"");
        long changes = await Metrics.SumAsync(away.Http, "diststore_sync_entries_total", "kind=\"changes\"");
        output.WriteLine(
            string.Create(
                CultureInfo.InvariantCulture,
                $"{keys:N0} keys stored in {filled.TotalSeconds:0} s; the {who} was away for {gone.TotalSeconds:0.0} s and {writer.Done:N0} writes, "
                    + $"in sync {back.TotalSeconds:0.0} s after it was started, moved {changes:N0} entries"
            )
        );
        Assert.Equal(0, full);
        Assert.False(away.HasLogged("Full, from"), away.Output);
        Assert.InRange(changes, 1, Math.Min(EntriesPerWrite * (writer.Done + Slack), Bound - 1));
        await CheckAllAsync(cluster, away, stays, writer);
    }

    private static async Task CheckAllAsync(
        ProcessCluster cluster,
        SiloProcess away,
        SiloProcess stays,
        NumberedWrites writer
    )
    {
        await Eventually.TrueAsync(
            async () =>
            {
                ClusterView view = await stays.Http.ClusterAsync();
                bool haveAll = new[] { away, stays }.All(node =>
                    view.Nodes.GetValueOrDefault(node.Name) == writer.Keys
                );
                return haveAll ? null : $"{view}, expected {writer.Keys} keys";
            },
            Recovery,
            cluster.Tails
        );
        foreach (int number in writer.Some(SpotChecks))
        {
            (string key, string? expected) = writer.Expected(number);
            Answer answer = await away.Http.GetLocalAsync(key);
            bool good = expected is null ? answer.Status == 404 : answer.Status == 200 && answer.Text == expected;
            Assert.True(good, $"{key} at {away.Name}: {answer}, expected {expected ?? "none"}\n{cluster.Tails()}");
        }
    }
}
