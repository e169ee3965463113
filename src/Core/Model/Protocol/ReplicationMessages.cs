using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Protocol;

/// <summary>Asks the primary of an epoch to order a write.</summary>
[GenerateSerializer, Immutable, Alias("diststore.writerequest")]
public sealed record WriteRequest([property: Id(0)] long Epoch, [property: Id(1)] PrimaryRequest Request);

/// <summary>The reply to a <see cref="WriteRequest"/>.</summary>
/// <param name="Status">The outcome.</param>
/// <param name="Version">The last version that the write created, if it is acknowledged.</param>
/// <param name="View">The newest view that the node knows.</param>
/// <param name="Detail">A text for the caller, if the write is not acknowledged.</param>
/// <param name="Results">
/// The result of each operation; <see langword="null"/> if the caller can derive the results from
/// <paramref name="Version"/>.
/// </param>
/// <param name="Failed">The indexes of a transaction's conditions that do not hold.</param>
/// <param name="IsReplay">True if this is the stored outcome of an earlier request.</param>
/// <param name="Pipelines">The results of a <see cref="CommandRequest"/>, if it is acknowledged.</param>
/// <param name="Committed">The primary's committed position, if the primary has evaluated the write.</param>
[GenerateSerializer, Immutable, Alias("diststore.writereply")]
public sealed record WriteReply(
    [property: Id(0)] WriteOutcome Status,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] MasterView? View,
    [property: Id(3)] string? Detail = null,
    [property: Id(4)] OperationResult[]? Results = null,
    [property: Id(5)] int[]? Failed = null,
    [property: Id(6)] bool IsReplay = false,
    [property: Id(7)] PipelineResult[]? Pipelines = null,
    [property: Id(8)] CommittedPosition? Committed = null
);

/// <summary>
/// Asks the primary of an epoch to delete up to <paramref name="Limit"/> keys that begin with
/// <paramref name="Prefix"/>. If <paramref name="After"/> is set, only keys after that key are deleted.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.prefixdeleterequest")]
public sealed record PrefixDeleteRequest(
    [property: Id(0)] long Epoch,
    [property: Id(1)] string Prefix,
    [property: Id(2)] string? After,
    [property: Id(3)] int Limit
);

/// <summary>The reply to a <see cref="PrefixDeleteRequest"/>.</summary>
/// <param name="Status"><see cref="WriteOutcome.Done"/>, or the outcome of the first delete that failed.</param>
/// <param name="Deleted">The number of deleted keys.</param>
/// <param name="Next">The key to continue after; <see langword="null"/> if no keys follow.</param>
/// <param name="View">The newest view that the node knows.</param>
/// <param name="Detail">A text for the caller.</param>
/// <param name="DeletedThrough">All matching entries with a version up to this position are deleted.</param>
/// <param name="Last">The log position that includes all deletes.</param>
[GenerateSerializer, Immutable, Alias("diststore.prefixdeletereply")]
public sealed record PrefixDeleteReply(
    [property: Id(0)] WriteOutcome Status,
    [property: Id(1)] int Deleted,
    [property: Id(2)] string? Next,
    [property: Id(3)] MasterView? View,
    [property: Id(4)] string? Detail = null,
    [property: Id(5)] LogPosition DeletedThrough = default,
    [property: Id(6)] LogPosition Last = default
);

/// <summary>The writes that the primary persists and replicates together.</summary>
/// <param name="Before">The end of the log before this batch.</param>
/// <param name="Entries">One or more entries, with the batch's epoch and consecutive sequences.</param>
/// <param name="OrderedAt">
/// The primary's wall clock when it ordered the batch. The age of the batch's tombstones counts from this time.
/// </param>
/// <param name="Messages">
/// The keyspace events of its commands, followed by their messages. They are never persisted, so they are unknown
/// (null) in a batch that was read from disk.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.batch")]
public sealed record Batch(
    [property: Id(0)] LogPosition Before,
    [property: Id(1)] ImmutableArray<Entry> Entries,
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
    public long CountBytes() => Entries.Sum(static entry => (long)entry.SizeBytes) + Message.SizeOf(Messages ?? []);
}

