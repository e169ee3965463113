using Diststore.Cluster.Caching;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Reads;

namespace Diststore.Cluster.Nodes.Reads;

/// <summary>
/// Reads many keys (a multi-get), at a node and at a gateway. The caller first looks up all keys in its own process.
/// This class then fetches the missed keys in order, as many at once as one message carries. It stops when all keys
/// have a result, or when the values reach the size limit of the answer to the client. So a read keeps in memory at
/// most that answer and the reply to one fetch.
/// </summary>
/// <param name="name">The name of this process.</param>
/// <param name="limiter">Limits the reads in progress.</param>
/// <param name="shared">Shares the fetches among the multi-gets.</param>
internal sealed class MultiGet(string name, ConcurrencyLimiter limiter, SharedFetches shared)
{
    /// <summary>
    /// Limits the concurrent reads of a node that call other nodes. Each keeps two things in memory: the response for
    /// its client, and the reply of one called node.
    /// </summary>
    public const int MaxAtNode = 16;

    /// <summary>Limits the reads that wait for the limiter, each for a limited time.</summary>
    public const int MaxWaiting = 1024;

    /// <summary>The running fetches of this process.</summary>
    public SharedFetches Shared => shared;

    /// <summary>The result of a read that the limiter rejected.</summary>
    public static ReadResult TooManyWaiting(string name) =>
        new(ReadOutcome.Busy, Entry: null, name, "too many reads of many keys are waiting");

    /// <summary>Completes the results of a multi-get by fetching the keys that this process lacks.</summary>
    /// <param name="query">The keys and options of the read.</param>
    /// <param name="maxValueBytes">
    /// Limits the total size of the values. The answer ends with the value that exceeds the limit.
    /// </param>
    /// <param name="results">
    /// The result of the look-up for each key, with <see cref="ReadOutcome.NotCached"/> for the keys to fetch.
    /// </param>
    /// <param name="fetch">
    /// Reads the given keys from another process. May return results for only the first few keys, but returns at least
    /// one.
    /// </param>
    /// <returns>The results in key order, until the size limit is met. Only the last one can be a failure.</returns>
    public Task<ReadResult[]> FillAsync(
        MultiGetRequest query,
        long maxValueBytes,
        ReadResult[] results,
        Func<string[], Task<ReadResult[]>> fetch
    ) => limiter.RunAsync(() => FetchMissesAsync(query, maxValueBytes, results, fetch), () => [TooManyWaiting(name)]);

    private async Task<ReadResult[]> FetchMissesAsync(
        MultiGetRequest query,
        long maxValueBytes,
        ReadResult[] results,
        Func<string[], Task<ReadResult[]>> fetch
    )
    {
        long valueBytes = 0;
        int answeredCount = 0; // the results before this index are part of the answer
        int fetchedEnd = 0; // the misses before this index have been fetched
        while (answeredCount < results.Length && valueBytes <= maxValueBytes)
        {
            if (answeredCount >= fetchedEnd && results[answeredCount].Outcome == ReadOutcome.NotCached)
            {
                int[] misses = IndexesOfMisses(results, from: answeredCount);
                string[] keys = [.. misses.Select(index => query.Keys[index])];
                ReadResult[] fetched = await shared.ReadFirstAsync(keys, query.Options, fetch);
                foreach ((int index, ReadResult result) in misses.Zip(fetched))
                {
                    // If the look-up in this process gave a reason for the miss, the fetched result reports it.
                    ForwardReason reason = results[index].ForwardReason;
                    results[index] = reason == ForwardReason.None ? result : result with { ForwardReason = reason };
                    fetchedEnd = index + 1;
                }
            }

            ReadResult next = results[answeredCount];
            answeredCount++;

            // Any result other than "found" and "not found" is a failure, and ends the answer.
            if (!MultiGetResult.IsKnown(next))
            {
                break;
            }

            valueBytes += next.Entry?.Value?.Length ?? 0;
        }

        return results[..answeredCount];
    }

    // Returns the indexes of the next keys that this process lacks, as many as one fetch can carry.
    private static int[] IndexesOfMisses(ReadResult[] results, int from)
    {
        IEnumerable<int> indexes = Enumerable.Range(from, results.Length - from);
        return [.. indexes.Where(i => results[i].Outcome == ReadOutcome.NotCached).Take(BatchLimits.MaxRequests)];
    }
}
