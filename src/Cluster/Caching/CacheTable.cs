using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;
using Diststore.Core.Storage;

namespace Diststore.Cluster.Caching;

/// <summary>
/// Holds cached entries in memory, up to a limit for their total size. An entry expires after the table's maximum
/// lifetime, or earlier if it has a shorter time to live. The table holds an absence as a tombstone, which only
/// <see cref="TryGet"/> returns. If this process's clients have read an entry that changes or expires, its key joins
/// the <see cref="RefreshQueue"/>. Reads are thread-safe, take no lock and allocate nothing. Callers must serialize
/// writes.
/// </summary>
internal sealed class CacheTable
{
    private const long Never = long.MaxValue;

    // An entry is refreshed in the last tenth of its lifetime.
    private const int RefreshWindowDivisor = 10;

    // Limits the entries that one call of QueueExpiring visits, because its caller holds a lock.
    private const int MaxVisitsPerCall = 10_000;

    private readonly SieveTable<CachedEntry> _entries;
    private readonly TimeProvider _time;
    private readonly Func<TimeSpan> _cacheAge;
    private readonly long _maxBytes;
    private readonly long _maxEntryLifetime; // in timestamp units of the clock

    /// <summary>Creates an empty table.</summary>
    /// <param name="maxBytes">The limit for the sum of <see cref="Entry.SizeBytes"/>.</param>
    /// <param name="maxEntryLifetime">
    /// The longest time that an entry stays cached, even if it has no expiry time; at most about 30 years.
    /// </param>
    /// <param name="time">The clock. The table uses only monotonic timestamps, never the wall clock.</param>
    /// <param name="cacheAge">
    /// Returns the time since the cache was last known to be current. That time does not count toward the lifetime.
    /// Otherwise the cache would empty itself in an outage, when no entry can be fetched again.
    /// </param>
    public CacheTable(long maxBytes, TimeSpan maxEntryLifetime, TimeProvider time, Func<TimeSpan> cacheAge)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(maxBytes);
        ArgumentOutOfRangeException.ThrowIfLessThan(maxEntryLifetime, TimeSpan.Zero);
        _entries = new SieveTable<CachedEntry>(maxBytes);
        _maxBytes = maxBytes;
        _time = time;
        _cacheAge = cacheAge;
        _maxEntryLifetime = ToTimestampUnits(maxEntryLifetime);
    }

    /// <summary>Thread-safe.</summary>
    public RefreshQueue RefreshQueue { get; } = new();

    /// <summary>The number of values, including expired ones that still take memory. Thread-safe.</summary>
    public int Count => _entries.ValueCount;

    /// <summary>The sum of <see cref="Entry.SizeBytes"/>. Thread-safe.</summary>
    public long Bytes => _entries.Bytes;

    /// <summary>The keys of all values that have not expired, in no order. Thread-safe.</summary>
    public IEnumerable<string> Keys
    {
        get
        {
            long now = _time.GetTimestamp();
            return _entries.Slots.Where(cached => HasValue(cached, now)).Select(static cached => cached.Entry.Key);
        }
    }

    /// <summary>
    /// Returns the header of an unexpired entry, or null. Unlike <see cref="TryGet"/>, this method does not
    /// protect the entry from eviction. Thread-safe.
    /// </summary>
    public EntryHeader? Peek(string key) =>
        _entries.TryGet(key, out CachedEntry? cached) && HasValue(cached, _time.GetTimestamp())
            ? EntryHeader.Of(cached.Entry)
            : null;

    /// <summary>
    /// Finds an entry that has not expired, and its remaining time to live: <see langword="null"/> if the entry does
    /// not expire. A read for another node (<paramref name="isForPeer"/>) pays for no refresh. Thread-safe.
    /// </summary>
    public bool TryGet(
        string key,
        [MaybeNullWhen(false)] out Entry entry,
        out TimeSpan? timeToLive,
        bool isForPeer = false
    )
    {
        entry = null;
        timeToLive = null;
        if (!_entries.TryGet(key, out CachedEntry? cached))
        {
            return false;
        }

        long now = _time.GetTimestamp();
        if (HasExpired(cached, now))
        {
            return false;
        }

        if (cached.EntryExpiresAt != Never)
        {
            timeToLive = TimeSpan.FromSeconds((double)(cached.EntryExpiresAt - now) / _time.TimestampFrequency);
        }

        // Like MarkRead, this writes the field only if it changes.
        if (!isForPeer && cached.Credit != RefreshQueue.RefreshesPerRead)
        {
            cached.Credit = RefreshQueue.RefreshesPerRead;
        }

        cached.MarkRead();
        entry = cached.Entry;
        return true;
    }

    /// <summary>
    /// Adds or renews an entry. Returns false if the table has a newer version. If the entry has expired or is
    /// too large, removes the key and returns false.
    /// </summary>
    /// <param name="entry">The entry.</param>
    /// <param name="timeToLive">The entry's remaining time to live, if it is known.</param>
    public bool TryAdd(Entry entry, TimeSpan? timeToLive = null)
    {
        DropExpired();
        if (_entries.TryGet(entry.Key, out CachedEntry? cached) && cached.Entry.Version > entry.Version)
        {
            return false;
        }

        int credit = Math.Max(RefreshQueue.Remove(entry.Key), cached?.Credit ?? 0);
        if (timeToLive <= TimeSpan.Zero || entry.SizeBytes > _maxBytes)
        {
            _entries.Remove(entry.Key);
            return false;
        }

        long now = _time.GetTimestamp();
        long expiresAt = EntryExpiryOf(entry, timeToLive, now);
        _entries.Set(new CachedEntry(entry, now + _maxEntryLifetime, expiresAt) { Credit = credit });
        return true;
    }

    /// <summary>Removes a key if its cached version is lower than <paramref name="version"/>.</summary>
    public bool DropOlderThan(string key, LogPosition version)
    {
        if (!_entries.TryGet(key, out CachedEntry? cached) || cached.Entry.Version >= version)
        {
            return false;
        }

        QueueIfPaidFor(cached);
        return _entries.Remove(key);
    }

    /// <summary>
    /// Queues the refreshes of the entries whose lifetime will soon end. They may fill half of the queue, so that
    /// changed keys still find room. Returns true if further entries are due.
    /// </summary>
    public bool QueueExpiring()
    {
        long dueThrough = _time.GetTimestamp() + (_maxEntryLifetime / RefreshWindowDivisor);
        int visits = 0;
        while (_entries.OldestUnvisited is { } cached && cached.CachedUntil <= dueThrough)
        {
            if (visits == MaxVisitsPerCall || RefreshQueue.Count >= RefreshQueue.MaxKeys / 2)
            {
                return true;
            }

            QueueIfPaidFor(cached);
            _entries.MarkVisited(cached);
            visits++;
        }

        return false;
    }

    public void DropAbsence(string key)
    {
        if (_entries.TryGet(key, out CachedEntry? cached) && cached.Entry.IsTombstone)
        {
            _entries.Remove(key);
        }
    }

    /// <summary>
    /// Removes expired entries, in the order in which they were added. Stops at the first entry that has not expired.
    /// So a later entry with a short time to live can stay in memory after it has expired.
    /// </summary>
    public void DropExpired()
    {
        long now = _time.GetTimestamp();
        while (_entries.Oldest is { } oldest && HasExpired(oldest, now))
        {
            _entries.Remove(oldest.Entry.Key);
        }
    }

    public void Clear()
    {
        _entries.Clear();
        RefreshQueue.Clear();
    }

    private void QueueIfPaidFor(CachedEntry cached)
    {
        if (cached.Credit > 0)
        {
            cached.Credit--;
            RefreshQueue.Add(cached.Entry, cached.Credit);
        }
    }

    private bool HasValue(CachedEntry cached, long now) => !cached.Entry.IsTombstone && !HasExpired(cached, now);

    private bool HasExpired(CachedEntry cached, long now)
    {
        if (now >= cached.EntryExpiresAt)
        {
            return true;
        }

        return now >= cached.CachedUntil && _time.GetElapsedTime(cached.CachedUntil, now) >= _cacheAge();
    }

    // Returns the timestamp at which the entry itself expires.
    private long EntryExpiryOf(Entry entry, TimeSpan? timeToLive, long now)
    {
        if (timeToLive is { } remaining)
        {
            return now + ToTimestampUnits(remaining);
        }

        if (entry.ExpiresAt is null)
        {
            return Never;
        }

        // The entry has an expiry time, but the caller does not know the remaining time to live. So the end of its time
        // in the cache stands in for the entry's expiry.
        return now + _maxEntryLifetime;
    }

    // Returns at most half of long.MaxValue, so that adding it to a timestamp never overflows.
    private long ToTimestampUnits(TimeSpan span) =>
        (long)Math.Min(span.TotalSeconds * _time.TimestampFrequency, long.MaxValue / 2.0);

    private sealed class CachedEntry(Entry entry, long cachedUntil, long entryExpiresAt) : SieveSlot(entry)
    {
        // A timestamp of this process. Once the cache is current as of that time, the entry is no longer served.
        public readonly long CachedUntil = cachedUntil;

        // The timestamp of this process at which the entry itself expires, or Never. The similar Entry.ExpiresAt is a
        // time on the primary's clock, and cannot be used here.
        public readonly long EntryExpiresAt = entryExpiresAt;

        // The refreshes that reads have paid for. Readers and writers may race, which gains or loses one refresh.
        public volatile int Credit;
    }
}
