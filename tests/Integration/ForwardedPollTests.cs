using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Integration.Tests;

/// <summary>The poll of a process with blocked Redis clients.</summary>
public sealed class ForwardedPollTests(ITestOutputHelper output)
{
    [Fact]
    public async Task The_poll_goes_from_a_gateway_through_a_node_to_the_primary()
    {
        await using TestNodes nodes = await TestNodes.StartAsync(output, 2);
        await nodes.ElectAsync();
        INodeGrain secondary = nodes.Client.GetGrain<INodeGrain>(nodes.Nodes[1].Name);
        TimeSpan wait = GatewayInvalidationRequest.MaxWait;
        var request = new GatewayInvalidationRequest(default, Since: null, wait, wait, default, IsForPrimary: true);
        InvalidationPage start = (await secondary.GetGatewayInvalidationsAsync(request))!.Page;

        await nodes.Nodes[0].WriteAsync(Transaction.Of(new Write("key", [1])));

        request = request with { Timeline = start.Timeline, Since = start.Through };
        GatewayInvalidationReply reply = (await secondary.GetGatewayInvalidationsAsync(request))!;
        Assert.Equal(nodes.Nodes[0].Id.IncarnationId, reply.LastInvalidation.IncarnationId);
        Assert.Contains(reply.Page.Changes, static change => change.Key == "key");
    }
}
