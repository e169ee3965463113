using System.Collections.Immutable;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// The store of a node. It holds the applied entries with their change index, the pending batches, the newest view, the
/// epoch history, and, separately, the local-only entries. The change index lists each key under the sequence of its
/// latest change.
/// <para>
/// Write operations run in the order of the calls. Each is atomic, and most are durable once their task completes. A
/// crash may undo operations that can be repeated: applying batches (they are pending again), writing pages of an
/// unfinished sync, and removing tombstones or expired idempotency records.
/// </para>
/// <para>
/// Reads are thread-safe and see only applied entries. Operations throw <see cref="StoreFailedException"/> if the disk
/// fails. The outcome of a failed write is unknown, and the store accepts no more writes until it is opened again.
/// </para>
/// </summary>
public interface IStore : IAsyncDisposable
{
    /// <summary>A random id that was created with the store.</summary>
    Guid Id { get; }

    /// <summary>The state after the last completed write operation. Thread-safe.</summary>
    StoreState State { get; }

    /// <summary>The node's quarantined stores.</summary>
    IQuarantine Quarantine { get; }

    /// <summary>The batches that the node keeps as a witness.</summary>
    IWitnessLog WitnessLog { get; }

    /// <summary>
    /// The free bytes of the disk, as measured up to some seconds ago; null if unknown. Never waits for the disk.
    /// Thread-safe.
    /// </summary>
    long? RecentFreeBytes { get; }

    /// <summary>
    /// The rating of <see cref="RecentFreeBytes"/>. After a write has found the disk full, it is
    /// <see cref="DiskSpace.Full"/> until the store could be opened again. Never waits for the disk. Thread-safe.
    /// </summary>
    DiskSpace RecentSpace { get; }

    /// <summary>The needs at the time of <see cref="RecentFreeBytes"/>; zero if that is unknown. Thread-safe.</summary>
    DiskNeeds RecentNeeds { get; }

    /// <summary>Returns the state of the disk. Thread-safe.</summary>
    DiskStats ReadDiskStats();

    /// <summary>
    /// Writes a snapshot of the applied state, while the store accepts writes. A reader can detect a backup that is
    /// incomplete. Throws if the destination or the store fails.
    /// </summary>
    /// <exception cref="InvalidOperationException">The store is in a full sync.</exception>
    Task WriteBackupAsync(Stream destination, CancellationToken cancellationToken);

