using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;

namespace Diststore.Contracts;

/// <summary>
/// The grain of a node, as gateways call it. The grain key is the node's name, and the grain runs only in the silo of
/// that name. While the node shuts down, the methods of this interface throw <see cref="NodeNotFoundException"/>
/// without any effect, and the gateway can call another node.
/// </summary>
[Alias("diststore.INodeGrain")]
public interface INodeGrain : IGrainWithStringKey, INamedNode
{
    /// <summary>
    /// Reads replicated keys that this node can serve without calling others. A key's result is null if the node cannot
    /// serve the key. It is also null if it would make the response exceed <see cref="BatchLimits.MaxResponseBytes"/>,
    /// unless it is the first result. Found entries have an <see cref="Origin"/>, so that a gateway can cache them.
    /// </summary>
    [Alias("FindManyLocally")]
    Task<ReadResult?[]> FindManyLocallyAsync(string[] keys);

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
    Task<WriteResult> WriteAsync(WriteRequest request, CancellationToken cancellationToken = default);

    /// <summary>Evaluates commands that cannot write.</summary>
    [Alias("Query")]
    Task<Reply<PipelineResult[]>> QueryAsync(CommandRequest request);

    /// <summary>
    /// Exchanges a chunk of a large command or of a long write, see <see cref="ChunkedCalls"/>. The request is a
    /// <see cref="WriteRequest"/>, and the reply is that of <see cref="WriteAsync"/> or <see cref="QueryAsync"/>.
    /// </summary>
    [Alias("ExchangeCommandChunk")]
    Task<Chunk> ExchangeCommandChunkAsync(Chunk chunk);

    /// <summary>Deletes the keys with a prefix.</summary>
    [Alias("Delete")]
    Task<PrefixDeleteResult> DeleteAsync(PrefixDelete request);

    /// <summary>Reads the change feed. Waits a while for the first change.</summary>
    [Alias("ReadChanges")]
    Task<Reply<ChangesResult>> ReadChangesAsync(ChangesQuery query);

    /// <summary>Lists keys in order.</summary>
    [Alias("List")]
    Task<Reply<ListResult>> ListAsync(ListQuery query);

    /// <summary>Starts a backup on a master.</summary>
    [Alias("StartBackup"), OperatorCall]
    Task<Reply<Guid>> StartBackupAsync();

    /// <summary>Returns the cluster's status, as this node sees it.</summary>
    [Alias("GetStatus")]
    Task<ClusterStatus> GetStatusAsync();

    /// <summary>Returns the statistics of the cluster.</summary>
    [Alias("GetActivity")]
    Task<ClusterStats> GetStatsAsync();

    /// <summary>Returns the keys with the most requests.</summary>
    [Alias("GetHotKeys")]
    Task<HotKeys> GetHotKeysAsync();

    /// <summary>
    /// Reports the state of a gateway. For a while, the node includes the report in the replies of
    /// <see cref="IMonitorGrain.ReadStatsAsync"/>. Returns false if the node has the reports of too many gateways.
    /// </summary>
    [Alias("ReportGateway")]
    Task<bool> ReportStatsAsync(GatewayReport report);

    /// <summary>
    /// Starts the maintenance of a master. If the master stops within <paramref name="time"/>, it gets a restart grace.
    /// </summary>
    [Alias("Maintain"), OperatorCall]
    Task<RoleResult> MaintainAsync(string node, TimeSpan time);

    /// <summary>Makes a node the primary of a new timeline.</summary>
    [Alias("ForceElection"), OperatorCall]
    Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss);

    /// <summary>Changes the cluster's access tokens or settings.</summary>
    [Alias("ChangeConfiguration"), OperatorCall]
    Task<ConfigurationResult> ChangeConfigurationAsync(ConfigurationChange change);

    /// <summary>Returns the latest events of the cluster.</summary>
    [Alias("GetEvents")]
    Task<EventList> GetEventsAsync(int limit);

    /// <summary>Records an event for an operator's request that the gateway has completed.</summary>
    [Alias("Report"), OperatorCall]
    Task ReportAsync(OperatorRequest request);
}

/// <summary>A node or a relay, with all calls of a <see cref="PeerCalls"/>.</summary>
[Alias("diststore.INodeApiGrain")]
public interface IPeerCallsGrain : IGrainWithStringKey, IPeer, IPrimary, IReplica, ISyncSource, INamedNode
{
    /// <summary>Exchanges a chunk of a call, see <see cref="ChunkedCalls"/>.</summary>
    [Alias("ExchangeChunk"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Chunk> ExchangeChunkAsync(Chunk chunk);
}

/// <summary>The grain of a node, as other nodes and the registry call it. Gateways may not call it.</summary>
[Alias("diststore.IPeerGrain")]
public interface IPeerGrain : IPeerCallsGrain
{
    /// <summary>Adds the caller's new events to this node's event log.</summary>
    [Alias("AddEvents"), ResponseTimeout(CallTimeouts.Limit)]
    Task AddEventsAsync(ClusterEvent[] events);

    /// <summary>
    /// Returns the events after a revision of this node's event log. If <paramref name="log"/> is not the id of that
    /// event log, the node has restarted since the caller's last page. The result then has all events.
    /// </summary>
    [Alias("ReadEvents"), ResponseTimeout(CallTimeouts.Limit)]
    Task<EventPage> ReadEventsAsync(Guid log, long after);
}

/// <summary>
/// Forwards calls to a node through a relay. The grain key contains the names of the relay and of the called node.
/// </summary>
[Alias("diststore.IRelayGrain")]
public interface IRelayGrain : IPeerCallsGrain;
