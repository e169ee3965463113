using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Contracts;

/// <summary>
/// The requests of clients, as gateways pass them to a node. The grain key is the node's name, and the grain runs only
/// in the silo of that name. While the node shuts down, a call that another node can answer may throw
/// <see cref="NodeNotFoundException"/> without any effect. The gateway then calls another node.
/// </summary>
[Alias("diststore.INodeGrain")]
public interface INodeGrain : IGrainWithStringKey, INodeEntries
{
    /// <summary>
    /// Reads replicated keys, and waits only briefly for other nodes. A key's result is null if it comes too late, or would
    /// make the response exceed <see cref="BatchLimits.MaxResponseBytes"/>.
    /// </summary>
    [Alias("ReadBatch")]
    Task<ReadResult?[]> ReadBatchAsync(string[] keys);

    /// <summary>
    /// Returns changed keys to a gateway with a local cache; <see langword="null"/> if the node serves no data now.
    /// Waits a while for the first change.
    /// </summary>
    [Alias("GetGatewayInvalidations")]
    Task<GatewayInvalidationReply?> GetGatewayInvalidationsAsync(GatewayInvalidationRequest request);

    /// <summary>Fetches pub/sub messages from the primary, or waits for their delivery.</summary>
    [Alias("CallBroker")]
    Task<Reply<MessageReply>> CallBrokerAsync(MessageRequest request);

    /// <summary>Reads one key, from other nodes if necessary.</summary>
    [Alias("Get")]
    Task<ReadResult> GetAsync(string key, ReadOptions options);

    /// <summary>
    /// Reads at most <see cref="BatchLimits.MaxRequests"/> keys, from other nodes if necessary. The reply can have
    /// fewer results than keys: it ends after a key that cannot be read, or when the values reach about
    /// <see cref="BatchLimits.MaxResponseBytes"/>.
    /// </summary>
    [Alias("ReadFirst")]
    Task<ReadResult[]> ReadFirstAsync(MultiGetRequest query);

    /// <summary>Reads keys in one snapshot of the primary.</summary>
    [Alias("ReadSnapshot")]
    Task<Reply<Entry?[]>> ReadSnapshotAsync(MultiGetRequest query);

    /// <summary>Runs a transaction on the masters. The node forwards a cancellation to the primary.</summary>
    [Alias("Write")]
    Task<WriteResult> WriteAsync(CommandRequest request, CancellationToken cancellationToken = default);

    /// <summary>Evaluates commands that cannot write.</summary>
    [Alias("Query")]
    Task<Reply<PipelineResult[]>> QueryAsync(CommandRequest request);

    /// <summary>
    /// Exchanges a chunk of a large command or of a long write, see <see cref="ChunkedCalls"/>. The request is a
    /// <see cref="CommandRequest"/>, and the reply is that of <see cref="WriteAsync"/> or <see cref="QueryAsync"/>.
    /// </summary>
    [Alias("ExchangeCommandChunk")]
    Task<Chunk> ExchangeCommandChunkAsync(Chunk chunk);

    /// <summary>Reads the change feed. Waits a while for the first change.</summary>
    [Alias("ReadChanges")]
    Task<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query);

    /// <summary>Lists keys in order.</summary>
    [Alias("List")]
    Task<Reply<ListResult>> ListAsync(ListQuery query);
}
