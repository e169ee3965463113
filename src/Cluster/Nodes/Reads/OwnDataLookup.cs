using Diststore.Cluster.Caching;
using Diststore.Cluster.Context;
using Diststore.Cluster.Replication;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>Finds replicated keys in this node's local cache or store. Thread-safe; takes no lock.</summary>
internal sealed class OwnDataLookup(NodeContext context, RoleManager roleManager, LocalCache cache)
{
    /// <summary>
    /// Finds an entry or an absence in the local cache or, on an in-sync master, in the store. See
    /// <see cref="LocalCache.Find"/> for <paramref name="isForPeer"/>.
    /// </summary>
    public ValueTask<LookupResult> FindAsync(string key, bool isForPeer = false)
    {
        // ReadSource says whether this node serves its store or its local cache, and how fresh that data is. ReadSource
        // must be read before the entry. Otherwise it could describe data that is newer than the entry.
        ReadSource source = roleManager.ReadSource;
        switch (source.Kind)
        {
            case ReadSourceKind.None:
                return default;
            case ReadSourceKind.LocalCache:
                return new ValueTask<LookupResult>(cache.Find(key, isForPeer));
            default: // the store of an in-sync master
                StoreState before = context.State;
                ValueTask<Entry?> read = context.Visible.ReadAsync(key);
                if (read.IsCompletedSuccessfully)
                {
                    return new ValueTask<LookupResult>(ToResult(key, read.Result, source, before));
                }

                return AwaitReadAsync(key, read, source, before);
        }
    }

    /// <summary>
    /// Returns the age of this node's entry without reading the value; <see langword="null"/> if there is no entry.
    /// </summary>
    public async ValueTask<TimeSpan?> FindAgeAsync(string key)
    {
        ReadSource source = roleManager.ReadSource;
        if (source.IsFromStore)
        {
            IReadOnlyList<EntryHeader?> headers = await context.Visible.ReadHeadersAsync([key]);
            return ExistsUnexpired(headers[0], source) ? source.Age(context.Time) : null;
        }

        LookupResult found = await FindAsync(key, isForPeer: true);
        return found.Entry is null ? null : found.Age;
    }

    /// <summary>
    /// Finds many keys in one read. Returns the results in the order of the keys, as long as their entries fit into
    /// <paramref name="maxBytes"/>. Returns at least one result.
    /// </summary>
    public async ValueTask<IReadOnlyList<LookupResult>> FindManyAsync(
        IReadOnlyList<string> keys,
        long maxBytes,
        bool isForPeer = false
    )
    {
        ReadSource source = roleManager.ReadSource;
        if (source.IsFromStore)
        {
            StoreState before = context.State;
            ManyEntries read = await context.Visible.ReadManyAsync(keys, maxBytes);
            return [.. read.Entries.Select((entry, i) => ToResult(keys[i], entry, source, before))];
        }

        var found = new List<LookupResult>(keys.Count);
        long bytes = 0;
        foreach (string key in keys)
        {
            // Completes synchronously, because the local cache is in memory.
            LookupResult next = await FindAsync(key, isForPeer);
            bytes += next.Entry?.SizeBytes ?? 0;
            if (found.Count > 0 && bytes > maxBytes)
            {
                break;
            }

            found.Add(next);
        }

        return found;
    }

    /// <summary>
    /// Returns the header of each key that this node has. Has no effect on which cached entries are evicted.
    /// </summary>
    public async ValueTask<EntryHeader?[]> HoldsAsync(IReadOnlyList<string> keys)
    {
        ReadSource source = roleManager.ReadSource;
        if (!source.IsFromStore)
        {
            return [.. keys.Select(cache.Peek)];
        }

        IReadOnlyList<EntryHeader?> headers = await context.Visible.ReadHeadersAsync(keys);
        return [.. headers.Select(header => ExistsUnexpired(header, source) ? header : null)];
    }

    // If it is unknown whether the entry has expired, the result is false.
    private bool ExistsUnexpired(EntryHeader? header, ReadSource source)
    {
        if (header is null || header.IsTombstone)
        {
            return false;
        }

        if (header.ExpiresAt is { } expiresAt)
        {
            return RemainingTimeToLiveOf(expiresAt, source) > TimeSpan.Zero;
        }

        return true;
    }

    private async ValueTask<LookupResult> AwaitReadAsync(
        string key,
        ValueTask<Entry?> read,
        ReadSource source,
        StoreState before
    ) => ToResult(key, await read, source, before);

    // Returns null if this node does not know the cluster's time.
    private TimeSpan? RemainingTimeToLiveOf(DateTimeOffset expiresAt, ReadSource source) =>
        expiresAt - source.ReadClock(context.Clock);

    // Returns whether a key that the store lacks does not exist. `before` is the store's state before the read.
    private bool IsAbsent(string key, StoreState before)
    {
        // In a newer view, a sync may be overwriting the store.
        if (!before.IsFullySynced || before.HighestEpoch != context.State.HighestEpoch)
        {
            return false;
        }

        // The primary may have acknowledged a batch that is still pending here.
        return !PendingKeys.MayInclude(before, pending => pending == key);
    }

    private LookupResult ToResult(string key, Entry? entry, ReadSource source, StoreState before)
    {
        LogPosition applied = before.Applied;
        TimeSpan age = source.Age(context.Time);
        if (entry is null || entry.IsTombstone)
        {
            return new LookupResult(Entry: null, age, applied, source.Timeline, IsAbsent: IsAbsent(key, before));
        }

        if (entry.ExpiresAt is not { } expiresAt)
        {
            return new LookupResult(entry, age, applied, source.Timeline);
        }

        TimeSpan? timeToLive = RemainingTimeToLiveOf(expiresAt, source);
        if (timeToLive > TimeSpan.Zero)
        {
            return new LookupResult(entry, age, applied, source.Timeline, timeToLive);
        }

        // The entry may have expired. That is no absence, because only the primary's own clock decides.
        return new LookupResult(Entry: null, age, applied, source.Timeline, IsExpiryUnknown: timeToLive is null);
    }
}
