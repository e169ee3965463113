using Diststore.Core.Model;
using Diststore.Core.Nodes;
using Diststore.Core.Replication;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Nodes;

/// <summary>The warnings of a status that come from the node's host.</summary>
public sealed class StatusWarningTests
{
    [Fact]
    public async Task A_problem_of_the_cluster_is_named_once()
    {
        var services = new NodeServices { ClusterWarnings = static () => ["b keeps the restart permit"] };
        Assert.Equal("b keeps the restart permit", await WarningOfAsync(services));
    }

    private static async Task<string> WarningOfAsync(NodeServices services)
    {
        await using var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        Node node = new NodeBuilder(store, new OneNode()) { Services = services }.Build();
        ClusterStatus status = await node.Access.GetStatusAsync();
        return Assert.Single(status.Warnings!);
    }
}
