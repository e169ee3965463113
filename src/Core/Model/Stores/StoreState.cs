using System.Collections.Immutable;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// The metadata of a store between two write operations. Its methods are the rules for all write operations; the memory
/// store and the disk store both use them.
/// </summary>
/// <param name="HighestEpoch">The highest epoch seen. Requests of lower epochs are refused.</param>
/// <param name="View">The newest view seen.</param>
/// <param name="History">The history that the data belongs to; empty in a new store.</param>
/// <param name="Epochs">The epoch history up to <paramref name="Applied"/>.</param>
/// <param name="Applied">The applied position. A sync moves it only at its end.</param>
/// <param name="Pending">The persisted batches after it, in log order.</param>
/// <param name="CompactedThrough">The sequence up to which tombstones may be missing.</param>
/// <param name="IsFullySynced">False during an unfinished full sync.</param>
/// <param name="Cursor">The position of an unfinished full sync.</param>
/// <param name="Candidate">The learner that this primary asked the registry to add to the in-sync set.</param>
/// <param name="Entries">The number of applied entries, without tombstones and internal rows.</param>
/// <param name="LocalEntries">The number of local-only entries.</param>
/// <param name="LiveBytes">The size of these entries in bytes: their keys in UTF-8, and their values.</param>
/// <param name="LocalBytes">The size of the local-only entries, counted alike.</param>
/// <param name="SyncedThrough">The position up to which an unfinished sync has pulled changes.</param>
/// <param name="CandidateEpoch">The epoch of that request.</param>
/// <param name="Idempotency">
/// The idempotency records that are kept for <c>NodeSettings.IdempotencyRetention</c>.
/// </param>
/// <param name="ShortIdempotency">The short-lived idempotency records.</param>
/// <param name="ShortIdempotencyBytes">The size of their keys and values in bytes.</param>
/// <param name="ClusterIdentity">
/// The <see cref="Views.ClusterIdentity"/>; empty before the store belongs to a cluster.
/// </param>
/// <param name="Digest">
/// The sum modulo 2^64 of the <c>EntryHash</c> of each entry that <paramref name="Entries"/> counts. Each write
/// changes it. So a store that lost or changed a row has another digest than its rows.
/// </param>
public sealed record StoreState(
    long HighestEpoch,
    MasterView? View,
    Guid History,
    EpochHistory Epochs,
    LogPosition Applied,
    ImmutableList<Batch> Pending,
    long CompactedThrough,
    bool IsFullySynced,
    SyncCursor? Cursor,
    MasterId? Candidate,
    long Entries,
    long LocalEntries,
    long LiveBytes,
    long LocalBytes,
    LogPosition? SyncedThrough = null,
    long CandidateEpoch = 0,
    IdempotencyRange Idempotency = default,
    IdempotencyRange ShortIdempotency = default,
    long ShortIdempotencyBytes = 0,
    Guid ClusterIdentity = default,
    long Digest = 0
)
{
    // The epochs after a backup may have been used already. Skipping some ensures that none is used twice.
    private const int EpochsSkipped = 1000;

    /// <summary>The state of a new store.</summary>
    public static StoreState Empty { get; } =
        new(
            0,
            null,
            Guid.Empty,
            EpochHistory.Empty,
            LogPosition.Zero,
            ImmutableList<Batch>.Empty,
            0,
            true,
            null,
            null,
            0,
            0,
            0,
            0
        );

    // Bytes on disk that an idempotency record needs besides its key and value: the head of its row, its row in the
    // change index, and what the engine adds to both.
    private const int IdempotencyOverheadBytes = 90;

    /// <summary>The approximate size of all short-lived idempotency records on disk, in bytes.</summary>
    public long ShortIdempotencySize => ShortIdempotencyBytes + (ShortIdempotency.Count * IdempotencyOverheadBytes);

    /// <summary>The end of the log.</summary>
    public LogPosition Last => Pending.Count > 0 ? Pending[^1].Last : Applied;

    /// <summary>
    /// The digest with the position of the data. In the middle of a sync, the data is of no single position.
    /// </summary>
    public AppliedDigest AppliedDigest =>
        IsFullySynced && SyncedThrough is null ? new AppliedDigest(Applied, Digest) : default;

    /// <summary>The position from which a sync can continue with changes; zero if a full sync is needed.</summary>
    public LogPosition SyncPosition => SyncedThrough ?? (IsFullySynced ? Applied : LogPosition.Zero);

    /// <summary>
    /// Decides whether a local-only entry may be written. An entry that does not need more space always may.
    /// </summary>
    /// <param name="old">The size of the entry that it replaces, if any.</param>
    /// <param name="bytes">Its own size.</param>
    /// <param name="maxBytes">The quota of all local-only entries.</param>
    public WriteOutcome EvaluateLocal(long? old, long bytes, long maxBytes)
    {
        long growth = bytes - (old ?? 0);
        return growth > 0 && growth > maxBytes - LocalBytes ? WriteOutcome.OverQuota
            : old is null ? WriteOutcome.Created
            : WriteOutcome.Replaced;
    }

    /// <summary>Returns the state after a local-only entry has changed its size; null stands for no entry.</summary>
    public StoreState WithLocal(long? old, long? bytes) =>
        this with
        {
            LocalEntries = LocalEntries + (bytes is null ? 0 : 1) - (old is null ? 0 : 1),
            LocalBytes = LocalBytes + (bytes ?? 0) - (old ?? 0),
        };

    /// <summary>
    /// Decides whether a batch may be persisted. This check fences off a former primary: the request's
    /// <paramref name="epoch"/> must not be below the highest one seen.
    /// </summary>
    public AppendStatus EvaluateAppend(long epoch, Batch batch)
    {
        ArgumentNullException.ThrowIfNull(batch);
        if (epoch < HighestEpoch)
        {
            return AppendStatus.StaleEpoch;
        }

        bool fits =
            batch.Before == Last
            || Epochs.Contains(batch.Last, Applied)
            || Pending.Exists(pending => pending.Last == batch.Last);
        return IsFullySynced && fits ? AppendStatus.Persisted : AppendStatus.Gap;
    }

    /// <summary>
    /// Returns the state after a batch was appended that <see cref="EvaluateAppend"/> accepted. If the batch is in the
    /// log already, this is the same instance.
    /// </summary>
    public StoreState WithAppended(Batch batch)
    {
        ArgumentNullException.ThrowIfNull(batch);
        return batch.Before == Last ? this with { Pending = Pending.Add(batch) } : this;
    }

    /// <summary>
    /// Drops pending batches that the primary's log lacks; <see langword="null"/> if the epoch is too low.
    /// </summary>
    /// <param name="epoch">The request's epoch.</param>
    /// <param name="epochs">The epoch history of the primary's log.</param>
    /// <param name="end">The end of the primary's log.</param>
    public StoreState? AlignedTo(long epoch, EpochHistory epochs, LogPosition end)
    {
        ArgumentNullException.ThrowIfNull(epochs);
        if (epoch < HighestEpoch)
        {
            return null;
        }

        int foreign = Pending.FindIndex(batch => !epochs.Contains(batch.Last, end));
        return foreign < 0 ? this : this with { Pending = Pending.RemoveRange(foreign, Pending.Count - foreign) };
    }

    /// <summary>
    /// Returns the pending batches to apply up to a commit position, and the state afterwards. There are none if no
    /// pending batch ends there: the position is applied already or belongs to another log.
    /// </summary>
    public (ImmutableList<Batch> Applied, StoreState Next) ApplyThrough(LogPosition commit)
    {
        int count = 1 + Pending.FindIndex(batch => batch.Last == commit);
        if (count == 0)
        {
            return (ImmutableList<Batch>.Empty, this);
        }

        ImmutableList<Batch> applied = Pending.GetRange(0, count);
        StoreState next = this with
        {
            Epochs = applied.Aggregate(Epochs, static (epochs, batch) =>
                epochs.With(batch.First.Epoch, batch.First.Sequence)
            ),
            Applied = commit,
            Pending = Pending.RemoveRange(0, count),
            Idempotency = Idempotency.WithExpired(FindExpiredThrough(applied, InternalKeys.IdempotencyExpiredThrough)),
            ShortIdempotency = ShortIdempotency.WithExpired(
                FindExpiredThrough(applied, InternalKeys.ShortIdempotencyExpiredThrough)
            ),
        };
        return (applied, next);
    }

    // Returns the highest value that the batches write to such a row; 0 for none.
    private static long FindExpiredThrough(ImmutableList<Batch> applied, string row)
    {
        long through = 0;
        foreach (Batch batch in applied)
        {
            foreach (Entry entry in batch.Entries)
            {
                through =
                    entry.Key == row ? Math.Max(through, InternalKeys.ReadIdempotencyExpiredThrough(entry)) : through;
            }
        }

        return through;
    }

    /// <summary>Returns the state after a view was seen. Its primary starts a new history with its data.</summary>
    /// <param name="view">The view.</param>
    /// <param name="asPrimary">Whether the store's node is its primary.</param>
    /// <param name="highest">Finds the highest version in the store. Called only if a new history starts.</param>
    public StoreState WithView(MasterView view, bool asPrimary, Func<LogPosition> highest)
    {
        ArgumentNullException.ThrowIfNull(view);
        ArgumentNullException.ThrowIfNull(highest);
        bool startsHistory = asPrimary && view.Epoch >= HighestEpoch && view.History != History;
        return (startsHistory ? StartHistory(view, highest()) : this) with
        {
            HighestEpoch = Math.Max(HighestEpoch, view.Epoch),
            View = View is null || view.Epoch > View.Epoch ? view : View,
            Candidate = view.Epoch > CandidateEpoch ? null : Candidate,
            ClusterIdentity = view.ClusterIdentity,
        };
    }

    /// <summary>Returns the state with a <see cref="Candidate"/>, unless a higher epoch was seen.</summary>
    public StoreState WithCandidate(long epoch, MasterId candidate) =>
        epoch < HighestEpoch ? this : this with { Candidate = candidate, CandidateEpoch = epoch };

    /// <summary>The epoch history up to <see cref="Last"/>, including pending batches.</summary>
    public EpochHistory EpochsWithPending =>
        Pending.Aggregate(Epochs, static (epochs, batch) => epochs.With(batch.First.Epoch, batch.First.Sequence));

    /// <summary>
    /// Returns the state at the start of a sync, or <see langword="null"/> if it must not start: a higher epoch was
    /// seen, or an unfinished full sync would continue with changes. A full sync continues an unfinished one.
    /// </summary>
    public StoreState? StartSync(long epoch, SyncKind kind, Guid history)
    {
        if (kind is not (SyncKind.Full or SyncKind.Changes))
        {
            throw new ArgumentOutOfRangeException(nameof(kind), kind, "must be a full sync or a sync of changes");
        }

        return epoch < HighestEpoch || (kind == SyncKind.Changes && !IsFullySynced && SyncedThrough is null) ? null
            : kind == SyncKind.Changes ? this with { Pending = ImmutableList<Batch>.Empty }
            : this with
            {
                Pending = ImmutableList<Batch>.Empty,
                History = history,
                Epochs = EpochHistory.Empty,
                Applied = LogPosition.Zero,
                IsFullySynced = false,
                Cursor = !IsFullySynced && History == history ? Cursor : null,
                SyncedThrough = null,
                Idempotency = Idempotency with { PurgedThrough = 0 },
                ShortIdempotency = ShortIdempotency with { PurgedThrough = 0 },
            };
    }

    /// <summary>
    /// Decides whether a page of a full sync is written, and returns the state to continue in otherwise. The page must
    /// not be of a lower epoch, and must continue at the cursor. If the primary has compacted changes since the first
    /// page, deletes would be missed: the cursor is dropped, so that the next sync starts with the first page.
    /// </summary>
    public (bool IsTaken, StoreState Otherwise) EvaluatePage(long epoch, string? after, KeyPage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        if (epoch < HighestEpoch || IsFullySynced || (after is not null && after != Cursor?.After))
        {
            return (false, this);
        }

        return after is not null && page.CompactedThrough > Cursor!.FirstSequence
            ? (false, this with { Cursor = null })
            : (true, this);
    }

    /// <summary>Returns the state after a page was written.</summary>
    public StoreState AfterPage(string? after, KeyPage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        long first = after is null ? page.Applied.Sequence : Cursor!.FirstSequence;
        long compactedThrough = page.HasMore ? CompactedThrough : page.CompactedThrough;
        return this with { Cursor = new SyncCursor(page.LastKey(after), first), CompactedThrough = compactedThrough };
    }

    /// <summary>
    /// Returns the state after a page of changes, or <see langword="null"/> if a higher epoch was seen. Only the last
    /// page moves the applied position. An interrupted sync continues at <see cref="SyncedThrough"/>.
    /// </summary>
    public StoreState? AfterChanges(long epoch, ChangePage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        return epoch < HighestEpoch ? null
            : page.IsComplete
                ? this with
                {
                    Applied = page.Applied,
                    Epochs = page.Epochs,
                    CompactedThrough = Math.Max(CompactedThrough, page.CompactedThrough),
                    IsFullySynced = true,
                    Cursor = null,
                    SyncedThrough = null,
                    Pending = PendingAfter(page.Applied),
                    Idempotency = Idempotency with { ExpiredThrough = page.IdempotencyExpiredThrough },
                    ShortIdempotency = ShortIdempotency with { ExpiredThrough = page.ShortIdempotencyExpiredThrough },
                }
            : this with { SyncedThrough = page.Epochs.PositionAt(page.Through) ?? SyncedThrough };
    }

    /// <summary>
    /// Returns the last sequence whose tombstone may be removed, if those from <paramref name="keepFrom"/> on are
    /// needed. Entries after the applied position belong to an unfinished sync and are kept.
    /// </summary>
    public long CompactsThrough(long keepFrom) => Math.Min(keepFrom - 1, Applied.Sequence);

    /// <summary>Returns the state after tombstones up to that sequence were removed.</summary>
    public StoreState WithCompactedThrough(long through) =>
        this with
        {
            CompactedThrough = Math.Max(CompactedThrough, through),
        };

    /// <summary>
    /// The next removal of expired idempotency records; <see langword="null"/> if none have expired since the last one.
    /// </summary>
    public IdempotencyPurge? NextPurge =>
        PurgeOf(ShortIdempotency, isShort: true) ?? PurgeOf(Idempotency, isShort: false);

    /// <summary>Returns the state after the records of a purge were removed up to a sequence.</summary>
    public StoreState WithPurged(IdempotencyPurge purge, long through) =>
        purge.IsShort
            ? this with
            {
                ShortIdempotency = Purged(ShortIdempotency, through),
            }
            : this with
            {
                Idempotency = Purged(Idempotency, through),
            };

    private IdempotencyPurge? PurgeOf(IdempotencyRange records, bool isShort) =>
        records.PurgedThrough < PurgesThrough(records)
            ? new IdempotencyPurge(isShort, records.PurgedThrough, PurgesThrough(records), records.Count == 0)
            : null;

    private IdempotencyRange Purged(IdempotencyRange records, long through) =>
        records with
        {
            PurgedThrough = Math.Max(records.PurgedThrough, Math.Min(through, PurgesThrough(records))),
        };

    // Zero during a full sync, because its pages may still bring older records.
    private long PurgesThrough(IdempotencyRange records) =>
        IsFullySynced ? Math.Min(records.ExpiredThrough, Applied.Sequence) : 0;

    /// <summary>
    /// Returns the state in which the data is the start of another history. After an unfinished sync, the store may
    /// hold entries beyond its applied position, and lack earlier ones. The applied position then becomes a new one
    /// after the highest entry, in the epoch of the view. So no sequence is used twice, no node can sync from below it,
    /// and no watcher continues: it may have seen what is missing. All idempotency records expire, because some of the
    /// writes that they stand for may be missing.
    /// </summary>
    /// <param name="view">The first view of the new history.</param>
    /// <param name="highest">The highest version in the store.</param>
    public StoreState StartHistory(MasterView view, LogPosition highest)
    {
        ArgumentNullException.ThrowIfNull(view);
        StoreState started = this with
        {
            History = view.History,
            IsFullySynced = true,
            Cursor = null,
            SyncedThrough = null,
        };
        ImmutableList<Batch> pending = PendingAfter(highest);

        // Batches that follow the highest entry keep their positions, so a watcher that has seen one of them can
        // continue.
        LogPosition start = pending.Count > 0 ? highest : new LogPosition(view.Epoch, highest.Sequence + 1);
        bool isIncomplete = !IsFullySynced || highest.Sequence > Applied.Sequence;
        started =
            highest.Sequence <= Applied.Sequence
                ? started
                : started with
                {
                    Epochs = Epochs.With(start.Epoch, start.Sequence),
                    Applied = start,
                    Pending = pending,
                    CompactedThrough = Math.Max(CompactedThrough, start.Sequence),
                };
        return !isIncomplete
            ? started
            : started with
            {
                Idempotency = started.Idempotency with { ExpiredThrough = started.Last.Sequence },
                ShortIdempotency = started.ShortIdempotency with { ExpiredThrough = started.Last.Sequence },
            };
    }

    /// <summary>
    /// Returns the state of a store that is restored from a backup of this one. It has no view and a new history, and
    /// skips the epochs that may have been used after the backup.
    /// </summary>
    /// <param name="history">The random id of the new history.</param>
    /// <param name="skipped">More epochs to skip. Random, because the same backup may be restored twice.</param>
    /// <param name="cluster">The random identity of the new cluster.</param>
    public StoreState Restored(Guid history, int skipped, Guid cluster)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(skipped);
        return Empty with
        {
            HighestEpoch = HighestEpoch + EpochsSkipped + skipped,
            History = history,
            Epochs = Epochs,
            Applied = Applied,
            CompactedThrough = CompactedThrough,
            Entries = Entries,
            LiveBytes = LiveBytes,
            Digest = Digest,
            Idempotency = Idempotency,
            ShortIdempotency = ShortIdempotency,
            ShortIdempotencyBytes = ShortIdempotencyBytes,
            ClusterIdentity = cluster,
        };
    }

    /// <summary>
    /// Describes the store that was built from what can be read of this one, and from other nodes. If it is complete,
    /// it is this store. Otherwise it gets a new id and counts as not fully synced, so that it becomes the primary only
    /// in a forced election.
    /// </summary>
    /// <param name="id">The id of this store.</param>
    /// <param name="newId">A random id.</param>
    /// <param name="built">The counts and the digest of the new store.</param>
    /// <param name="isLogIntact">Whether this state and its pending batches include the end of the log.</param>
    /// <param name="isIndexIntact">Whether the current version of each key was found. If only tombstones are missing,
    /// the store is complete, but no node can sync only changes from it.</param>
    public RepairedStore Repaired(Guid id, Guid newId, StoreState built, bool isLogIntact, bool isIndexIntact)
    {
        ArgumentNullException.ThrowIfNull(built);
        bool isComplete =
            isLogIntact
            && IsFullySynced
            && built.Digest == Digest
            && built.Entries == Entries
            && built.Idempotency.Count == Idempotency.Count
            && built.ShortIdempotency.Count == ShortIdempotency.Count;
        return new RepairedStore(
            isComplete ? id : newId,
            isComplete,
            this with
            {
                CompactedThrough = isComplete && isIndexIntact ? CompactedThrough : Applied.Sequence,
                IsFullySynced = isComplete,
                Cursor = null,
                SyncedThrough = null,
                LocalEntries = 0,
                LocalBytes = 0,
                Digest = built.Digest,
            }
        );
    }

    /// <summary>
    /// Returns the state without the view, as a store of another cluster. A store without replicated data becomes like
    /// a new one. With data it skips epochs, because the former masters may have used the next ones.
    /// </summary>
    /// <param name="epoch">The highest epoch that the caller knows. A higher one in the store wins.</param>
    /// <param name="cluster">The identity of the new cluster, or empty to join any.</param>
    public StoreState WithoutView(long epoch, Guid cluster) =>
        epoch < HighestEpoch ? this
        : Last == LogPosition.Zero && Entries == 0
            ? Empty with
            {
                LocalEntries = LocalEntries,
                LocalBytes = LocalBytes,
                ClusterIdentity = cluster,
            }
        : this with
        {
            HighestEpoch = HighestEpoch + EpochsSkipped,
            View = null,
            Candidate = null,
            CandidateEpoch = 0,
            ClusterIdentity = cluster,
        };

    // Returns the pending batches that continue at a new applied position. Others may have arrived during the sync.
    private ImmutableList<Batch> PendingAfter(LogPosition applied)
    {
        int next = Pending.FindIndex(batch => batch.Before == applied);
        return next < 0 ? ImmutableList<Batch>.Empty : Pending.RemoveRange(0, next);
    }
}

/// <summary>A store that was built from a damaged one, see <see cref="StoreState.Repaired"/>.</summary>
public sealed record RepairedStore(Guid Id, bool IsComplete, StoreState State);
