using Diststore.Cluster.Nodes;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Serialization;

namespace Diststore.Grains;

/// <summary>
/// Serves the data of the silo's <see cref="Node"/>, with its local cache, to the clients of other processes. There is
/// one such grain per node, and its key is the node's name. A local hit needs no grain call, because the HTTP and Redis
/// servers in the node's process hold the same <see cref="Node"/> object, and read its thread-safe cache directly.
/// </summary>
[Reentrant, Immovable, KeepAlive, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed class NodeGrain(Node node, GatewayRequests gatewayRequests, Serializer serializer, TimeProvider time)
    : Grain,
        INodeGrain
{
    private readonly ChunkedCalls _chunks = new(serializer, time);

    public Task<ReadResult?[]> ReadBatchAsync(string[] keys)
    {
        GatewayRequests.Check(keys, BatchLimits.MaxRequests);
        return node.ReadBatchAsync(keys, BatchLimits.MaxResponseBytes).AsTask();
    }

    public Task<GatewayInvalidationReply?> GetGatewayInvalidationsAsync(GatewayInvalidationRequest request) =>
        node.EnsureServing().GetGatewayInvalidationsAsync(request).AsTask();

    public Task<ReadResult> GetAsync(string key, ReadOptions options)
    {
        GatewayRequests.Check(key);
        return node.EnsureServing().GetAsync(key, options).AsTask();
    }

    public Task<ReadResult[]> ReadFirstAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, BatchLimits.MaxRequests);
        return node.EnsureServing().ReadFirstAsync(query).AsTask();
    }

    public Task<Reply<Entry?[]>> ReadSnapshotAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, MultiGetRequest.MaxKeys);
        return node.EnsureServing().ReadSnapshotAsync(query);
    }

    public async Task<WriteResult> WriteAsync(CommandRequest request, CancellationToken cancellationToken)
    {
        request = gatewayRequests.Check(request);
        WriteResult result = gatewayRequests.RefusalIfTooLarge(request, node.Name)
            ?? await node.EnsureServing().WriteAsync(request, cancellationToken);

        // Unavailable means that nothing was written. So if this node has begun to stop meanwhile, the gateway can
        // safely try another node.
        if (result.Outcome == WriteOutcome.Unavailable)
        {
            node.EnsureServing();
        }

        return result;
    }

    public async Task<Reply<PipelineResult[]>> QueryAsync(CommandRequest request)
    {
        request = gatewayRequests.CheckQuery(request);
        return gatewayRequests.RefusalIfTooLarge(request, node.Name) is { } refusal
            ? new Refusal(RefusalCode.TooLarge, refusal.Detail!)
            : await node.EnsureServing().QueryAsync(request);
    }

    public Task<Chunk> ExchangeCommandChunkAsync(Chunk chunk) =>
        _chunks.ExchangeAsync(chunk, async request => request switch
            {
                CommandRequest { IdempotencyToken: null, IsLarge: true } query => await QueryAsync(query),
                _ => await WriteAsync((CommandRequest)request, CancellationToken.None),
            });

    public Task<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        node.EnsureServing().CallBrokerAsync(request).AsTask();

    public Task<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query) =>
        node.EnsureServing().ReadChangesAsync(query).AsTask();

    public Task<Reply<ListResult>> ListAsync(ListQuery query) => node.EnsureServing().ListAsync(query).AsTask();

    public async Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType)
    {
        ArgumentNullException.ThrowIfNull(value);
        CommandRequest put = gatewayRequests.Check(
            CommandRequest.Of(Transaction.Of(new Write(key, value, contentType)))
        );
        return gatewayRequests.RefusalIfTooLarge(put, node.Name)
            ?? await node.Calls.Entries.PutLocalAsync(key, value, contentType);
    }

    public Task<WriteResult> DeleteLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return node.Calls.Entries.DeleteLocalAsync(key);
    }

    public Task<ReadResult> GetLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return node.Calls.Entries.GetLocalAsync(key);
    }

    public Task<Reply<KeysResult>> GetKeysAsync(string? after) => node.Calls.Entries.GetKeysAsync(after);
}
