using System.Diagnostics;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>Masters that hang or limp. The Redis clients of a gateway get no error, and lose no write.</summary>
[Collection(nameof(Alone))]
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed partial class SickMasterTests(ITestOutputHelper output)
{
    private static readonly TimeSpan SlowSync = TimeSpan.FromMilliseconds(400);
    private static readonly TimeSpan WarningDeadline = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task If_all_disks_hang_and_only_the_primarys_stays_so_the_secondary_takes_over()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);

        cluster.Disks.DelaySyncs(SlowDisks.Hang, cluster.Nodes);
        await Task.Delay(TimeSpan.FromSeconds(4), TimeProvider.System); // the fault
        cluster.Disks.DelaySyncs(TimeSpan.Zero, cluster[NodeRole.Secondary], cluster[NodeRole.Cache]);

        await CheckTakeoverAsync(cluster);
        await CheckWarningAsync(cluster, "the disk of this node hangs in writes");
    }

    [Fact]
    public async Task If_all_disks_are_slow_and_the_primary_dies_the_secondary_takes_over()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);
        cluster.Disks.DelaySyncs(SlowSync, cluster.Nodes);
        await cluster.CheckClientsAsync();

        cluster[NodeRole.Primary].Kill();

        await CheckTakeoverAsync(cluster);
        await CheckWarningAsync(cluster, "this node is down");
    }

    [Fact]
    public async Task If_the_primarys_disk_hangs_in_reads_the_secondary_takes_over_and_answers_them()
    {
        // The values exceed the cache and the write buffers, so the first ones are only on the disk.
        const int Keys = 200;
        string value = new('v', 256 << 10);
        await using SickCluster cluster = await SickCluster.StartAsync(output, "Data:CacheBytes=1MiB");
        using Wire client = await cluster.ConnectAsync();
        for (int i = 0; i < Keys; i++)
        {
            Assert.Equal("+OK", await client.AskAsync($"SET cold:{i} {value}"));
        }

        await cluster.WaitForViewAsync(view => view.Epoch == cluster.Before.Epoch);
        cluster.Disks.DelayReads(SlowDisks.Hang, cluster[NodeRole.Primary]);

        Assert.Equal(value, await client.AskAsync("GET cold:0"));
        await CheckTakeoverAsync(cluster);
        await CheckWarningAsync(cluster, "the disk of this node hangs in reads");
    }

    [Theory]
    [InlineData(NodeRole.Primary)]
    [InlineData(NodeRole.Secondary)]
    public async Task Check_names_a_master_with_a_slow_disk_and_its_advice_restores_the_rate(NodeRole role)
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);
        double healthyRate = await cluster.MeasureRateAsync();

        cluster.Disks.DelaySyncs(SlowSync, cluster[role]);

        await FollowAdviceAsync(cluster, cluster[role], healthyRate);
    }

    [Theory]
    [InlineData(NodeRole.Primary)]
    [InlineData(NodeRole.Secondary)]
    public async Task Check_names_a_master_that_seldom_runs_and_its_advice_restores_the_rate(NodeRole role)
    {
        // The node may get no CPU between several stalls. With this setting, it is lost only after 900 ms of silence.
        await using SickCluster cluster = await SickCluster.StartAsync(output, "Masters:ReplyTimeout=00:00:02");
        double healthyRate = await cluster.MeasureRateAsync();

        await SickCluster.StallAsync(
            cluster[role],
            stall: TimeSpan.FromMilliseconds(200),
            period: TimeSpan.FromMilliseconds(220),
            until: FollowAdviceAsync(cluster, cluster[role], healthyRate)
        );
    }

    private static async Task CheckTakeoverAsync(SickCluster cluster)
    {
        await cluster.WaitForViewAsync(view => view.Primary == cluster.Before.Secondary);
        await cluster.CheckClientsAsync();
    }

    private Task CheckWarningAsync(SickCluster cluster, string warning) =>
        Eventually.TrueAsync(async () =>
        {
            (_, string text) = await cluster.RunAsync("check");
            output.WriteLine(text);
            return text.Contains($"{cluster.Before.Primary}: {warning}", StringComparison.Ordinal);
        });

    [GeneratedRegex(@"diststore step-down (node-\d+)")]
    private static partial Regex StepDown();

    private async Task FollowAdviceAsync(SickCluster cluster, SiloProcess limping, double healthyRate)
    {
        var clock = Stopwatch.StartNew();
        double limpingRate = await cluster.MeasureRateAsync();
        output.WriteLine($"{healthyRate:F0} writes a second before the fault, {limpingRate:F0} with it");
        Assert.True(limpingRate < healthyRate / 2, "the fault does not slow the clients down");
        string warning = await Eventually.GetAsync<string>(
            async () =>
            {
                (int exitCode, string text) = await cluster.RunAsync("check");
                return exitCode == 1 && text.Contains("limps", StringComparison.Ordinal) ? (text, null) : (null, text);
            },
            WarningDeadline - clock.Elapsed
        );
        output.WriteLine($"after {clock.Elapsed.TotalSeconds:F1} s: {warning}");

        string[] advised = [.. StepDown().Matches(warning).Select(static match => match.Groups[1].Value)];
        Assert.Contains(limping.Name, advised);
        foreach (string node in advised)
        {
            (int exitCode, string text) = await cluster.RunAsync("step-down", node);
            Assert.True(exitCode == 0, text);
        }

        await cluster.WaitForViewAsync(view => view.HasTwoMasters && !view.Masters.Contains(limping.Name));
        await Eventually.TrueAsync(async () =>
        {
            double rate = await cluster.MeasureRateAsync();
            output.WriteLine($"{rate:F0} writes a second after the commands");
            return rate > healthyRate / 2;
        });
        await cluster.CheckClientsAsync();
    }
}
