using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Model;

/// <summary>The key/value store as its users see it, implemented by nodes and gateways.</summary>
/// <remarks>Keys and values have been validated. Expected failures are results, never exceptions.</remarks>
public interface IDiststore
{
    /// <summary>
    /// The time for which this process has reached no primary; zero if it does, and before the first election.
    /// </summary>
    TimeSpan TimeWithoutPrimary { get; }

    /// <summary>True if this process reaches no other node, so that its clients should go elsewhere.</summary>
    bool IsIsolated { get; }

    /// <inheritdoc cref="INodeAccess.NotReadyReason"/>
    string? NotReadyReason { get; }

    /// <summary>
    /// Reads a key from this process if the local entry is fresh enough, otherwise from another node.
    /// </summary>
    ValueTask<ReadResult> GetAsync(
        string key,
        ReadOptions options = default,
        CancellationToken cancellationToken = default
    );

    /// <summary>
    /// Reads many keys, each like <see cref="GetAsync"/>. A strong read takes all keys from one state.
    /// </summary>
    ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query, CancellationToken cancellationToken = default);

    /// <summary>
    /// Does all writes of a transaction or none, or evaluates commands. Returns when every in-sync master has the
    /// writes. After a cancellation, the primary drops the request unless it has evaluated the request already. A
    /// cancelled call also returns a result, which tells the outcome.
    /// </summary>
    ValueTask<WriteResult> WriteAsync(PrimaryRequest request, CancellationToken cancellationToken = default);

    /// <summary>
    /// Evaluates commands that cannot write, on one state of the primary. Linearizable, and delays no write.
    /// </summary>
    ValueTask<QueryResult> QueryAsync(CommandRequest request);

    /// <summary>
    /// Deletes keys by prefix, in limited batches. Keys that are written meanwhile may be deleted or stay. The
    /// result says whether keys remain.
    /// </summary>
    ValueTask<PrefixDeleteResult> DeleteAsync(PrefixDelete asked, CancellationToken cancellationToken = default);

    /// <summary>Lists the primary's keys, in the order of their UTF-8 bytes.</summary>
    ValueTask<ListResult> ListAsync(ListQuery query, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns each key's latest applied change after a position, in log order. If there is no such change, waits up to
    /// <see cref="ChangesQuery.Wait"/>.
    /// </summary>
    ValueTask<ChangesResult> ReadChangesAsync(ChangesQuery query, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns changed keys to a gateway or to <c>CLIENT TRACKING</c>. Waits a while for the first change. Returns
    /// <see langword="null"/> if no node serves data now.
    /// </summary>
    ValueTask<GatewayInvalidationReply?> GetInvalidationsAsync(
        GatewayInvalidationRequest request,
        CancellationToken cancellationToken = default
    );
}

/// <summary>Extensions of <see cref="IDiststore"/>.</summary>
public static class DiststoreExtensions
{
    /// <summary>Writes one key. Returns when every in-sync master has persisted the write.</summary>
    public static ValueTask<WriteResult> WriteAsync(
        this IDiststore diststore,
        Write write,
        CancellationToken cancellationToken = default
    ) => diststore.WriteAsync(Transaction.Of(write), cancellationToken);
}

/// <summary>Requests for one node. A node name of <see langword="null"/> means the called node.</summary>
public interface INodeAccess
{
    /// <summary>Reads a key from what the node holds: as a master, in its cache, or local-only.</summary>
    ValueTask<ReadResult> GetLocalAsync(string? node, string key, CancellationToken cancellationToken = default);

    /// <summary>Writes an entry on the node only. Returns when reads on all nodes can find the entry.</summary>
    ValueTask<WriteResult> PutLocalAsync(
        string? node,
        string key,
        byte[] value,
        string? contentType,
        CancellationToken cancellationToken = default
    );

    /// <summary>Deletes a local-only entry of the node.</summary>
    ValueTask<WriteResult> DeleteLocalAsync(string? node, string key, CancellationToken cancellationToken = default);

    /// <summary>
    /// Returns a page of the keys that the node holds, in order, after <paramref name="after"/>. Request the next pages
    /// from the node that the first result names.
    /// </summary>
    ValueTask<KeysResult> GetKeysAsync(string? node, string? after, CancellationToken cancellationToken = default);

    /// <summary>Starts a backup of a master. Read its parts from the node that the result names.</summary>
    ValueTask<BackupStart> StartBackupAsync(CancellationToken cancellationToken = default);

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

/// <summary>The outcome of a write.</summary>
public enum WriteOutcome
{
    /// <summary>Acknowledged. The key did not exist before.</summary>
    Created = 0,

    /// <summary>Acknowledged. The key existed before.</summary>
    Replaced = 1,

    /// <summary>Acknowledged. The key is deleted.</summary>
    Deleted = 2,

    /// <summary>The key to delete or touch does not exist. Nothing was done.</summary>
    NotFound = 3,

    /// <summary>There is no primary, or it cannot acknowledge writes. Nothing was done.</summary>
    Unavailable = 4,

    /// <summary>The primary's answer was lost. The write may or may not take effect.</summary>
    Unknown = 5,

    /// <summary>No live node has the given name. Nothing was done.</summary>
    UnknownNode = 6,

    /// <summary>A condition does not hold. Nothing was done.</summary>
    ConditionFailed = 7,

    /// <summary>The stored data has reached its quota. Nothing was done.</summary>
    OverQuota = 8,

    /// <summary>Too many writes are waiting. Nothing was done.</summary>
    Busy = 9,

    /// <summary>Acknowledged. All operations of the transaction were done.</summary>
    Done = 10,

    /// <summary>
    /// An operation is impossible in the key's current state, such as an addition to a value that is no number. Nothing
    /// was done.
    /// </summary>
    Conflict = 11,

    /// <summary>The new values are too large. Nothing was done.</summary>
    TooLarge = 12,

    /// <summary>The idempotency key was used for another request. Nothing was done.</summary>
    IdempotencyKeyReused = 13,

    /// <summary>
    /// Only between nodes: the node is not the primary of that epoch. Nothing was done, and the sender tries another
    /// node.
    /// </summary>
    NotPrimary = 14,

    /// <summary>
    /// The primary has no idempotency record of the request, but one may have expired since
    /// <see cref="IdempotencyToken.Position"/>. This attempt did nothing, and no attempt with that position will do
    /// anything from now on.
    /// </summary>
    PositionExpired = 15,
}

/// <summary>The result of a write.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="Version">The version that the write created, if it is acknowledged.</param>
/// <param name="Node">The node that answered the caller.</param>
/// <param name="Detail">
/// The reason, if the write is not acknowledged. Only <paramref name="Outcome"/> tells whether the write took effect:
/// after several attempts, this text can describe the refusal of the last attempt, while the outcome is
/// <see cref="WriteOutcome.Unknown"/> because of an earlier attempt.
/// </param>
/// <param name="Timeline">The id of the timeline that the version belongs to.</param>
/// <param name="Results">
/// The result of each operation; <see langword="null"/> if the caller can derive the results from
/// <paramref name="Version"/>.
/// </param>
/// <param name="Failed">The indexes of the transaction's conditions that do not hold.</param>
/// <param name="IsReplay">
/// True if this is the stored outcome of an earlier request with the same idempotency key.
/// </param>
/// <param name="Pipelines">The results of a <see cref="CommandRequest"/>, if it is acknowledged.</param>
/// <param name="Committed">
/// The primary's committed position, if the primary has evaluated the write. The sender uses this position as the
/// <see cref="IdempotencyToken.Position"/> of its next requests.
/// </param>
/// <param name="Primary">The incarnation id of the primary, if it has evaluated the write.</param>
[GenerateSerializer, Immutable, Alias("diststore.writeresult")]
public readonly record struct WriteResult(
    [property: Id(0)] WriteOutcome Outcome,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] string Node,
    [property: Id(3)] string? Detail = null,
    [property: Id(4)] Guid Timeline = default,
    [property: Id(5)] OperationResult[]? Results = null,
    [property: Id(6)] int[]? Failed = null,
    [property: Id(7)] bool IsReplay = false,
    [property: Id(8)] PipelineResult[]? Pipelines = null,
    [property: Id(9)] CommittedPosition? Committed = null,
    [property: Id(10)] Guid Primary = default
)
{
    /// <summary>True if the write is acknowledged.</summary>
    public bool IsAcknowledged =>
        Outcome is WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted or WriteOutcome.Done;
}

/// <summary>Selects the keys to delete.</summary>
/// <param name="Prefix">The prefix of the keys; empty for all.</param>
/// <param name="Limit">The maximum number of keys, 1 to <see cref="MaxLimit"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.prefixdelete")]
public sealed record PrefixDelete([property: Id(0)] string Prefix, [property: Id(1)] int Limit)
{
    /// <summary>The maximum number of keys that one request may delete.</summary>
    public const int MaxLimit = 100_000;
}

/// <summary>The result of a delete by prefix.</summary>
/// <param name="Outcome"><see cref="WriteOutcome.Done"/>, or why it failed.</param>
/// <param name="Deleted">The number of keys that were surely deleted.</param>
/// <param name="HasMore">True if matching keys may remain.</param>
/// <param name="Node">The node that answered the caller.</param>
/// <param name="Detail">A text for the caller, if it failed.</param>
/// <param name="DeletedRange">The range of keys that were deleted, if it succeeded.</param>
/// <param name="Last">The log position that includes all deletes, if it succeeded.</param>
[GenerateSerializer, Immutable, Alias("diststore.prefixdeleteresult")]
public sealed record PrefixDeleteResult(
    [property: Id(0)] WriteOutcome Outcome,
    [property: Id(1)] long Deleted,
    [property: Id(2)] bool HasMore,
    [property: Id(3)] string Node,
    [property: Id(4)] string? Detail = null,
    [property: Id(5)] DeletedKeys? DeletedRange = null,
    [property: Id(6)] LogPosition Last = default
);

/// <summary>A range of keys that were deleted together.</summary>
/// <param name="Prefix">The prefix of the keys.</param>
/// <param name="Through">The last key of the range; <see langword="null"/> for all with the prefix.</param>
/// <param name="DeletedThrough">All entries of the range with a version up to this position are deleted.</param>
[GenerateSerializer, Immutable, Alias("diststore.deletedkeys")]
public sealed record DeletedKeys(
    [property: Id(0)] string Prefix,
    [property: Id(1)] string? Through,
    [property: Id(2)] LogPosition DeletedThrough
)
{
    /// <summary>Returns true if the range includes the key.</summary>
    public bool Contains(string key)
    {
        if (!key.StartsWith(Prefix, StringComparison.Ordinal))
        {
            return false;
        }

        return Through is null || KeyOrder.Instance.Compare(key, Through) <= 0;
    }
}

/// <summary>Selects the keys to list.</summary>
/// <param name="Prefix">The prefix of the keys; empty for all.</param>
/// <param name="After">The listing has only the keys that sort after this key.</param>
/// <param name="Limit">The maximum number of keys, 1 to <see cref="MaxLimit"/>.</param>
/// <param name="IsStrong">True if the listing is linearizable, as in <see cref="ReadOptions"/>.</param>
/// <param name="Fields">The fields to return.</param>
/// <param name="Snapshot">
/// A random id that all pages of a listing share, so that the pages leave out keys that are added after the first page.
/// See <see cref="HeaderScan.Snapshot"/>. Such a listing includes expired keys.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.listquery")]
public sealed record ListQuery(
    [property: Id(0)] string Prefix,
    [property: Id(1)] string? After,
    [property: Id(2)] int Limit,
    [property: Id(3)] bool IsStrong = false,
    [property: Id(4)] ListFields Fields = ListFields.Keys,
    [property: Id(6)] Guid? Snapshot = null
)
{
    /// <summary>The maximum number of keys in one page.</summary>
    public const int MaxLimit = 1000;

    /// <summary>The approximate maximum size of one page in bytes.</summary>
    public const int MaxBytes = 1 << 20;

    /// <summary>Asks only for <see cref="ListResult.Totals"/>.</summary>
    public static ListQuery OfTotals { get; } =
        new(Prefix: "", After: null, Limit: 1, IsStrong: true, ListFields.Totals);
}

/// <summary>The fields of a listing.</summary>
public enum ListFields
{
    /// <summary>The keys with their metadata.</summary>
    Keys = 0,

    /// <summary>The values too.</summary>
    Values = 1,

    /// <summary>Only the number of keys, and the total size of their values.</summary>
    Count = 2,

    /// <summary>Only the <see cref="KeyTotals"/>, which need no scan.</summary>
    Totals = 3,
}

/// <summary>A key of a listing.</summary>
/// <param name="Key">The key.</param>
/// <param name="Version">Its version.</param>
/// <param name="SizeBytes">The size of its value in bytes.</param>
/// <param name="Format">The format of its value.</param>
/// <param name="ExpiresAt">When it expires, by the primary's clock.</param>
/// <param name="Value">Its value, if requested.</param>
[GenerateSerializer, Immutable, Alias("diststore.listedkey")]
public sealed record ListedKey(
    [property: Id(0)] string Key,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] int SizeBytes,
    [property: Id(3)] ValueFormat Format,
    [property: Id(4)] DateTimeOffset? ExpiresAt = null,
    [property: Id(5)] byte[]? Value = null
);