    /// <summary>
    /// Stores a view if it is newer than the stored view, and raises <see cref="StoreState.HighestEpoch"/> to the
    /// view's epoch. <paramref name="asPrimary"/> is true if the view names this store's node as the primary. If so,
    /// and if the view is of another timeline, the store's data becomes the start of that timeline.
    /// </summary>
    ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary);

    /// <summary>
    /// Drops the view, so that the store no longer belongs to its former cluster. See
    /// <see cref="StoreState.WithoutView"/>.
    /// </summary>
    ValueTask ForgetViewAsync(long epoch, Guid cluster);

    /// <summary>
    /// Persists a batch as pending. Refuses if the batch does not continue the log, or if <paramref name="epoch"/>, the
    /// request's epoch, is below <see cref="StoreState.HighestEpoch"/>. Also refuses <see cref="UnknownEntries"/>.
    /// </summary>
    ValueTask<AppendResult> AppendAsync(long epoch, Batch batch);

    /// <summary>
    /// Drops the pending batches that the primary's log lacks. <paramref name="epochs"/> and <paramref name="end"/>
    /// describe that log. Returns <see langword="false"/> if a higher epoch than <paramref name="epoch"/> was seen.
    /// </summary>
    ValueTask<bool> ReconcileLogAsync(long epoch, EpochHistory epochs, LogPosition end);

    /// <summary>
    /// Applies the pending batches up to <paramref name="commit"/>. Does nothing if no pending batch ends there: the
    /// position is applied already or belongs to another log.
    /// </summary>
    ValueTask<StoreState> ApplyAsync(LogPosition commit);

    /// <summary>Stores the learner that this primary asks the registry to add to the in-sync set.</summary>
    ValueTask RememberCandidateAsync(long epoch, MasterId candidate);

    /// <summary>
    /// Starts a sync and drops all pending batches. A full sync also resets the applied position, and continues an
    /// earlier full sync of the same timeline. Returns <see langword="false"/> if the sync must not start, see
    /// <see cref="StoreState.StartSync"/>.
    /// </summary>
    ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid timeline);

    /// <summary>
    /// Writes a page of a full sync. The page covers the range of keys that follows <paramref name="after"/>. The
    /// page's entries replace stored entries of any version. A stored key in that range is removed if the page lacks
    /// the key. One call removes a bounded number of keys: repeat the call while it returns
    /// <see cref="PageOutcome.Partial"/>.
    /// </summary>
    ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page);

    /// <summary>
    /// Writes a page of changes. Only the last page (<see cref="ChangePage.IsComplete"/>) moves the applied position.
    /// Returns <see langword="false"/> if a higher epoch than <paramref name="epoch"/> was seen, or if the page has
    /// <see cref="UnknownEntries"/>.
    /// </summary>
    ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page);

    /// <summary>
    /// Removes a bounded number of tombstones that were ordered before <paramref name="orderedBefore"/>, and raises
    /// <see cref="StoreState.CompactedThrough"/>. Returns whether more may be left.
    /// </summary>
    /// <param name="orderedBefore">Tombstones that were ordered at this time or later are kept.</param>
    /// <param name="keepFrom">The first sequence that a learner still needs. Tombstones from there on are kept.</param>
    ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom);

    /// <summary>Removes a bounded number of expired idempotency records. Returns whether more may be left.</summary>
    ValueTask<bool> PurgeIdempotencyRecordsAsync();

    /// <summary>Reads an applied entry, which may be a tombstone.</summary>
    ValueTask<Entry?> ReadAsync(string key);

    /// <summary>Opens a snapshot of the applied entries, for an <see cref="ICommandThread"/> of the primary.</summary>
    IKeyReader OpenSnapshot();

    /// <summary>
    /// Reads an applied entry from memory. The entry may be a tombstone. Returns <see langword="false"/> if the read
    /// would need the disk, or if the store is closed.
    /// </summary>
    bool TryRead(string key, out Entry? entry);

    /// <summary>
    /// Reads the applied entries of many keys, tombstones included. Stops before <paramref name="maxBytes"/> would be
    /// exceeded, but reads at least one.
    /// </summary>
    ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes);

    /// <summary>
    /// Reads like <see cref="ReadManyAsync"/>, but all keys from one snapshot. Hides the keys of that snapshot's
    /// <see cref="StoreState.Flushes"/>.
    /// </summary>
    ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes);

    /// <summary>
    /// Reads the headers of many applied entries, tombstones included. Reads no large value.
    /// </summary>
    ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys);

    /// <summary>Reads applied entries in key order from one snapshot.</summary>
    ValueTask<KeyPage> ScanAsync(KeyScan scan);

    /// <summary>
    /// Reads the headers of applied entries in key order from one snapshot. Excludes tombstones. Excludes system keys
    /// too, unless the prefix is that of system keys.
    /// </summary>
    ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan);

    /// <summary>Runs a bounded series of reads on one snapshot, on a thread for listings.</summary>
    ValueTask<T> ReadInSnapshotAsync<T>(Func<IKeyReader, T> read);

    /// <summary>Reads the latest change of each key after a sequence, in log order, from one snapshot.</summary>
    ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes);

    /// <summary>
    /// Reads which keys have changed after <paramref name="since"/>, from one snapshot of the change index. The page
    /// ends at <paramref name="maxRows"/> or <see cref="ChangeIndexPage.MaxBytes"/>.
    /// </summary>
    ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows);

    /// <summary>
    /// Reads the headers of expired entries, or of the due tasks of one kind, the earliest first. Scans no other
    /// entries. Ends at <paramref name="limit"/>, or when the keys reach <see cref="KeyRules.MaxCharactersPerStep"/>.
    /// </summary>
    ValueTask<IReadOnlyList<EntryHeader>> ReadExpiredAsync(
        DateTimeOffset now,
        int limit,
        TaskKind kind = TaskKind.None
    );

    /// <summary>
    /// Scrubs the next rows: compares the content of the store with <see cref="StoreState.Digest"/>. Returns
    /// <see langword="null"/> until the pass is complete. One caller at a time.
    /// </summary>
    /// <param name="restart">
    /// True to begin a new pass. A pass reads a snapshot that is taken when the pass begins.
    /// </param>
    ValueTask<ScrubResult?> ScrubAsync(bool restart);

    /// <summary>
    /// Writes a local-only entry. Returns <see cref="WriteOutcome.OverQuota"/> if the local-only entries would exceed
    /// <paramref name="maxBytes"/>, otherwise <see cref="WriteOutcome.Created"/> or
    /// <see cref="WriteOutcome.Replaced"/>.
    /// </summary>
    ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue);

    /// <summary>Deletes a local-only entry. Returns <see langword="false"/> if there is none.</summary>
    ValueTask<bool> DeleteLocalOnlyAsync(string key);

    /// <summary>Reads a local-only entry. Returns <see langword="null"/> if there is none.</summary>
    ValueTask<Entry?> ReadLocalOnlyAsync(string key);

    /// <summary>
    /// Reads the keys of local-only entries after <paramref name="after"/>, up to and including
    /// <paramref name="through"/> or to the end. The page ends once its size reaches <paramref name="maxBytes"/>.
    /// </summary>
    ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes);
}

