using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Replication;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>Responds to the who-has queries of other nodes. Thread-safe.</summary>
internal sealed class WhoHasResponder(
    DatagramChannel channel,
    RoleManager roleManager,
    OwnDataLookup ownDataLookup,
    NodeContext context
)
{
    private readonly ulong _ownSenderId = DatagramCodec.SenderOf(context.Name);

    public ValueTask HandleAsync(string sender, Datagram query) =>
        query.IsForLocalOnly ? RespondForLocalOnlyAsync(sender, query) : RespondAsync(sender, query);

    // Responds with Have if this node can serve the key. In a large cluster, only the in-sync masters and a sample of
    // the other nodes respond, unless the query asks every node. In-sync masters also respond if they lack the key.
    private async ValueTask RespondAsync(string sender, Datagram query)
    {
        int memberCount = context.Transport.Members.Count;
        QuerySampler sampler = QuerySampler.Of(_ownSenderId, memberCount, isMaster: roleManager.ReadSource.IsFromStore);
        if (!sampler.Accepts(query))
        {
            return;
        }

        // If this node has no entry for the key, the age is null, and the comparison is false.
        TimeSpan? age = await ownDataLookup.FindAgeAsync(query.Key!);
        if (age <= context.Settings.MaxStaleness)
        {
            channel.SendResponse(sender, query.RequestId, DatagramType.Have);
        }
        else if (age is null && roleManager.ReadSource.IsFromStore)
        {
            channel.SendResponse(sender, query.RequestId, DatagramType.None);
        }
    }

    // A node without local-only entries stays silent, because LocalOnlySearch does not wait for it.
    private async ValueTask RespondForLocalOnlyAsync(string sender, Datagram query)
    {
        if (context.State.LocalOnlyEntries > 0)
        {
            bool hasKey = await context.Store.ReadLocalOnlyAsync(query.Key!) is not null;
            channel.SendResponse(sender, query.RequestId, hasKey ? DatagramType.HaveLocal : DatagramType.LacksLocalKey);
        }
    }
}