/// <summary>A page of a listing.</summary>
/// <param name="IsAvailable">True if a primary answered. If not, <paramref name="Detail"/> says why.</param>
/// <param name="Keys">The keys, in order. The page may be empty although more keys follow.</param>
/// <param name="Next">The last scanned key, if more may follow. Pass it as <see cref="ListQuery.After"/>.</param>
/// <param name="Position">The primary's applied position when the page was read.</param>
/// <param name="Node">The node that answered the caller.</param>
/// <param name="Detail">A text for the caller, if no primary answered.</param>
/// <param name="IsBusy">True if the primary is already building too many pages. Try again later.</param>
/// <param name="Count">
/// The number of keys that this page covers, if the query asked for <see cref="ListFields.Count"/>.
/// </param>
/// <param name="ValueBytes">The total size of the values of the counted keys, in bytes.</param>
/// <param name="Totals">The totals, if the query asked for them.</param>
[GenerateSerializer, Immutable, Alias("diststore.listresult")]
public sealed record ListResult(
    [property: Id(0)] bool IsAvailable,
    [property: Id(1)] ListedKey[] Keys,
    [property: Id(2)] string? Next,
    [property: Id(3)] LogPosition Position,
    [property: Id(4)] string Node,
    [property: Id(5)] string? Detail = null,
    [property: Id(6)] bool IsBusy = false,
    [property: Id(7)] long Count = 0,
    [property: Id(8)] long ValueBytes = 0,
    [property: Id(10)] KeyTotals? Totals = null
)
{
    /// <summary>Returns the result of a listing that has failed.</summary>
    public static ListResult Unavailable(string node, string? detail, bool isBusy = false) =>
        new(IsAvailable: false, Keys: [], Next: null, Position: default, node, detail, isBusy);
}

