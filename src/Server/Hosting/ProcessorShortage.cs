using System.Globalization;
using Diststore.Core.Model.Health;

namespace Diststore.Server.Hosting;

/// <summary>
/// Notices that the threads of this process wait for a processor much longer than they run. Only Linux reports that.
/// Thread-safe.
/// </summary>
public sealed class ProcessorShortage
{
    private const string Threads = "/proc/self/task";

    // A cluster at full load on few cores waits up to about three times as long as it runs.
    private const int MinWaitFactor = 8;

    // An idle thread runs so briefly that one time slice of another process would exceed that factor.
    private const long MinWaitNanoseconds = 2_000_000;

    // A start, a build or a backup on the same machine must not count.
    private const int MinSamplesInARow = 4;

    private static readonly TimeSpan Period = TimeSpan.FromSeconds(10);

    private readonly Lock _lock = new();
    private Dictionary<string, Times> _last = []; // by thread; guarded by _lock
    private int _samplesInARow; // guarded by _lock
    private volatile string? _warning;
    private ITimer? _timer; // a timer that nothing references would end

    /// <summary>The instance that samples this process, from its first use on.</summary>
    public static ProcessorShortage OfProcess { get; } = Start();

    /// <summary>The text for an operator; null if the process has enough processor time.</summary>
    public string? Warning => _warning;

    /// <summary>Adds a sample: the line of the file <c>schedstat</c> for each thread.</summary>
    internal void Add(IEnumerable<(string Thread, string Line)> threads)
    {
        Dictionary<string, Times> now = threads.ToDictionary(
            static one => one.Thread,
            static one => Times.Parse(one.Line)
        );
        lock (_lock)
        {
            long run = Sum(static times => times.Run);
            long wait = Sum(static times => times.Wait);
            bool isShort = wait > MinWaitFactor * run && wait > MinWaitNanoseconds * Sum(static times => times.Slices);
            _samplesInARow = isShort ? _samplesInARow + 1 : 0;
            _warning =
                _samplesInARow < MinSamplesInARow
                    ? null
                    : $"{RefusalText.LacksProcessorTime}: it waits for a processor {wait / Math.Max(1, run)} times as long as it "
                        + "runs; see 'top' on its machine, and the limits of its container";
            _last = now;
        }

        long Sum(Func<Times, long> part) =>
            now.Sum(thread => Math.Max(0, part(thread.Value) - part(_last.GetValueOrDefault(thread.Key))));
    }

    private static ProcessorShortage Start()
    {
        var shortage = new ProcessorShortage();
        if (File.Exists("/proc/self/schedstat"))
        {
            using AsyncFlowControl _ = ExecutionContext.SuppressFlow();
            shortage._timer = TimeProvider.System.CreateTimer(
                _ => shortage.Add(ReadThreads()),
                state: null,
                Period,
                Period
            );
        }

        return shortage;
    }

    private static List<(string Thread, string Line)> ReadThreads()
    {
        List<(string Thread, string Line)> lines = [];
        try
        {
            foreach (string thread in Directory.GetDirectories(Threads))
            {
                lines.Add((thread, File.ReadAllText(Path.Combine(thread, "schedstat"))));
            }
        }
        catch (IOException)
        {
            // A thread has ended, or descriptors are short. The threads so far are a sample too.
        }

        return lines;
    }

    // Nanoseconds on a processor, nanoseconds in its queue, and the number of time slices.
    private readonly record struct Times(long Run, long Wait, long Slices)
    {
        public static Times Parse(string line) =>
            line.Split(' ', StringSplitOptions.TrimEntries) is [var run, var wait, var slices]
                ? new(Number(run), Number(wait), Number(slices))
                : default;

        private static long Number(string text) => long.Parse(text, CultureInfo.InvariantCulture);
    }
}
