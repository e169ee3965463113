using System.Diagnostics;
using Xunit.Sdk;

namespace Diststore.Tests.Common;

/// <summary>
/// Notices when this machine stands still. After such a time, nodes take one another for dead and start again, so a
/// test must allow for it. Thread-safe.
/// </summary>
internal static class Stalls
{
    private const int MaxRuns = 3;

    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(20);
    private static readonly TimeSpan Shortest = TimeSpan.FromMilliseconds(300); // nodes miss a probe after that time
    private static readonly TimeSpan ShortestCounted = TimeSpan.FromMilliseconds(100);

    private static long _awakeAt = Stopwatch.GetTimestamp();
    private static long _endedAt; // when the last stall ended; 0 if there was none
    private static long _ticks; // of all stalls, also of short ones

    static Stalls() => new Thread(Run) { IsBackground = true, Name = "Stalls" }.Start();

    /// <summary>
    /// The time in which the machine stood still until now. It does not count for limits of what the product takes.
    /// </summary>
    public static TimeSpan Total => new(Volatile.Read(ref _ticks));

    /// <summary>Returns whether the machine stood still within a time until now.</summary>
    public static bool WasOneWithin(TimeSpan time) =>
        Stopwatch.GetElapsedTime(Volatile.Read(ref _awakeAt)) > Shortest
        || (Volatile.Read(ref _endedAt) is not 0 and var ended && Stopwatch.GetElapsedTime(ended) < time);

    /// <summary>
    /// Runs a test that starts a cluster and expects certain roles. If it fails and the machine stood still meanwhile,
    /// it runs again, because a stall may rightly give a role to another node.
    /// </summary>
    public static async Task RepeatIfDisturbedAsync(Func<Task> test)
    {
        for (int run = 1; run < MaxRuns; run++)
        {
            long began = Stopwatch.GetTimestamp();
            try
            {
                await test();
                return;
            }
            catch (XunitException e) when (WasOneWithin(Stopwatch.GetElapsedTime(began)))
            {
                TestContext.Current.TestOutputHelper?.WriteLine($"Run {run} failed, and the machine stood still: {e}");
            }
        }

        await test();
    }

    private static void Run()
    {
        while (true)
        {
            Thread.Sleep(Period); // measures how late it ends
            TimeSpan passed = Stopwatch.GetElapsedTime(_awakeAt);
            if (passed > ShortestCounted)
            {
                Volatile.Write(ref _ticks, _ticks + passed.Ticks);
            }

            if (passed > Shortest)
            {
                Volatile.Write(ref _endedAt, Stopwatch.GetTimestamp());
            }

            Volatile.Write(ref _awakeAt, Stopwatch.GetTimestamp());
        }
    }
}