/// <summary>
/// The <see cref="StoreState.Digest"/> of the data at an applied position. Both fields are zero during a sync, when the
/// data matches no single position.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.applieddigest")]
public readonly record struct AppliedDigest([property: Id(0)] LogPosition Position, [property: Id(1)] long Digest);

/// <summary>Sends a batch and the committed position to the other master.</summary>
/// <param name="View">The primary's view.</param>
/// <param name="To">The incarnation that the message is for.</param>
/// <param name="Batch">The batch; <see langword="null"/> if only the committed position is new.</param>
/// <param name="Commit">
/// The position through which the primary has applied the log. That part of the log is committed, so the other master
/// may apply it too.
/// </param>
/// <param name="Digest">The digest of the primary's data at <paramref name="Commit"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.replicaterequest")]
public sealed record ReplicateRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId To,
    [property: Id(2)] Batch? Batch,
    [property: Id(3)] LogPosition Commit,
    [property: Id(4)] AppliedDigest Digest = default
);

/// <summary>The reply to a <see cref="ReplicateRequest"/> or an <see cref="ReconcileLogRequest"/>.</summary>
/// <param name="Persisted">
/// The other master has persisted the log through this position; <see langword="null"/> if it refuses.
/// </param>
/// <param name="View">The newest view that the other master knows, if that master refuses.</param>
[GenerateSerializer, Immutable, Alias("diststore.replicatereply")]
public sealed record ReplicateReply(
    [property: Id(0)] LogPosition? Persisted,
    [property: Id(1)] MasterView? View = null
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

/// <summary>Asks the other master whether the epoch of this view is still the newest.</summary>
[GenerateSerializer, Immutable, Alias("diststore.confirmrequest")]
public sealed record ConfirmRequest([property: Id(0)] MasterView View, [property: Id(1)] MasterId To);

/// <summary>A master's yes or no to a request, with the newest view that this master knows.</summary>
[GenerateSerializer, Immutable, Alias("diststore.masterreply")]
public sealed record MasterReply([property: Id(0)] bool Granted, [property: Id(1)] MasterView? View);

/// <summary>Asks the primary of a view whether its log has the position that the caller has applied.</summary>
[GenerateSerializer, Immutable, Alias("diststore.logrequest")]
public sealed record LogRequest([property: Id(0)] MasterView View, [property: Id(1)] LogPosition Applied);

/// <summary>
/// The reply to a <see cref="LogRequest"/>. If the node cannot tell, it adds the newest view that it knows.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.logreply")]
public sealed record LogReply([property: Id(0)] LogPresence Presence, [property: Id(1)] MasterView? View);

/// <summary>A learner's progress in its view.</summary>
/// <param name="PagesFetched">Pages that it has fetched in this sync.</param>
/// <param name="HasCaughtUp">True if it has caught up with the primary at least once.</param>
/// <param name="IsFullSync">True if it fetches all data, and not only changes.</param>
/// <param name="IsStreaming">True if it receives batches.</param>
[GenerateSerializer, Immutable, Alias("diststore.learnerreport")]
public sealed record LearnerReport(
    [property: Id(0)] long PagesFetched,
    [property: Id(1)] bool HasCaughtUp,
    [property: Id(2)] bool IsFullSync,
    [property: Id(3)] bool IsStreaming
);

/// <summary>A node's identity and state, for the registry and for operators.</summary>
/// <param name="Id">The node's identity.</param>
/// <param name="View">The newest view in its store.</param>
/// <param name="HighestEpoch">The highest epoch that its store has seen.</param>
/// <param name="Last">The end of its log.</param>
/// <param name="Applied">The last applied position.</param>
/// <param name="Keys">The number of keys that it holds. For a cache node, these are the cached ones.</param>
/// <param name="HasReplicatedData">True if its store has replicated entries.</param>
/// <param name="Candidate">
/// The learner that the node, as the primary, has asked the registry to add to the in-sync set.
/// </param>
/// <param name="Role">Its role in the newest view.</param>
/// <param name="IsLeaving">True if it is stopping.</param>
/// <param name="Learner">Its progress, if it is a learner.</param>
/// <param name="Timeline">The timeline of its data.</param>
/// <param name="SyncPosition">
/// The position through which the node has all data, so that it can catch up with the later changes alone; zero if the
/// node needs a full sync.
/// </param>
/// <param name="CompactedThrough">The sequence up to which tombstones may be missing in its store.</param>
/// <param name="Problems">Why it cannot acknowledge writes; <see langword="null"/> if it is not the primary.</param>
/// <param name="Url">The URL of its HTTP API.</param>
/// <param name="Version">The version of its software.</param>
/// <param name="IsStarting">True if it has not joined the cluster yet.</param>
/// <param name="HasSteppedDown">True if this incarnation gave up its role as a master at an operator's request.</param>
/// <param name="ClusterIdentity">The cluster that its store belongs to; empty if there is none yet.</param>
/// <param name="Warnings">The problems that its operator should act on; <see langword="null"/> for none.</param>
/// <param name="RequiresToken">True if its HTTP API requires an access token.</param>
/// <param name="Voters">The voters that it sees; <see langword="null"/> if it is not a voter.</param>
/// <param name="Committed">
/// The newest position that some master has applied, as far as the node knows. The position belongs to the timeline of
/// <paramref name="View"/>.
/// </param>
/// <param name="QuarantinedStores">Its quarantined stores; <see langword="null"/> for none.</param>
/// <param name="VerifiedThrough">
/// The applied position at which its last scrub found its store intact; zero for none.
/// </param>
/// <param name="IsEligible">True if its settings allow it to become a master.</param>
/// <param name="Clock">The time on its wall clock.</param>
/// <param name="FreeBytes">The free bytes of its disk; <see langword="null"/> if they are unknown.</param>
/// <param name="LiveBytes">The total size of the keys and values in its store.</param>
/// <param name="Reached">The masters that it has just reached directly; <see langword="null"/> for none.</param>
/// <param name="RedisUrl">The address of its Redis port for the clients of other nodes, if any.</param>
/// <param name="StoredKeys">The number of replicated keys on its disk.</param>
[GenerateSerializer, Immutable, Alias("diststore.pingreply")]
public sealed record PingReply(
    [property: Id(0)] MasterId Id,
    [property: Id(1)] MasterView? View,
    [property: Id(2)] long HighestEpoch,
    [property: Id(3)] LogPosition Last,
    [property: Id(4)] LogPosition Applied,
    [property: Id(5)] long Keys,
    [property: Id(6)] bool HasReplicatedData,
    [property: Id(7)] MasterId? Candidate,
    [property: Id(8)] NodeRole Role,
    [property: Id(9)] bool IsLeaving = false,
    [property: Id(10)] LearnerReport? Learner = null,
    [property: Id(11)] Guid Timeline = default,
    [property: Id(12)] LogPosition SyncPosition = default,
    [property: Id(13)] long CompactedThrough = 0,
    [property: Id(14)] PrimaryProblems? Problems = null,
    [property: Id(15)] string? Url = null,
    [property: Id(16)] string? Version = null,
    [property: Id(17)] bool HasSteppedDown = false,
    [property: Id(18)] bool IsStarting = false,
    [property: Id(19)] Guid ClusterIdentity = default,
    [property: Id(20)] string[]? Warnings = null,
    [property: Id(21)] bool RequiresToken = false,
    [property: Id(22)] VoterReport? Voters = null,
    [property: Id(23)] LogPosition Committed = default,
    [property: Id(24)] QuarantinedStore[]? QuarantinedStores = null,
    [property: Id(25)] LogPosition VerifiedThrough = default,
    [property: Id(26)] bool IsEligible = true,
    [property: Id(27)] DateTimeOffset Clock = default,
    [property: Id(28)] long? FreeBytes = null,
    [property: Id(29)] long LiveBytes = 0,
    [property: Id(30)] MasterId[]? Reached = null,
    [property: Id(31)] string? RedisUrl = null,
    [property: Id(32)] long StoredKeys = 0
)
{
    /// <summary>True if the node may get a master's role now.</summary>
    public bool CanTakeRole => IsEligible && !IsLeaving;

    /// <summary>The node's quarantined stores that are damaged and may hold replicated entries.</summary>
    public IEnumerable<QuarantinedStore> DamagedStores =>
        QuarantinedStores?.Where(static store => store.HasDamagedData) ?? [];

    /// <summary>
    /// A description of the data that a damaged store still lacks after an incomplete repair; <see langword="null"/> if
    /// there was no such repair.
    /// </summary>
    public string? LostByDamage
    {
        get
        {
            IEnumerable<RepairAttempt?> repairs = DamagedStores.Select(static store => store.Repair);
            RepairAttempt? incomplete = repairs.FirstOrDefault(static repair => repair is { IsComplete: false });
            return incomplete?.Lost;
        }
    }

    /// <summary>Returns whether that master has just answered a ping of the node.</summary>
    public bool HasContacted(MasterId master) => Reached is not null && Reached.Contains(master);
}

/// <summary>
/// Starts a learner's sync. <paramref name="SyncedThrough"/> is the position through which the learner has all data.
/// <paramref name="Attempt"/> counts the syncs that the learner has started. By this count, the primary recognizes a
/// late <see cref="StreamRequest"/> of an earlier sync.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.syncstartrequest")]
public sealed record SyncStartRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] Guid Timeline,
    [property: Id(3)] LogPosition SyncedThrough,
    [property: Id(4)] long Attempt
);

