using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// The calls that a node accepts only from other nodes and from the registry. "On the primary" means that the called
/// node must be the primary.
/// </summary>
[Alias("diststore.IPeer")]
public interface IPeer : INamedNode
{
    /// <summary>
    /// Orders a write, on the primary. After a cancellation, the primary drops the write if it is still queued.
    /// </summary>
    [Alias("Write"), ResponseTimeout(CallTimeouts.Limit)]
    Task<WriteReply> WriteOnPrimaryAsync(WriteRequest request, CancellationToken cancellationToken = default);

    /// <summary>Deletes the next keys with a prefix, on the primary.</summary>
    [Alias("DeletePrefixPage"), ResponseTimeout(CallTimeouts.Limit)]
    Task<PrefixDeleteReply> DeletePrefixPageAsync(PrefixDeleteRequest request);

    /// <summary>On the other master: persists a batch of the primary, and applies the committed batches.</summary>
    [Alias("Replicate"), ResponseTimeout(CallTimeouts.Limit)]
    Task<ReplicateReply> ReplicateAsync(ReplicateRequest request);

    /// <summary>Compares logs in a new view. The other in-sync master drops entries that the primary lacks.</summary>
    [Alias("ReconcileLog"), ResponseTimeout(CallTimeouts.Limit)]
    Task<ReplicateReply> ReconcileLogAsync(ReconcileLogRequest request);

    /// <summary>Asks the other master whether the epoch is still the newest.</summary>
    [Alias("ConfirmEpoch"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterReply> ConfirmEpochAsync(ConfirmRequest request);

    /// <summary>
    /// Returns the node's state. If <paramref name="write"/> is true, the node first writes to its store, to prove that
    /// its disk works.
    /// </summary>
    [Alias("Ping"), ResponseTimeout(CallTimeouts.Limit)]
    Task<PingReply> PingAsync(bool write);

    /// <summary>Starts a scrub of the node's store, because the data of the other master differs.</summary>
    [Alias("Scrub"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterReply> ScrubAsync();

    /// <summary>Announces a new view. Losing this call does no harm.</summary>
    [Alias("Announce"), ResponseTimeout(CallTimeouts.Limit)]
    Task AnnounceAsync(MasterView view);

    /// <summary>Returns whether the primary's log has a position that another node has applied.</summary>
    [Alias("FindInLog"), ResponseTimeout(CallTimeouts.Limit)]
    Task<LogReply> FindInLogAsync(LogRequest request);

    /// <summary>
    /// Returns the entries with exactly these keys and versions, for the repair of a damaged store. Looks in the node's
    /// store, its quarantined stores and its local cache. Takes at most <c>BatchLimits.MaxRequests</c> keys. The result
    /// ends at <c>BatchLimits.MaxResponseBytes</c>, but always includes the first key.
    /// </summary>
    [Alias("ReadVersions"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Entry?[]> ReadVersionsAsync(KeyVersion[] wanted);

    /// <summary>
    /// Returns the next rows in the change indexes of this node's quarantined stores, see
    /// <see cref="IQuarantine.ReadIndexAsync"/>.
    /// </summary>
    [Alias("ReadQuarantinedIndex"), ResponseTimeout(CallTimeouts.Limit)]
    Task<KeyVersion[]> ReadQuarantinedIndexAsync(long after);

    /// <summary>Starts a learner's sync, on the primary.</summary>
    [Alias("StartSync"), ResponseTimeout(CallTimeouts.Limit)]
    Task<SyncStartReply> StartSyncAsync(SyncStartRequest request);

    /// <summary>Returns the next page of a full sync, on the primary.</summary>
    [Alias("ReadPage"), ResponseTimeout(CallTimeouts.Limit)]
    Task<SyncPageReply> ReadPageAsync(SyncPageRequest request);

    /// <summary>Returns the next page of changes for a learner's sync, on the primary.</summary>
    [Alias("ReadChanges"), ResponseTimeout(CallTimeouts.Limit)]
    Task<SyncChangesReply> ReadSyncChangesAsync(SyncChangesRequest request);

    /// <summary>Makes the primary send a learner all batches after the learner's applied position.</summary>
    [Alias("StartStream"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterReply> StartStreamAsync(StreamRequest request);

    /// <summary>Returns whether the primary still sends batches to the learner.</summary>
    [Alias("CheckStream"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterReply> CheckStreamAsync(StreamRequest request);

    /// <summary>
    /// Returns the keys that have changed since a position, and the age of that list, on the primary.
    /// </summary>
    [Alias("GetInvalidations"), ResponseTimeout(CallTimeouts.Limit)]
    Task<InvalidationReply> GetInvalidationsAsync(InvalidationRequest request);

    /// <summary>Answers a poll that another node has passed on. Returns null if this node is not the primary.</summary>
    [Alias("PollOnPrimary"), ResponseTimeout(CallTimeouts.Limit)]
    Task<GatewayInvalidationReply?> PollOnPrimaryAsync(GatewayInvalidationRequest request);

    /// <summary>
    /// Reads up to <c>BatchLimits.MaxRequests</c> keys that this node can serve. A reply that does not fit into
    /// <c>BatchLimits.MaxResponseBytes</c> is <see langword="null"/>. The first reply is always included.
    /// </summary>
    [Alias("Fetch"), ResponseTimeout(CallTimeouts.Limit)]
    Task<FetchReply?[]> FetchAsync(FetchRequest[] requests);

    /// <summary>
    /// Reads up to <see cref="MultiGetRequest.MaxKeys"/> keys from one state of the primary, with up to
    /// <see cref="MultiGetRequest.MaxValueBytes"/> of values.
    /// </summary>
    [Alias("ReadSnapshot"), ResponseTimeout(CallTimeouts.Limit)]
    Task<SnapshotReply> ReadSnapshotAsync(MultiGetRequest query);

    /// <summary>Reads a local-only entry of this node.</summary>
    [Alias("FetchLocal"), ResponseTimeout(CallTimeouts.Limit)]
    Task<LocalReply> FetchLocalAsync(string key);

    /// <summary>
    /// Lists keys, on the primary. Returns <see langword="null"/> if the node cannot verify that it is the primary.
    /// </summary>
    [Alias("ListFromPrimary"), ResponseTimeout(CallTimeouts.Limit)]
    Task<ListResult?> ListFromPrimaryAsync(ListQuery query);

    /// <summary>
    /// Evaluates queries, on the primary. Returns null if the node cannot verify that it is the primary.
    /// </summary>
    [Alias("QueryOnPrimary"), ResponseTimeout(CallTimeouts.Limit)]
    Task<QueryResult?> QueryOnPrimaryAsync(CommandRequest request);

    /// <summary>Fetches pub/sub messages or waits for their delivery, on the primary.</summary>
    [Alias("CallBrokerOnPrimary"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MessageReply> CallBrokerOnPrimaryAsync(MessageRequest request);

    /// <summary>Returns applied changes after a position, on the primary. Waits a while for the first change.</summary>
    [Alias("Watch"), ResponseTimeout(CallTimeouts.Limit)]
    Task<WatchReply> WatchAsync(ChangesQuery query);
}
