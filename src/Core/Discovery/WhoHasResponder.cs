namespace Diststore.Core.Discovery;

/// <summary>Responds to the who-has queries of other nodes. Thread-safe.</summary>
internal sealed class WhoHasResponder(DatagramChannel channel, Partition partition, LocalLookup localLookup, NodeContext context)
{
    private readonly ulong _self = DatagramCodec.SenderOf(context.Settings.Name);
    private QuerySampler? _current; // the transport's filter; node scheduler only

    private QuerySampler Sampler =>
        QuerySampler.Of(_self, context.Transport.Members.Count, partition.ReadSource.IsFromStore, context.Store.State.LocalEntries > 0);

    /// <summary>
    /// Updates the transport's filter if it has changed. Until then this node may miss queries, which costs only time:
    /// no read relies on a response. Node scheduler only.
    /// </summary>
    public void UpdateFilter()
    {
        QuerySampler sampler = Sampler;
        if (sampler != _current)
        {
            _current = sampler;
            context.Transport.Filter(sampler);
        }
    }

    /// <summary>
    /// Responds to a query if this node can serve the key. Only a sample of many holders responds, unless the query
    /// asks all. Masters, and nodes with local-only entries, also respond that they do not have the key.
    /// </summary>
    public async ValueTask HandleAsync(string sender, Datagram query)
    {
        QuerySampler sampler = Sampler;
        if (!sampler.Accepts(query))
        {
            return;
        }

        (ulong id, string key, bool includingLocalOnly) = (query.RequestId, query.Key!, query.IncludingLocalOnly);
        TimeSpan? age = await localLookup.FindAgeAsync(key);
        if (age <= context.Settings.MaxStaleness)
        {
            if (query.AsksEveryNode || sampler.IsSampled(id))
            {
                channel.SendResponse(sender, id, DatagramType.Have);
            }

            return;
        }

        if (includingLocalOnly && await context.Store.ReadLocalOnlyAsync(key) is not null)
        {
            channel.SendResponse(sender, id, DatagramType.HaveLocal);
        }
        else if (includingLocalOnly && context.Store.State.LocalEntries > 0)
        {
            // The primary names only nodes with local-only entries, so a reader does not wait for the others.
            channel.SendResponse(sender, id, DatagramType.NoneLocal);
        }

        if (age is null && partition.ReadSource.IsFromStore)
        {
            channel.SendResponse(sender, id, DatagramType.None);
        }
    }
}
