using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Stores;

/// <summary>Manages a node's quarantined stores, which it no longer uses but has not deleted. Thread-safe.</summary>
public interface IQuarantine
{
    /// <summary>The quarantined stores, the oldest first.</summary>
    IReadOnlyList<QuarantinedStore> All { get; }

    /// <summary>
    /// Marks the node's store for quarantine. The store is moved and replaced by an empty store only when it is next
    /// opened. So the node has to restart after this call.
    /// </summary>
    /// <param name="reason">The reason, for programs.</param>
    /// <param name="text">The reason as a sentence without a full stop.</param>
    void MarkForQuarantine(QuarantineReason reason, string text);

    /// <summary>Replaces the description of the quarantined store with the same name.</summary>
    void UpdateDescription(QuarantinedStore store);

    /// <summary>
    /// Deletes a quarantined store in the background. If that fails, the store stays in <see cref="All"/>.
    /// </summary>
    void Delete(QuarantinedStore store);

    /// <summary>
    /// Returns the entry with exactly this key and version from a quarantined store; <see langword="null"/> if no
    /// quarantined store has a readable entry of that version.
    /// </summary>
    ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted);

    /// <summary>
    /// Returns the batch that ends at a position from the log of a quarantined store; <see langword="null"/> if none
    /// has it. A store keeps only the batches of its last seconds.
    /// </summary>
    ValueTask<Batch?> ReadBatchAsync(LogPosition last);

    /// <summary>
    /// Returns the rows after the sequence <paramref name="after"/> in the change indexes of the quarantined stores, in
    /// the order of their sequences, at most <c>BatchLimits.MaxRequests</c>. Empty at the end. A change index has the
    /// sequence of each key's latest change.
    /// </summary>
    ValueTask<KeyVersion[]> ReadIndexAsync(long after);

    /// <summary>
    /// Builds a store from what can be read of a damaged one, and from what other nodes have. The new store replaces
    /// the node's current store when the node next opens its store. An incomplete new store is not used if an earlier
    /// repair recovered at least as much.
    /// </summary>
    /// <param name="damaged">The quarantined store.</param>
    /// <param name="source">Provides the entries that the damaged store lacks.</param>
    /// <param name="cancellationToken">Stops the repair.</param>
    /// <returns>
    /// The result, and whether the new store will be used. If it will be used, the node has to restart.
    /// </returns>
    Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    );
}

/// <summary>Reads entries from the nodes, for the repair of a damaged store. Thread-safe.</summary>
public interface IRepairSource
{
    /// <summary>The names of the nodes that are asked.</summary>
    IReadOnlyList<string> Nodes { get; }

    /// <summary>
    /// Returns the entries with exactly these keys and versions, in the order of <paramref name="wanted"/>;
    /// <see langword="null"/> for a version that no node has. The result may be shorter than <paramref name="wanted"/>,
    /// but has at least one element.
    /// </summary>
    Task<IReadOnlyList<Entry?>> ReadVersionsAsync(IReadOnlyList<KeyVersion> wanted);

    /// <summary>
    /// Calls <see cref="IQuarantine.ReadIndexAsync"/> on a node. A repair needs other nodes' change indexes if the
    /// damaged store's log has a gap. The damaged store alone then does not show which versions are missing.
    /// </summary>
    Task<KeyVersion[]> ReadIndexAsync(string node, long after);

    /// <summary>
    /// Calls <see cref="IQuarantine.ReadBatchAsync"/> on the nodes until one has the batch. A repair needs it if the
    /// damaged store's redo log has lost a record.
    /// </summary>
    Task<Batch?> ReadBatchAsync(LogPosition last);
}

/// <summary>Stops a node whose store has to be quarantined. The node can start again with an empty one.</summary>
public sealed class StoreQuarantinedException(string message) : Exception(message);
