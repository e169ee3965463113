using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.EndToEnd.Tests.Faults;

/// <summary>
/// Trouble that is no reason for a failover. <c>DISTSTORE_TROUBLE_SECONDS</c> sets how long it lasts.
/// <see cref="Redis.RedisWaitingTests"/> covers a script that deletes many keys.
/// </summary>
[Collection(nameof(Alone))]
[Trait("Category", "nightly")]
[Trait("Part", "faults")]
public sealed class FalseAlarmTests(ITestOutputHelper output)
{
    private const int LoadClients = 32;
    private const int KeysPerClient = 10_000;
    private const int PipelineLength = 16;

    private static readonly TimeSpan Duration = TimeSpan.FromSeconds(LongRun.Number("DISTSTORE_TROUBLE_SECONDS", 20));

    // A suspicion from the end of a fault has changed the view after this time.
    private static readonly TimeSpan Aftermath = TimeSpan.FromSeconds(3);

    [Fact]
    public async Task The_view_stays_under_full_load_beside_two_busy_loops()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);
        using var directory = new TempDirectory();
        string[] loop = ["sh", "-c", "while :; do :; done"];
        using ChildProcess first = ChildProcess.Start(directory.Path, "loop", loop);
        using ChildProcess second = ChildProcess.Start(directory.Path, "loop", loop);

        // A lack of processor time would show after 40 s.
        TimeSpan duration = Duration + TimeSpan.FromSeconds(30);
        Task end = LastAsync(duration);
        int[] writes = await Task.WhenAll(Enumerable.Range(0, LoadClients).Select(i => LoadAsync(cluster, i, end)));

        output.WriteLine($"{writes.Sum() / duration.TotalSeconds:F0} writes a second, and as many reads");
        Assert.StartsWith("OK", (await cluster.RunAsync("check")).Output);
        await CheckViewStayedAsync(cluster);
    }

    [Theory]
    [InlineData(NodeRole.Primary)]
    [InlineData(NodeRole.Secondary)]
    public async Task The_view_stays_if_a_master_stalls_for_400_ms_every_5_s(NodeRole role)
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);

        await SickCluster.StallAsync(
            cluster[role],
            stall: TimeSpan.FromMilliseconds(400),
            period: TimeSpan.FromSeconds(5),
            until: LastAsync(Duration)
        );

        await CheckViewStayedAsync(cluster);
    }

    [Fact]
    public async Task The_view_stays_if_one_percent_of_the_packets_is_lost()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);

        foreach (NetworkNamespace machine in cluster.Lan.Machines)
        {
            machine.Lose(0.01);
        }

        await LastAsync(Duration);
        await CheckViewStayedAsync(cluster);
        Assert.True(cluster[NodeRole.Primary].Network!.DroppedDatagrams() > 0, "no packet was lost");
    }

    [Fact]
    public async Task The_view_stays_and_no_master_limps_if_all_disks_are_equally_slow()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);

        cluster.Disks.DelaySyncs(TimeSpan.FromMilliseconds(400), cluster.Nodes);
        await LastAsync(Duration);

        (int exitCode, string text) = await cluster.RunAsync("check");
        Assert.True(exitCode < 2 && !text.Contains("limps", StringComparison.Ordinal), text);
        await CheckViewStayedAsync(cluster);
    }

    [Fact]
    public async Task The_view_stays_if_all_disks_hang_for_4_s()
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);

        cluster.Disks.DelaySyncs(SlowDisks.Hang, cluster.Nodes);
        await LastAsync(TimeSpan.FromSeconds(4));
        cluster.Disks.DelaySyncs(TimeSpan.Zero, cluster.Nodes);

        await CheckViewStayedAsync(cluster);
    }

    [Theory]
    [InlineData(NodeRole.Primary)]
    [InlineData(NodeRole.Secondary)]
    public async Task The_roles_settle_without_errors_if_a_master_loses_a_tenth_of_its_packets(NodeRole role)
    {
        await using SickCluster cluster = await SickCluster.StartAsync(output);
        NetworkNamespace lossy = cluster[role].Network!;

        lossy.Lose(0.1);
        foreach (NetworkNamespace other in cluster.Lan.Machines.Append(cluster.Lan.Server).Except([lossy]))
        {
            other.LoseFrom(lossy, 0.1);
        }

        // The master may lose its role. But one view with two masters must then last, while the loss goes on.
        await Eventually.TrueAsync(
            async () =>
            {
                ClusterView earlier = await cluster.WaitForViewAsync(static view => view.HasTwoMasters);
                await LastAsync(Duration);
                ClusterView later = await cluster.WaitForViewAsync(static view => view.HasTwoMasters);
                output.WriteLine($"with the loss: {later}");
                return later.Epoch == earlier.Epoch ? null : "the roles still change";
            },
            2 * Duration
        );
        await cluster.CheckClientsAsync();
        Assert.True(lossy.DroppedDatagrams() > 0, "no packet was lost");
    }

    // Real time must pass, because these tests show that nothing happens in it.
    private static Task LastAsync(TimeSpan time) => Task.Delay(time, TimeProvider.System);

    private static async Task CheckViewStayedAsync(SickCluster cluster)
    {
        await LastAsync(Aftermath);
        await cluster.CheckClientsAsync();
        ClusterView after = await cluster.WaitForViewAsync(static view => view.HasTwoMasters);
        Assert.True(after.Epoch == cluster.Before.Epoch, $"{cluster.Before} -> {after}");
    }

    // Writes and reads without a pause. Returns the number of writes.
    private static async Task<int> LoadAsync(SickCluster cluster, int client, Task until)
    {
        using Wire wire = await cluster.ConnectAsync();
        int writes = 0;
        while (!until.IsCompleted)
        {
            string value = $"{writes:D100}";
            string[] keys = [.. Enumerable.Range(writes, PipelineLength).Select(i => $"{client}:{i % KeysPerClient}")];
            string[] stored = await wire.SendAsync(keys.Select(key => $"SET {key} {value}"));
            Assert.All(stored, static reply => Assert.Equal("+OK", reply));
            string[] read = await wire.SendAsync(keys.Select(static key => $"GET {key}"));
            Assert.All(read, reply => Assert.Equal(value, reply));
            writes += PipelineLength;
        }

        return writes;
    }
}
