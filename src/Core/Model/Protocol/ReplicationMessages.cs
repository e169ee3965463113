using System.Collections.Immutable;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Protocol;

/// <summary>Asks the primary of an epoch to order a write.</summary>
[GenerateSerializer, Immutable, Alias("diststore.forwardedwrite")]
public sealed record ForwardedWrite([property: Id(0)] long Epoch, [property: Id(1)] CommandRequest Request);

/// <summary>The reply to a <see cref="ForwardedWrite"/>.</summary>
/// <param name="Result">The result for the client.</param>
/// <param name="View">The newest view that the node knows, unless it has evaluated and answered the write.</param>
[GenerateSerializer, Immutable, Alias("diststore.writereply")]
public sealed record WriteReply([property: Id(0)] WriteResult Result, [property: Id(1)] MasterView? View = null)
{
    /// <summary>The outcome.</summary>
    public WriteOutcome Outcome => Result.Outcome;

    /// <summary>Returns the reply to a write that is not acknowledged.</summary>
    public static WriteReply Failed(WriteOutcome outcome, MasterView? view, string? detail = null) =>
        new(new WriteResult(outcome, Version: default, Node: "", detail, view?.Timeline ?? Guid.Empty), view);
}

/// <summary>The writes that the primary persists and replicates together.</summary>
/// <param name="Before">The end of the log before this batch.</param>
/// <param name="Entries">One or more entries, with the batch's epoch and consecutive sequences.</param>
/// <param name="OrderedAt">
/// The cluster's time when the primary ordered the batch. The age of the batch's tombstones counts from this time.
/// </param>
/// <param name="Messages">
/// The keyspace events of its commands, followed by their messages. They are never persisted, so they are unknown
/// (null) in a batch that was read from disk.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.batch")]
public sealed record Batch(
    [property: Id(0)] LogPosition Before,
    [property: Id(1)] ImmutableArray<LoggedEntry> Entries,
    [property: Id(2)] DateTimeOffset OrderedAt,
    [property: Id(3)] Message[]? Messages = null
)
{
    /// <summary>The position of the first entry.</summary>
    public LogPosition First => Entries[0].Version;

    /// <summary>The position of the last entry.</summary>
    public LogPosition Last => Entries[^1].Version;

    /// <summary>The changes that users may see: all except system keys.</summary>
    public IEnumerable<ChangedKey> Changes =>
        Entries
            .Where(static entry => !SystemKeys.IsSystem(entry.Key))
            .Select(static entry => new ChangedKey(entry.Key, entry.Version));

    /// <summary>Returns the approximate memory of its entries and messages, in bytes.</summary>
    public long CountBytes()
    {
        long bytes = Message.SizeOf(Messages ?? []);
        foreach (LoggedEntry entry in Entries)
        {
            bytes += entry.SizeBytes;
        }

        return bytes;
    }
}

/// <summary>
/// The <see cref="StoreState.Digest"/> of the data at an applied position. Both fields are zero during a sync, when the
/// data matches no single position.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.applieddigest")]
public readonly record struct AppliedDigest([property: Id(0)] LogPosition Position, [property: Id(1)] long Digest);

/// <summary>Sends a batch and the committed position to the other master, or to the witness.</summary>
/// <param name="View">The primary's view.</param>
/// <param name="To">The incarnation that the message is for.</param>
/// <param name="Batch">The batch; <see langword="null"/> if only the committed position is new.</param>
/// <param name="Commit">
/// The position through which the primary has applied the log. That part of the log is committed, so the other master
/// may apply it too.
/// </param>
/// <param name="Digest">The digest of the primary's data at <paramref name="Commit"/>.</param>
/// <param name="IsForWitness">True if the message is for the witness. The same node may also be the learner.</param>
[GenerateSerializer, Immutable, Alias("diststore.replicaterequest")]
public sealed record ReplicateRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId To,
    [property: Id(2)] Batch? Batch,
    [property: Id(3)] LogPosition Commit,
    [property: Id(4)] AppliedDigest Digest = default,
    [property: Id(5)] bool IsForWitness = false
);

/// <summary>The reply to a <see cref="ReplicateRequest"/> or an <see cref="ReconcileLogRequest"/>.</summary>
/// <param name="Persisted">
/// The other master has persisted the log through this position; <see langword="null"/> if it refuses.
/// </param>
/// <param name="View">The newest view that the other master knows, if that master refuses.</param>
/// <param name="Space">
/// The free space of the node's disk. It is also low if the witness's log has reached its limit.
/// </param>
/// <param name="FreeBytes">That free space; <see langword="null"/> if it is unknown.</param>
[GenerateSerializer, Immutable, Alias("diststore.replicatereply")]
public sealed record ReplicateReply(
    [property: Id(0)] LogPosition? Persisted,
    [property: Id(1)] MasterView? View = null,
    [property: Id(2)] DiskSpace Space = DiskSpace.Enough,
    [property: Id(3)] long? FreeBytes = null
);

/// <summary>
/// Describes the primary's log in a new view. The other master drops entries that the primary's log lacks.
/// </summary>
/// <param name="View">The primary's view.</param>
/// <param name="To">The incarnation that the message is for.</param>
/// <param name="Epochs">The epoch history of the primary's log.</param>
/// <param name="End">The end of the primary's log.</param>
[GenerateSerializer, Immutable, Alias("diststore.reconcilelogrequest")]
public sealed record ReconcileLogRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId To,
    [property: Id(2)] EpochHistory Epochs,
    [property: Id(3)] LogPosition End
);

/// <summary>Asks the other master or the witness whether the epoch of this view is still the newest.</summary>
[GenerateSerializer, Immutable, Alias("diststore.confirmrequest")]
public sealed record ConfirmRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId To,
    [property: Id(2)] bool IsForWitness = false
);

/// <summary>A master's yes or no to a request, with the newest view that this master knows.</summary>
[GenerateSerializer, Immutable, Alias("diststore.masterreply")]
public sealed record MasterReply([property: Id(0)] bool Granted, [property: Id(1)] MasterView? View);

/// <summary>Asks the primary of a view whether its log has the position that the caller has applied.</summary>
[GenerateSerializer, Immutable, Alias("diststore.logrequest")]
public sealed record LogRequest([property: Id(0)] MasterView View, [property: Id(1)] LogPosition Applied);
