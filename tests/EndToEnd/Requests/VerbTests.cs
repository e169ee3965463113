using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Requests;

/// <summary>Runs each verb at every node and at a gateway.</summary>
public sealed class VerbTests
{
    [Fact, Trait("Category", "nightly")]
    public async Task A_verb_does_the_same_wherever_it_is_asked_for()
    {
        await using ProcessCluster cluster = await ProcessCluster.StartAsync(new ClusterShape { Nodes = 3 });
        await cluster[1].Http.PostUntilDoneAsync("first", "1", cluster.Tails);
        await cluster.WaitForTwoMastersAsync(cluster[1], Eventually.Timeout);
        using GatewayProcess gateway = await cluster.StartGatewayAsync();
        foreach (
            Uri server in cluster
                .Nodes.Select(static node => node.Http.Url)
                .Append(gateway.Http.Url)
                .Select(static url => new Uri(url))
        )
        {
            foreach (string verb in VerbScenarios.Names)
            {
                string? problem = await VerbScenarios.RunAsync(verb, server.Host, server.Port);
                Assert.True(problem is null, $"{verb} at {server}: {problem}\n{cluster.Tails()}");
            }
        }
    }
}
