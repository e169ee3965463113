using System.Net;
using System.Text.RegularExpressions;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Failovers;

/// <summary>Nodes that are killed and restarted with their data.</summary>
public sealed partial class RestartTests
{
    [Fact, Trait("Category", "long")]
    public async Task Both_masters_killed_at_once_resume_from_their_disks()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(
            new ClusterShape { Nodes = 3, Settings = [HttpCalls.ShortWait] }
        );
        ClusterView view = await FillAsync(cluster, 50);
        SiloProcess third = cluster.Nodes.Single(node => !view.Masters.Contains(node.Name));

        cluster[view.Primary!].Kill();
        cluster[view.Secondary!].Kill();

        // The primary may die during the first write. For the later ones there is no primary.
        await third.Http.PostAsync("nobody", "1");

        // The log names the missing masters once. So does a refusal, as soon as a probe has got this reason.
        await third.WaitForLogAsync("Writes are refused in epoch");
        await Eventually.TrueAsync(
            async () =>
            {
                Answer refused = await third.Http.PostAsync("nobody", "2");
                Assert.Equal(503, refused.Status);
                string[] words = ["nothing was done", .. view.Masters];
                return words.All(word => refused.Text.Contains(word, StringComparison.Ordinal)) ? null : $"{refused}";
            },
            Eventually.Timeout,
            cluster.Tails
        );

        await cluster.StartAgainAsync();
        await third.Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        await third.WaitForLogAsync("A master answers again");
        await third.Http.WaitForEventAsync("A master answers again");

        // On a slow machine, a master that has just started may fall silent once more.
        string outage = third.Output[..third.Output.IndexOf("A master answers again", StringComparison.Ordinal)];
        Assert.Single(Regex.Matches(outage, "Writes are refused in epoch"));
        ClusterView after = await cluster.WaitForTwoMastersAsync(third, Eventually.Timeout);
        Assert.True(after.Epoch > view.Epoch, $"{view} then {after}");
        foreach (SiloProcess node in cluster.Nodes)
        {
            await HoldsAsync(cluster, node, [.. Keys(50), "after"]);
        }
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_whole_cluster_stopped_and_started_again_serves_every_key(bool killed)
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        ClusterView view = await FillAsync(cluster, 50);
        foreach (SiloProcess node in cluster.Nodes)
        {
            if (killed)
            {
                node.Kill();
            }
            else
            {
                node.Process.Interrupt();
                Assert.Equal(0, await node.Process.WaitForExitAsync(Eventually.Timeout));
            }
        }

        await cluster.StartAgainAsync();
        await cluster[3].Http.PostUntilDoneAsync("after", "1", cluster.Tails);
        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[3], Eventually.Timeout);
        Assert.True(after.Epoch > view.Epoch, $"{view} then {after}");
        foreach (SiloProcess node in cluster.Nodes)
        {
            await HoldsAsync(cluster, node, [.. Keys(50), "after"]);
        }
    }

    [Theory, Trait("Category", "nightly")]
    [InlineData(1)]
    [InlineData(3)]
    public async Task A_killed_process_serves_every_key_after_a_restart(int nodes)
    {
        using var directory = new TempDirectory();
        int port = Ports.Free(4 * nodes, [IPAddress.Loopback])[0]; // each node takes the next port of each kind
        using var http = new HttpCalls(IPAddress.Loopback, port);
        string[] command =
        [
            .. Programs.Silo,
            "--nodes",
            $"{nodes}",
            $"--Diststore:Http:Port={port}",
            $"--Diststore:Silo:Port={port + nodes}",
            $"--Diststore:Silo:GatewayPort={port + (2 * nodes)}",
            $"--Diststore:Multicast:Port={port + (3 * nodes)}",
        ];
        long epoch = 0;
        var keys = new List<string>();
        for (int run = 1; run <= 3; run++)
        {
            using ChildProcess process = ChildProcess.Start(directory.Path, $"run-{run}", command);
            await Readiness.WaitAsync("the process", http, process);
            foreach (string key in keys)
            {
                await WaitForValueAsync(http, key, () => process.Tail());
            }

            for (int i = 0; i < 10; i++)
            {
                keys.Add($"{run}/{i}");
                await http.PostUntilDoneAsync(keys[^1], ValueOf(keys[^1]), () => process.Tail());
            }

            await http.PostLocalAsync($"local {run}", "here");
            for (int before = 1; before <= run; before++)
            {
                Assert.Equal("here", (await http.GetLocalAsync($"local {before}")).Text);
            }

            ClusterView view = await http.ClusterAsync();
            Assert.True(view.Epoch > epoch, $"{view}, after epoch {epoch}\n{process.Tail()}");
            epoch = view.Epoch;
            process.Kill();
        }
    }

    internal static IEnumerable<string> Keys(int count) => Enumerable.Range(0, count).Select(static i => $"key {i}");

    /// <summary>Posts keys at the first node and waits until two masters have them.</summary>
    internal static async Task<ClusterView> FillAsync(ProcessCluster cluster, int count)
    {
        foreach (string key in Keys(count))
        {
            await cluster[1].Http.PostUntilDoneAsync(key, ValueOf(key), cluster.Tails);
        }

        return await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
    }

    internal static async Task HoldsAsync(ProcessCluster cluster, SiloProcess node, IEnumerable<string> keys)
    {
        foreach (string key in keys)
        {
            await WaitForValueAsync(node.Http, key, cluster.Tails);
        }
    }

    internal static string ValueOf(string key) => key.Contains(' ', StringComparison.Ordinal) ? $"value of {key}" : "1";

    /// <summary>Reads a key until it is returned. Retries after 503. Fails on 404 and on another value.</summary>
    internal static async Task WaitForValueAsync(HttpCalls http, string key, Func<string> explain)
    {
        Answer answer = await HttpCalls.UntilKnownAsync(() => http.GetAsync(key), explain);
        Assert.True(answer.Status == 200 && answer.Text == ValueOf(key), $"{key} at {http.Url}: {answer}\n{explain()}");
    }

    [GeneratedRegex("id [0-9a-f-]{36}")]
    private static partial Regex StoreId();
}
