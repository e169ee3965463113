using System.Collections.Concurrent;
using System.Collections.Immutable;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Core.Storage;

namespace Diststore.Tests.Common;

/// <summary>
/// Plays a disk in tests. Writes and page reads take a lock; reads of single keys do not. Disposing keeps the data, so
/// that a simulated restart finds it again.
/// </summary>
public sealed class MemoryStore : IStore
{
    // The limit of entries that one operation removes.
    private const int MaxRemoved = 1024;

    // One step of a scrub, which locks the store.
    private const int MaxScrubbedKeys = 1024;
    private const long MaxScrubbedBytes = 1 << 20;

    private readonly Lock _gate = new();
    private readonly TimeProvider _time;

    // Writes are guarded by `_gate`. Reads are thread-safe.
    private readonly ConcurrentDictionary<string, Entry> _entries = new(StringComparer.Ordinal);
    private readonly ConcurrentDictionary<string, Entry> _local = new(StringComparer.Ordinal);
    private volatile StoreState _state = StoreState.Empty;

    // Guarded by `_gate`.
    private readonly SortedSet<string> _keys = new(KeyOrder.Instance);
    private readonly SortedSet<string> _localKeys = new(KeyOrder.Instance);
    private readonly SortedSet<Change> _changes = new();
    private readonly SortedSet<Tombstone> _tombstonesByAge = new();
    private readonly Dictionary<string, Tombstone> _tombstones = new(StringComparer.Ordinal);
    private readonly SortedSet<Expiry> _expiries = new();
    private readonly List<SnapshotReader> _readers = [];
    private readonly EntryCounts _counts = new();
    private readonly StoreState _uncounted = StoreState.Empty; // the part of a restored digest that no entry explains
    private string? _scrubbedThrough; // the last key that the current scrub has read
    private long _scrubbedDigest; // of the entries up to there, including later writes

    /// <inheritdoc/>
    public IWitnessLog WitnessLog { get; } = new MemoryWitnessLog();

    /// <summary>Creates an empty store.</summary>
    /// <param name="id">The random id of the store.</param>
    /// <param name="time">The clock for the age of synced tombstones.</param>
    public MemoryStore(Guid id, TimeProvider time)
    {
        ArgumentNullException.ThrowIfNull(time);
        Id = id;
        _time = time;
    }

    /// <summary>Creates a store from a backup.</summary>
    /// <param name="id">The random id of the store.</param>
    /// <param name="time">The clock for the age of tombstones.</param>
    /// <param name="state">The result of <see cref="StoreState.Restored"/> for the backup's state.</param>
    /// <param name="entries">The backup's entries.</param>
    public MemoryStore(Guid id, TimeProvider time, StoreState state, IEnumerable<Entry> entries)
        : this(id, time)
    {
        ArgumentNullException.ThrowIfNull(state);
        PutAll([.. entries], readAt: null);

        // Keeps the backup's digest, so that a scrub finds whether these are the entries of the backed-up store.
        _uncounted = StoreState.Empty with { Digest = state.Digest - WithCounts(state).Digest };
        _state = state;
    }

    /// <inheritdoc/>
    public Guid Id { get; }

    /// <inheritdoc/>
    public StoreState State => _state;

    /// <inheritdoc/>
    public IQuarantine Quarantine { get; } = new NoQuarantine();

    /// <inheritdoc/>
    public long? RecentFreeBytes { get; set; }

    /// <inheritdoc/>
    public DiskSpace RecentSpace { get; set; } = DiskSpace.Enough;

    /// <inheritdoc/>
    public DiskNeeds RecentNeeds => default;

    /// <inheritdoc/>
    public DiskStats ReadDiskStats()
    {
        OnReadDiskStats?.Invoke();
        return new DiskStats(FsyncSeconds: null, FreeBytes: null, SizeBytes: null);
    }

    /// <summary>Runs in <see cref="ReadDiskStats"/>, and may block as a disk that hangs does.</summary>
    public Action? OnReadDiskStats { get; set; }

