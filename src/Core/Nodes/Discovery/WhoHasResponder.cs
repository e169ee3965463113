using Diststore.Core.Nodes.Reads;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Discovery;

/// <summary>Responds to the who-has queries of other nodes. Thread-safe.</summary>
internal sealed class WhoHasResponder(
    DatagramChannel channel,
    RoleManager roleManager,
    LocalLookup localLookup,
    NodeContext context
)
{
    private readonly ulong _self = DatagramCodec.SenderOf(context.Settings.Name);

    /// <summary>
    /// Responds to a query if this node can serve the key. Only a sample of many holders responds, unless the query
    /// asks all. Masters, and nodes with local-only entries, also respond that they do not have the key.
    /// </summary>
    public async ValueTask HandleAsync(string sender, Datagram query)
    {
        QuerySampler sampler = QuerySampler.Of(
            _self,
            context.Transport.Members.Count,
            isMaster: roleManager.ReadSource.IsFromStore,
            holdsLocalOnly: context.Store.State.LocalEntries > 0
        );
        if (!sampler.Accepts(query))
        {
            return;
        }

        ulong id = query.RequestId;
        string key = query.Key!;
        TimeSpan? age = await localLookup.FindAgeAsync(key);
        if (age <= context.Settings.MaxStaleness)
        {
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
        else if (query.IncludingLocalOnly && context.Store.State.LocalEntries > 0)
        {
            // Only nodes with local-only entries send this, because the reader waits only for such nodes.
            channel.SendResponse(sender, id, DatagramType.NoneLocal);
        }

        if (age is null && roleManager.ReadSource.IsFromStore)
        {
            channel.SendResponse(sender, id, DatagramType.None);
        }
    }
}
