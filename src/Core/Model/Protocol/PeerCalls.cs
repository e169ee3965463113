using Diststore.Core.Model.Commands;

namespace Diststore.Core.Model.Protocol;

/// <summary>All calls that nodes can make to one node, by the role in which it answers them. Thread-safe.</summary>
public sealed record PeerCalls(
    IPeer Peer,
    IPrimary Primary,
    IReplica Replica,
    ISyncSource SyncSource,
    INodeAdmin Admin,
    INodeEntries Entries
)
{
    /// <summary>Returns the calls of an object that has them all, such as a reference to a relay.</summary>
    public static PeerCalls Of<T>(T node)
        where T : IPeer, IPrimary, IReplica, ISyncSource, INodeAdmin, INodeEntries =>
        new(node, node, node, node, node, node);

    /// <summary>Makes one of the calls that can be large. The type of the request selects it.</summary>
    public async Task<object> CallAsync(object request) =>
        request switch
        {
            ForwardedWrite write => await Primary.WriteAsync(write),
            CommandRequest query => await Primary.QueryAsync(query),
            WitnessRead read => await Replica.ReadWitnessLogAsync(read),
            QuarantinedBatchRead read => await Peer.ReadQuarantinedBatchAsync(read),
            _ => await Replica.ReplicateAsync((ReplicateRequest)request),
        };
}
