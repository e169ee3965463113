using Diststore.Cluster.Context;

namespace Diststore.Cluster.Nodes.WhoHas;

/// <summary>
/// The who-has queries of this node that are in progress. A response repeats the random id of its query, and is dropped
/// if that id is unknown. Responses are only hints: they name a node that has the key, or end the wait for such a node.
/// Node scheduler only.
/// </summary>
internal sealed class PendingQueries(NodeContext context, DatagramChannel channel, DatagramMonitor monitor)
{
    /// <summary>The maximum number of queries in progress. Further reads ask the primary directly.</summary>
    public const int MaxPending = 4096;

    private readonly Dictionary<ulong, WhoHasQuery> _pending = [];

    /// <summary>
    /// Sends a query. In a large cluster only the masters and a sample of the other nodes handle it. Returns
    /// <see langword="null"/> if too many queries are in progress, or if the key is too long for a datagram.
    /// </summary>
    public WhoHasQuery? Send(string key, bool isForLocalOnly = false)
    {
        if (_pending.Count >= MaxPending || !DatagramCodec.CanCarry(key))
        {
            return null;
        }

        ulong id = (ulong)context.Random.NextInt64(long.MinValue, long.MaxValue);
        var query = new WhoHasQuery(id, key, isForLocalOnly, context.Timestamp, () => _pending.Remove(id));
        _pending[query.Id] = query;
        channel.SendWhoHas(query, monitor.UsesMulticast);
        context.Instruments.QuerySent();
        return query;
    }

    /// <summary>Sends a query again, and asks every node to handle it, not only a sample.</summary>
    public void SendToAll(WhoHasQuery query)
    {
        query.OnResent(context.Timestamp);
        channel.SendWhoHas(query, monitor.UsesMulticast);
        context.Instruments.QuerySent();
    }

    public void OnResponse(string sender, DatagramType type, ulong id)
    {
        context.Instruments.AnswerReceived();
        monitor.OnAnswer(id);
        if (!_pending.TryGetValue(id, out WhoHasQuery? query))
        {
            return;
        }

        if (!query.IsAnswered)
        {
            context.Instruments.QueryAnswered();
        }

        query.OnResponse(sender, type);
    }
}