/// <summary>The kind of a learner's sync.</summary>
public enum SyncKind
{
    /// <summary>No sync: the node is not the primary of that view, or not ready.</summary>
    Refused = 0,

    /// <summary>All entries, in key order.</summary>
    Full = 1,

    /// <summary>The changes after the learner's applied position.</summary>
    Changes = 2,
}

/// <summary>The reply to a <see cref="SyncStartRequest"/>.</summary>
[GenerateSerializer, Immutable, Alias("diststore.syncstartreply")]
public sealed record SyncStartReply([property: Id(0)] SyncKind Kind, [property: Id(1)] MasterView? View);

/// <summary>Requests a page of a full sync.</summary>
/// <param name="View">The learner's view.</param>
/// <param name="From">The learner.</param>
/// <param name="After">The key after which the page begins; <see langword="null"/> for the first page.</param>
/// <param name="FirstSequence">
/// The primary's applied sequence when the first page was read. The learner will need the changes after that sequence,
/// so the primary keeps the tombstones among those changes.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.syncpagerequest")]
public sealed record SyncPageRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] string? After,
    [property: Id(3)] long FirstSequence
);

/// <summary>
/// A page of a full sync. <paramref name="Page"/> is <see langword="null"/> if the request was refused.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.syncpagereply")]
public sealed record SyncPageReply([property: Id(0)] KeyPage? Page, [property: Id(1)] MasterView? View);

