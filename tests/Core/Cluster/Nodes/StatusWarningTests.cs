using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>The warnings of a status that come from the node's host.</summary>
public sealed class StatusWarningTests
{
    [Fact]
    public async Task A_problem_of_the_cluster_is_named_once()
    {
        var services = new HostServices { ClusterWarnings = static () => ["b keeps the restart permit"] };
        Assert.Equal(["b keeps the restart permit"], await WarningsOfAsync(services));
    }

    [Theory]
    [InlineData("b", "run 'diststore join' on a new machine with its name and address")]
    [InlineData("b", "another address also needs 'diststore voters replace'")]
    [InlineData("d", "run 'diststore forget d'")]
    public async Task The_advice_for_a_node_that_is_down_depends_on_whether_it_votes(string down, string advice)
    {
        VoterStatus[] voters = [new("a:1", Answers: true, "a"), new("b:1", Answers: false, "b")];
        var services = new HostServices
        {
            Voters = () => new VoterReport(Number: 1, voters, "a:1"),
            Down = () => [new DownNode(down, DateTimeOffset.UnixEpoch)],
        };
        Assert.Contains(await WarningsOfAsync(services), warning => warning.Contains(advice, StringComparison.Ordinal));
    }

    private static async Task<string[]> WarningsOfAsync(HostServices services)
    {
        await using var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        Node node = new NodeBuilder(store, new OneNode()) { Services = services }.Build();
        ClusterStatus status = await node.Admin.GetStatusAsync();
        return status.Warnings!;
    }
}