    /// <inheritdoc/>
    public Task WriteBackupAsync(Stream destination, CancellationToken cancellationToken) =>
        throw new NotSupportedException();

    /// <inheritdoc/>
    public ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary)
    {
        ArgumentNullException.ThrowIfNull(view);
        lock (_gate)
        {
            return new ValueTask<StoreState>(_state = _state.WithView(view, asPrimary, Highest));
        }
    }

    /// <inheritdoc/>
    public ValueTask ForgetViewAsync(long epoch, Guid cluster)
    {
        lock (_gate)
        {
            _state = _state.WithoutView(epoch, cluster);
        }

        return ValueTask.CompletedTask;
    }

    /// <inheritdoc/>
    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch)
    {
        ArgumentNullException.ThrowIfNull(batch);
        ArgumentOutOfRangeException.ThrowIfZero(batch.Entries.Length);
        lock (_gate)
        {
            AppendStatus status = _state.EvaluateAppend(epoch, batch);
            if (status == AppendStatus.Persisted)
            {
                _state = _state.WithAppended(batch);
            }

            return new ValueTask<AppendResult>(new AppendResult(status, _state.Last));
        }
    }

    /// <inheritdoc/>
    public ValueTask<bool> ReconcileLogAsync(long epoch, EpochHistory epochs, LogPosition end)
    {
        ArgumentNullException.ThrowIfNull(epochs);
        lock (_gate)
        {
            StoreState? aligned = _state.ReconciledWith(epoch, epochs, end);
            _state = aligned ?? _state;
            return new ValueTask<bool>(aligned is not null);
        }
    }

    /// <inheritdoc/>
    public ValueTask<StoreState> ApplyAsync(LogPosition commit)
    {
        lock (_gate)
        {
            (ImmutableList<Batch> applied, StoreState next) = _state.ApplyThrough(commit);
            foreach (Batch batch in applied)
            {
                foreach (LoggedEntry entry in batch.Entries)
                {
                    // As on another node, which gets only the patch.
                    Entry restored = entry.AsReceived().Restore(_entries.GetValueOrDefault(entry.Key))
                        ?? throw new InvalidOperationException(
                            $"the store lacks the base of {entry.Key} at {entry.Version}"
                        );
                    if (entry is { Patch: not null, Whole: { } whole } && !whole.Equals(restored))
                    {
                        throw new InvalidOperationException($"the patch of {entry.Key} gives another value");
                    }

                    Put(restored, batch.OrderedAt);
                }
            }

            return new ValueTask<StoreState>(_state = WithCounts(next));
        }
    }

    /// <inheritdoc/>
    public ValueTask RememberCandidateAsync(long epoch, MasterId candidate)
    {
        ArgumentNullException.ThrowIfNull(candidate);
        lock (_gate)
        {
            _state = _state.WithCandidate(epoch, candidate);
        }

        return ValueTask.CompletedTask;
    }

    /// <inheritdoc/>
    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue)
    {
        ArgumentNullException.ThrowIfNull(entry);
        lock (_gate)
        {
            long? old = LocalBytesOf(entry.Key);
            WriteOutcome outcome = _state.EvaluateLocalOnlyWrite(old, LiveBytes(entry), maxBytes);
            if (outcome != WriteOutcome.OverQuota)
            {
                _localKeys.Add(entry.Key);
                _local[entry.Key] = entry;
                _state = _state.WithLocalOnlyChange(old, LiveBytes(entry));
            }

            return new(outcome);
        }
    }

    /// <inheritdoc/>
    public ValueTask<bool> DeleteLocalOnlyAsync(string key)
    {
        lock (_gate)
        {
            long? old = LocalBytesOf(key);
            if (old is not null)
            {
                _localKeys.Remove(key);
                _local.TryRemove(key, out _);
                _state = _state.WithLocalOnlyChange(old, null);
            }

            return new(old is not null);
        }
    }

    /// <inheritdoc/>
    public ValueTask DisposeAsync()
    {
        return ValueTask.CompletedTask;
    }

    private StoreState WithCounts(StoreState state) => _counts.ApplyTo(state, _uncounted);

    private LogPosition Highest() => _changes.Count > 0 ? _entries[_changes.Max.Key].Version : LogPosition.Zero;

    // Replaces the existing entry, whatever its version.
    private void Put(Entry entry, DateTimeOffset orderedAt)
    {
        if (_entries.TryGetValue(entry.Key, out Entry? old))
        {
            Uncount(old);
        }
        else
        {
            _keys.Add(entry.Key);
        }

        _readers.ForEach(reader => reader.OnChanging(entry.Key));
        _entries[entry.Key] = entry;
        _changes.Add(new Change(entry.Version.Sequence, entry.Key));
        if (entry.IsTombstone)
        {
            var tombstone = new Tombstone(orderedAt, entry.Version.Sequence, entry.Key);
            _tombstones.Add(entry.Key, tombstone);
            _tombstonesByAge.Add(tombstone);
        }
        else
        {
            Count(entry, 1);
            if (entry.ExpiresAt is { } at)
            {
                _expiries.Add(new Expiry(at, entry.Key));
            }
        }
    }

    private void Remove(string key)
    {
        _readers.ForEach(reader => reader.OnChanging(key));
        if (_entries.TryRemove(key, out Entry? old))
        {
            Uncount(old);
            _keys.Remove(key);
        }
    }

    private void Uncount(Entry old)
    {
        _changes.Remove(new Change(old.Version.Sequence, old.Key));
        if (!old.IsTombstone)
        {
            Count(old, -1);
            if (old.ExpiresAt is { } at)
            {
                _expiries.Remove(new Expiry(at, old.Key));
            }
        }
        else if (_tombstones.Remove(old.Key, out Tombstone tombstone))
        {
            _tombstonesByAge.Remove(tombstone);
        }
    }

    private void Count(Entry entry, int by)
    {
        long hash = DigestOf(entry);
        _counts.Add(entry.Key, by, LiveBytes(entry), hash, expires: entry.ExpiresAt is not null);
        if (_scrubbedThrough is { } last && KeyOrder.Instance.Compare(entry.Key, last) <= 0)
        {
            _scrubbedDigest += by * hash;
        }
    }

    private static long DigestOf(Entry entry)
    {
        bool isInDigest = !entry.IsTombstone && SystemKeys.IsInDigest(entry.Key);
        return isInDigest ? EntryHash.Of(Encoding.UTF8.GetBytes(entry.Key), entry) : 0;
    }

    private long? LocalBytesOf(string key) => _local.TryGetValue(key, out Entry? entry) ? LiveBytes(entry) : null;

    private static long LiveBytes(Entry entry) => Encoding.UTF8.GetByteCount(entry.Key) + entry.Value!.Length;

    /// <inheritdoc/>
    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid timeline)
    {
        lock (_gate)
        {
            StoreState? started = _state.StartSync(epoch, kind, timeline);
            _state = started ?? _state;
            return new ValueTask<bool>(started is not null);
        }
    }

    /// <inheritdoc/>
    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        lock (_gate)
        {
            StoreState state = _state;
            (bool isTaken, _state) = state.EvaluatePage(epoch, after, page);
            if (!isTaken)
            {
                return new ValueTask<PageOutcome>(PageOutcome.Refused);
            }

            string? last = page.LastKey(after);
            if (last is not null || !page.HasMore)
            {
                var pageKeys = page.Entries.Select(static entry => entry.Key).ToHashSet(StringComparer.Ordinal);
                List<string> obsolete =
                [
                    .. KeysFrom(_keys, after, page.HasMore ? last : null)
                        .Where(key => key != after && !pageKeys.Contains(key))
                        .Take(MaxRemoved),
                ];
                obsolete.ForEach(Remove);
                if (obsolete.Count == MaxRemoved)
                {
                    _state = WithCounts(state);
                    return new ValueTask<PageOutcome>(PageOutcome.Partial);
                }
            }

            PutAll(page.Entries, page.ReadAt);
            _state = WithCounts(state.AfterPage(after, page));
            return new ValueTask<PageOutcome>(PageOutcome.Written);
        }
    }

    /// <inheritdoc/>
    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        lock (_gate)
        {
            if (_state.AfterChanges(epoch, page) is not { } next)
            {
                return new ValueTask<bool>(false);
            }

            PutAll(page.Entries, page.ReadAt);
            _state = WithCounts(next);
            return new ValueTask<bool>(true);
        }
    }

    /// <inheritdoc/>
    public ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom)
    {
        lock (_gate)
        {
            long end = _state.CompactableThrough(keepFrom);
            var old = _tombstonesByAge
                .TakeWhile(tombstone => tombstone.OrderedAt < orderedBefore)
                .Where(tombstone => tombstone.Sequence <= end)
                .Take(MaxRemoved)
                .ToList();
            if (old.Count > 0)
            {
                old.ForEach(tombstone => Remove(tombstone.Key));
                _state = _state.WithCompactedThrough(old.Max(static tombstone => tombstone.Sequence));
            }

            return new ValueTask<bool>(old.Count == MaxRemoved);
        }
    }

    /// <inheritdoc/>
    public ValueTask<bool> PurgeIdempotencyRecordsAsync()
    {
        lock (_gate)
        {
            if (_state.NextPurge is not { } purge)
            {
                return new ValueTask<bool>(false);
            }

            List<Change> rows = purge.IsEmpty
                ? []
                :
                [
                    .. _changes
                        .GetViewBetween(new Change(purge.After + 1, ""), new Change(purge.End + 1, ""))
                        .Take(MaxRemoved),
                ];
            rows.FindAll(row => purge.Covers(row.Key)).ForEach(row => Remove(row.Key));

            // After a change of the timeline two rows may have the same sequence, so the last one is scanned again.
            _state = WithCounts(_state.WithPurged(purge, rows.Count == MaxRemoved ? rows[^1].Sequence - 1 : purge.End));
            return new ValueTask<bool>(_state.NextPurge is not null);
        }
    }

    // A sync does not carry the time of each write, so the age of its tombstones counts from the page's time.
    private void PutAll(ImmutableArray<Entry> entries, DateTimeOffset? readAt)
    {
        DateTimeOffset now = readAt ?? _time.GetUtcNow();
        foreach (Entry entry in entries)
        {
            Put(entry, now);
        }
    }

    /// <inheritdoc/>
    public ValueTask<Entry?> ReadAsync(string key) => new(_entries.GetValueOrDefault(key));

    /// <inheritdoc/>
    public IKeyReader OpenSnapshot()
    {
        lock (_gate)
        {
            _readers.Add(new SnapshotReader(this));
            return _readers[^1];
        }
    }

    /// <inheritdoc/>
    public bool TryRead(string key, out Entry? entry)
    {
        entry = _entries.GetValueOrDefault(key);
        return true;
    }

    /// <inheritdoc/>
    public ValueTask<ScrubResult?> ScrubAsync(bool restart)
    {
        lock (_gate)
        {
            (_scrubbedThrough, _scrubbedDigest) = restart ? (null, 0) : (_scrubbedThrough, _scrubbedDigest);
            string? before = _scrubbedThrough;
            int keys = 0;
            long bytes = 0;
            foreach (string key in KeysFrom(_keys, before, null).Where(key => key != before))
            {
                if (keys == MaxScrubbedKeys || bytes >= MaxScrubbedBytes)
                {
                    return new ValueTask<ScrubResult?>((ScrubResult?)null);
                }

                Entry entry = _entries[key];
                _scrubbedDigest += DigestOf(entry);
                _scrubbedThrough = key;
                keys++;
                bytes += entry.SizeBytes;
            }

            return new ValueTask<ScrubResult?>(
                new ScrubResult(
                    _state.Applied,
                    _scrubbedDigest == _state.Digest ? null : "entries are missing, or earlier versions replace them"
                )
            );
        }
    }

    /// <inheritdoc/>
    public ValueTask<Entry?> ReadLocalOnlyAsync(string key) => new(_local.GetValueOrDefault(key));

    /// <inheritdoc/>
    public ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes)
    {
        var keys = new List<string>();
        long bytes = 0;
        lock (_gate)
        {
            foreach (string key in KeysFrom(_localKeys, after, through).Where(key => key != after))
            {
                if (bytes >= maxBytes)
                {
                    return new ValueTask<LocalKeysPage>(new LocalKeysPage(keys, HasMore: true));
                }

                keys.Add(key);
                bytes += 2 * key.Length;
            }
        }

        return new ValueTask<LocalKeysPage>(new LocalKeysPage(keys, HasMore: false));
    }

    /// <inheritdoc/>
    public ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        ArgumentNullException.ThrowIfNull(keys);
        var entries = new List<Entry?>(keys.Count);
        long bytes = 0;
        foreach (string key in keys)
        {
            Entry? entry = _entries.GetValueOrDefault(key);
            bytes += entry?.SizeBytes ?? 0;
            if (entries.Count > 0 && bytes > maxBytes)
            {
                break;
            }

            entries.Add(entry);
        }

        return new ValueTask<ManyEntries>(new ManyEntries(entries));
    }

    /// <inheritdoc/>
    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        lock (_gate)
        {
            return new VisibleEntries(this).ReadManyAsync(keys, maxBytes);
        }
    }

    /// <inheritdoc/>
    public ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys)
    {
        ArgumentNullException.ThrowIfNull(keys);
        return new ValueTask<IReadOnlyList<EntryHeader?>>([
            .. keys.Select(key => _entries.GetValueOrDefault(key) is { } entry ? EntryHeader.Of(entry) : null),
        ]);
    }

    /// <inheritdoc/>
    public ValueTask<KeyPage> ScanAsync(KeyScan scan)
    {
        ArgumentNullException.ThrowIfNull(scan);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(scan.MaxKeys);
        ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
        long bytes = 0;
        bool more = false;
        lock (_gate)
        {
            foreach (string key in KeysToScan(prefix: "", scan.After))
            {
                Entry entry = _entries[key];
                if (entry.IsTombstone && !scan.Tombstones)
                {
                    continue;
                }

                // HasMore is only true if another matching entry follows.
                more = entries.Count >= scan.MaxKeys || (entries.Count > 0 && bytes >= scan.MaxBytes);
                if (more)
                {
                    break;
                }

                entries.Add(entry);
                bytes += entry.SizeBytes;
            }

            return new ValueTask<KeyPage>(
                new KeyPage(entries.DrainToImmutable(), more, _state.Applied, _state.CompactedThrough)
            );
        }
    }

    /// <inheritdoc/>
    public ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan) => new(ScanHeaders(scan));

    public ValueTask<T> ReadInSnapshotAsync<T>(Func<IKeyReader, T> read)
    {
        lock (_gate)
        {
            using IKeyReader snapshot = OpenSnapshot();
            return new(read(snapshot));
        }
    }

    private HeaderPage ScanHeaders(HeaderScan scan)
    {
        ArgumentNullException.ThrowIfNull(scan);
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(scan.MaxKeys);
        lock (_gate)
        {
            IEnumerable<string> keys = KeysToScan(scan.First, scan.After)
                .TakeWhile(key => key.StartsWith(scan.Prefix, StringComparison.Ordinal));
            return ReadHeaders(scan, keys);
        }
    }

    /// <inheritdoc/>
    public ValueTask<IReadOnlyList<EntryHeader>> ReadExpiredAsync(
        DateTimeOffset now,
        int limit,
        TaskKind kind = TaskKind.None
    )
    {
        lock (_gate)
        {
            int characters = 0;
            return new ValueTask<IReadOnlyList<EntryHeader>>([
                .. _expiries
                    .TakeWhile(expiry => expiry.At <= now)
                    .Where(expiry => SystemKeys.TaskKindOf(expiry.Key) == kind)
                    .Take(limit)
                    .TakeWhile(expiry => HasRoomFor(expiry.Key))
                    .Select(expiry => EntryHeader.Of(_entries[expiry.Key])),
            ]);

            bool HasRoomFor(string key)
            {
                bool hasRoom = characters < KeyRules.MaxCharactersPerStep;
                characters += key.Length;
                return hasRoom;
            }
        }
    }

    /// <inheritdoc/>
    public ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes)
    {
        ImmutableArray<Entry>.Builder entries = ImmutableArray.CreateBuilder<Entry>();
        long bytes = 0;
        bool more = false;
        lock (_gate)
        {
            foreach (Change row in ChangesAfter(since))
            {
                more = entries.Count > 0 && bytes >= maxBytes;
                if (more)
                {
                    break;
                }

                Entry entry = _entries[row.Key];
                entries.Add(entry);
                bytes += entry.SizeBytes;
            }

            StoreState state = _state;
            long through = more ? entries[^1].Version.Sequence : state.Applied.Sequence;
            return new ValueTask<ChangePage>(
                new ChangePage(
                    entries.DrainToImmutable(),
                    through,
                    !more,
                    state.Applied,
                    state.Epochs,
                    state.CompactedThrough,
                    state.Idempotency.ExpiredThrough,
                    state.ShortIdempotency.ExpiredThrough
                )
            );
        }
    }

    /// <inheritdoc/>
    public ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows)
    {
        ImmutableArray<IndexedChange>.Builder found = ImmutableArray.CreateBuilder<IndexedChange>();
        long bytes = 0;
        bool more = false;
        lock (_gate)
        {
            foreach (Change row in ChangesAfter(since))
            {
                more = found.Count >= maxRows || bytes >= ChangeIndexPage.MaxBytes;
                if (more)
                {
                    break;
                }

                found.Add(new IndexedChange(row.Sequence, row.Key));
                bytes += sizeof(char) * row.Key.Length;
            }

            long through = more ? found[^1].Sequence : _state.Applied.Sequence;
            return new ValueTask<ChangeIndexPage>(
                new ChangeIndexPage(
                    found.DrainToImmutable(),
                    through,
                    !more,
                    _state.Applied,
                    _state.Epochs,
                    _state.CompactedThrough
                )
            );
        }
    }

    // Guarded by `_gate`. Excludes rows after the applied position, which belong to an unfinished sync. Keys are never
    // empty, so the lower bound excludes `since` and the upper bound includes the applied sequence.
    private SortedSet<Change> ChangesAfter(long since) =>
        since < _state.Applied.Sequence
            ? _changes.GetViewBetween(new Change(since + 1, ""), new Change(_state.Applied.Sequence + 1, ""))
            : [];

    private HeaderPage ReadHeaders(HeaderScan scan, IEnumerable<string> keys, Func<string, Entry?>? read = null)
    {
        read ??= _entries.GetValueOrDefault;
        ImmutableArray<EntryHeader>.Builder headers = ImmutableArray.CreateBuilder<EntryHeader>();
        string? scanned = null;
        long bytes = 0;
        int rows = 0;
        foreach (string key in keys)
        {
            if (
                headers.Count >= scan.MaxKeys
                || rows >= HeaderScan.MaxRows
                || (headers.Count > 0 && bytes >= scan.MaxBytes)
            )
            {
                return new HeaderPage(headers.DrainToImmutable(), scanned, _state.Applied, rows);
            }

            rows++;
            scanned = key;
            if (read(key) is { IsTombstone: false } entry && !(scan.NotExpiredAt is { } now && entry.HasExpired(now)))
            {
                headers.Add(EntryHeader.Of(entry));
                bytes += headers[^1].SizeBytes;
            }
        }

        return new HeaderPage(headers.DrainToImmutable(), null, _state.Applied, rows);
    }

    private IEnumerable<string> KeysToScan(string prefix, string? after)
    {
        bool continues = after is not null && KeyOrder.Instance.Compare(after, prefix) >= 0;
        return continues ? KeysFrom(_keys, after, null).Where(key => key != after) : KeysFrom(_keys, prefix, null);
    }

    // Both bounds are inclusive; null means no bound. Takes logarithmic time.
    private static SortedSet<string> KeysFrom(SortedSet<string> keys, string? lower, string? upper)
    {
        if (keys.Count == 0)
        {
            return keys;
        }

        lower ??= keys.Min!;
        upper ??= keys.Max!;
        return KeyOrder.Instance.Compare(lower, upper) > 0 ? [] : keys.GetViewBetween(lower, upper);
    }

    // During a full sync the store holds entries of two timelines, so a sequence alone is not unique.
    private readonly record struct Change(long Sequence, string Key) : IComparable<Change>
    {
        public int CompareTo(Change other)
        {
            int bySequence = Sequence.CompareTo(other.Sequence);
            return bySequence != 0 ? bySequence : string.CompareOrdinal(Key, other.Key);
        }
    }

    private readonly record struct Expiry(DateTimeOffset At, string Key) : IComparable<Expiry>
    {
        public int CompareTo(Expiry other)
        {
            int byTime = At.CompareTo(other.At);
            return byTime != 0 ? byTime : string.CompareOrdinal(Key, other.Key);
        }
    }

    private readonly record struct Tombstone(DateTimeOffset OrderedAt, long Sequence, string Key)
        : IComparable<Tombstone>
    {
        public int CompareTo(Tombstone other)
        {
            int byAge = OrderedAt.CompareTo(other.OrderedAt);
            return byAge != 0 ? byAge : new Change(Sequence, Key).CompareTo(new Change(other.Sequence, other.Key));
        }
    }

    // Keeps the former entry of each key that changes while it is open. Guarded by `_gate`.
    private sealed class SnapshotReader(MemoryStore store) : IKeyReader
    {
        private readonly Dictionary<string, Entry?> _former = [];

        public KeyCounts KeyCounts { get; } = store.State.KeyCounts;

        public PendingFlushes Flushes { get; } = store.State.Flushes;

        public void OnChanging(string key) => _former.TryAdd(key, store._entries.GetValueOrDefault(key));

        public KeyState Read(string key, bool needsValue)
        {
            lock (store._gate)
            {
                KeyState state = KeyState.Of(Find(key));
                return needsValue ? state : state with { Value = null };
            }
        }

        // A deleted key keeps its row for longer than a reader is open.
        public HeaderPage ScanHeaders(HeaderScan scan)
        {
            lock (store._gate)
            {
                IEnumerable<string> keys = store
                    .KeysToScan(scan.First, scan.After)
                    .TakeWhile(key => key.StartsWith(scan.Prefix, StringComparison.Ordinal));
                return store.ReadHeaders(scan, keys, Find);
            }
        }

        public List<string> ReadLongest(byte type, string prefix, int limit)
        {
            lock (store._gate)
            {
                IEnumerable<string> keys = store
                    ._entries.Keys.Where(key => key.StartsWith(prefix, StringComparison.Ordinal))
                    .Where(key => ClassOf(key).Type == type)
                    .OrderBy(key => ClassOf(key).Group)
                    .ThenBy(static key => key, KeyOrder.Instance);
                return [.. keys.Take(limit)];
            }

            LengthClass ClassOf(string key) => LengthIndex.ClassOf(Find(key)?.Format.Encode());
        }

        public void Dispose()
        {
            lock (store._gate)
            {
                store._readers.Remove(this);
            }
        }

        private Entry? Find(string key) =>
            _former.TryGetValue(key, out Entry? entry) ? entry : store._entries.GetValueOrDefault(key);
    }
}