/// <summary>Requests a page of changes after a sequence.</summary>
[GenerateSerializer, Immutable, Alias("diststore.syncchangesrequest")]
public sealed record SyncChangesRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] long Since
);

/// <summary>
/// A page of changes. <paramref name="Page"/> is <see langword="null"/> if the request was refused,
/// or if tombstones that the learner needs were purged (<paramref name="IsCompacted"/>).
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.syncchangesreply")]
public sealed record SyncChangesReply(
    [property: Id(0)] ChangePage? Page,
    [property: Id(1)] bool IsCompacted,
    [property: Id(2)] MasterView? View
);

/// <summary>
/// Requests all batches after the learner's applied position. <paramref name="Attempt"/> repeats the learner's
/// <see cref="SyncStartRequest.Attempt"/>.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.streamrequest")]
public sealed record StreamRequest(
    [property: Id(0)] MasterView View,
    [property: Id(1)] MasterId From,
    [property: Id(2)] LogPosition Applied,
    [property: Id(3)] long Attempt
);

/// <summary>Reads a key from a node.</summary>
/// <param name="Key">The key.</param>
/// <param name="MaxAge">The maximum age of the answer.</param>
/// <param name="IsStrong">True if the node must first verify that it is still the primary.</param>
/// <param name="MinSequence">The answer must include all writes through this sequence.</param>
/// <param name="IncludesLocalHolders">
/// True if the primary must name the nodes that may hold the key as a local-only entry.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.fetchrequest")]
public sealed record FetchRequest(
    [property: Id(0)] string Key,
    [property: Id(1)] TimeSpan MaxAge,
    [property: Id(2)] bool IsStrong = false,
    [property: Id(3)] long MinSequence = 0,
    [property: Id(4)] bool IncludesLocalHolders = false
);

