namespace Diststore.Core.Caching;

/// <content>Results of reads and writes at nodes and gateways. A file of its own, because the client compiles the rest without these types.</content>
internal sealed partial class CopyCache
{
    /// <summary>Finds a copy. The result reports its freshness.</summary>
    public LookupResult Find(string key)
    {
        CopyState state = Find(key, out Entry? copy, out TimeSpan? timeToLive);
        return new LookupResult(copy, state.CurrentAsOf.Age(_time), state.CompleteThrough ?? LogPosition.Zero, state.History, timeToLive);
    }

    /// <summary>Replaces copies after a transaction of this process was acknowledged.</summary>
    /// <param name="transaction">The transaction.</param>
    /// <param name="result">Its result.</param>
    /// <param name="elapsed">The time since it was sent. It reduces the remaining time to live.</param>
    public void OnWritten(Transaction transaction, in WriteResult result, TimeSpan elapsed)
    {
        if (!result.IsAcknowledged)
        {
            return;
        }

        foreach (KeyVersion newest in result.Run?.Versions ?? [])
        {
            OnChanged(new ChangedKey(newest.Key, newest.Version));
        }

        for (int i = 0; i < transaction.Operations.Length; i++)
        {
            LogPosition version = result.Results is { } results ? results[i].Version : result.Version;
            Write write = transaction.Operations[i];

            // Only the masters know the result of a touch or an addition. Only the primary's clock is compared with ExpiresAt.
            // A replayed write may be old, and its time to live has begun then.
            bool isKnown = !result.IsReplay && write is { Kind: WriteKind.PutOrDelete, Value: not null, ExpiresAt: null };
            if (version != LogPosition.Zero
                && !(isKnown && TryAdd(new Entry(write.Key, write.Value, write.ContentType, version), result.History, version, write.TimeToLive - elapsed)))
            {
                OnChanged(new ChangedKey(write.Key, version));
            }
        }
    }

    /// <summary>
    /// Returns the maximum age to request if a fetched entry cannot be served, else <see langword="null"/>. The node's
    /// own bound can be wider than <paramref name="bound"/>. A node that lags behind can return a key that was deleted
    /// from here.
    /// </summary>
    public TimeSpan? NeedsFresher(in ReadResult result, TimeSpan bound) =>
        result is not { Outcome: ReadOutcome.Found, Entry: { } entry } ? null
        : IsOutdated(entry) ? TimeSpan.Zero
        : result.Age > bound ? bound
        : null;
}
