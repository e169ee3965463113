using System.Collections.Concurrent;

namespace Diststore.RedisApi.Sessions;

/// <summary>The counters of one command. Interlocked.</summary>
internal sealed class CommandCounts
{
    public long Successes;
    public long Errors; // with the refused calls
    public long Refused;
    public long Ticks; // from the arrival to the reply
    public long Hits;
    public long Misses;

    public long Calls => Successes + Errors;
}

/// <summary>Counts the commands and bytes of this process, for INFO and the metrics. Thread-safe.</summary>
internal sealed class RedisCounters(TimeProvider time)
{
    // Only one in this many calls measures the rate, because reading the clock would slow GET down.
    private const int CallsPerMeasurement = 16;

    private readonly Lock _lock = new(); // guards the writes of the next three fields
    private long _measuredAt = time.GetTimestamp();
    private long _measuredCalls;
    private double _callsPerSecond;

    private long _inputBytes; // interlocked
    private long _outputBytes; // interlocked

    /// <summary>The counters by command. Unknown commands have none, so clients cannot add names.</summary>
    public ConcurrentDictionary<string, CommandCounts> Commands { get; } = [];

    /// <summary>The errors by their code. Those of scripts count as ERR, so clients cannot add codes.</summary>
    public ConcurrentDictionary<string, long> Errors { get; } = [];

    public long InputBytes => _inputBytes;

    public long OutputBytes => _outputBytes;

    public void AddInput(long bytes) => Interlocked.Add(ref _inputBytes, bytes);

    public void AddOutput(long bytes) => Interlocked.Add(ref _outputBytes, bytes);

    public long Sum(Func<CommandCounts, long> counter) => Commands.Sum(command => counter(command.Value));

    /// <summary>Returns the rate of commands between the last two measurements, at least a second apart.</summary>
    public double MeasureCallsPerSecond()
    {
        if (time.GetElapsedTime(_measuredAt).TotalSeconds < 1)
        {
            return _callsPerSecond;
        }

        lock (_lock)
        {
            double seconds = time.GetElapsedTime(_measuredAt).TotalSeconds;
            if (seconds >= 1)
            {
                long calls = Sum(static counts => counts.Calls);
                _callsPerSecond = (calls - _measuredCalls) / seconds;
                _measuredCalls = calls;
                _measuredAt = time.GetTimestamp();
            }

            return _callsPerSecond;
        }
    }

    public void OnFinished(QueuedCommand command)
    {
        if (command.Failure is { } failure)
        {
            Errors.AddOrUpdate(failure.Code, 1, static (_, count) => count + 1);
        }

        if (command.Spec is null)
        {
            return;
        }

        CommandCounts counts = Commands.GetOrAdd(command.Spec.Name, static _ => new());
        long calls = Interlocked.Increment(ref command.Failure is null ? ref counts.Successes : ref counts.Errors);
        if (calls % CallsPerMeasurement == 1)
        {
            MeasureCallsPerSecond();
        }

        Add(ref counts.Ticks, command.Duration.Ticks);
        Add(ref counts.Refused, command.IsRefused ? 1 : 0);
        if (command.Result is { } result)
        {
            Add(ref counts.Hits, result.Hits);
            Add(ref counts.Misses, result.Misses);
        }
    }

    private static void Add(ref long counter, long amount)
    {
        if (amount > 0)
        {
            Interlocked.Add(ref counter, amount);
        }
    }
}
