using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Caching;

/// <summary>
/// Holds copies in memory, up to a limit for their total size. A copy expires after the table's maximum lifetime for
/// copies, or earlier if its entry has a shorter time to live. Reads are thread-safe, take no lock and allocate
/// nothing. Callers must serialize writes.
/// </summary>
internal sealed class CacheTable
{
    private const long Never = long.MaxValue;

    private readonly SieveTable<Copy> _copies;
    private readonly TimeProvider _time;
    private readonly long _maxBytes;
    private readonly long _maxCopyLifetime; // in timestamp units of the clock

    /// <summary>Creates an empty table.</summary>
    /// <param name="maxBytes">The limit for the sum of <see cref="Entry.SizeBytes"/>.</param>
    /// <param name="maxCopyLifetime">
    /// The maximum lifetime of a copy, whether or not its entry expires; at most about 30 years.
    /// </param>
    /// <param name="time">The clock. The table uses only monotonic timestamps, never the wall clock.</param>
    public CacheTable(long maxBytes, TimeSpan maxCopyLifetime, TimeProvider time)
    {
        ArgumentOutOfRangeException.ThrowIfNegative(maxBytes);
        ArgumentOutOfRangeException.ThrowIfLessThan(maxCopyLifetime, TimeSpan.Zero);
        _copies = new SieveTable<Copy>(maxBytes);
        _maxBytes = maxBytes;
        _time = time;
        _maxCopyLifetime = ToTimestampUnits(maxCopyLifetime);
    }

    /// <summary>The number of copies, including expired ones that still take memory. Thread-safe.</summary>
    public int Count => _copies.Count;

    /// <summary>The sum of <see cref="Entry.SizeBytes"/>. Thread-safe.</summary>
    public long Bytes => _copies.Bytes;

    /// <summary>The keys of all copies that have not expired, in no order. Thread-safe.</summary>
    public IEnumerable<string> Keys
    {
        get
        {
            long now = _time.GetTimestamp();
            return _copies.Slots.Where(copy => now < copy.ExpiresAt).Select(static copy => copy.Entry.Key);
        }
    }

    /// <summary>
    /// Returns whether there is a copy that has not expired. Unlike <see cref="TryGet"/>, this method does not protect
    /// the copy from eviction. Thread-safe.
    /// </summary>
    public bool Contains(string key) => _copies.TryGet(key, out Copy? copy) && _time.GetTimestamp() < copy.ExpiresAt;

    /// <summary>
    /// Finds a copy that has not expired, and the entry's remaining time to live: <see langword="null"/> if the entry
    /// does not expire. Thread-safe.
    /// </summary>
    public bool TryGet(string key, [MaybeNullWhen(false)] out Entry entry, out TimeSpan? timeToLive)
    {
        entry = null;
        timeToLive = null;
        if (!_copies.TryGet(key, out Copy? copy))
        {
            return false;
        }

        long now = _time.GetTimestamp();
        if (now >= copy.ExpiresAt)
        {
            return false;
        }

        if (copy.EntryExpiresAt != Never)
        {
            timeToLive = TimeSpan.FromSeconds((double)(copy.EntryExpiresAt - now) / _time.TimestampFrequency);
        }

        copy.MarkRead();
        entry = copy.Entry;
        return true;
    }

    /// <summary>
    /// Adds or renews a copy. Returns false if the table has a copy with a newer version. If the entry is a tombstone,
    /// has expired or is too large, removes any copy of the key and returns false.
    /// </summary>
    /// <param name="entry">The entry.</param>
    /// <param name="timeToLive">The entry's remaining time to live, if it is known.</param>
    public bool TryAdd(Entry entry, TimeSpan? timeToLive = null)
    {
        DropExpired();
        if (_copies.TryGet(entry.Key, out Copy? copy) && copy.Entry.Version > entry.Version)
        {
            return false;
        }

        if (entry.IsTombstone || timeToLive <= TimeSpan.Zero || entry.SizeBytes > _maxBytes)
        {
            _copies.Remove(entry.Key);
            return false;
        }

        long now = _time.GetTimestamp();
        long entryExpiresAt = EntryExpiryOf(entry, timeToLive, now);
        long copyExpiresAt = Math.Min(now + _maxCopyLifetime, entryExpiresAt);
        _copies.Set(new Copy(entry, copyExpiresAt, entryExpiresAt));
        return true;
    }

    /// <summary>Removes the copy of a key if the copy's version is lower than <paramref name="version"/>.</summary>
    public bool DropOlderThan(string key, LogPosition version)
    {
        if (!_copies.TryGet(key, out Copy? copy) || copy.Entry.Version >= version)
        {
            return false;
        }

        return _copies.Remove(key);
    }

    /// <summary>
    /// Removes expired copies, in the order in which they were added. Stops at the first copy that has not expired. So
    /// a later copy with a short time to live can stay in memory after it has expired.
    /// </summary>
    public void DropExpired()
    {
        long now = _time.GetTimestamp();
        while (_copies.Oldest is { } oldest && oldest.ExpiresAt <= now)
        {
            _copies.Remove(oldest.Entry.Key);
        }
    }

    /// <summary>Removes all copies.</summary>
    public void Clear() => _copies.Clear();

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

        // The entry has an expiry time, but the caller does not know the remaining time to live. So the end of the
        // copy's lifetime stands in for the entry's expiry.
        return now + _maxCopyLifetime;
    }

    // Returns at most half of long.MaxValue, so that adding it to a timestamp never overflows.
    private long ToTimestampUnits(TimeSpan span) =>
        (long)Math.Min(span.TotalSeconds * _time.TimestampFrequency, long.MaxValue / 2.0);

    private sealed class Copy(Entry entry, long expiresAt, long entryExpiresAt) : SieveSlot(entry)
    {
        // The timestamp of this process from which the copy is no longer served. Never later than EntryExpiresAt.
        public readonly long ExpiresAt = expiresAt;

        // The timestamp of this process at which the entry itself expires, or Never. The similar Entry.ExpiresAt is a
        // time on the primary's clock, and cannot be used here.
        public readonly long EntryExpiresAt = entryExpiresAt;
    }
}
