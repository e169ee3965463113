using System.Collections.Concurrent;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Caching;

/// <summary>
/// Lets concurrent reads with the same options share the fetch of each key, at a node and at a gateway. Otherwise a
/// crowd of readers would transfer a large value once for each of them, and delay replication. Thread-safe.
/// </summary>
/// <remarks>
/// A fetch that began before a read may have missed a write that the read must see. So the read waits for that fetch,
/// but takes the value only from the cache, which checks its freshness. For the keys that are still missing, it shares
/// a fetch that begins later. That is as good as a fetch of its own.
/// </remarks>
/// <param name="cache">The local cache. Without one, reads share nothing.</param>
/// <param name="name">The name of this process.</param>
/// <param name="stalenessBound">The maximum age of a cached entry, unless the read sets another one.</param>
internal sealed class SharedFetches(LocalCache? cache, string name, TimeSpan stalenessBound)
{
    // A result is null if the fetch has ended before it reached the key.
    private readonly ConcurrentDictionary<(string, ReadOptions), Task<ReadResult?>> _running = new();

    /// <summary>Reads a key that the cache has missed.</summary>
    public async Task<ReadResult> ReadAsync(string key, ReadOptions options, Func<Task<ReadResult>> fetch)
    {
        ReadResult[] results = await ReadFirstAsync([key], options, async _ => [await fetch()]);
        return results[0];
    }

    /// <summary>
    /// Reads keys that the cache has missed. <paramref name="fetch"/> gets, in one call, those that no other read is
    /// fetching. Like this method, it may return results for only the first few keys, but returns at least one.
    /// </summary>
    public async Task<ReadResult[]> ReadFirstAsync(
        string[] keys,
        ReadOptions options,
        Func<string[], Task<ReadResult[]>> fetch,
        bool isRepeat = false
    )
    {
        if (cache is null || options.IsStrong)
        {
            return await fetch(keys);
        }

        // Each session has a minimum sequence of its own.
        ReadOptions kind = options with { MinSequence = Math.Sign(options.MinSequence) };
        await Task.WhenAll(keys.Select(cache.RefreshQueue.JoinAsync));
        ReadResult?[] earlier = await Task.WhenAll(
            keys.Select(key => _running.GetValueOrDefault((key, kind)) ?? Task.FromResult<ReadResult?>(null))
        );

        // In an outage, a second fetch would double the time until the client gets its error.
        if (earlier[0] is { Outcome: ReadOutcome.Unavailable } failure)
        {
            return [failure];
        }

        OrderedDictionary<string, TaskCompletionSource<ReadResult?>> own = [];
        HashSet<string> joined = [];
        Task<ReadResult?>[] reads = Array.ConvertAll(keys, FindOrJoin);
        ReadResult[] fetched = [];
        try
        {
            if (own.Count > 0)
            {
                fetched = await fetch([.. own.Keys]);
            }
        }
        finally
        {
            foreach ((int index, string key) in own.Keys.Index())
            {
                _running.TryRemove((key, kind), out _);
                own[key].SetResult(index < fetched.Length ? fetched[index] : null);
            }
        }

        ReadResult?[] results = await Task.WhenAll(reads);
        ReadResult[] first = [.. results.TakeWhile(IsUsable).Cast<ReadResult>()];
        if (first.Length > 0)
        {
            return first;
        }

        return await (isRepeat ? fetch(keys) : ReadFirstAsync(keys, options, fetch, isRepeat: true));

        Task<ReadResult?> FindOrJoin(string key)
        {
            if (cache.Find(key).ToResult(options, stalenessBound, name) is { LacksExpiryTime: false } hit)
            {
                return Task.FromResult<ReadResult?>(hit with { ForwardReason = ForwardReason.Miss, IsStored = true });
            }

            var source = new TaskCompletionSource<ReadResult?>();
            Task<ReadResult?> read = _running.GetOrAdd((key, kind), source.Task);
            if (read == source.Task)
            {
                own.Add(key, source);
            }
            else
            {
                joined.Add(key);
            }

            return read;
        }

        bool IsUsable(ReadResult? result, int index)
        {
            long sequence = result?.Origin?.CompleteThrough.Sequence ?? 0;
            return result is not null && (sequence >= options.MinSequence || !joined.Contains(keys[index]));
        }
    }
}
