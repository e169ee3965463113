using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes;
using Diststore.Grains.Events;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Serialization;

namespace Diststore.Grains;

/// <summary>
/// Holds a <see cref="Node"/> with its local cache, and makes the node callable from the whole cluster. There is one
/// such grain per node. A local hit needs no grain call, because the HTTP and Redis servers in the node's process hold
/// the same <see cref="Node"/> object, and read its thread-safe cache directly.
/// </summary>
/// <remarks>
/// The grain's key is the node's name, and the grain runs in that node's silo. Its callers are nodes and gateways.
/// </remarks>
[Reentrant, Immovable, KeepAlive, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed class NodeGrain(
    Node node,
    GatewayRequests gatewayRequests,
    ClusterMonitor monitor,
    IClusterStats stats,
    EventLog eventLog,
    ClusterEvents clusterEvents,
    Serializer serializer,
    TimeProvider time
) : Grain, INodeGrain, IPeerGrain, IStatsGrain
{
    // Separate, so that gateways cannot use up the room for the batches of the primary.
    private readonly ChunkedCalls _gatewayCalls = new(serializer, time);
    private readonly ChunkedCalls _peerCalls = new(serializer, time);

    public Task<ReadResult?[]> TryGetManyAsync(string[] keys)
    {
        GatewayRequests.Check(keys, BatchLimits.MaxRequests);
        return node.FindManyLocallyAsync(keys, BatchLimits.MaxResponseBytes).AsTask();
    }

    public Task<GatewayInvalidationReply?> GetGatewayInvalidationsAsync(GatewayInvalidationRequest request) =>
        ServingNode().GetInvalidationsAsync(request).AsTask();

    public Task<ReadResult> GetAsync(string key, ReadOptions options)
    {
        GatewayRequests.Check(key);
        return ServingNode().GetAsync(key, options).AsTask();
    }

    public Task<ReadResult[]> GetManyAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, BatchLimits.MaxRequests);
        return ServingNode().GetManyAsync(query).AsTask();
    }

    public Task<SnapshotReply> GetSnapshotAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, MultiGetRequest.MaxKeys);
        return ServingNode().GetSnapshotAsync(query);
    }

    public async Task<WriteResult> WriteAsync(PrimaryRequest request, CancellationToken cancellationToken)
    {
        request = gatewayRequests.Check(request);
        WriteResult result = gatewayRequests.RefusalIfTooLarge(request, node.Name)
            ?? await ServingNode().WriteAsync(request, cancellationToken);

        // Unavailable means that nothing was written. So if this node has begun to stop meanwhile, the gateway can
        // safely try another node.
        if (result.Outcome == WriteOutcome.Unavailable)
        {
            ThrowIfStopping();
        }

        return result;
    }

    public async Task<QueryResult> QueryAsync(CommandRequest request)
    {
        request = gatewayRequests.CheckQuery(request);
        return gatewayRequests.RefusalIfTooLarge(request, node.Name) is { } refusal
            ? new QueryResult(Pipelines: null, refusal.Detail, IsTooLarge: true)
            : await ServingNode().QueryAsync(request);
    }

    public Task<Chunk> ExchangeCommandChunkAsync(Chunk chunk) =>
        _gatewayCalls.ExchangeAsync(chunk, async request => request switch
            {
                CommandRequest { IdempotencyToken: null } query => await QueryAsync(query),
                _ => await WriteAsync((CommandRequest)request, CancellationToken.None),
            });

    public Task<Chunk> ExchangeChunkAsync(Chunk chunk) =>
        _peerCalls.ExchangeAsync(chunk, async request => request switch
            {
                WriteRequest write => await node.WriteOnPrimaryAsync(write),
                CommandRequest query => await node.QueryOnPrimaryAsync(query),
                _ => await node.ReplicateAsync((ReplicateRequest)request),
            });

    public Task<QueryResult?> QueryOnPrimaryAsync(CommandRequest request) => node.QueryOnPrimaryAsync(request);

    public Task<MessageReply> CallBrokerAsync(MessageRequest request) =>
        ServingNode().CallBrokerAsync(request).AsTask();

    public Task<MessageReply> CallBrokerOnPrimaryAsync(MessageRequest request) =>
        node.CallBrokerOnPrimaryAsync(request);

    public Task<PrefixDeleteResult> DeleteAsync(PrefixDelete request) => ServingNode().DeleteAsync(request).AsTask();

    public Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request) =>
        node.DeletePrefixPageAsync(request);

    public Task<ChangesResult> ReadChangesAsync(ChangesQuery query) => ServingNode().ReadChangesAsync(query).AsTask();

    public Task<ListResult> ListAsync(ListQuery query) => ServingNode().ListAsync(query).AsTask();

    // Node.StartBackupAsync has two overloads. The one with a CancellationToken chooses a master for the backup. The
    // one without would back up this node's own store.
    public Task<BackupStart> StartBackupOfAMasterAsync() =>
        ServingNode().StartBackupAsync(CancellationToken.None).AsTask();

    public Task<ClusterStatus> GetStatusAsync() => ServingNode().GetStatusAsync().AsTask();

    public Task<ClusterStats> GetStatsAsync() => stats.GetStatsAsync();

    public Task<HotKeys> GetHotKeysAsync() => stats.GetHotKeysAsync();

    public Task<bool> ReportStatsAsync(GatewayReport report)
    {
        GatewayRequests.Check(report.Stats);
        GatewayRequests.Check(report.Status);
        return Task.FromResult(monitor.Gateways.TryAdd(report));
    }

    // The statistics are collected on the thread pool. On the grain's scheduler they would delay replication calls.
    public Task<NodeStats> ReadStatsAsync(bool withKeys) => Task.Run(() => monitor.ReadOwnAsync(withKeys));

    public Task<EntryHeader?[]> HoldsAsync(string[] keys)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(keys.Length, ProcessStats.MaxKeys);
        return node.HoldsAsync(keys).AsTask();
    }

    public Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss) =>
        ServingNode().ForceElectionAsync(node, acceptsDataLoss).AsTask();

    public Task<RoleResult> MaintainAsync(string node, TimeSpan time) =>
        ServingNode().StartMaintenanceAsync(node, time).AsTask();

    public Task<EventList> GetEventsAsync(int limit)
    {
        ThrowIfStopping();
        return clusterEvents.GetEventsAsync(Math.Clamp(limit, 1, IClusterEvents.MaxEvents)).AsTask();
    }

    public Task ReportAsync(OperatorRequest request) => clusterEvents.ReportAsync(request).AsTask();

    public Task AddEventsAsync(ClusterEvent[] events)
    {
        EventDraft.Validate(events);
        eventLog.Add(events);
        return Task.CompletedTask;
    }

    public Task<EventPage> ReadEventsAsync(Guid log, long after) => Task.FromResult(eventLog.Read(log, after));

    public Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request, CancellationToken cancellationToken) =>
        node.WriteOnPrimaryAsync(request, cancellationToken);

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) => node.ReplicateAsync(request);

    public Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request) => node.ReconcileLogAsync(request);

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) => node.ConfirmEpochAsync(request);

    public Task<MasterReply> ScrubAsync() => node.ScrubAsync();

    public Task<PingReply> PingAsync(bool write) => node.PingAsync(write);

    public Task AnnounceAsync(MasterView view) => node.AnnounceAsync(view);

    public Task<SyncStartReply> StartSyncAsync(SyncStartRequest request) => node.StartSyncAsync(request);

    public Task<SyncPageReply> ReadPageAsync(SyncPageRequest request) => node.ReadPageAsync(request);

    public Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request) =>
        node.ReadSyncChangesAsync(request);

    public Task<MasterReply> StartStreamAsync(StreamRequest request) => node.StartStreamAsync(request);

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(wanted.Length, BatchLimits.MaxRequests);
        return node.ReadVersionsAsync(wanted);
    }

    public Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after) => node.ReadQuarantinedIndexAsync(after);

    public Task<LogReply> FindInLogAsync(LogRequest request) => node.FindInLogAsync(request);

    public Task<MasterReply> CheckStreamAsync(StreamRequest request) => node.CheckStreamAsync(request);

    public Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request) =>
        node.GetInvalidationsAsync(request);

    public Task<GatewayInvalidationReply?> PollOnPrimaryAsync(GatewayInvalidationRequest request) =>
        node.PollOnPrimaryAsync(request);

    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(requests.Length, BatchLimits.MaxRequests);
        return node.FetchAsync(requests);
    }

    public Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(query.Keys.Length, MultiGetRequest.MaxKeys);
        return node.ReadSnapshotAsync(query);
    }

    public Task<LocalReply> FetchLocalAsync(string key) => node.FetchLocalAsync(key);

    public Task<BackupStart> StartBackupAsync() => node.StartBackupAsync();

    public Task<BackupPart> ReadBackupAsync(Guid id) => node.ReadBackupAsync(id);

    public Task<bool> EndBackupAsync(Guid id) => node.EndBackupAsync(id);

    public Task<WatchReply> WatchAsync(ChangesQuery query) => node.WatchAsync(query);

    public Task<ListResult?> ListFromPrimaryAsync(ListQuery query) => node.ListFromPrimaryAsync(query);

    public Task<RoleResult> StepDownAsync() => node.StepDownAsync();

    public async Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType)
    {
        ArgumentNullException.ThrowIfNull(value);
        PrimaryRequest put = gatewayRequests.Check(Transaction.Of(new Write(key, value, contentType)));
        return gatewayRequests.RefusalIfTooLarge(put, node.Name) ?? await node.PutLocalAsync(key, value, contentType);
    }

    public Task<WriteResult> DeleteLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return node.DeleteLocalAsync(key);
    }

    public Task<ReadResult> GetLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return node.GetLocalAsync(key);
    }

    public Task<KeysResult> GetKeysAsync(string? after) => node.GetKeysAsync(after);

    // Returns the node for a gateway's request, unless the node is stopping.
    private Node ServingNode()
    {
        ThrowIfStopping();
        return node;
    }

    // A gateway calls another node after this exception.
    private void ThrowIfStopping()
    {
        if (node.IsStopping)
        {
            throw new NodeNotFoundException($"{node.Name} is shutting down");
        }
    }
}
