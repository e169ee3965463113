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
/// <param name="bound">The maximum age of a copy, unless the read sets another one.</param>
/// <param name="time">The clock.</param>
/// <param name="fetch">Reads a key from the cluster.</param>
/// <param name="fetchMany">
/// Reads up to <see cref="BatchLimits.MaxRequests"/> keys. Returns the first results, at least one.
/// </param>
internal sealed class CachedReads(
    LocalCache? copies,
    string name,
    TimeSpan bound,
    TimeProvider time,
    Func<string, ReadOptions, ValueTask<ReadResult>> fetch,
    Func<MultiGetRequest, Task<ReadResult[]>> fetchMany
)
{
    /// <summary>Limits concurrent multi-gets that call a node. Each holds the values of one response.</summary>
    public const int MaxMultiGets = 64;

    private static readonly TimeSpan MaxMultiGetWait = TimeSpan.FromSeconds(1);

    private readonly SingleFlight<SharedReadKey, ReadResult> _misses = new();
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

        // A MaxAge at or above the bound is the same as none. Only reads without one can share a call.
        if (options.MaxAge >= bound)
        {
            options = options with { MaxAge = null };
        }

        LookupResult found = options.IsStrong ? default : copies.Find(key);
        if (found.ToResult(options, bound, name) is { } hit)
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

        // A gateway without copies leaves OnlyIfCached to the node.
        bool mayFetch = copies is null || !query.Options.OnlyIfCached;
        if (!hasAll && mayFetch)
        {
            // Looks again after the wait, because another read may have fetched the same keys.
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

    private ReadResult Find(string key, ReadOptions options)
    {
        LookupResult found = copies?.Find(key) ?? default;
        if (found.ToResult(options, bound, name) is { } hit && !MultiGet.LacksExpiry(hit))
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
        if (!options.AcceptsAnyCopy || options.MaxStale > TimeSpan.Zero)
        {
            return await FetchAsync(key, options);
        }

        ReadResult result = await JoinFetchAsync(key, options, out bool isJoined);
        if (isJoined && !IsReplicated(result))
        {
            // The shared call began before this read, so its "not found" or local-only entry may be outdated.
            return await JoinFetchAsync(key, options, out _);
        }

        if (isJoined && result.Age > bound)
        {
            return await FetchAsync(key, options);
        }

        return result;
    }

    private Task<ReadResult> JoinFetchAsync(string key, ReadOptions options, out bool isJoined) =>
        _misses.JoinAsync(
            new SharedReadKey(key, options.Scope, options.NoStore),
            () => FetchAsync(key, new ReadOptions(options.Scope, NoStore: options.NoStore, IncludesOrigin: true)),
            out isJoined
        );

    private static bool IsReplicated(in ReadResult result) =>
        result.Outcome == ReadOutcome.Found && result.Entry!.Version != LogPosition.Zero;

    private async Task<ReadResult> FetchAsync(string key, ReadOptions options)
    {
        ReadResult[] results = await FetchAndKeepAsync(options, async readOptions => [await fetch(key, readOptions)]);
        return results[0];
    }

    // Fetches again if a node returned data that this gateway cannot serve. Keeps the entries if possible.
    private async Task<ReadResult[]> FetchAndKeepAsync(ReadOptions options, Func<ReadOptions, Task<ReadResult[]>> read)
    {
        long sent = time.GetTimestamp();
        ReadResult[] results = await read(options);
        if (options.AcceptsAnyCopy && FindRequiredMaxAge(results, options) is { } maxAge)
        {
            sent = time.GetTimestamp();
            results = await read(options with { MaxAge = maxAge < bound ? maxAge : bound });
        }

        // The age counts from the time at which the request was sent.
        TimeSpan elapsed = time.GetElapsedTime(sent);
        return [.. results.Select(result => KeepCopy(result, options, elapsed))];
    }

    // Returns the MaxAge for a second fetch; null if this gateway can serve all results.
    private TimeSpan? FindRequiredMaxAge(ReadResult[] results, ReadOptions options)
    {
        TimeSpan readBound = options.EffectiveBound(bound);
        return results.Min(result => IsReplicated(result) ? copies?.MaxAgeForRefetch(result, readBound) : null);
    }

    private ReadResult KeepCopy(ReadResult result, ReadOptions options, TimeSpan elapsed)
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
