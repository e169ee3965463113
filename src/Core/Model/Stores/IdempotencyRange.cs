using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Stores;

/// <summary>The state of one kind of idempotency records in a store: the short-lived ones, or the others.</summary>
/// <param name="Count">The number of these records, including expired ones that are not removed yet.</param>
/// <param name="ExpiredThrough">The records that were written up to this sequence have expired.</param>
/// <param name="PurgedThrough">The sequence up to which expired records have been removed.</param>
public readonly record struct IdempotencyRange(long Count = 0, long ExpiredThrough = 0, long PurgedThrough = 0)
{
    /// <summary>
    /// Returns the state after the records up to the sequence <paramref name="through"/> have expired.
    /// </summary>
    public IdempotencyRange WithExpired(long through) =>
        this with
        {
            ExpiredThrough = Math.Max(ExpiredThrough, through),
        };
}

/// <summary>The next removal of expired idempotency records from a store.</summary>
/// <param name="IsShort">True if the purge removes short-lived records, false for the other kind.</param>
/// <param name="After">The sequence up to which earlier purges have removed the records.</param>
/// <param name="End">The last sequence to remove.</param>
/// <param name="IsEmpty">
/// True if the store has no records of the kind that <paramref name="IsShort"/> selects, so that no scan is needed.
/// </param>
public readonly record struct IdempotencyPurge(bool IsShort, long After, long End, bool IsEmpty)
{
    /// <summary>Returns whether a key belongs to a record of the kind that this purge removes.</summary>
    public bool Covers(string key) =>
        IsShort ? SystemKeys.IsShortIdempotencyRecord(key) : SystemKeys.IsIdempotencyRecord(key);
}
