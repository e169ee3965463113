using Diststore.Cluster.Nodes.Reads;
using Diststore.Cluster.Replication;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>Responds to the who-has queries of other nodes. Thread-safe.</summary>
internal sealed class WhoHasResponder(
    DatagramChannel channel,
    RoleManager roleManager,
    LocalLookup localLookup,
    NodeContext context
)
{
    private readonly ulong _ownSenderId = DatagramCodec.SenderOf(context.Name);

    /// <summary>
    /// Responds with <see cref="DatagramType.Have"/> if this node can serve the key. In a large cluster, only the
    /// in-sync masters and a sample of the other nodes respond, unless the query asks every node. In-sync masters and
    /// nodes with local-only entries also send a response when they lack the key.
    /// </summary>
    public async ValueTask HandleAsync(string sender, Datagram query)
    {
        QuerySampler sampler = QuerySampler.Of(
            _ownSenderId,
            context.Transport.Members.Count,
            isMaster: roleManager.ReadSource.IsFromStore,
            holdsLocalOnly: context.State.LocalEntries > 0
        );
        if (!sampler.Accepts(query))
        {
            return;
        }

        ulong id = query.RequestId;
        string key = query.Key!;

        // If this node has no replicated entry for the key, the age is null, and the comparison is false.
        TimeSpan? age = await localLookup.FindAgeAsync(key);
        if (age <= context.Settings.MaxStaleness)
        {
            // A node outside the sample also gets here if it has local-only entries (see QuerySampler.Accepts). Such a
            // node does not offer its cached entry.
            if (query.AsksEveryNode || sampler.IsSampled(id))
            {
                channel.SendResponse(sender, id, DatagramType.Have);
            }

            return;
        }

        if (query.IncludingLocalOnly && await context.Store.ReadLocalOnlyAsync(key) is not null)
        {
            channel.SendResponse(sender, id, DatagramType.HaveLocal);
        }
        else if (query.IncludingLocalOnly && context.State.LocalEntries > 0)
        {
            // A node without local-only entries stays silent, because LocalSearch does not wait for it.
            channel.SendResponse(sender, id, DatagramType.LacksLocalKey);
        }

        if (age is null && roleManager.ReadSource.IsFromStore)
        {
            channel.SendResponse(sender, id, DatagramType.None);
        }
    }
}
