using System.Diagnostics;
using System.Globalization;
using Diststore.EndToEnd.Tests.Harness;
using Diststore.Tests.Common;

namespace Diststore.EndToEnd.Tests.Workloads;

/// <summary>
/// A load whose result follows from the number of writes. The first keys are stored once. Then every second write
/// creates a key. The others replace a first key, and every fifth of these deletes it.
/// </summary>
/// <param name="first">The number of keys that are stored first.</param>
internal sealed class NumberedWrites(int first)
{
    private static readonly TimeSpan Tick = TimeSpan.FromMilliseconds(10);
    private static readonly string Padding = new('.', 90); // values of some 100 bytes

    private int _done;

    /// <summary>
    /// The number of acknowledged writes after the first keys. All lower write numbers are acknowledged.
    /// </summary>
    public int Done => Volatile.Read(ref _done);

    private int Most => 2 * first;

    /// <summary>The number of keys that must exist.</summary>
    public long Keys => first + (Done / 2) - Enumerable.Range(0, Done).Count(Deletes);

    /// <summary>Stores the first keys as fast as possible.</summary>
    public Task FillAsync(HttpCalls http, int connections, Func<string> explain) =>
        EachAsync(Enumerable.Range(0, first), connections, number =>
            http.PutUntilDoneAsync(First(number), Padded($"first {number}"), explain)
        );

    /// <summary>Writes at a limited rate until cancelled, or until there is no first key left to replace.</summary>
    public async Task RunAsync(
        HttpCalls http,
        int perSecond,
        int connections,
        Func<string> explain,
        CancellationToken stop
    )
    {
        var clock = Stopwatch.StartNew();
        using var timer = new PeriodicTimer(Tick);
        while (!stop.IsCancellationRequested && await timer.WaitForNextTickAsync(CancellationToken.None))
        {
            int due = Math.Min((int)(clock.Elapsed.TotalSeconds * perSecond), Most) - Done;
            await EachAsync(Enumerable.Range(Done, due), connections, number =>
                http.PutUntilDoneAsync(KeyOf(number), ValueOf(number), explain)
            );
            Interlocked.Add(ref _done, due);
        }
    }

    /// <summary>Waits until that many writes are acknowledged.</summary>
    public Task UntilAsync(int count, TimeSpan deadline, Func<string> explain) =>
        Eventually.TrueAsync(
            () => Task.FromResult(Done >= count ? null : $"{Done} of {count} writes are acknowledged"),
            deadline,
            explain
        );

    /// <summary>Picks writes evenly for a spot check. Negative numbers stand for first keys.</summary>
    public IEnumerable<int> Some(int count) =>
        Enumerable
            .Range(0, count / 2)
            .Select(i => (int)((long)i * Done / (count / 2)))
            .Concat(Enumerable.Range(0, count / 2).Select(i => -1 - (int)((long)i * first / (count / 2))));

    /// <summary>Returns a key of <see cref="Some"/> and its value, or null if the key must not exist.</summary>
    public (string Key, string? Value) Expected(int number)
    {
        if (number >= 0)
        {
            return (KeyOf(number), ValueOf(number));
        }

        // Write 2n replaces the first key n.
        int key = -1 - number;
        int again = 2 * key;
        return again < Done ? (First(key), ValueOf(again)) : (First(key), Padded($"first {key}"));
    }

    private static string First(int number) => string.Create(CultureInfo.InvariantCulture, $"first/{number:0000000}");

    private static bool Deletes(int write) => write % 10 == 8;

    private static string KeyOf(int write) =>
        write % 2 == 0 ? First(write / 2) : string.Create(CultureInfo.InvariantCulture, $"later/{write:0000000}");

    private static string? ValueOf(int write) => Deletes(write) ? null : Padded($"write {write}");

    private static string Padded(string text) => text + Padding;

    private static Task EachAsync(IEnumerable<int> numbers, int connections, Func<int, Task> write) =>
        Parallel.ForEachAsync(numbers, new ParallelOptions { MaxDegreeOfParallelism = connections }, (number, _) =>
            new ValueTask(write(number))
        );
}
