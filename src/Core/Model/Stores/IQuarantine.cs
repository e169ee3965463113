using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Stores;

/// <summary>Manages a node's quarantined stores, which it no longer uses but has not deleted. Thread-safe.</summary>
public interface IQuarantine
{
    /// <summary>The quarantined stores, the oldest first.</summary>
    IReadOnlyList<QuarantinedStore> All { get; }

    /// <summary>
    /// Marks the node's store for quarantine. The next time it is opened, it is quarantined and replaced by an empty
    /// store. So the node has to restart now.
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
    /// Returns the entry with exactly this key and version from a quarantined store; <see langword="null"/> if none has
    /// it or can read it.
    /// </summary>
    ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted);

    /// <summary>
    /// Returns the rows after the sequence <paramref name="after"/> in the change indexes of the quarantined stores, in
    /// the order of their sequences, at most <c>BatchLimits.MaxRequests</c>. Empty at the end. A change index has the
    /// sequence of each key's latest change.
    /// </summary>
    ValueTask<KeyVersion[]> ReadIndexAsync(long after);

    /// <summary>
    /// Builds a store from what can be read of a damaged one, and from what other nodes have. The new store replaces
    /// the node's store the next time that is opened. If an earlier repair recovered more, the files do not change.
    /// </summary>
    /// <param name="damaged">The quarantined store.</param>
    /// <param name="source">Provides the entries that the damaged store lacks.</param>
    /// <param name="cancellationToken">Stops the repair.</param>
    /// <returns>The result, and whether the new store will be used. If so, the node has to restart now.</returns>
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
    /// Returns the entries with exactly these keys and versions, in their order; <see langword="null"/> for those that
    /// no node has. It may return fewer, but at least one.
    /// </summary>
    Task<IReadOnlyList<Entry?>> ReadVersionsAsync(IReadOnlyList<KeyVersion> wanted);

    /// <summary>
    /// Calls <see cref="IQuarantine.ReadIndexAsync"/> on a node. The repair needs this if the damaged log has a gap,
    /// because it then cannot tell which versions are missing.
    /// </summary>
    Task<KeyVersion[]> ReadIndexAsync(string node, long after);
}

/// <summary>Stops a node whose store has to be quarantined. The node can start again with an empty one.</summary>
public sealed class StoreQuarantinedException(string message) : Exception(message);
