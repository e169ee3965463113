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
    /// <summary>Reads that wait for a slot, each for a limited time.</summary>
    public const int MaxWaiting = 1024;

    /// <summary>The result of a read that the limiter rejected.</summary>
    public static ReadResult TooMany(string name) =>
        new(ReadOutcome.Busy, null, name, "too many reads of many keys are waiting");

    /// <summary>Whether only the primary knows when the entry expires, as after a write through this process.</summary>
    public static bool LacksExpiry(in ReadResult read) =>
        read is { RemainingTimeToLive: not null, Entry.ExpiresAt: null };

    /// <summary>Completes a read.</summary>
    /// <param name="query">The read.</param>
    /// <param name="maxValueBytes">The limit for the bytes of values in the answer.</param>
    /// <param name="find">
    /// Returns the results of this process in the order of the keys, with <see cref="ReadOutcome.NotCached"/> for the
    /// keys to fetch. Runs after the wait for a slot.
    /// </param>
    /// <param name="fetch">Reads the first of the given keys, at least one.</param>
    /// <returns>The first results, which fill the answer. All are known, except perhaps the last.</returns>
    public Task<ReadResult[]> FillAsync(
        MultiGetRequest query,
        long maxValueBytes,
        Func<ReadResult[]> find,
        Func<string[], Task<ReadResult[]>> fetch
    ) =>
        limiter.RunAsync(
            async () =>
            {
                ReadResult[] results = find();
                long bytes = 0;
                int known = 0,
                    fetched = 0;
                while (known < results.Length && bytes <= maxValueBytes)
                {
                    if (known >= fetched && results[known].Outcome == ReadOutcome.NotCached)
                    {
                        int[] missing =
                        [
                            .. Enumerable
                                .Range(known, results.Length - known)
                                .Where(i => results[i].Outcome == ReadOutcome.NotCached)
                                .Take(BatchLimits.MaxRequests),
                        ];
                        foreach (
                            (int index, ReadResult result) in missing.Zip(
                                await fetch([.. missing.Select(i => query.Keys[i])])
                            )
                        )
                        {
                            Forwarding reason = results[index].Forwarding;
                            results[index] = reason == Forwarding.None ? result : result with { Forwarding = reason };
                            fetched = index + 1;
                        }
                    }

                    ReadResult next = results[known++];
                    if (!MultiGetResult.IsKnown(next))
                    {
                        break;
                    }

                    bytes += next.Entry?.Value?.Length ?? 0;
                }

                return results[..known];
            },
            () => [TooMany(name)]
        );
}
