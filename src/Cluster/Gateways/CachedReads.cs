using Diststore.Cluster.Caching;
using Diststore.Cluster.Nodes.Reads;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Gateways;

/// <summary>
/// Handles reads at a gateway. Serves fresh entries from the local cache, and fetches other entries from a node. Caches
/// a fetched entry or absence, unless a newer change of the key may exist. Concurrent misses for the same key share one
/// call. Thread-safe.
/// </summary>
/// <param name="cache">The local cache; <see langword="null"/> if the gateway has none.</param>
/// <param name="name">The gateway's name, which results carry.</param>
/// <param name="stalenessBound">The maximum age of a cached entry, unless the read sets another one.</param>
/// <param name="time">The clock.</param>
/// <param name="fetch">Reads a key from the cluster.</param>
/// <param name="fetchMany">
/// Reads up to <see cref="BatchLimits.MaxRequests"/> keys from the cluster. May return results for only the first few
/// keys, but returns at least one.
/// </param>
internal sealed class CachedReads(
    LocalCache? cache,
    string name,
    TimeSpan stalenessBound,
    TimeProvider time,
    Func<string, ReadOptions, Destination, ValueTask<ReadResult>> fetch,
    Func<MultiGetRequest, Destination, Task<ReadResult[]>> fetchMany
)
{
    /// <summary>
    /// Limits the concurrent multi-gets (reads of many keys) that call a node. Each holds the values of one response in
    /// memory.
    /// </summary>
    public const int MaxMultiGets = 64;

    private static readonly TimeSpan MaxMultiGetWait = TimeSpan.FromSeconds(1);

    private readonly MultiGet _multiGet = new(
        name,
        new ConcurrencyLimiter(
            MaxMultiGets,
            MultiGet.MaxWaiting,
            MaxMultiGetWait,
            time,
            TaskCreationOptions.RunContinuationsAsynchronously
        ),
        new SharedFetches(cache, name, stalenessBound)
    );

    public ValueTask<ReadResult> GetAsync(string key, ReadOptions options)
    {
        if (cache is null)
        {
            return new ValueTask<ReadResult>(FetchAsync(key, options));
        }

        // A MaxAge at or above the staleness bound has no effect on freshness. It is removed, because only reads
        // with the same options can share a call to a node.
        if (options.MaxAge >= stalenessBound)
        {
            options = options with { MaxAge = null };
        }

        // A strong read never uses the local cache. A default LookupResult is a miss.
        LookupResult found = options.IsStrong ? default : cache.Find(key);
        if (found.ToResult(options, stalenessBound, name) is { } hit)
        {
            return new ValueTask<ReadResult>(hit);
        }

        if (options.OnlyIfCached)
        {
            return new ValueTask<ReadResult>(NotCached(found, options));
        }

        return new ValueTask<ReadResult>(HandleMissAsync(key, options with { IncludesOrigin = true }));
    }

    /// <summary>Reads many keys. Strong reads are not supported.</summary>
    public async ValueTask<MultiGetResult> ReadManyAsync(MultiGetRequest query)
    {
        ReadResult[] results = [.. query.Keys.Select(key => Find(key, query.Options))];
        bool hasAll = results.All(static result => MultiGetResult.IsKnown(result));

        // OnlyIfCached forbids a fetch, except at a gateway without a local cache. Such a gateway forwards the read
        // with the option, and the node answers only from its own data.
        bool mayFetch = cache is null || !query.Options.OnlyIfCached;
        if (!hasAll && mayFetch)
        {
            results = await _multiGet.FillAsync(query, MultiGetRequest.MaxValueBytes, results, keys =>
                FetchManyAsync(keys, query.Options, DestinationOf(keys, query.Options))
            );
        }

        return MultiGetResult.Of(results, name, query.Keys.Length);
    }

    /// <summary>Fetches a batch of <see cref="CacheRefresher"/>, and caches the results.</summary>
    public Task<ReadResult[]> RefreshAsync(string[] keys) => FetchManyAsync(keys, options: default, Destination.Polled);

    // Looks up one key of a multi-get. A multi-get returns expiry times, so a cached entry without its expiry time
    // counts as a miss.
    private ReadResult Find(string key, ReadOptions options)
    {
        LookupResult found = cache?.Find(key) ?? default;
        if (found.ToResult(options, stalenessBound, name) is { LacksExpiryTime: false } hit)
        {
            return hit;
        }

        return NotCached(found, options);
    }

    private ReadResult NotCached(in LookupResult found, in ReadOptions options)
    {
        string detail = found.HasAnswer(options)
            ? "this gateway's cached entry is too old"
            : "this gateway does not have this key";
        return new ReadResult(ReadOutcome.NotCached, Entry: null, name, detail);
    }

    private Task<ReadResult> HandleMissAsync(string key, ReadOptions options) =>
        _multiGet.Shared.ReadAsync(key, options, () => FetchAsync(key, options));

    private async Task<ReadResult> FetchAsync(string key, ReadOptions options)
    {
        Destination destination = DestinationOf([key], options);
        ReadResult[] results = await FetchAndCacheAsync([key], options, async readOptions =>
            [await fetch(key, readOptions, destination)]
        );
        return results[0];
    }

    private Task<ReadResult[]> FetchManyAsync(string[] keys, ReadOptions options, Destination destination) =>
        FetchAndCacheAsync(keys, options, readOptions =>
            fetchMany(new MultiGetRequest(keys, readOptions), destination)
        );

    private Destination DestinationOf(string[] keys, in ReadOptions options)
    {
        if (options.IsStrong)
        {
            return Destination.Primary;
        }

        if (cache is null)
        {
            return Destination.AnyNode;
        }

        // If the polled node lacks the sequence too, this read makes it poll the primary. It then wakes this gateway.
        if (options.MinSequence > cache.CurrentState.CompleteThrough?.Sequence)
        {
            return Destination.Polled;
        }

        // If a hot key has just changed, the cache nodes have dropped their copies too.
        bool hasHotKey = Array.Exists(keys, cache.RefreshQueue.Contains);
        return hasHotKey ? Destination.Primary : Destination.AnyNode;
    }

    // Fetches entries, and caches them if possible. An entry can be too old for this gateway, if the node has a longer
    // staleness bound or if this gateway already knows a later change. The entries are then fetched again with a
    // MaxAge.
    private async Task<ReadResult[]> FetchAndCacheAsync(
        string[] keys,
        ReadOptions options,
        Func<ReadOptions, Task<ReadResult[]>> read
    )
    {
        long sentAt = time.GetTimestamp();
        ReadResult[] results = await read(options);
        if (!options.IsStrong && !options.OnlyIfCached && FindRequiredMaxAge(keys, results, options) is { } maxAge)
        {
            sentAt = time.GetTimestamp();
            results = await read(options with { MaxAge = maxAge.AtMost(stalenessBound) });
        }

        // The age counts from the time at which the request was sent.
        TimeSpan elapsed = time.GetElapsedTime(sentAt);
        return [.. keys.Zip(results, (key, result) => CacheAndAddElapsed(key, result, options, elapsed))];
    }

    // Returns the MaxAge for a second fetch: the lowest that any result needs. Returns null if no result needs a second
    // fetch. (Enumerable.Min ignores nulls.)
    private TimeSpan? FindRequiredMaxAge(string[] keys, ReadResult[] results, ReadOptions options) =>
        keys.Zip(results, (key, result) => MaxAgeForRefetch(key, result, options)).Min();

    // Returns null if the gateway can serve the entry or the absence.
    private TimeSpan? MaxAgeForRefetch(string key, in ReadResult result, in ReadOptions options)
    {
        if (result.ToCacheEntry(key) is not { } entry)
        {
            return null;
        }

        // A gateway without a cache does not know which keys its clients have created, so it trusts no cached absence.
        if (cache is null)
        {
            return entry.IsTombstone && result.ForwardReason == ForwardReason.None ? TimeSpan.Zero : null;
        }

        if (cache.IsSuperseded(entry))
        {
            return TimeSpan.Zero;
        }

        TimeSpan readBound = options.EffectiveBound(stalenessBound);
        return options.AcceptsDefaultConsistency && result.Age > readBound ? readBound : null;
    }

    // Caches the entry if possible. Returns the result with its age and remaining time to live corrected by
    // the time that has elapsed since the request was sent.
    private ReadResult CacheAndAddElapsed(string key, ReadResult result, ReadOptions options, TimeSpan elapsed)
    {
        result = result with
        {
            Age = FreshnessTimestamp.AddAges(result.Age, elapsed),
            RemainingTimeToLive = result.RemainingTimeToLive - elapsed,
        };
        cache?.TryAdd(key, result, options);
        return result;
    }
}
