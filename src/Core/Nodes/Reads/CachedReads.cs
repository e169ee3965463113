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
/// <param name="fetchMany">Reads the first of at most <see cref="BatchLimits.MaxRequests"/> keys, at least one.</param>
internal sealed class CachedReads(
    LocalCache? copies,
    string name,
    TimeSpan bound,
    TimeProvider time,
    Func<string, ReadOptions, ValueTask<ReadResult>> fetch,
    Func<MultiGetRequest, Task<ReadResult[]>> fetchMany
)
{
    /// <summary>Concurrent reads of many keys that call a node. Each holds the values of one response.</summary>
    public const int MaxMultiGets = 64;

    private static readonly TimeSpan MaxMultiGetWait = TimeSpan.FromSeconds(1);

    private readonly SingleFlight<(string Key, ReadScope Scope, bool NoStore), ReadResult> _misses = new();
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

        // The default, so that the read can share a call.
        options = options.MaxAge >= bound ? options with { MaxAge = null } : options;
        LookupResult found = options.IsStrong ? default : copies.Find(key);
        return found.ToResult(options, bound, name) is { } hit ? new ValueTask<ReadResult>(hit)
            : options.OnlyIfCached ? new ValueTask<ReadResult>(NotCached(found))
            : new ValueTask<ReadResult>(MissAsync(key, options));
    }

    /// <summary>Reads many keys. Strong reads are not supported.</summary>
    public async ValueTask<MultiGetResult> GetManyAsync(MultiGetRequest query)
    {
        ReadResult[] results = FindMany(query);
        if (
            !results.All(static result => MultiGetResult.IsKnown(result))
            && (copies is null || !query.Options.OnlyIfCached)
        )
        {
            // Looks again after the wait, because another read may have fetched the same keys.
            results = await _multiGet.FillAsync(
                query,
                MultiGetRequest.MaxValueBytes,
                () => FindMany(query),
                keys => FetchAsync(query.Options, options => fetchMany(new MultiGetRequest(keys, options)))
            );
        }

        return MultiGetResult.Of(results, name, query.Keys.Length);
    }

    private ReadResult[] FindMany(MultiGetRequest query) =>
        [
            .. query.Keys.Select(key =>
            {
                LookupResult found = copies?.Find(key) ?? default;
                return found.ToResult(query.Options, bound, name) is { } hit && !MultiGet.LacksExpiry(hit)
                    ? hit
                    : NotCached(found);
            }),
        ];

    private ReadResult NotCached(in LookupResult found) =>
        new(
            ReadOutcome.NotCached,
            null,
            name,
            found.Entry is null ? "this gateway does not have this key" : "this gateway's copy is too old"
        );

    private async Task<ReadResult> MissAsync(string key, ReadOptions options)
    {
        if (!options.AcceptsAnyCopy || options.MaxStale > TimeSpan.Zero)
        {
            return await FetchAsync(key, options);
        }

        ReadResult result = await ShareAsync(key, options, out bool isJoined);
        if (isJoined && !IsReplicated(result))
        {
            // The shared call began before this read, so its "not found" or local-only entry may be outdated.
            return await ShareAsync(key, options, out _);
        }

        return isJoined && result.Age > bound ? await FetchAsync(key, options) : result;
    }

    private Task<ReadResult> ShareAsync(string key, ReadOptions options, out bool isJoined) =>
        _misses.JoinAsync(
            (key, options.Scope, options.NoStore),
            () => FetchAsync(key, new ReadOptions(options.Scope, NoStore: options.NoStore, IncludesOrigin: true)),
            out isJoined
        );

    private static bool IsReplicated(in ReadResult result) =>
        result.Outcome == ReadOutcome.Found && result.Entry!.Version != LogPosition.Zero;

    private async Task<ReadResult> FetchAsync(string key, ReadOptions options) =>
        (await FetchAsync(options, async fresher => [await fetch(key, fresher)]))[0];

    // Fetches again if a node returned data that this gateway cannot serve. Keeps the entries if possible.
    private async Task<ReadResult[]> FetchAsync(ReadOptions options, Func<ReadOptions, Task<ReadResult[]>> read)
    {
        long sent = time.GetTimestamp();
        ReadResult[] results = await read(options);
        if (
            options.AcceptsAnyCopy
            && results.Min(result =>
                IsReplicated(result) ? copies?.NeedsFresher(result, options.EffectiveBound(bound)) : null
            )
                is { } fresher
        )
        {
            sent = time.GetTimestamp();
            results = await read(options with { MaxAge = fresher < bound ? fresher : bound });
        }

        // The age counts from the time at which the request was sent.
        TimeSpan elapsed = time.GetElapsedTime(sent);
        return [.. results.Select(result => Keep(result, options, elapsed))];
    }

    private ReadResult Keep(ReadResult result, ReadOptions options, TimeSpan elapsed)
    {
        TimeSpan? timeToLive = result.RemainingTimeToLive - elapsed;
        if (result is { Origin: { } origin, Entry: { } entry } && !options.NoStore)
        {
            copies?.TryAdd(entry, origin.History, origin.CompleteThrough, timeToLive);
        }

        return result with
        {
            Age = FreshnessTimestamp.Sum(result.Age, elapsed),
            RemainingTimeToLive = timeToLive,
        };
    }
}
