using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model;

/// <summary>The requests of operators. A node name of <see langword="null"/> means the called node.</summary>
public interface IClusterAdmin
{
    /// <summary>Starts a backup of a master, and returns its id. Read it from the node that the reply names.</summary>
    ValueTask<Reply<Guid>> StartBackupAsync(CancellationToken cancellationToken = default);

    /// <summary>Returns the next part of a backup that <paramref name="node"/> has started.</summary>
    ValueTask<BackupPart> ReadBackupAsync(string node, Guid id, CancellationToken cancellationToken = default);

    /// <summary>
    /// Ends a backup that <paramref name="node"/> has started. A backup that is not ended would block other backups.
    /// </summary>
    ValueTask EndBackupAsync(string node, Guid id);

    /// <summary>Returns the epoch and its masters, the live nodes and their state.</summary>
    ValueTask<ClusterStatus> GetStatusAsync(CancellationToken cancellationToken = default);

    /// <summary>Makes a master hand its role to another node.</summary>
    ValueTask<RoleResult> StepDownAsync(string? node, CancellationToken cancellationToken = default);

    /// <summary>
    /// Makes the named node the primary of a new timeline, which begins with that node's data. Only allowed if no
    /// master that was in sync is left. Acknowledged writes may be lost, so <paramref name="acceptsDataLoss"/> must be
    /// true.
    /// </summary>
    ValueTask<RoleResult> ForceElectionAsync(
        string node,
        bool acceptsDataLoss,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Announces that a master will stop briefly. If the master stops within <paramref name="time"/>, no other node
    /// replaces it for as long. The time may be at most a day. A time of zero ends the maintenance.
    /// </summary>
    ValueTask<RoleResult> StartMaintenanceAsync(
        string node,
        TimeSpan time,
        CancellationToken cancellationToken = default
    );

    /// <summary>The cluster's ability to acknowledge writes, as far as this node knows.</summary>
    Availability Availability { get; }

    /// <summary>The reason why the node cannot serve requests now; <see langword="null"/> if it can.</summary>
    string? NotReadyReason { get; }
}

/// <summary>The result of an operator's request to change roles: done, refused, or in doubt.</summary>
/// <param name="Refusal">The refusal, or null.</param>
/// <param name="Doubt">If the outcome is unknown, a text for the operator.</param>
/// <param name="View">In a reply of the registry, the stored view.</param>
/// <param name="Node">The node that answered the operator.</param>
[GenerateSerializer, Immutable, Alias("diststore.roleresult")]
public sealed record RoleResult(
    [property: Id(0)] Refusal? Refusal = null,
    [property: Id(1)] string? Doubt = null,
    [property: Id(2)] MasterView? View = null,
    [property: Id(3)] string Node = ""
)
{
    /// <summary>True if the request was carried out.</summary>
    public bool IsDone => Refusal is null && Doubt is null;

    /// <summary>Returns the result of a request that was refused.</summary>
    public static RoleResult Refused(RefusalCode code, string text, MasterView? view = null) =>
        new(new Refusal(code, text), View: view);
}
