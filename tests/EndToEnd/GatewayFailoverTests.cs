using System.Collections.Concurrent;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests;

/// <summary>A gateway whose nodes are killed.</summary>
public sealed class GatewayFailoverTests
{
    /// <summary>Kills each silo once, including the registry's and the one that the gateway is connected to.</summary>
    [SkippableFact, Trait("Category", "nightly")]
    public async Task The_gateway_goes_on_whichever_silo_is_killed()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        var acknowledged = new ConcurrentDictionary<string, string>();
        int number = 0;
        async Task PostSomeAsync()
        {
            for (int i = 0; i < 20; i++)
            {
                string key = $"key {++number}";
                await gateway.Http.PostUntilDoneAsync(key, $"value {number}", () =>
                    $"{gateway.Process.Tail()}\n{cluster.Tails()}"
                );
                acknowledged[key] = $"value {number}";
            }
        }

        await PostSomeAsync();
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        foreach (SiloProcess node in cluster.Nodes)
        {
            node.Kill();
            await PostSomeAsync();
            await AllReadableAsync(gateway.Http, acknowledged, cluster);
            node.Start();
            await node.WaitUntilReadyAsync();
            await cluster.WaitUntilCompleteAsync();
            // Both masters must hold everything before the next kill.
            await cluster.WaitForTwoMastersAsync(node, Eventually.Timeout);
        }

        await AllReadableAsync(gateway.Http, acknowledged, cluster);
    }

    private static async Task AllReadableAsync(
        HttpApi http,
        ConcurrentDictionary<string, string> acknowledged,
        ProcessCluster cluster
    )
    {
        foreach ((string key, string value) in acknowledged)
        {
            await Eventually.TrueAsync(
                async () =>
                {
                    Answer answer = await http.GetAsync(key);
                    Assert.True(answer.Status is 200 or 503, $"acknowledged {key}: {answer}\n{cluster.Tails()}");
                    if (answer.Status == 503)
                    {
                        return $"{key}: {answer}";
                    }

                    return answer.Text == value ? null : $"{key} is {answer.Text}";
                },
                Eventually.Timeout,
                cluster.Tails
            );
        }
    }
}