/// <summary>The outcome of listing a node's keys.</summary>
public enum KeysOutcome
{
    /// <summary>The result has a page. It may be empty although more keys follow.</summary>
    Page = 0,

    /// <summary>No live node has the given name.</summary>
    UnknownNode = 1,

    /// <summary>The node did not answer.</summary>
    Unavailable = 2,

    /// <summary>The node already builds too many pages. Try again later.</summary>
    Busy = 3,
}

/// <summary>A page of a node's keys, in order; at most about 1 MiB.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="Keys">The keys.</param>
/// <param name="Next">Continue after this key; <see langword="null"/> if no keys follow.</param>
/// <param name="Node">The node that holds the keys.</param>
/// <param name="Detail">A text for the caller, if there is no page.</param>
[GenerateSerializer, Immutable, Alias("diststore.keysresult")]
public sealed record KeysResult(
    [property: Id(0)] KeysOutcome Outcome,
    [property: Id(1)] string[] Keys,
    [property: Id(2)] string? Next,
    [property: Id(3)] string Node,
    [property: Id(4)] string? Detail = null
);

/// <summary>The outcome of an operator's request to change roles.</summary>
public enum RoleOutcome
{
    /// <summary>Done.</summary>
    Done = 0,

    /// <summary>Not allowed now. Nothing was changed.</summary>
    Refused = 1,

    /// <summary>No live node has the given name.</summary>
    UnknownNode = 2,

    /// <summary>No answer in time. Check the cluster status.</summary>
    Unavailable = 3,
}

/// <summary>The result of an operator's request to change roles.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="Node">The node that answered the caller.</param>
/// <param name="Detail">A text for the operator, if the request was not done.</param>
[GenerateSerializer, Immutable, Alias("diststore.roleresult")]
public sealed record RoleResult(
    [property: Id(0)] RoleOutcome Outcome,
    [property: Id(1)] string Node,
    [property: Id(2)] string? Detail = null
);
