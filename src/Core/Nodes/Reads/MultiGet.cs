using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Nodes.Reads;

/// <summary>
/// Reads many keys, at a node and at a gateway. The caller looks up all keys in its own process. This class fetches the
/// others in order, as many at once as one message carries, until all are known or the values fill the answer. The
/// memory of a read is therefore limited to one answer and one fetch.
/// </summary>
/// <param name="name">The name of this process.</param>
/// <param name="limiter">Limits the reads in progress.</param>
internal sealed class MultiGet(string name, ConcurrencyLimiter limiter)
{
    /// <summary>Limits the reads that wait for a slot, each for a limited time.</summary>
    public const int MaxWaiting = 1024;

    /// <summary>The result of a read that the limiter rejected.</summary>
    public static ReadResult TooMany(string name) =>
        new(ReadOutcome.Busy, Entry: null, name, "too many reads of many keys are waiting");

    /// <summary>True if only the primary knows when the entry expires, as after a write through this process.</summary>
    public static bool LacksExpiry(in ReadResult read) =>
        read is { RemainingTimeToLive: not null, Entry.ExpiresAt: null };

    /// <summary>Completes a read.</summary>
    /// <param name="query">The read.</param>
    /// <param name="maxValueBytes">The limit for the bytes of values in the answer.</param>
    /// <param name="find">
    /// Returns the results of this process in the order of the keys, with <see cref="ReadOutcome.NotCached"/> for the
    /// keys to fetch. Runs after the wait for a slot.
    /// </param>
    /// <param name="fetch">Reads the given keys. Returns the first results, at least one.</param>
    /// <returns>The results of the first keys, up to the limit. Only the last result can be a failure.</returns>
    public Task<ReadResult[]> FillAsync(
        MultiGetRequest query,
        long maxValueBytes,
        Func<ReadResult[]> find,
        Func<string[], Task<ReadResult[]>> fetch
    ) => limiter.RunAsync(() => FetchMissesAsync(query, maxValueBytes, find, fetch), () => [TooMany(name)]);

    private static async Task<ReadResult[]> FetchMissesAsync(
        MultiGetRequest query,
        long maxValueBytes,
        Func<ReadResult[]> find,
        Func<string[], Task<ReadResult[]>> fetch
    )
    {
        ReadResult[] results = find();
        long bytes = 0;
        int count = 0; // the results before this index are part of the answer
        int fetchedEnd = 0; // the misses before this index have been fetched
        while (count < results.Length && bytes <= maxValueBytes)
        {
            if (count >= fetchedEnd && results[count].Outcome == ReadOutcome.NotCached)
            {
                int[] misses = IndexesOfMisses(results, from: count);
                ReadResult[] fetched = await fetch([.. misses.Select(index => query.Keys[index])]);
                foreach ((int index, ReadResult result) in misses.Zip(fetched))
                {
                    Forwarding reason = results[index].Forwarding;
                    results[index] = reason == Forwarding.None ? result : result with { Forwarding = reason };
                    fetchedEnd = index + 1;
                }
            }

            ReadResult next = results[count];
            count++;
            if (!MultiGetResult.IsKnown(next))
            {
                break;
            }

            bytes += next.Entry?.Value?.Length ?? 0;
        }

        return results[..count];
    }

    // Returns as many as one fetch can carry.
    private static int[] IndexesOfMisses(ReadResult[] results, int from)
    {
        IEnumerable<int> indexes = Enumerable.Range(from, results.Length - from);
        return [.. indexes.Where(i => results[i].Outcome == ReadOutcome.NotCached).Take(BatchLimits.MaxRequests)];
    }
}
