using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>A node that has a role although it has <c>Masters:Eligible=false</c>.</summary>
public sealed class IneligibleMasterTests
{
    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task Only_a_master_that_is_not_eligible_warns(bool isEligible)
    {
        var pair = new FakePair();
        var store = new FailingStore();
        var node = new NodeBuilder(store, pair)
        {
            Settings = new NodeSettings { Name = OneNode.Name, IsEligible = isEligible },
        }.Build();
        pair.View = new MasterView(2, Guid.NewGuid(), node.Id, null, OtherInSync: false);
        node.Start();
        await Eventually.TrueAsync(() => node.Role == NodeRole.Primary);

        PingReply reply = await node.Calls.Peer.PingAsync(write: false);

        Assert.Equal(
            !isEligible,
            reply.Details.Warnings?.Any(static warning =>
                warning.Contains("despite Masters:Eligible=false", StringComparison.Ordinal)
            )
                ?? false
        );

        // Ends the node at once, without a search for a successor.
        store.FailsReads = true;
        await node.GetAsync("end");
    }
}
