using System.Diagnostics;
using System.Text;
using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Integration.Tests;

/// <summary>The activity of a cluster, collected from its nodes and gateways.</summary>
[Trait("Category", "long")]
public sealed class StatsTests(ITestOutputHelper output)
{
    private const int Keys = 400;
    private const int HotKeys = 8;

    [Fact]
    public async Task A_disk_that_hangs_in_the_statistics_does_not_block_other_calls_of_operators()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 1);
        var store = (MemoryStore)nodes.Silos[0].SiloHost.Services.GetRequiredService<IStore>();
        var isHanging = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        var isMended = new TaskCompletionSource();
        store.OnReadDiskStats = () =>
        {
            isHanging.TrySetResult();
            isMended.Task.Wait();
        };

        IAdminGrain admin = nodes.Client.GetGrain<IAdminGrain>(nodes.Nodes[0].Name);
        Task<ClusterStats> stats = admin.GetStatsAsync();
        try
        {
            await isHanging.Task.WaitAsync(Eventually.Timeout);
            await admin.GetStatusAsync().WaitAsync(Eventually.Timeout);
        }
        finally
        {
            isMended.SetResult();
        }

        await stats;
    }

    [Fact]
    public async Task Hot_keys_are_on_all_nodes_and_the_others_on_the_masters()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 4);
        for (int i = 0; i < Keys; i++)
        {
            WriteResult written = await nodes.Nodes[0].WriteAsync(new Write(Key(i), Encoding.UTF8.GetBytes("value")));
            Assert.True(written.IsAcknowledged, written.Detail);
        }

        await nodes.TwoMastersAsync();

        // The rank-th key has 1/rank of the reads of the first one. All nodes see the same distribution.
        foreach (Node node in nodes.Nodes)
        {
            nodes.Requests[node.Name].Keys =
            [
                .. Enumerable.Range(0, 100).Select(static i => new KeyStats(Key(i), 1000.0 / (i + 1))),
            ];
        }

        HotKeys? hot = null;
        await Eventually.TrueAsync("hot keys are on all nodes", async () =>
        {
            foreach (Node node in nodes.Nodes)
            {
                await Task.WhenAll(Enumerable.Range(0, HotKeys).Select(i => node.GetAsync(Key(i)).AsTask()));
            }

            hot = await nodes.MonitorOf(nodes.Nodes[3].Name).GetHotKeysAsync();
            // The secondary has the last write.
            return hot.Keys.Take(HotKeys).All(static key => key.Nodes.Length == 4) && hot.Ranks[^1].Nodes == 2;
        });
        Assert.Equal(Enumerable.Range(0, 100).Select(Key), hot!.Keys.Select(static key => key.Key));
        Assert.Equal(4000, hot.Keys[0].RequestsPerSecond, precision: 3);
        Assert.Equal(
            [(1, 1), (2, 3), (4, 7), (8, 15), (16, 31), (32, 63), (64, 100), (101, Keys)],
            hot.Ranks.Select(static rank => (rank.From, rank.To))
        );
        Assert.Equal([4, 4, 4, 2.25, 2, 2, 2, 2], hot.Ranks.Select(static rank => rank.Nodes));
    }

    [Fact]
    public async Task A_thousand_callers_at_once_cause_one_round_of_calls_a_second()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2);
        IClusterStats monitor = nodes.MonitorOf(nodes.Nodes[0].Name);
        var clock = Stopwatch.StartNew();
        ClusterStats[] results = await Task.WhenAll(Enumerable.Range(0, 1000).Select(_ => monitor.GetStatsAsync()));
        int rounds = 1 + (int)clock.Elapsed.TotalSeconds;
        FakeRequests other = nodes.Requests[nodes.Nodes[1].Name];
        // The callers wait only a second for it.
        await Eventually.TrueAsync("the other node was asked", () => Task.FromResult(other.Reads > 0));
        Assert.InRange(other.Reads, 1, rounds);
        Assert.All(results, static result => Assert.Equal(2, result.Members.Length));
    }

    [Fact]
    public async Task A_node_without_an_answer_is_shown_as_unreachable()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2);
        string silent = nodes.Nodes[1].Name;
        nodes.Requests[silent].Failure = new InvalidOperationException("of this test");
        ClusterStats activity = await nodes.MonitorOf(nodes.Nodes[0].Name).GetStatsAsync();
        Assert.Equal(
            [silent],
            activity.Members.Where(static member => !member.IsReachable).Select(static member => member.Stats.Name)
        );
        Assert.Equal(2, activity.Members.Length);
    }

    [Fact]
    public async Task Every_node_shows_the_last_report_of_a_gateway()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2);
        var gateway = Guid.NewGuid();
        foreach (Node node in nodes.Nodes)
        {
            // On a busy machine a node can answer too late, and a report can be forgotten before it is read.
            await Eventually.TrueAsync($"{node.Name} shows the last report", async () =>
            {
                await ReportAsync(nodes.Nodes[0], reads: 5);
                await ReportAsync(nodes.Nodes[1], reads: 7);
                ClusterStats activity = await nodes.MonitorOf(node.Name).GetStatsAsync();
                return activity
                    .Members.Where(static member => member.IsGateway)
                    .Select(static member => member.Stats)
                    .ToArray()
                    is [{ Name: "web", Rates.Reads: 7, Keys.Length: 0 }];
            });
        }

        KeyStats[] tooMany = [.. Enumerable.Repeat(new KeyStats("a", 1), ProcessStats.MaxKeys + 1)];
        ProcessStats tooLarge = ProcessStats.None("web") with { Keys = tooMany };
        await Assert.ThrowsAnyAsync<ArgumentException>(() =>
            nodes
                .Client.GetGrain<IAdminGrain>(nodes.Nodes[0].Name)
                .ReportStatsAsync(new(gateway, tooLarge, Web, Number: 1))
        );
        var wordy = new GatewayReport(gateway, ProcessStats.None("web"), Web with { Warnings = [new('w', 20_000)] }, 1);
        await Assert.ThrowsAnyAsync<ArgumentException>(() =>
            nodes.Client.GetGrain<IAdminGrain>(nodes.Nodes[0].Name).ReportStatsAsync(wordy)
        );
        await Assert.ThrowsAsync<UnauthorizedAccessException>(() =>
            nodes.Client.GetGrain<IMonitorGrain>(nodes.Nodes[0].Name).ReadStatsAsync(withKeys: false)
        );

        Task ReportAsync(Node node, int reads) =>
            nodes
                .Client.GetGrain<IAdminGrain>(node.Name)
                .ReportStatsAsync(
                    new GatewayReport(
                        gateway,
                        ProcessStats.None("web") with
                        {
                            Rates = new RequestCounts(reads, 0, 0, 0, 0),
                            Keys = [new KeyStats("a", reads)],
                        },
                        Web,
                        Number: reads
                    )
                );
    }

    private static GatewayStatus Web => new("web", "http://web:8080", "1", Nodes: [], Warnings: [], IsReady: true);

    private static string Key(int rank) => $"key-{rank:000}";
}
