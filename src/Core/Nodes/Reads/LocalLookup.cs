using Diststore.Core.Caching;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Replication;

namespace Diststore.Core.Nodes.Reads;

/// <summary>Finds replicated keys in this node's local cache or store. Thread-safe; takes no lock.</summary>
internal sealed class LocalLookup(NodeContext context, RoleManager roleManager, LocalCache cache)
{
    /// <summary>Finds an entry in the local cache or, on an in-sync master, in the store.</summary>
    public ValueTask<LookupResult> FindAsync(string key)
    {
        // ReadSource says whether this node serves its store or its local cache, and how fresh that data is. ReadSource
        // must be read before the entry. Otherwise it could describe data that is newer than the entry.
        ReadSource source = roleManager.ReadSource;
        switch (source.Kind)
        {
            case ReadSourceKind.None:
                return default;
            case ReadSourceKind.LocalCache:
                return new ValueTask<LookupResult>(cache.Find(key));
            default: // the store of an in-sync master
                LogPosition applied = context.State.Applied;
                ValueTask<Entry?> read = context.Store.ReadAsync(key);
                if (read.IsCompletedSuccessfully)
                {
                    return new ValueTask<LookupResult>(ToResult(read.Result, source, applied));
                }

                return AwaitReadAsync(read, source, applied);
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
            IReadOnlyList<EntryHeader?> headers = await context.Store.ReadHeadersAsync([key]);
            return ExistsUnexpired(headers[0], source) ? source.Age(context.Time) : null;
        }

        LookupResult found = await FindAsync(key);
        return found.Entry is null ? null : found.Age;
    }

    /// <summary>
    /// Finds many keys in one read. Returns the results in the order of the keys, as long as their entries fit into
    /// <paramref name="maxBytes"/>. Returns at least one result.
    /// </summary>
    public async ValueTask<IReadOnlyList<LookupResult>> FindManyAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        ReadSource source = roleManager.ReadSource;
        if (source.IsFromStore)
        {
            LogPosition applied = context.State.Applied;
            ManyEntries read = await context.Store.ReadManyAsync(keys, maxBytes);
            return [.. read.Entries.Select(entry => ToResult(entry, source, applied))];
        }

        var found = new List<LookupResult>(keys.Count);
        long bytes = 0;
        foreach (string key in keys)
        {
            // Completes synchronously, because the local cache is in memory.
            LookupResult next = await FindAsync(key);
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

        IReadOnlyList<EntryHeader?> headers = await context.Store.ReadHeadersAsync(keys);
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
        ValueTask<Entry?> read,
        ReadSource source,
        LogPosition applied
    ) => ToResult(await read, source, applied);

    // Expiry times are by the primary's clock. Returns null if this node has no estimate of that clock.
    private TimeSpan? RemainingTimeToLiveOf(DateTimeOffset expiresAt, ReadSource source) =>
        expiresAt - source.ReadPrimaryClock(context.Time);

    private LookupResult ToResult(Entry? entry, ReadSource source, LogPosition applied)
    {
        TimeSpan age = source.Age(context.Time);
        if (entry is null || entry.IsTombstone)
        {
            return new LookupResult(Entry: null, age, applied, source.Timeline);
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

        // The entry has expired, or this node cannot tell.
        return new LookupResult(Entry: null, age, applied, source.Timeline, IsExpiryUnknown: timeToLive is null);
    }
}