internal static class StoreExtensions
{
    /// <summary>
    /// Scans by a prefix that a client or a gateway has chosen. A prefix of system keys finds nothing.
    /// </summary>
    public static ValueTask<HeaderPage> ScanUserHeadersAsync(this IStore store, HeaderScan scan)
    {
        if (SystemKeys.IsSystem(scan.Prefix))
        {
            return ValueTask.FromResult(new HeaderPage(Headers: [], Next: null, store.State.Applied));
        }

        return store.ScanHeadersAsync(scan);
    }
}

/// <summary>The store's disk has failed. The outcome of the current write is unknown.</summary>
public sealed class StoreFailedException(string message, Exception? inner = null) : Exception(message, inner)
{
    /// <summary>True if the disk has reported that it has no space left (ENOSPC, EDQUOT).</summary>
    public bool IsDiskFull { get; init; } = inner is StoreFailedException { IsDiskFull: true };
}

/// <summary>The progress of an unfinished full sync.</summary>
/// <param name="After">The last key written, or <see langword="null"/>.</param>
/// <param name="FirstSequence">The primary's applied sequence when the first page was read.</param>
public sealed record SyncCursor(string? After, long FirstSequence);

/// <summary>The result of an append.</summary>
public enum AppendStatus
{
    /// <summary>The batch is persisted, now or before.</summary>
    Persisted = 0,

    /// <summary>A higher epoch was seen.</summary>
    StaleEpoch = 1,

    /// <summary>The batch does not continue the log.</summary>
    Gap = 2,

    /// <summary>The batch has <see cref="UnknownEntries"/>.</summary>
    UnknownEntry = 3,
}

/// <summary>The result of an append, and the end of the log after it.</summary>
public readonly record struct AppendResult(AppendStatus Status, LogPosition Last);

/// <summary>A scan of entries.</summary>
/// <param name="After">The key after which the scan starts; <see langword="null"/> for the first.</param>
/// <param name="MaxKeys">The limit of keys.</param>
/// <param name="MaxBytes">
/// The size limit in bytes. The entry with which the page reaches this limit is the last one.
/// </param>
/// <param name="Tombstones">True to include tombstones.</param>
public sealed record KeyScan(string? After, int MaxKeys, int MaxBytes, bool Tombstones);

/// <summary>The result of writing a page of a full sync.</summary>
public enum PageOutcome
{
    /// <summary>
    /// The page was refused: a higher epoch was seen, the page has <see cref="UnknownEntries"/>, or it does not
    /// continue at the store's <see cref="SyncCursor"/>.
    /// </summary>
    Refused = 0,

    /// <summary>Some keys that the page lacks are removed, others are left. Repeat the call.</summary>
    Partial = 1,

    /// <summary>The page is written.</summary>
    Written = 2,
}

/// <summary>
/// A scan of headers. The page ends at <paramref name="MaxKeys"/>, <paramref name="MaxBytes"/> or
/// <see cref="MaxRows"/>.
/// </summary>
/// <param name="Prefix">The prefix of the keys; empty for all.</param>
/// <param name="After">The key after which the scan starts; <see langword="null"/> for the first.</param>
/// <param name="MaxKeys">The limit of keys.</param>
/// <param name="MaxBytes">
/// The size limit in bytes. The header with which the page reaches this limit is the last one.
/// </param>
/// <param name="NotExpiredAt">Excludes entries that have expired at this time.</param>
public sealed record HeaderScan(
    string Prefix,
    string? After,
    int MaxKeys,
    int MaxBytes,
    DateTimeOffset? NotExpiredAt = null
)
{
    /// <summary>The limit of rows that one scan reads, including tombstones and expired entries.</summary>
    public const int MaxRows = 4096;

    /// <summary>
    /// The lowest key that the scan can return. If <see cref="Prefix"/> is empty, this is the first key after the
    /// system keys.
    /// </summary>
    public string First => Prefix.Length == 0 ? SystemKeys.FirstUserKey : Prefix;
}

/// <summary>Headers in key order.</summary>
/// <param name="Headers">The headers. A page can be empty although keys follow.</param>
/// <param name="Next">The last key scanned, to continue after; <see langword="null"/> if no keys follow.</param>
/// <param name="Applied">The applied position at the time of the scan.</param>
/// <param name="ScannedRows">The number of rows that were read, including tombstones and expired entries.</param>
public sealed record HeaderPage(
    ImmutableArray<EntryHeader> Headers,
    string? Next,
    LogPosition Applied,
    int ScannedRows = 0
);

