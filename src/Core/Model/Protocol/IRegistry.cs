using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>
/// The registry, which alone creates views. A call that returns a view returns the stored view, whether or not the
/// request was granted. The result is <see langword="null"/> if no view is stored and none could be created.
/// </summary>
[Alias("diststore.IRegistry")]
public interface IRegistry
{
    /// <summary>
    /// Reads the stored view. The result is never cached: it is read from the storage after this call began.
    /// </summary>
    [Alias("Read"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterView?> ReadAsync();

    /// <summary>Returns the stored view, and whether the storage accepted a write within the last second.</summary>
    [Alias("CheckStorage"), ResponseTimeout(CallTimeouts.Limit)]
    Task<StorageReport> CheckStorageAsync();

    /// <summary>
    /// Returns the stored view. If there is none, elects the first masters. The election prefers nodes that hold more
    /// keys. <paramref name="writer"/> is the node that is about to write a key, and is ranked as if it held one more
    /// key. It is <see langword="null"/> if a read caused the election.
    /// </summary>
    [Alias("Elect"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterView?> ElectAsync(string? writer);

    /// <summary>
    /// Removes the other master, for the primary of that epoch. A master in sync stays until the registry has seen the
    /// primary write. Otherwise a primary with a hanging disk could remove the only node that can replace it.
    /// </summary>
    [Alias("RemoveFromInSync"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterView?> RemoveFromInSyncAsync(long epoch, MasterId primary);

    /// <summary>
    /// Drops the witness of that epoch, for the primary or for the witness itself. Writes are then on one disk, so the
    /// registry must first see the primary write.
    /// </summary>
    [Alias("DropWitness"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterView?> DropWitnessAsync(long epoch, string reason);

    /// <summary>
    /// Adds a learner to the in-sync set, for the primary of that epoch. Refused unless the learner answers that its
    /// log reaches <paramref name="sequence"/>.
    /// </summary>
    [Alias("AddToInSync"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterView?> AddToInSyncAsync(long epoch, MasterId primary, MasterId learner, long sequence);

    /// <summary>
    /// Swaps primary and secondary, for the primary of that epoch. The primary must have stopped ordering writes.
    /// Refused unless the secondary answers that its log reaches <paramref name="sequence"/>.
    /// </summary>
    [Alias("HandOver"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterView?> HandOverAsync(long epoch, MasterId primary, long sequence);

    /// <summary>
    /// Removes a master that is not the primary, at its own request. If that master is shutting down
    /// (<paramref name="stops"/>) and was in sync, it may get a restart grace.
    /// </summary>
    [Alias("Leave"), ResponseTimeout(CallTimeouts.Limit)]
    Task<MasterView?> LeaveAsync(long epoch, MasterId master, bool stops);

    /// <summary>
    /// Reports that a master of that epoch is late. The registry then compares the masters, and replaces one that is
    /// lost. <paramref name="reporter"/> is the node that waits for it; null if a master reports its own disk.
    /// </summary>
    [Alias("Report"), ResponseTimeout(CallTimeouts.Limit)]
    Task<ReportReply> ReportAsync(long epoch, string? reporter);

    /// <summary>
    /// Makes the named node the primary of a new timeline, which begins with that node's data. For operators. Refused
    /// if a master that was in sync answers, or if <paramref name="acceptsDataLoss"/> is false.
    /// </summary>
    [Alias("ForceElection"), ResponseTimeout(CallTimeouts.Limit)]
    Task<RoleResult> ForceElectionAsync(string node, bool acceptsDataLoss);

    /// <summary>
    /// Gives the named master a restart grace if it stops within <paramref name="time"/>. For operators. A time of zero
    /// ends the maintenance and its restart grace. Only a master in sync can begin a maintenance.
    /// </summary>
    [Alias("StartMaintenance"), ResponseTimeout(CallTimeouts.Limit)]
    Task<RoleResult> StartMaintenanceAsync(string node, TimeSpan time);
}

/// <summary>The result of a report.</summary>
/// <param name="View">The stored view; <see langword="null"/> if there is none.</param>
/// <param name="HaveBothWritten">True if both masters of the reported epoch have answered and written.</param>
[GenerateSerializer, Immutable, Alias("diststore.reportreply")]
public sealed record ReportReply([property: Id(0)] MasterView? View, [property: Id(1)] bool HaveBothWritten);

/// <summary>The state of the registry and its storage.</summary>
/// <param name="View">The stored view; <see langword="null"/> if there is none.</param>
/// <param name="IsWritable">True if the storage accepts writes.</param>
/// <param name="AwaitedMaster">
/// The name of the master that must reply before the registry restores a lost view, if any.
/// </param>
/// <param name="OlderStore">
/// The store whose node may not become the primary, because the store lacks acknowledged writes; <see langword="null"/>
/// if there is none.
/// </param>
/// <param name="Limping">The master that is much slower than the other one, if any.</param>
/// <param name="Configuration">The version of the configuration, which the registry reads with the view.</param>
[GenerateSerializer, Immutable, Alias("diststore.storagereport")]
public sealed record StorageReport(
    [property: Id(0)] MasterView? View,
    [property: Id(1)] bool IsWritable,
    [property: Id(2)] string? AwaitedMaster = null,
    [property: Id(3)] OlderStore? OlderStore = null,
    [property: Id(4)] LimpingMaster? Limping = null,
    [property: Id(5)] ConfigurationVersion Configuration = default
);

/// <summary>The content of the registry's storage.</summary>
/// <param name="View">The stored view; <see langword="null"/> if there is none.</param>
/// <param name="Tag">The storage's tag of this content, for compare-and-swap.</param>
/// <param name="Committed">The committed position. It may belong to a former timeline.</param>
public sealed record StoredView(MasterView? View, object? Tag, CommittedLog? Committed = null);

/// <summary>
/// Stores the registry's one view, and the committed position with it. The content must be durable once
/// <see cref="TryReplaceAsync"/> has returned true. <c>MetadataViewStorage</c> in Silo keeps it at the voters.
/// </summary>
public interface IViewStorage
{
    /// <summary>Reads the stored view. Throws if the storage cannot be read.</summary>
    Task<StoredView> ReadAsync();

    /// <summary>
    /// Stores a view and a committed position, by compare-and-swap. Returns false if the storage has changed since
    /// <see cref="ReadAsync"/> returned <paramref name="read"/>. After an exception the outcome is unknown.
    /// </summary>
    Task<bool> TryReplaceAsync(StoredView read, MasterView next, CommittedLog? committed);
}
