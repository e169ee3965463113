using Diststore.Core.Model.Protocol;

namespace Diststore.Contracts;

/// <summary>The protocol between nodes, which a node answers and a relay forwards. Gateways may not call it.</summary>
[Alias("diststore.IPeerCallsGrain")]
public interface IPeerCallsGrain : IGrainWithStringKey, IPeer, IPrimary, IReplica, ISyncSource
{
    /// <summary>Exchanges a chunk of a call, see <see cref="ChunkedCalls"/>.</summary>
    [Alias("ExchangeChunk"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Chunk> ExchangeChunkAsync(Chunk chunk);
}

/// <summary>A node, as other nodes and the registry call it. The grain key is the node's name.</summary>
[Alias("diststore.IPeerGrain")]
public interface IPeerGrain : IPeerCallsGrain;

/// <summary>
/// Forwards all <see cref="PeerCalls"/> to a node. The grain key contains the names of the relay and of that node.
/// </summary>
[Alias("diststore.IRelayGrain")]
public interface IRelayGrain : IPeerCallsGrain, INodeAdmin, INodeEntries;