/// <summary>Entries of many keys.</summary>
/// <param name="Entries">The entries in the order of the keys; <see langword="null"/> for a key that has none.</param>
public sealed record ManyEntries(IReadOnlyList<Entry?> Entries);

/// <summary>The result of a scrub.</summary>
/// <param name="Applied">The applied position of the data that the scrub read.</param>
/// <param name="Difference">
/// A description of how that data differs from what was written; <see langword="null"/> if it is intact.
/// </param>
public sealed record ScrubResult(LogPosition Applied, string? Difference);

/// <summary>Keys of local-only entries, in order.</summary>
/// <param name="Keys">The keys.</param>
/// <param name="HasMore">True if keys may follow the last one.</param>
public sealed record LocalKeysPage(IReadOnlyList<string> Keys, bool HasMore);

/// <summary>Entries in key order.</summary>
/// <param name="Entries">The entries.</param>
/// <param name="HasMore">True if there may be keys after the last one.</param>
/// <param name="Applied">The applied position at the time of the scan.</param>
/// <param name="CompactedThrough"><see cref="StoreState.CompactedThrough"/> at that time.</param>
/// <param name="ReadAt">The cluster's time, from which a learner counts the age of the tombstones.</param>
[GenerateSerializer, Immutable, Alias("diststore.keypage")]
public sealed record KeyPage(
    [property: Id(0)] ImmutableArray<Entry> Entries,
    [property: Id(1)] bool HasMore,
    [property: Id(2)] LogPosition Applied,
    [property: Id(3)] long CompactedThrough,
    [property: Id(4)] DateTimeOffset? ReadAt = null
)
{
    /// <summary>Returns the last key of the page, or <paramref name="after"/> if the page is empty.</summary>
    public string? LastKey(string? after) => Entries.Length > 0 ? Entries[^1].Key : after;
}

/// <summary>Changes in sequence order.</summary>
/// <param name="Entries">The entries, tombstones included.</param>
/// <param name="Through">The sequence up to which this page is complete. The next page starts here.</param>
/// <param name="IsComplete">True if the page reaches <paramref name="Applied"/>.</param>
/// <param name="Applied">The applied position at the time of the read.</param>
/// <param name="Epochs">The epoch history up to <paramref name="Applied"/>.</param>
/// <param name="CompactedThrough"><see cref="StoreState.CompactedThrough"/> at that time.</param>
/// <param name="IdempotencyExpiredThrough">
/// The sequence up to which the records of <see cref="StoreState.Idempotency"/> have expired.
/// </param>
/// <param name="ShortIdempotencyExpiredThrough">
/// The corresponding sequence for <see cref="StoreState.ShortIdempotency"/>.
/// </param>
/// <param name="ReadAt">See <see cref="KeyPage.ReadAt"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.changepage")]
public sealed record ChangePage(
    [property: Id(0)] ImmutableArray<Entry> Entries,
    [property: Id(1)] long Through,
    [property: Id(2)] bool IsComplete,
    [property: Id(3)] LogPosition Applied,
    [property: Id(4)] EpochHistory Epochs,
    [property: Id(5)] long CompactedThrough,
    [property: Id(6)] long IdempotencyExpiredThrough = 0,
    [property: Id(7)] long ShortIdempotencyExpiredThrough = 0,
    [property: Id(8)] DateTimeOffset? ReadAt = null
);

/// <summary>A row of the change index: a key and the sequence of its latest change.</summary>
public readonly record struct IndexedChange(long Sequence, string Key);

/// <summary>Rows of the change index in sequence order.</summary>
/// <param name="Rows">The rows, including those of tombstones.</param>
/// <param name="Through">The sequence up to which this page is complete. The next page starts here.</param>
/// <param name="IsComplete">True if the page reaches <paramref name="Applied"/>.</param>
/// <param name="Applied">The applied position at the time of the read.</param>
/// <param name="Epochs">The epoch history up to <paramref name="Applied"/>.</param>
/// <param name="CompactedThrough"><see cref="StoreState.CompactedThrough"/> at that time.</param>
public sealed record ChangeIndexPage(
    ImmutableArray<IndexedChange> Rows,
    long Through,
    bool IsComplete,
    LogPosition Applied,
    EpochHistory Epochs,
    long CompactedThrough
)
{
    /// <summary>The approximate limit for the total size of the keys of one page, in bytes.</summary>
    public const int MaxBytes = 1 << 20;
}
