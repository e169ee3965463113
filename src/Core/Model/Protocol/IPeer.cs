using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>The calls that each node answers in any role. Only nodes and the registry may make them.</summary>
[Alias("diststore.IPeer")]
public interface IPeer
{
    /// <summary>
    /// Returns the node's state. If <paramref name="write"/> is true, the node first waits for an fsync of its store,
    /// to prove that its disk works. <see cref="DiskReport.HasWritten"/> says whether that has succeeded in time.
    /// </summary>
    [Alias("Ping"), ResponseTimeout(CallTimeouts.Limit)]
    Task<PingReply> PingAsync(bool write);

    /// <summary>Announces a new view. Losing this call does no harm.</summary>
    [Alias("Announce"), ResponseTimeout(CallTimeouts.Limit)]
    Task AnnounceAsync(MasterView view);

    /// <summary>
    /// Reads up to <c>BatchLimits.MaxRequests</c> keys that this node can serve. A reply that does not fit into
    /// <c>BatchLimits.MaxResponseBytes</c> is <see langword="null"/>. The first reply is always included.
    /// </summary>
    [Alias("Fetch"), ResponseTimeout(CallTimeouts.Limit)]
    Task<FetchReply?[]> FetchAsync(FetchRequest[] requests);

    /// <summary>Reads a local-only entry of this node.</summary>
    [Alias("FetchLocal"), ResponseTimeout(CallTimeouts.Limit)]
    Task<LocalOnlyReply> FetchLocalOnlyAsync(string key);

    /// <summary>Starts a scrub of the node's store, because the data of the other master differs.</summary>
    [Alias("Scrub"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterReply> ScrubAsync();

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

    /// <summary>
    /// Returns a batch of this node's quarantined stores, see <see cref="IQuarantine.ReadBatchAsync"/>. A missing batch
    /// is <see cref="RefusalCode.Gone"/>.
    /// </summary>
    [Alias("ReadQuarantinedBatch"), ResponseTimeout(CallTimeouts.Limit)]
    Task<Reply<Batch>> ReadQuarantinedBatchAsync(QuarantinedBatchRead request);
}
