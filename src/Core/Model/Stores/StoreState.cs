using System.Collections.Immutable;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Stores;

/// <summary>
/// The metadata of a store between two write operations. The methods of this record are the rules for all write
/// operations. The memory store and the disk store both use these methods.
/// </summary>
/// <param name="HighestEpoch">The highest epoch seen. Requests of lower epochs are refused.</param>
/// <param name="View">The newest view seen.</param>
/// <param name="Timeline">The timeline that the data belongs to; empty in a new store.</param>
/// <param name="Epochs">The epoch history up to <paramref name="Applied"/>.</param>
/// <param name="Applied">The applied position. A sync moves it only at its end.</param>
/// <param name="Pending">The persisted batches after the applied position, in log order.</param>
/// <param name="CompactedThrough">The sequence up to which tombstones may be missing.</param>
/// <param name="IsFullySynced">False during an unfinished full sync.</param>
/// <param name="Cursor">The progress of an unfinished full sync: the key after which it continues.</param>
/// <param name="Candidate">The learner that this primary asked the registry to add to the in-sync set.</param>
/// <param name="Entries">The number of applied entries, without tombstones and system keys.</param>
/// <param name="LocalOnlyEntries">The number of local-only entries.</param>
/// <param name="LiveBytes">
/// The size of these entries and of the pages of collections, in bytes: their keys in UTF-8, and their values.
/// </param>
/// <param name="LocalBytes">
/// The size of the local-only entries in bytes, counted like <paramref name="LiveBytes"/>.
/// </param>
/// <param name="SyncedThrough">
/// The position up to which an unfinished sync has fetched changes; <see langword="null"/> at other times.
/// </param>
/// <param name="CandidateEpoch">The epoch in which this primary asked to add <paramref name="Candidate"/>.</param>
/// <param name="Idempotency">
/// The idempotency records that are kept for <c>NodeSettings.IdempotencyRetention</c>.
/// </param>
/// <param name="ShortIdempotency">The short-lived idempotency records.</param>
/// <param name="ShortIdempotencyBytes">
/// The size of the keys and values of the short-lived idempotency records, in bytes.
/// </param>
/// <param name="ClusterIdentity">
/// The <see cref="Views.ClusterIdentity"/>; empty before the store belongs to a cluster.
/// </param>
/// <param name="Digest">
/// The sum modulo 2^64 of the <c>EntryHash</c> of each entry that <see cref="SystemKeys.IsInDigest"/> selects. Each
/// write updates this sum. If a row is lost or corrupted, a sum that is computed anew from the rows differs from it.
/// </param>
public sealed record StoreState(
    long HighestEpoch,
    MasterView? View,
    Guid Timeline,
    EpochHistory Epochs,
    LogPosition Applied,
    ImmutableList<Batch> Pending,
    long CompactedThrough,
    bool IsFullySynced,
    SyncCursor? Cursor,
    MasterId? Candidate,
    long Entries,
    long LocalOnlyEntries,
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
    // A store that is restored from a backup, or leaves its cluster, skips this many epochs. The former masters may
    // have used the epochs after this store's HighestEpoch, and an epoch that is used twice would give two writes one
    // version.
    private const int SkippedEpochs = 1000;

    /// <summary>The state of a new store.</summary>
    public static StoreState Empty { get; } =
        new(
            HighestEpoch: 0,
            View: null,
            Timeline: Guid.Empty,
            Epochs: EpochHistory.Empty,
            Applied: LogPosition.Zero,
            Pending: ImmutableList<Batch>.Empty,
            CompactedThrough: 0,
            IsFullySynced: true,
            Cursor: null,
            Candidate: null,
            Entries: 0,
            LocalOnlyEntries: 0,
            LiveBytes: 0,
            LocalBytes: 0
        );

    // Bytes on disk that an idempotency record needs besides its key and value: the header of its row, its row in the
    // change index, and what RocksDB adds to both.
    private const int IdempotencyOverheadBytes = 90;

    /// <summary>The <see cref="Entries"/> by database.</summary>
    public KeyCounts KeyCounts { get; init; } = new(new long[KeyCounts.Length]);

    /// <summary>The value of the applied entry <see cref="PendingFlushes.Key"/>, which each read needs.</summary>
    public PendingFlushes Flushes { get; init; } = PendingFlushes.None;

    /// <summary>The part of <see cref="LiveBytes"/> that the histories of keys take.</summary>
    public long HistoryBytes { get; init; }

    /// <summary>The rest of <see cref="LiveBytes"/>. Only this part causes refusals and evictions.</summary>
    public long KeyBytes => LiveBytes - HistoryBytes;

    /// <summary>The cluster's time at the last applied batch or the last sync; null if it is unknown.</summary>
    public DateTimeOffset? AppliedAt { get; init; }

    /// <summary>The same at the end of the log. A clock that shows an earlier time is wrong.</summary>
    public DateTimeOffset? LastTime => Pending.Count > 0 ? Pending[^1].OrderedAt : AppliedAt;

    /// <summary>The approximate size of all short-lived idempotency records on disk, in bytes.</summary>
    public long ShortIdempotencySize => ShortIdempotencyBytes + (ShortIdempotency.Count * IdempotencyOverheadBytes);

    /// <summary>The end of the log.</summary>
    public LogPosition Last => Pending.Count > 0 ? Pending[^1].Last : Applied;

    /// <summary>
    /// The digest with the applied position. Both are zero during a sync, when the data matches no single position.
    /// </summary>
    public AppliedDigest AppliedDigest =>
        IsFullySynced && SyncedThrough is null ? new AppliedDigest(Applied, Digest) : default;

    /// <summary>The position from which a sync can continue with changes; zero if a full sync is needed.</summary>
    public LogPosition SyncPosition
    {
        get
        {
            if (SyncedThrough is { } syncedThrough)
            {
                return syncedThrough;
            }

            return IsFullySynced ? Applied : LogPosition.Zero;
        }
    }

    /// <summary>
    /// Decides whether a local-only entry may be written, and returns the outcome of that write. A write that needs no
    /// additional space is always allowed.
    /// </summary>
    /// <param name="oldBytes">The size of the replaced entry; null if the key has no entry yet.</param>
    /// <param name="bytes">The size of the new entry.</param>
    /// <param name="maxBytes">The quota of all local-only entries.</param>
    public WriteOutcome EvaluateLocalOnlyWrite(long? oldBytes, long bytes, long maxBytes)
    {
        long growth = bytes - (oldBytes ?? 0);
        if (growth > 0 && growth > maxBytes - LocalBytes)
        {
            return WriteOutcome.OverQuota;
        }

        return oldBytes is null ? WriteOutcome.Created : WriteOutcome.Replaced;
    }

    /// <summary>Returns the state after a local-only entry has changed its size; null stands for no entry.</summary>
    public StoreState WithLocalOnlyChange(long? oldBytes, long? bytes)
    {
        int added = bytes is null ? 0 : 1;
        int removed = oldBytes is null ? 0 : 1;
        long growth = (bytes ?? 0) - (oldBytes ?? 0);
        return this with { LocalOnlyEntries = LocalOnlyEntries + added - removed, LocalBytes = LocalBytes + growth };
    }

    /// <summary>
    /// Decides whether a batch may be persisted. This check fences off a former primary: the request's
    /// <paramref name="epoch"/> must not be below the highest one seen.
    /// </summary>
    public AppendStatus EvaluateAppend(long epoch, Batch batch)
    {
        if (epoch < HighestEpoch)
        {
            return AppendStatus.StaleEpoch;
        }

        if (UnknownEntries.Find(batch) is not null)
        {
            return AppendStatus.UnknownEntry;
        }

        // A batch that is in the log already is a repeated request, and counts as persisted.
        bool continuesOrRepeatsLog = batch.Before == Last || IsInLog(batch);
        return IsFullySynced && continuesOrRepeatsLog ? AppendStatus.Persisted : AppendStatus.Gap;
    }

    private bool IsInLog(Batch batch) =>
        Epochs.Contains(batch.Last, Applied) || Pending.Exists(pending => pending.Last == batch.Last);

    /// <summary>
    /// Returns the state after an append. <see cref="EvaluateAppend"/> must have accepted the batch. If the batch is in
    /// the log already, returns this same instance.
    /// </summary>
    public StoreState WithAppended(Batch batch) =>
        batch.Before == Last ? this with { Pending = Pending.Add(batch) } : this;

    /// <summary>
    /// Drops pending batches that the primary's log lacks; <see langword="null"/> if the epoch is too low.
    /// </summary>
    /// <param name="epoch">The request's epoch.</param>
    /// <param name="epochs">The epoch history of the primary's log.</param>
    /// <param name="end">The end of the primary's log.</param>
    public StoreState? ReconciledWith(long epoch, EpochHistory epochs, LogPosition end)
    {
        if (epoch < HighestEpoch)
        {
            return null;
        }

        int firstDivergent = Pending.FindIndex(batch => !epochs.Contains(batch.Last, end));
        if (firstDivergent < 0)
        {
            return this;
        }

        return this with
        {
            Pending = Pending.RemoveRange(firstDivergent, Pending.Count - firstDivergent),
        };
    }

    /// <summary>
    /// Returns the pending batches to apply up to a commit position, and the state afterwards. No batch is applied if
    /// no pending batch ends exactly at that position. Such a position is applied already, or belongs to another log.
    /// </summary>
    public ApplyDecision ApplyThrough(LogPosition commit)
    {
        int lastIndex = Pending.FindIndex(batch => batch.Last == commit);
        if (lastIndex < 0)
        {
            return new ApplyDecision(ImmutableList<Batch>.Empty, this);
        }

        int count = lastIndex + 1;
        ImmutableList<Batch> applied = Pending.GetRange(0, count);
        long expiredThrough = FindExpiredThrough(applied, SystemKeys.IdempotencyExpiredThrough);
        long shortExpiredThrough = FindExpiredThrough(applied, SystemKeys.ShortIdempotencyExpiredThrough);
        StoreState next = this with
        {
            Epochs = EpochsWith(applied),
            Applied = commit,
            AppliedAt = applied[^1].OrderedAt,
            Flushes = FlushesAfter(applied),
            Pending = Pending.RemoveRange(0, count),
            Idempotency = Idempotency.WithExpired(expiredThrough),
            ShortIdempotency = ShortIdempotency.WithExpired(shortExpiredThrough),
        };
        return new ApplyDecision(applied, next);
    }

    private PendingFlushes FlushesAfter(ImmutableList<Batch> batches)
    {
        PendingFlushes flushes = Flushes;
        foreach (Batch batch in batches)
        {
            flushes = PendingFlushes.WrittenBy(batch) ?? flushes;
        }

        return flushes;
    }

    // Returns null if a page of a sync lacks the key of the flushes.
    private static PendingFlushes? FlushesIn(ImmutableArray<Entry> entries)
    {
        Entry? written = entries.FirstOrDefault(static entry => entry.Key == PendingFlushes.Key);
        return written is null ? null : PendingFlushes.Decode(written.Value);
    }

    private EpochHistory EpochsWith(ImmutableList<Batch> batches)
    {
        EpochHistory epochs = Epochs;
        foreach (Batch batch in batches)
        {
            epochs = epochs.With(batch.First.Epoch, batch.First.Sequence);
        }

        return epochs;
    }

    // Returns the highest value that the batches write to this system key; 0 for none.
    private static long FindExpiredThrough(ImmutableList<Batch> applied, string key)
    {
        long through = 0;
        foreach (Batch batch in applied)
        {
            foreach (LoggedEntry entry in batch.Entries)
            {
                if (entry.Key == key)
                {
                    through = Math.Max(through, SystemKeys.ReadSequence(entry.Whole!));
                }
            }
        }

        return through;
    }

    /// <summary>
    /// Returns the state after a view was seen. If the view has another timeline and names this node as the primary,
    /// the store's data becomes the start of that timeline.
    /// </summary>
    /// <param name="view">The view.</param>
    /// <param name="asPrimary">True if the view names the store's node as the primary.</param>
    /// <param name="findHighestVersion">
    /// Finds the highest version in the store. Called only if a new timeline starts.
    /// </param>
    public StoreState WithView(MasterView view, bool asPrimary, Func<LogPosition> findHighestVersion)
    {
        StoreState next = this;
        if (asPrimary && view.Epoch >= HighestEpoch && view.Timeline != Timeline)
        {
            next = StartTimeline(view, findHighestVersion());
        }

        if (View is null || view.Epoch > View.Epoch)
        {
            next = next with { View = view };
        }

        // A newer view decides the request to add the candidate: the registry has granted that request, or never will.
        if (view.Epoch > CandidateEpoch)
        {
            next = next with { Candidate = null };
        }

        return next with
        {
            HighestEpoch = Math.Max(HighestEpoch, view.Epoch),
            ClusterIdentity = view.ClusterIdentity,
        };
    }

    /// <summary>Returns the state with a <see cref="Candidate"/>, unless a higher epoch was seen.</summary>
    public StoreState WithCandidate(long epoch, MasterId candidate) =>
        epoch < HighestEpoch ? this : this with { Candidate = candidate, CandidateEpoch = epoch };

    /// <summary>The epoch history up to <see cref="Last"/>, including pending batches.</summary>
    public EpochHistory EpochsWithPending => EpochsWith(Pending);

    /// <summary>
    /// Returns the state at the start of a sync. Returns <see langword="null"/> if a higher epoch was seen, or if
    /// <paramref name="kind"/> is <see cref="SyncKind.Changes"/> while an unfinished full sync still lacks pages. A
    /// full sync resumes an unfinished full sync of the same timeline at its cursor.
    /// </summary>
    public StoreState? StartSync(long epoch, SyncKind kind, Guid timeline)
    {
        if (kind is not (SyncKind.Full or SyncKind.Changes))
        {
            throw new ArgumentOutOfRangeException(nameof(kind), kind, "must be a full sync or a sync of changes");
        }

        if (epoch < HighestEpoch)
        {
            return null;
        }

        if (kind == SyncKind.Changes)
        {
            // SyncedThrough is set once a full sync has all its pages, and fetches the changes made meanwhile.
            bool needsFullSync = !IsFullySynced && SyncedThrough is null;
            return needsFullSync ? null : this with { Pending = ImmutableList<Batch>.Empty };
        }

        bool resumesFullSync = !IsFullySynced && Timeline == timeline;
        SyncCursor? cursor = resumesFullSync ? Cursor : null;
        return this with
        {
            Pending = ImmutableList<Batch>.Empty,
            Timeline = timeline,
            Epochs = EpochHistory.Empty,
            Applied = LogPosition.Zero,
            IsFullySynced = false,
            Cursor = cursor,
            SyncedThrough = null,
            // The pages may bring expired records with any sequence, so the purge must start over.
            Idempotency = Idempotency with
            {
                PurgedThrough = 0,
            },
            ShortIdempotency = ShortIdempotency with { PurgedThrough = 0 },
        };
    }

    /// <summary>
    /// Decides whether a page of a full sync may be written. The request's epoch must not be below the highest one
    /// seen. <paramref name="after"/>, the key after which the page begins, must equal <see cref="SyncCursor.After"/>
    /// of the <see cref="Cursor"/>, or be null for a first page. The page must have no
    /// <see cref="UnknownEntries"/>.
    /// </summary>
    public PageDecision EvaluatePage(long epoch, string? after, KeyPage page)
    {
        if (epoch < HighestEpoch || IsFullySynced || UnknownEntries.Find(page.Entries) is not null)
        {
            return new PageDecision(IsAccepted: false, this);
        }

        bool isFirstPage = after is null;
        if (isFirstPage)
        {
            return new PageDecision(IsAccepted: true, this);
        }

        if (Cursor is null || after != Cursor.After)
        {
            return new PageDecision(IsAccepted: false, this);
        }

        // If the primary has purged tombstones that are newer than the first page, this sync would miss those deletes.
        // Dropping the cursor makes the next sync start with the first page.
        if (page.CompactedThrough > Cursor.FirstSequence)
        {
            return new PageDecision(IsAccepted: false, this with { Cursor = null });
        }

        return new PageDecision(IsAccepted: true, this);
    }

    /// <summary>Returns the state after a page of a full sync was written.</summary>
    public StoreState AfterPage(string? after, KeyPage page)
    {
        long firstSequence = after is null ? page.Applied.Sequence : Cursor!.FirstSequence;
        // With the last page, this store lacks the same tombstones as the primary, so it takes over the primary's
        // CompactedThrough.
        long compactedThrough = page.HasMore ? CompactedThrough : page.CompactedThrough;
        var cursor = new SyncCursor(page.LastKey(after), firstSequence);

        // A stored key in the page's range is removed if the page lacks it.
        bool coversFlushes =
            KeyOrder.Instance.Compare(after, PendingFlushes.Key) < 0
            && (!page.HasMore || KeyOrder.Instance.Compare(cursor.After, PendingFlushes.Key) >= 0);
        PendingFlushes flushes = coversFlushes ? FlushesIn(page.Entries) ?? PendingFlushes.None : Flushes;
        return this with { Cursor = cursor, CompactedThrough = compactedThrough, Flushes = flushes };
    }

    /// <summary>
    /// Returns the state after a page of changes, or <see langword="null"/> if a higher epoch was seen or the page has
    /// <see cref="UnknownEntries"/>. Only the last page moves the applied position. An interrupted sync continues at
    /// <see cref="SyncedThrough"/>.
    /// </summary>
    public StoreState? AfterChanges(long epoch, ChangePage page)
    {
        if (epoch < HighestEpoch || UnknownEntries.Find(page.Entries) is not null)
        {
            return null;
        }

        PendingFlushes flushes = FlushesIn(page.Entries) ?? Flushes;
        if (!page.IsComplete)
        {
            return this with
            {
                SyncedThrough = page.Epochs.PositionAt(page.Through) ?? SyncedThrough,
                Flushes = flushes,
            };
        }

        return this with
        {
            Flushes = flushes,
            Applied = page.Applied,
            AppliedAt = page.ReadAt ?? AppliedAt,
            Epochs = page.Epochs,
            CompactedThrough = Math.Max(CompactedThrough, page.CompactedThrough),
            IsFullySynced = true,
            Cursor = null,
            SyncedThrough = null,
            Pending = PendingAfter(page.Applied),
            Idempotency = Idempotency with { ExpiredThrough = page.IdempotencyExpiredThrough },
            ShortIdempotency = ShortIdempotency with { ExpiredThrough = page.ShortIdempotencyExpiredThrough },
        };
    }

    /// <summary>
    /// Returns the last sequence whose tombstone may be removed. A learner still needs the tombstones from
    /// <paramref name="keepFrom"/> on. Entries after the applied position belong to an unfinished sync and are kept.
    /// </summary>
    public long CompactableThrough(long keepFrom) => Math.Min(keepFrom - 1, Applied.Sequence);

    /// <summary>
    /// Returns the state after the tombstones up to the sequence <paramref name="through"/> were removed.
    /// </summary>
    public StoreState WithCompactedThrough(long through) =>
        this with
        {
            CompactedThrough = Math.Max(CompactedThrough, through),
        };

    /// <summary>
    /// The next removal of expired idempotency records; <see langword="null"/> if no records have expired since the
    /// last purge.
    /// </summary>
    public IdempotencyPurge? NextPurge =>
        PurgeOf(ShortIdempotency, isShort: true) ?? PurgeOf(Idempotency, isShort: false);

    /// <summary>Returns the state after the records of a purge were removed up to a sequence.</summary>
    public StoreState WithPurged(IdempotencyPurge purge, long through)
    {
        if (purge.IsShort)
        {
            return this with { ShortIdempotency = AfterPurge(ShortIdempotency, through) };
        }

        return this with
        {
            Idempotency = AfterPurge(Idempotency, through),
        };
    }

    private IdempotencyPurge? PurgeOf(IdempotencyRange records, bool isShort)
    {
        long end = PurgeableThrough(records);
        if (records.PurgedThrough >= end)
        {
            return null;
        }

        return new IdempotencyPurge(isShort, records.PurgedThrough, end, IsEmpty: records.Count == 0);
    }

    private IdempotencyRange AfterPurge(IdempotencyRange records, long through)
    {
        long purgedThrough = Math.Min(through, PurgeableThrough(records));
        return records with { PurgedThrough = Math.Max(records.PurgedThrough, purgedThrough) };
    }

    // Returns the last sequence that a purge may remove. The result is zero during a full sync, because the sync's
    // pages may still bring older records.
    private long PurgeableThrough(IdempotencyRange records) =>
        IsFullySynced ? Math.Min(records.ExpiredThrough, Applied.Sequence) : 0;

    /// <summary>
    /// Returns the state in which the data is the start of another timeline. After an unfinished sync, the store may
    /// hold entries beyond its applied position, and lack earlier ones.
    /// </summary>
    /// <param name="view">The first view of the new timeline.</param>
    /// <param name="highestVersion">The highest version in the store.</param>
    public StoreState StartTimeline(MasterView view, LogPosition highestVersion)
    {
        StoreState started = this with
        {
            Timeline = view.Timeline,
            IsFullySynced = true,
            Cursor = null,
            SyncedThrough = null,
        };
        bool hasEntriesBeyondApplied = highestVersion.Sequence > Applied.Sequence;
        if (hasEntriesBeyondApplied)
        {
            // The log continues at a new position after the highest entry, so no sequence is used twice. Learners and
            // watchers cannot continue from an earlier position, because changes may be missing. If pending batches
            // follow the highest entry, the log continues at that entry instead. These batches then keep their
            // positions, so a watcher that has seen one of them can continue. But the base of a patch may be missing.
            ImmutableList<Batch> pending =
            [
                .. PendingAfter(highestVersion)
                    .TakeWhile(static batch => batch.Entries.All(static entry => entry.Patch is null)),
            ];
            LogPosition start =
                pending.Count > 0 ? highestVersion : new LogPosition(view.Epoch, highestVersion.Sequence + 1);
            started = started with
            {
                Epochs = Epochs.With(start.Epoch, start.Sequence),
                Applied = start,
                Pending = pending,
                CompactedThrough = Math.Max(CompactedThrough, start.Sequence),
            };
        }

        if (IsFullySynced && !hasEntriesBeyondApplied)
        {
            return started;
        }

        // The store was in the middle of a sync, so it may have an idempotency record without the write that the record
        // reports as done. Therefore all records expire.
        return started with
        {
            Idempotency = started.Idempotency with { ExpiredThrough = started.Last.Sequence },
            ShortIdempotency = started.ShortIdempotency with { ExpiredThrough = started.Last.Sequence },
        };
    }

    /// <summary>Returns the epoch of a restore: the Unix time in microseconds. It is exact in a double.</summary>
    public static long EpochAt(DateTimeOffset time) => time.ToUnixTimeMilliseconds() * 1000;

    /// <summary>
    /// Returns the state of a store that is restored from a backup of this one. The restored store has a new timeline
    /// and no view. Its epoch comes from the clock, and so exceeds those of earlier restores of any backup.
    /// </summary>
    /// <param name="timeline">The random id of the new timeline.</param>
    /// <param name="now">The time.</param>
    /// <param name="extraEpochs">
    /// A random number of epochs to skip if the clock is behind the backup's epoch. Otherwise two restores would use
    /// the same epochs.
    /// </param>
    /// <param name="cluster">The random identity of the new cluster.</param>
    public StoreState Restored(Guid timeline, DateTimeOffset now, int extraEpochs, Guid cluster)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(extraEpochs);
        long lowestEpoch = HighestEpoch + SkippedEpochs;
        return Empty with
        {
            HighestEpoch = EpochAt(now) > lowestEpoch ? EpochAt(now) : lowestEpoch + extraEpochs,
            Timeline = timeline,
            Epochs = Epochs,
            Applied = Applied,
            CompactedThrough = CompactedThrough,
            Entries = Entries,
            KeyCounts = KeyCounts,
            Flushes = Flushes,
            LiveBytes = LiveBytes,
            HistoryBytes = HistoryBytes,
            Digest = Digest,
            Idempotency = Idempotency,
            ShortIdempotency = ShortIdempotency,
            ShortIdempotencyBytes = ShortIdempotencyBytes,
            ClusterIdentity = cluster,
        };
    }

    /// <summary>
    /// Describes the new store that a repair has built. This state is that of the damaged store. The repair used the
    /// damaged store's readable rows, and entries from other nodes. If the new store is complete, it keeps the damaged
    /// store's id. Otherwise the new store gets a new id and counts as not fully synced, so that it becomes the primary
    /// only in a forced election.
    /// </summary>
    /// <param name="id">The id of the damaged store.</param>
    /// <param name="newId">The random id that the new store gets if it is not complete.</param>
    /// <param name="built">The counts and the digest of the new store.</param>
    /// <param name="isLogIntact">True if this state and its pending batches include the end of the log.</param>
    /// <param name="isIndexIntact">
    /// True if the repair found the latest change of each key, tombstones included. If only tombstones are missing, the
    /// new store still counts as complete. But a learner that syncs from the new store then needs a full sync.
    /// </param>
    public RepairedStore Repaired(Guid id, Guid newId, StoreState built, bool isLogIntact, bool isIndexIntact)
    {
        bool isComplete =
            isLogIntact
            && IsFullySynced
            && built.Digest == Digest
            && built.Entries == Entries
            && built.Idempotency.Count == Idempotency.Count
            && built.ShortIdempotency.Count == ShortIdempotency.Count;
        bool hasAllTombstones = isComplete && isIndexIntact;
        long compactedThrough = hasAllTombstones ? CompactedThrough : Applied.Sequence;
        StoreState state = this with
        {
            CompactedThrough = compactedThrough,
            IsFullySynced = isComplete,
            Cursor = null,
            SyncedThrough = null,
            LocalOnlyEntries = 0,
            LocalBytes = 0,
            Digest = built.Digest,
        };
        return new RepairedStore(isComplete ? id : newId, isComplete, state);
    }

    /// <summary>
    /// Returns the state without the view, as a store of another cluster. A store without replicated data that may join
    /// any cluster becomes like a new one. Any other store skips epochs, because the former masters may have used the
    /// epochs after <see cref="HighestEpoch"/>.
    /// </summary>
    /// <param name="epoch">
    /// The highest epoch that the caller knows. If the store has seen a higher one, nothing changes.
    /// </param>
    /// <param name="cluster">The identity of the new cluster, or empty if the store may join any cluster.</param>
    public StoreState WithoutView(long epoch, Guid cluster)
    {
        if (epoch < HighestEpoch)
        {
            return this;
        }

        bool hasReplicatedData = Last != LogPosition.Zero || Entries != 0;
        if (!hasReplicatedData)
        {
            return Empty with
            {
                HighestEpoch = cluster == Guid.Empty ? 0 : HighestEpoch + SkippedEpochs,
                LocalOnlyEntries = LocalOnlyEntries,
                LocalBytes = LocalBytes,
                ClusterIdentity = cluster,
            };
        }

        return this with
        {
            HighestEpoch = HighestEpoch + SkippedEpochs,
            View = null,
            Candidate = null,
            CandidateEpoch = 0,
            ClusterIdentity = cluster,
        };
    }

    // Returns the pending batches that continue the log after a new applied position. A batch that arrived during a
    // sync is left out if it lies before that position, or if there is a gap between the position and the batch.
    private ImmutableList<Batch> PendingAfter(LogPosition applied)
    {
        int next = Pending.FindIndex(batch => batch.Before == applied);
        return next < 0 ? ImmutableList<Batch>.Empty : Pending.RemoveRange(0, next);
    }
}

/// <summary>A store that was built from a damaged one, see <see cref="StoreState.Repaired"/>.</summary>
public sealed record RepairedStore(Guid Id, bool IsComplete, StoreState State);

/// <summary>The result of <see cref="StoreState.ApplyThrough"/>.</summary>
/// <param name="Applied">The batches to apply, in log order.</param>
/// <param name="Next">The state after they are applied.</param>
public readonly record struct ApplyDecision(ImmutableList<Batch> Applied, StoreState Next);

/// <summary>The result of <see cref="StoreState.EvaluatePage"/>.</summary>
/// <param name="IsAccepted">True if the store may write the page.</param>
/// <param name="StateIfRefused">The state with which the store continues if it refuses the page.</param>
public readonly record struct PageDecision(bool IsAccepted, StoreState StateIfRefused);
