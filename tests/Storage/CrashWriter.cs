using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Tests;

/// <summary>
/// The process that is killed. Writes without end, and prints each position that was reported as persisted.
/// </summary>
internal static class CrashWriter
{
    private const int InFlight = 8; // concurrent batches, so that some are always unacknowledged

    public static async Task RunAsync(string path, int seed)
    {
        await using RocksStore store = RocksStore.Open(
            new RocksStoreOptions
            {
                Path = path,
                ClusterId = "test",
                TimeProvider = TimeProvider.System,
                CacheBytes = 4 << 20,
            }
        );
        using IEnumerator<Batch> batches = Batches(store.State.Last, seed).GetEnumerator();
        var answers = new Queue<(Task<AppendResult> Answer, Batch Batch)>();
        while (true)
        {
            while (answers.Count < InFlight)
            {
                batches.MoveNext();
                answers.Enqueue((store.AppendAsync(1, batches.Current).AsTask(), batches.Current));
            }

            (Task<AppendResult> answer, Batch oldest) = answers.Dequeue();
            if ((await answer).Status != AppendStatus.Persisted)
            {
                throw new InvalidOperationException("an append was refused");
            }

            Console.WriteLine(oldest.Last.Sequence);
            if (oldest.Last.Sequence % 2 == 0)
            {
                _ = store.ApplyAsync(oldest.Last).AsTask();
            }
        }
    }

    /// <summary>Returns the writes after a position. They depend only on the seed.</summary>
    public static IEnumerable<Batch> Batches(LogPosition last, int seed)
    {
        var random = new Random(seed);
        while (true)
        {
            Batch batch = StoreWrites.Next(
                last,
                [.. Enumerable.Range(0, random.Next(1, 5)).Select(_ => Write(random, last))]
            );
            last = batch.Last;
            yield return batch;
        }
    }

    private static (string Key, string? Value) Write(Random random, LogPosition last) =>
        ($"k{random.Next(50)}", random.Next(4) == 0 ? null : $"{last.Sequence}");
}
