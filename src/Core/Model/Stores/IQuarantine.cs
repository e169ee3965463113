using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Stores;

/// <summary>The stores that a node has set aside instead of deleting them. Thread-safe.</summary>
public interface IQuarantine
{
    /// <summary>The kept stores, the oldest first.</summary>
    IReadOnlyList<QuarantinedStore> All { get; }

    /// <summary>
    /// Marks the node's store to be kept. When it is opened the next time, it is set aside and an empty one takes its
    /// place. So the node has to end now.
    /// </summary>
    /// <param name="reason">The reason, for programs.</param>
    /// <param name="text">The reason as a sentence without a full stop.</param>
    void Keep(QuarantineReason reason, string text);

    /// <summary>Replaces the description of the kept store of that name.</summary>
    void Describe(QuarantinedStore store);

    /// <summary>Deletes a kept store in the background. If that fails, the store stays in <see cref="All"/>.</summary>
    void Delete(QuarantinedStore store);

    /// <summary>
    /// Returns exactly this version from a kept store; <see langword="null"/> if none has it or can read it.
    /// </summary>
    ValueTask<Entry?> ReadVersionAsync(KeyVersion wanted);

    /// <summary>
    /// Returns the next rows in the change indexes of the kept stores, in the order of their sequences, at most
    /// <c>BatchLimits.MaxRequests</c>. Empty at the end.
    /// </summary>
    ValueTask<KeyVersion[]> ReadIndexAsync(long after);

    /// <summary>
    /// Builds a store from what can be read of a damaged one, and from what other nodes have. When the node's store is
    /// opened again, the new one takes its place, unless an earlier repair found more. Otherwise the files do not
    /// change.
    /// </summary>
    /// <param name="damaged">The kept store.</param>
    /// <param name="source">Has what the damaged store lacks.</param>
    /// <param name="cancellationToken">Stops the repair.</param>
    /// <returns>The result, and whether the node has to end now.</returns>
    Task<(RepairAttempt Attempt, bool IsUsed)> RepairAsync(
        QuarantinedStore damaged,
        IRepairSource source,
        CancellationToken cancellationToken
    );
}

/// <summary>What the nodes have for the repair of a damaged store. Thread-safe.</summary>
public interface IRepairSource
{
    /// <summary>The names of the nodes that are asked.</summary>
    IReadOnlyList<string> Nodes { get; }

    /// <summary>
    /// Returns exactly these versions, in their order; <see langword="null"/> for those that no node has. It may return
    /// fewer, but at least one.
    /// </summary>
    Task<IReadOnlyList<Entry?>> ReadVersionsAsync(IReadOnlyList<KeyVersion> wanted);

    /// <summary>
    /// Does at a node what <see cref="IQuarantine.ReadIndexAsync"/> describes. This is needed if a hole in the log
    /// hides which versions are missing.
    /// </summary>
    Task<KeyVersion[]> ReadIndexAsync(string node, long after);
}

/// <summary>The node ends, because its store has to be kept. It can start again with an empty one.</summary>
public sealed class StoreQuarantinedException(string message) : Exception(message);
