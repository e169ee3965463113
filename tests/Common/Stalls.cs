using System.Diagnostics;

namespace Diststore.Tests.Common;

/// <summary>
/// Notices when this machine stands still. After such a time, nodes take one another for dead and start again, so a
/// test must allow for it. Thread-safe.
/// </summary>
internal static class Stalls
{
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
