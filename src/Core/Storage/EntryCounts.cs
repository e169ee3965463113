using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Core.Storage;

/// <summary>
/// Sums up changes to the key counts, sizes and digest of a <see cref="StoreState"/>. Every store uses this class, so
/// that all stores count each kind of key alike. Not thread-safe.
/// </summary>
public sealed class EntryCounts
{
    private readonly long[] _keys = new long[KeyCounts.Length];
    private long _entries;
    private long _liveBytes;
    private long _historyBytes;
    private long _digest;
    private long _idempotencyRecords;
    private long _shortLivedRecords;
    private long _shortLivedRecordBytes;

    /// <summary>Counts an entry that is not a tombstone.</summary>
    /// <param name="key">The entry's key.</param>
    /// <param name="sign">1 for an entry that is added, and -1 for one that is removed.</param>
    /// <param name="liveBytes">The size of its key and value in bytes.</param>
    /// <param name="hash">Its <see cref="EntryHash"/>.</param>
    /// <param name="expires">True if it has an expiry time.</param>
    public void Add(string key, int sign, long liveBytes, long hash, bool expires)
    {
        if (SystemKeys.IsInDigest(key))
        {
            _digest += sign * hash;
        }

        if (!SystemKeys.IsSystem(key))
        {
            _entries += sign;
            _liveBytes += sign * liveBytes;
            int database = DatabasePrefixes.Of(key);
            if (database >= 0)
            {
                _keys[database] += sign;
                _keys[DatabasePrefixes.Count + database] += expires ? sign : 0;
            }
        }
        else if (SystemKeys.IsPage(key))
        {
            _liveBytes += sign * liveBytes;
        }
        else if (SystemKeys.IsHistory(key))
        {
            _liveBytes += sign * liveBytes;
            _historyBytes += sign * liveBytes;
        }
        else if (SystemKeys.IsIdempotencyRecord(key))
        {
            _idempotencyRecords += sign;
        }
        else if (SystemKeys.IsShortIdempotencyRecord(key))
        {
            _shortLivedRecords += sign;
            _shortLivedRecordBytes += sign * liveBytes;
        }
    }

    /// <summary>Returns <paramref name="next"/> with the counts of <paramref name="old"/> plus these.</summary>
    public StoreState ApplyTo(StoreState next, StoreState old)
    {
        return next with
        {
            Entries = old.Entries + _entries,
            KeyCounts = new KeyCounts([.. _keys.Select((change, at) => old.KeyCounts.Values[at] + change)]),
            LiveBytes = old.LiveBytes + _liveBytes,
            HistoryBytes = old.HistoryBytes + _historyBytes,
            Digest = old.Digest + _digest,
            Idempotency = next.Idempotency with { Count = old.Idempotency.Count + _idempotencyRecords },
            ShortIdempotency = next.ShortIdempotency with { Count = old.ShortIdempotency.Count + _shortLivedRecords },
            ShortIdempotencyBytes = old.ShortIdempotencyBytes + _shortLivedRecordBytes,
        };
    }
}
