using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Serialization;

namespace Diststore.Grains;

/// <summary>
/// Answers other nodes and the registry. It also answers while the node stops, because the node needs these calls to
/// hand over its role.
/// </summary>
[Reentrant, Immovable, KeepAlive, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed class PeerGrain(Node node, Serializer serializer, TimeProvider time) : PeerCallsGrain, IPeerGrain
{
    private readonly ChunkedCalls _chunks = new(serializer, time);

    protected override PeerCalls Target => node.Calls;

    public override Task<Chunk> ExchangeChunkAsync(Chunk chunk) => _chunks.ExchangeAsync(chunk, Target.CallAsync);
}
