using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication;
using Diststore.Contracts;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Grains.Events;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Concurrency;
using Orleans.GrainDirectory;
using Orleans.Placement;
using Orleans.Serialization;

namespace Diststore.Grains;

/// <summary>
/// Makes the silo's <see cref="Node"/>, with its local cache, callable from the whole cluster. There is one
/// such grain per node. A local hit needs no grain call, because the HTTP and Redis servers in the node's process hold
/// the same <see cref="Node"/> object, and read its thread-safe cache directly.
/// </summary>
/// <remarks>
/// The grain's key is the node's name, and the grain runs in that node's silo. Its callers are nodes and gateways.
/// If a call of gateways has the signature of a call between nodes, implement it explicitly. A public method would
/// answer both, and a node would then pass a call on instead of refusing it.
/// </remarks>
[Reentrant, Immovable, KeepAlive, NodePlacement, GrainDirectory(NoDirectory.Name)]
internal sealed class NodeGrain(
    Node node,
    HostServices services,
    GatewayRequests gatewayRequests,
    ClusterMonitor monitor,
    IClusterStats stats,
    EventLog eventLog,
    ClusterEvents clusterEvents,
    Serializer serializer,
    TimeProvider time
) : PeerCallsGrain, INodeGrain, IPeerGrain, IMonitorGrain
{
    // Separate, so that gateways cannot use up the room for the batches of the primary.
    private readonly ChunkedCalls _gatewayCalls = new(serializer, time);
    private readonly ChunkedCalls _peerCalls = new(serializer, time);

    protected override PeerCalls Target => node.Calls;

    public Task<ReadResult?[]> FindManyLocallyAsync(string[] keys)
    {
        GatewayRequests.Check(keys, BatchLimits.MaxRequests);
        return node.FindManyLocallyAsync(keys, BatchLimits.MaxResponseBytes).AsTask();
    }

    public Task<GatewayInvalidationReply?> GetGatewayInvalidationsAsync(GatewayInvalidationRequest request) =>
        ServingNode().GetGatewayInvalidationsAsync(request).AsTask();

    public Task<ReadResult> GetAsync(string key, ReadOptions options)
    {
        GatewayRequests.Check(key);
        return ServingNode().GetAsync(key, options).AsTask();
    }

    public Task<ReadResult[]> ReadFirstAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, BatchLimits.MaxRequests);
        return ServingNode().ReadFirstAsync(query).AsTask();
    }

    Task<Reply<Entry?[]>> INodeGrain.ReadSnapshotAsync(MultiGetRequest query)
    {
        GatewayRequests.Check(query.Keys, MultiGetRequest.MaxKeys);
        return ServingNode().ReadSnapshotAsync(query);
    }

    public async Task<WriteResult> WriteAsync(WriteRequest request, CancellationToken cancellationToken)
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

    Task<Reply<PipelineResult[]>> INodeGrain.QueryAsync(CommandRequest request) => QueryForGatewayAsync(request);

    public Task<Chunk> ExchangeCommandChunkAsync(Chunk chunk) =>
        _gatewayCalls.ExchangeAsync(chunk, async request => request switch
            {
                CommandRequest { IdempotencyToken: null } query => await QueryForGatewayAsync(query),
                _ => await WriteAsync((WriteRequest)request, CancellationToken.None),
            });

    public override Task<Chunk> ExchangeChunkAsync(Chunk chunk) =>
        _peerCalls.ExchangeAsync(chunk, node.Calls.CallAsync);

    Task<Reply<MessageReply>> INodeGrain.CallBrokerAsync(MessageRequest request) =>
        ServingNode().CallBrokerAsync(request).AsTask();

    public Task<PrefixDeleteResult> DeleteAsync(PrefixDelete request) => ServingNode().DeleteAsync(request).AsTask();

    Task<Reply<ChangesResult>> INodeGrain.ReadChangesAsync(ChangesQuery query) =>
        ServingNode().ReadChangesAsync(query).AsTask();

    Task<Reply<ListResult>> INodeGrain.ListAsync(ListQuery query) => ServingNode().ListAsync(query).AsTask();

    public Task<Reply<Guid>> StartBackupAsync() => ServingNode().Admin.StartBackupAsync().AsTask();

    public Task<ClusterStatus> GetStatusAsync() => ServingNode().Admin.GetStatusAsync().AsTask();

    public Task<ClusterStats> GetStatsAsync() => stats.GetStatsAsync();

    public Task<HotKeys> GetHotKeysAsync() => stats.GetHotKeysAsync();

    public Task<bool> ReportStatsAsync(GatewayReport report)
    {
        GatewayRequests.Check(report.Stats);
        GatewayRequests.Check(report.Status);
        if (report.Configuration.Generation > services.Configuration?.Current.Version.Generation)
        {
            const string Warning =
                "it has tokens and settings that the cluster has lost, and takes no others; restart it";
            report = report with { Status = report.Status with { Warnings = [.. report.Status.Warnings, Warning] } };
        }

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
        ServingNode().Admin.ForceElectionAsync(node, acceptsDataLoss).AsTask();

    public Task<RoleResult> MaintainAsync(string node, TimeSpan time) =>
        ServingNode().Admin.StartMaintenanceAsync(node, time).AsTask();

    public Task<ConfigurationResult> ChangeConfigurationAsync(ConfigurationChange change)
    {
        ThrowIfStopping();
        var changer = ServiceProvider.GetRequiredService<IConfigurationChanger>();
        return Task.Run(() => changer.ChangeAsync(change));
    }

    public Task<Confirmation[]> ConfirmAsync(ConfigurationVersion version)
    {
        services.Configuration?.CatchUp(version);
        bool hasVersion = services.Configuration?.Current.Version.Includes(version) == true;
        IEnumerable<Confirmation> gateways = monitor.Gateways.All.Select(report => new Confirmation(
            $"gateway {report.Status.Name}",
            report.Id,
            HasVersion: report.IsLeaving || report.Configuration.Includes(version)
        ));
        return Task.FromResult<Confirmation[]>([new Confirmation(node.Name, Guid.Empty, hasVersion), .. gateways]);
    }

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

    public override async Task<WriteResult> PutLocalAsync(string key, byte[] value, string? contentType)
    {
        ArgumentNullException.ThrowIfNull(value);
        WriteRequest put = gatewayRequests.Check(Transaction.Of(new Write(key, value, contentType)));
        return gatewayRequests.RefusalIfTooLarge(put, node.Name) ?? await base.PutLocalAsync(key, value, contentType);
    }

    public override Task<WriteResult> DeleteLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return base.DeleteLocalAsync(key);
    }

    public override Task<ReadResult> GetLocalAsync(string key)
    {
        GatewayRequests.Check(key);
        return base.GetLocalAsync(key);
    }

    private async Task<Reply<PipelineResult[]>> QueryForGatewayAsync(CommandRequest request)
    {
        request = gatewayRequests.CheckQuery(request);
        return gatewayRequests.RefusalIfTooLarge(request, node.Name) is { } refusal
            ? new Refusal(RefusalCode.TooLarge, refusal.Detail!)
            : await ServingNode().QueryAsync(request);
    }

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
