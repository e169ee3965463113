using Diststore.Contracts;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;

namespace Diststore.Grains;

/// <summary>Makes the silo's node callable from the whole cluster. Has no state.</summary>
[GrainType(NodeNameAttribute.NodeGrainType), Reentrant, Immovable, KeepAlive, NodePlacement, NodeName, GrainDirectory(NoDirectory.Name)]
internal sealed class NodeGrain(
    LocalNode local, ClusterMembers members, GatewayRequests requests, ClusterMonitor monitor, IClusterActivity activity, EventLog eventLog,
    ClusterEvents clusterEvents, CallerFilter callers)
    : Grain, INodeGrain, IPeerGrain, IActivityGrain, IIncomingGrainCallFilter
{
    // A gateway calls another node after this exception.
    private Node Serving => Node.IsStopping ? throw Stopping : Node;

    private Node Node => local.Current;

    private NodeNotFoundException Stopping => new($"{local.Name} is shutting down");

    public Task Invoke(IIncomingGrainCallContext context) => callers.Invoke(context);

    public Task<ReadResult?[]> TryGetManyAsync(string[] keys)
    {
        GatewayRequests.Check(keys, BatchLimits.MaxRequests);
        return Node.FindManyLocallyAsync(keys, BatchLimits.MaxResponseBytes).AsTask();
    }

    public Task<GatewayInvalidationReply?> GetGatewayInvalidationsAsync(GatewayInvalidationRequest request) =>
        Serving.GetInvalidationsAsync(request).AsTask();

    public Task<ReadResult> GetAsync(string key, ReadOptions options)
    {
        GatewayRequests.Check(key);
        return Serving.GetAsync(key, options).AsTask();
    }

    public Task<ReadResult[]> GetManyAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, BatchLimits.MaxRequests);
        return Serving.GetManyAsync(query).AsTask();
    }

    public Task<SnapshotReply> BeginSnapshotAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, MultiGetRequest.MaxKeys);
        return Serving.BeginSnapshotAsync(query);
    }

    public async Task<WriteResult> WriteAsync(Transaction transaction, CancellationToken cancellation)
    {
        WriteResult result = await Serving.WriteAsync(requests.Check(transaction), cancellation);
        return result.Outcome == WriteOutcome.Unavailable && Node.IsStopping ? throw Stopping : result;
    }

    public Task<MessageReply> ExchangeAsync(MessageRequest request)
    {
        GatewayRequests.Check(request);
        return Serving.ExchangeAsync(request).AsTask();
    }

    public Task<MessageReply> ExchangeOnPrimaryAsync(MessageRequest request) => Node.ExchangeOnPrimaryAsync(request);

    public Task<PrefixDeleteResult> DeleteAsync(PrefixDelete request) => Serving.DeleteAsync(request).AsTask();

    public Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request) => Node.DeletePrefixPageAsync(request);

    public Task<ChangesResult> ReadChangesAsync(ChangesQuery query) => Serving.ReadChangesAsync(query).AsTask();

    public Task<ListResult> ListAsync(ListQuery query) => Serving.ListAsync(query).AsTask();

    public Task<BackupStart> StartBackupOfAMasterAsync() => ((INodeAccess)Serving).StartBackupAsync().AsTask();

    public Task<ClusterStatus> GetStatusAsync() => Serving.GetStatusAsync().AsTask();

    public Task<ClusterActivity> GetActivityAsync(ActivityDetail detail) => activity.GetActivityAsync(detail);

    public Task<HotKeys> GetHotKeysAsync() => activity.GetHotKeysAsync();

    public Task ReportActivityAsync(Guid gateway, ProcessActivity report)
    {
        GatewayRequests.Check(report);
        monitor.Gateways.Add(gateway, report);
        return Task.CompletedTask;
    }

    // On the thread pool, because this grain also replicates.
    public Task<NodeActivity> ReadActivityAsync(ActivityDetail detail) => Task.Run(() => monitor.ReadOwnAsync(detail));

    public Task<bool[]> HoldsAsync(string[] keys)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(keys.Length, ProcessActivity.MaxKeys);
        return Node.HoldsAsync(keys).AsTask();
    }

    public Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss) => Serving.ForceElectionAsync(node, acceptsDataLoss).AsTask();

    public Task<RoleResult> MaintainAsync(string node, TimeSpan time) => Serving.StartMaintenanceAsync(node, time).AsTask();

    public Task<EventList> GetEventsAsync(int limit) =>
        Node.IsStopping ? throw Stopping : clusterEvents.GetEventsAsync(Math.Clamp(limit, 1, IClusterEvents.MaxEvents)).AsTask();

    public Task ReportAsync(OperatorRequest request) => clusterEvents.ReportAsync(request).AsTask();

    public Task AddEventsAsync(ClusterEvent[] events)
    {
        EventDraft.Check(events);
        eventLog.Add(events);
        return Task.CompletedTask;
    }

    public Task<EventPage> ReadEventsAsync(Guid log, long after) => Task.FromResult(eventLog.Read(log, after));

    public async Task<MemberList> WaitForMembersAsync(long known, TimeSpan timeout) =>
        await members.WaitAsync(known, timeout) with { Availability = Node.Availability };

    public Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request, CancellationToken cancellation) =>
        Node.WriteOnPrimaryAsync(request, cancellation);

    public Task<ReplicateReply> ReplicateAsync(ReplicateRequest request) => Node.ReplicateAsync(request);

    public Task<ReplicateReply> AlignAsync(AlignRequest request) => Node.AlignAsync(request);

    public Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request) => Node.ConfirmEpochAsync(request);

    public Task<MasterReply> ScrubAsync() => Node.ScrubAsync();

    public Task<PingReply> PingAsync(bool write) => Node.PingAsync(write);

    public Task AnnounceAsync(MasterView view) => Node.AnnounceAsync(view);

    public Task<SyncStartReply> StartSyncAsync(SyncStartRequest request) => Node.StartSyncAsync(request);

    public Task<SyncPageReply> ReadPageAsync(SyncPageRequest request) => Node.ReadPageAsync(request);

    public Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request) => Node.ReadSyncChangesAsync(request);

    public Task<MasterReply> StartStreamAsync(StreamRequest request) => Node.StartStreamAsync(request);

    public Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(wanted.Length, BatchLimits.MaxRequests);
        return Node.ReadVersionsAsync(wanted);
    }

    public Task<KeyVersion[]> ReadKeptIndexAsync(long after) => Node.ReadKeptIndexAsync(after);

    public Task<LogReply> FindInLogAsync(LogRequest request) => Node.FindInLogAsync(request);

    public Task<MasterReply> CheckStreamAsync(StreamRequest request) => Node.CheckStreamAsync(request);

    public Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request) => Node.GetInvalidationsAsync(request);

    public Task<FetchReply?[]> FetchAsync(FetchRequest[] requests)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(requests.Length, BatchLimits.MaxRequests);
        return Node.FetchAsync(requests);
    }

    public Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query)
    {
        ArgumentOutOfRangeException.ThrowIfGreaterThan(query.Keys.Length, MultiGetRequest.MaxKeys);
        return Node.ReadSnapshotAsync(query);
    }

    public Task<SnapshotPart> ReadSnapshotRestAsync(Guid id, int from) => Node.ReadSnapshotRestAsync(id, from);

    public Task<LocalReply> FetchLocalAsync(string key) => Node.FetchLocalAsync(key);

    public Task<BackupStart> StartBackupAsync() => Node.StartBackupAsync();

    public Task<BackupPart> ReadBackupAsync(Guid id) => Node.ReadBackupAsync(id);

    public Task<bool> EndBackupAsync(Guid id) => Node.EndBackupAsync(id);

    public Task<WatchReply> WatchAsync(ChangesQuery query) => Node.WatchAsync(query);

    public Task<ListResult?> ListFromPrimaryAsync(ListQuery query) => Node.ListFromPrimaryAsync(query);

    public Task<RoleResult> StepDownAsync() => Node.StepDownAsync();

    public Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType)
    {
        ArgumentNullException.ThrowIfNull(value);
        GatewayRequests.Check(key);
        requests.Check(value, contentType);
        return Node.PutLocalAsync(key, value, contentType);
    }

    public Task<WriteResult> DeleteLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return Node.DeleteLocalAsync(key);
    }

    public Task<ReadResult> GetLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return Node.GetLocalAsync(key);
    }

    public Task<KeysResult> GetKeysAsync(string? after) => Node.GetKeysAsync(after);
}