/// <summary>The outcome of a fetch.</summary>
public enum FetchStatus
{
    /// <summary>The reply has the entry.</summary>
    Found = 0,

    /// <summary>The key does not exist. Only a node that has verified that it is still the primary says this.</summary>
    NotFound = 1,

    /// <summary>The node cannot tell.</summary>
    Unknown = 2,
}

/// <summary>The reply to a <see cref="FetchRequest"/>.</summary>
/// <param name="Status">The outcome.</param>
/// <param name="Entry">The entry.</param>
/// <param name="View">The newest view that the node knows, if the status is <see cref="FetchStatus.Unknown"/>.</param>
/// <param name="RemainingTimeToLive">The remaining time to live of an entry that expires.</param>
/// <param name="CompleteThrough">The reply includes all changes through this position.</param>
/// <param name="Age">The time since the reply was last known to be current.</param>
/// <param name="LocalHolders">
/// The nodes that may hold local-only entries; <see langword="null"/> if any node may hold some.
/// </param>
/// <param name="Timeline">The timeline of the entry.</param>
[GenerateSerializer, Immutable, Alias("diststore.fetchreply")]
public sealed record FetchReply(
    [property: Id(0)] FetchStatus Status,
    [property: Id(1)] Entry? Entry = null,
    [property: Id(2)] MasterView? View = null,
    [property: Id(3)] TimeSpan? RemainingTimeToLive = null,
    [property: Id(4)] LogPosition CompleteThrough = default,
    [property: Id(5)] TimeSpan Age = default,
    [property: Id(6)] string[]? LocalHolders = null,
    [property: Id(7)] Guid Timeline = default
);

/// <summary>A local-only entry of a node.</summary>
/// <param name="Entry">The entry; <see langword="null"/> if there is none.</param>
[GenerateSerializer, Immutable, Alias("diststore.localreply")]
public sealed record LocalReply([property: Id(0)] Entry? Entry);

/// <summary>The reply to a <see cref="ChangesQuery"/>.</summary>
/// <param name="Page">The changes; <see langword="null"/> if the node is not a ready primary.</param>
/// <param name="HasResumeTokenExpired">
/// The watcher cannot continue from its resume token, see <see cref="ChangesOutcome.Gone"/>.
/// </param>
/// <param name="View">The newest view that the node knows.</param>
/// <param name="IsBusy">The primary already reads changes for too many watchers.</param>
[GenerateSerializer, Immutable, Alias("diststore.watchreply")]
public sealed record WatchReply(
    [property: Id(0)] ChangesResult? Page,
    [property: Id(1)] bool HasResumeTokenExpired,
    [property: Id(2)] MasterView? View,
    [property: Id(3)] bool IsBusy = false
);
