using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>The events that a cluster of processes shows.</summary>
public sealed class EventsTests
{
    [Fact, Trait("Category", "nightly")]
    public async Task Events_tell_why_and_outlive_a_restart_of_every_node()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        await gateway.Http.PostUntilDoneAsync("key", "1", cluster.Tails);
        ClusterView before = await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);

        (string lost, string next) = (before.Primary!, before.Secondary!);
        cluster[lost].Kill();
        string took = await WaitForAsync(cluster, gateway.Http, "took-over", $"{next} took over from {lost}");
        Assert.Matches($"{lost} stopped answering; the takeover took up to [0-9.]+ (s|min)", took);
        await WaitForAsync(cluster, gateway.Http, "second-master", $"beside the primary {next}");
        await WaitForAsync(cluster, gateway.Http, "lost", $"{lost} is lost");
        await cluster.StartAgainAsync();
        await WaitForAsync(cluster, gateway.Http, "joined", $"{lost} joined the cluster");

        SiloProcess stranger = cluster.Another("stranger", "127.1.2.9", key: "the key of another cluster");
        stranger.Start();
        await WaitForAsync(cluster, gateway.Http, "refused", "it has another cluster key");
        stranger.Kill();

        ClusterView after = await cluster.WaitForTwoMastersAsync(cluster[next], Eventually.Timeout);
        Answer maintenance = await gateway.Http.SendAsync(
            HttpMethod.Post,
            $"/v1/cluster/maintenance?node={after.Secondary}&for=600"
        );
        Assert.True(maintenance.Status == 200, $"{maintenance}\n{cluster.Tails()}");
        await WaitForAsync(
            cluster,
            gateway.Http,
            "maintenance",
            $"{after.Secondary} is in maintenance for up to 10 min"
        );

        foreach (SiloProcess node in cluster.Nodes)
        {
            await cluster.WaitForTwoMastersAsync(node, Eventually.Timeout);
            node.Process.Terminate();
            Assert.Equal(0, await node.Process.WaitForExitAsync(Eventually.Timeout));
            node.Start();
            await node.WaitUntilReadyAsync();
            await cluster.WaitUntilCompleteAsync();
        }

        foreach (SiloProcess node in cluster.Nodes)
        {
            Assert.Equal(took, await WaitForAsync(cluster, node.Http, "took-over", $"{next} took over from {lost}"));
            await WaitForAsync(cluster, node.Http, "left", $"{node.Name} leaves the cluster");
        }
    }

    [Fact, Trait("Category", "nightly")]
    public async Task A_loss_without_a_majority_has_its_own_time_when_one_master_returns()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PutUntilDoneAsync("key", "1", cluster.Tails);
        SiloProcess own = await cluster.WaitForRoleAsync(NodeRole.Cache);
        ClusterView view = await cluster.WaitForTwoMastersAsync(own, Eventually.Timeout);
        (SiloProcess primary, SiloProcess secondary) = (cluster[view.Primary!], cluster[view.Secondary!]);

        // The write drops the secondary from the view, sooner than the membership declares its loss.
        secondary.Kill();
        await primary.Http.PutUntilDoneAsync("key", "2", cluster.Tails);
        primary.Kill();
        await WaitForAsync(cluster, own.Http, "no-masters", "");
        await Task.Delay(TimeSpan.FromSeconds(2), TimeProvider.System); // a shorter outage counts as a failover

        DateTimeOffset beforeReturn = TimeProvider.System.GetUtcNow();
        primary.Start();

        foreach (string master in view.Masters)
        {
            string lost = await WaitForAsync(cluster, own.Http, "lost", $"{master} is lost");
            Assert.True(JsonElement.Parse(lost).GetProperty("time").GetDateTimeOffset() < beforeReturn, lost);
        }
    }

    [Fact, Trait("Category", "nightly")]
    public async Task Every_node_lists_a_gateway_and_only_a_silent_one_is_lost()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using var directory = new TempDirectory();
        using GatewayProcess orderly = await cluster.StartGatewayAsync("Node:Name=orderly");
        await WaitForGatewaysAsync("orderly");
        orderly.Process.Terminate();
        Assert.Equal(0, await orderly.Process.WaitForExitAsync(Eventually.Timeout));

        using GatewayProcess frozen = await cluster.StartGatewayAsync("Node:Name=frozen");
        await WaitForGatewaysAsync("frozen");
        frozen.Process.Pause();
        DateTimeOffset pausedAt = TimeProvider.System.GetUtcNow();
        string lost = await WaitForAsync(cluster, cluster[1].Http, "gateway-lost", "The gateway frozen is lost");

        // The event has the time of the last report, and not that at which the report expired, 10 s later.
        Assert.True(JsonElement.Parse(lost).GetProperty("time").GetDateTimeOffset() < pausedAt.AddSeconds(5), lost);
        await WaitForGatewaysAsync();

        frozen.Process.Resume();
        await WaitForGatewaysAsync("frozen");
        string events = (await cluster[1].Http.FetchAsync("/v1/events?limit=1000")).Text;
        Assert.Equal(1, events.AsSpan().Count("\"gateway-lost\""));

        async Task WaitForGatewaysAsync(params string[] names)
        {
            foreach (SiloProcess node in cluster.Nodes)
            {
                await Eventually.TrueAsync($"{node.Name} lists [{string.Join(' ', names)}]", async () =>
                {
                    (int code, string lines) = await ChildProcess.RunAsync(
                        directory.Path,
                        [.. Programs.Cli, "cluster", "-o", "plain", "--url", node.Http.Url]
                    );
                    var rows = lines.Split('\n').Select(static line => line.Split('\t'));
                    return code == 0
                        && rows.Where(row => row is [_, "gateway", "up", ..])
                            .Select(row => row[0])
                            .SequenceEqual(names);
                });
            }
        }
    }

    // Returns the event as JSON.
    private static Task<string> WaitForAsync(ProcessCluster cluster, HttpCalls http, string kind, string words) =>
        Eventually.GetAsync<string>(
            async () =>
            {
                Answer answer = await http.FetchAsync("/v1/events?limit=1000");
                string[] events =
                    answer.Status == 200
                        ?
                        [
                            .. JsonDocument
                                .Parse(answer.Body)
                                .RootElement.GetProperty("events")
                                .EnumerateArray()
                                .Select(static one => one.GetRawText()),
                        ]
                        : [];
                string? found = events.FirstOrDefault(one =>
                    one.Contains($"\"kind\":\"{kind}\"", StringComparison.Ordinal)
                    && one.Contains(words, StringComparison.Ordinal)
                );
                return (
                    found,
                    found is null
                        ? $"no event {kind} with \"{words}\": {answer.Status} {string.Join('\n', events)}"
                        : null
                );
            },
            Eventually.Timeout,
            cluster.Tails
        );
}
