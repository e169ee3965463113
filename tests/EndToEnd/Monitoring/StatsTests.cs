using System.Text.Json;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Monitoring;

/// <summary>What operators see of the requests to nodes and gateways in processes of their own.</summary>
public sealed class StatsTests
{
    private const int Keys = 200;
    private const int ReadsOfFirstKey = 240;

    /// <summary>
    /// The key of rank n gets 1/n of the reads of the first one, in a random order at all nodes and the gateway. One
    /// node gets additional writes.
    /// </summary>
    [Fact, Trait("Category", "nightly")]
    public async Task A_hot_key_is_found_at_any_node_and_at_a_gateway()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 4 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync("Node:Name=gate");
        for (int rank = 1; rank <= Keys; rank++)
        {
            await cluster[1].Http.PutUntilDoneAsync(Key(rank), "value", cluster.Tails);
        }

        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        HttpCalls[] servers = [.. cluster.Nodes.Select(static node => node.Http), gateway.Http];
        int[] reads =
        [
            .. Enumerable.Range(1, Keys).SelectMany(static rank => Enumerable.Repeat(rank, ReadsOfFirstKey / rank)),
        ];
        new Random(1).Shuffle(reads);
        for (int i = 0; i < reads.Length; i++)
        {
            (HttpCalls server, string key) = (servers[i % servers.Length], Key(reads[i]));
            Assert.Equal(200, (await HttpCalls.SteadyAsync(() => server.ReadAsync(key))).Status);
        }

        foreach (HttpCalls server in new[] { cluster[4].Http, gateway.Http })
        {
            // The hottest keys are read at all nodes all the time. Their cached entries expire only after minutes.
            JsonElement hot = await WaitForAsync(
                server,
                "/v1/hot",
                found => found.GetProperty("keys")[0].GetProperty("nodes").GetArrayLength() == cluster.Nodes.Count,
                cluster
            );
            JsonElement[] keys = [.. hot.GetProperty("keys").EnumerateArray()];
            Assert.Equal(
                [Key(1), Key(2), Key(3)],
                keys.Take(3).Select(static key => key.GetProperty("key").GetString())
            );
            Assert.InRange(Reads(keys[0]) / Reads(keys[1]), 1.5, 2.7);
            JsonElement[] ranks = [.. hot.GetProperty("ranks").EnumerateArray()];
            Assert.Equal(4, ranks[0].GetProperty("nodes").GetDouble());
            Assert.InRange(ranks[^1].GetProperty("nodes").GetDouble(), 2, 3);
        }

        string[] processes = [.. cluster.Nodes.Select(static node => node.Name), "gate"];
        await WaitForAsync(
            cluster[2].Http,
            "/v1/activity",
            found =>
                found
                    .GetProperty("processes")
                    .EnumerateArray()
                    .Select(static process => process.GetProperty("name").GetString()!)
                    .SequenceEqual(processes),
            cluster
        );
    }

    private static string Key(int rank) => $"key-{rank:000}";

    private static double Reads(JsonElement key) => key.GetProperty("requestsPerSecond").GetDouble();

    // A node that answers late is missing in the response, and a gateway reports every two seconds.
    private static async Task<JsonElement> WaitForAsync(
        HttpCalls server,
        string target,
        Func<JsonElement, bool> isGood,
        ProcessCluster cluster
    )
    {
        JsonDocument good = await Eventually.GetAsync<JsonDocument>(
            async () =>
            {
                Answer answer = await server.FetchAsync(target);
                Assert.True(answer.Status is 200 or 503, $"{target} at {server.Url}: {answer}");
                JsonDocument found = JsonDocument.Parse(answer.Body);
                return answer.Status == 200 && isGood(found.RootElement)
                    ? (found, null)
                    : (null, $"{target} at {server.Url}: {answer.Text}");
            },
            Eventually.Timeout,
            cluster.Tails
        );
        return good.RootElement;
    }
}
