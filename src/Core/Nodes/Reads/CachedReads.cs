using Diststore.Core.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Reads at a gateway. It serves fresh copies from memory; otherwise it fetches entries from a node and keeps them,
/// unless a newer change may exist. Concurrent misses for a single key share one call. Thread-safe.
/// </summary>
/// <param name="copies">The copies; <see langword="null"/> if the gateway keeps none.</param>
/// <param name="name">The gateway's name, which results carry.</param>
/// <param name="stalenessBound">The maximum age of a copy, unless the read sets another one.</param>
/// <param name="time">The clock.</param>
/// <param name="fetch">Reads a key from the cluster.</param>
/// <param name="fetchMany">
/// Reads up to <see cref="BatchLimits.MaxRequests"/> keys from the cluster. Returns the results of the first keys, at
/// least one.
/// </param>
internal sealed class CachedReads(
    LocalCache? copies,
    string name,
    TimeSpan stalenessBound,
    TimeProvider time,
    Func<string, ReadOptions, ValueTask<ReadResult>> fetch,
    Func<MultiGetRequest, Task<ReadResult[]>> fetchMany
)
{
    /// <summary>
    /// Limits the concurrent multi-gets (reads of many keys) that call a node. Each holds the values of one response in
    /// memory.
    /// </summary>
    public const int MaxMultiGets = 64;

    private static readonly TimeSpan MaxMultiGetWait = TimeSpan.FromSeconds(1);

    private readonly SingleFlight<SharedReadKey, ReadResult> _sharedFetches = new();
    private readonly MultiGet _multiGet = new(
        name,
        new ConcurrencyLimiter(
            MaxMultiGets,
            MultiGet.MaxWaiting,
            MaxMultiGetWait,
            time,
            TaskCreationOptions.RunContinuationsAsynchronously
        )
    );

    /// <summary>Reads a key.</summary>
    public ValueTask<ReadResult> GetAsync(string key, ReadOptions options)
    {
        if (copies is null)
        {
            return fetch(key, options);
        }

        // A MaxAge at or above the staleness bound demands nothing more. It is removed, because only reads without a
        // MaxAge can share a call to a node.
        if (options.MaxAge >= stalenessBound)
        {
            options = options with { MaxAge = null };
        }

        // A strong read never uses a copy. The default result has no entry.
        LookupResult found = options.IsStrong ? default : copies.Find(key);
        if (found.ToResult(options, stalenessBound, name) is { } hit)
        {
            return new ValueTask<ReadResult>(hit);
        }

        if (options.OnlyIfCached)
        {
            return new ValueTask<ReadResult>(NotCached(found));
        }

        return new ValueTask<ReadResult>(HandleMissAsync(key, options));
    }

    /// <summary>Reads many keys. Strong reads are not supported.</summary>
    public async ValueTask<MultiGetResult> GetManyAsync(MultiGetRequest query)
    {
        ReadResult[] results = FindMany(query);
        bool hasAll = results.All(static result => MultiGetResult.IsKnown(result));

        // OnlyIfCached forbids a fetch. But a gateway without copies passes the option on, and the node applies it to
        // its own data.
        bool mayFetch = copies is null || !query.Options.OnlyIfCached;
        if (!hasAll && mayFetch)
        {
            // FillAsync may have to wait for its limiter. It then calls FindMany again, because another read may have
            // fetched the same keys meanwhile.
            results = await _multiGet.FillAsync(
                query,
                MultiGetRequest.MaxValueBytes,
                () => FindMany(query),
                keys => FetchAndKeepAsync(query.Options, options => fetchMany(new MultiGetRequest(keys, options)))
            );
        }

        return MultiGetResult.Of(results, name, query.Keys.Length);
    }

    private ReadResult[] FindMany(MultiGetRequest query) => [.. query.Keys.Select(key => Find(key, query.Options))];

    // Looks up one key of a multi-get. A multi-get returns expiry times, so a copy without its expiry time counts as a
    // miss.
    private ReadResult Find(string key, ReadOptions options)
    {
        LookupResult found = copies?.Find(key) ?? default;
        if (found.ToResult(options, stalenessBound, name) is { } hit && !MultiGet.LacksExpiryTime(hit))
        {
            return hit;
        }

        return NotCached(found);
    }

    private ReadResult NotCached(in LookupResult found)
    {
        string detail = found.Entry is null ? "this gateway does not have this key" : "this gateway's copy is too old";
        return new ReadResult(ReadOutcome.NotCached, Entry: null, name, detail);
    }

    private async Task<ReadResult> HandleMissAsync(string key, ReadOptions options)
    {
        // Only reads with the default consistency share a fetch.
        if (!options.AcceptsAnyCopy || options.MaxStale > TimeSpan.Zero)
        {
            return await FetchAsync(key, options);
        }

        ReadResult result = await JoinFetchAsync(key, options, out bool joinedEarlierFetch);
        if (joinedEarlierFetch && !IsReplicated(result))
        {
            // The shared call began before this read, so its "not found" or local-only entry may be outdated. The next
            // shared call begins after this read, so one repetition is enough.
            return await JoinFetchAsync(key, options, out _);
        }

        if (joinedEarlierFetch && result.Age > stalenessBound)
        {
            return await FetchAsync(key, options);
        }

        return result;
    }

    // Starts a fetch of the key, or joins the one that another read has started.
    private Task<ReadResult> JoinFetchAsync(string key, ReadOptions options, out bool joinedEarlierFetch) =>
        _sharedFetches.JoinAsync(
            new SharedReadKey(key, options.Scope, options.NoStore),
            () => FetchAsync(key, new ReadOptions(options.Scope, NoStore: options.NoStore, IncludesOrigin: true)),
            out joinedEarlierFetch
        );

    // True if an entry was found, and is not local-only. A local-only entry has the version LogPosition.Zero.
    private static bool IsReplicated(in ReadResult result) =>
        result.Outcome == ReadOutcome.Found && result.Entry!.Version != LogPosition.Zero;

    private async Task<ReadResult> FetchAsync(string key, ReadOptions options)
    {
        ReadResult[] results = await FetchAndKeepAsync(options, async readOptions => [await fetch(key, readOptions)]);
        return results[0];
    }

    // Fetches entries, and keeps copies if possible. Fetches a second time, with a MaxAge, if an entry is too old for
    // this gateway. The node's staleness bound may be longer, or this gateway may already know a later change.
    private async Task<ReadResult[]> FetchAndKeepAsync(ReadOptions options, Func<ReadOptions, Task<ReadResult[]>> read)
    {
        long sentAt = time.GetTimestamp();
        ReadResult[] results = await read(options);
        if (options.AcceptsAnyCopy && FindRequiredMaxAge(results, options) is { } maxAge)
        {
            sentAt = time.GetTimestamp();
            results = await read(options with { MaxAge = maxAge < stalenessBound ? maxAge : stalenessBound });
        }

        // The age counts from the time at which the request was sent.
        TimeSpan elapsed = time.GetElapsedTime(sentAt);
        return [.. results.Select(result => KeepCopyAndAddElapsed(result, options, elapsed))];
    }

    // Returns the lowest MaxAge that one of the results needs in a second fetch; null if this gateway can serve all
    // results. Min ignores nulls.
    private TimeSpan? FindRequiredMaxAge(ReadResult[] results, ReadOptions options)
    {
        TimeSpan readBound = options.EffectiveBound(stalenessBound);
        return results.Min(result => IsReplicated(result) ? copies?.MaxAgeForRefetch(result, readBound) : null);
    }

    // Keeps a copy of the entry if possible. Returns the result with its age and remaining time to live corrected by
    // the time that has elapsed since the request was sent.
    private ReadResult KeepCopyAndAddElapsed(ReadResult result, ReadOptions options, TimeSpan elapsed)
    {
        TimeSpan? timeToLive = result.RemainingTimeToLive - elapsed;
        if (result is { Origin: { } origin, Entry: { } entry } && !options.NoStore)
        {
            copies?.TryAdd(entry, origin.History, origin.CompleteThrough, timeToLive);
        }

        return result with
        {
            Age = FreshnessTimestamp.AddAges(result.Age, elapsed),
            RemainingTimeToLive = timeToLive,
        };
    }
}
