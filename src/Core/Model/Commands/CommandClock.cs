namespace Diststore.Core.Model.Commands;

/// <summary>
/// Measures the time of the command that is evaluated. Waits for the disk do not count. Neither does the longest time
/// between two readings of this clock, because that may have been a garbage collection. For a large command, all time
/// counts. One thread at a time, except for <see cref="Progress"/>, <see cref="IsWaitingForDisk"/> and
/// <see cref="Running"/>.
/// </summary>
public sealed class CommandClock(TimeProvider time)
{
    // A correction subtracts the time in which the thread did not run. It needs a system call to read the processor
    // time, so it happens only this often.
    private static readonly TimeSpan CorrectionPeriod = TimeSpan.FromMilliseconds(2);

    private long _readAt; // the timestamp of the last reading
    private TimeSpan _elapsed;
    private TimeSpan _longestGap;
    private TimeSpan _correctedAt; // the value of _elapsed after the last correction
    private TimeSpan _processorTimeAtCorrection;
    private long? _wallTimeBeganAt; // null unless all time counts
    private volatile int _progress;
    private volatile bool _isWaitingForDisk;
    private volatile RunningCommand? _running;

    /// <summary>
    /// Returns the processor time of the evaluating thread. If set, the time in which the thread does not run is left
    /// out. Otherwise a busy machine would stop harmless scripts, and some clients would then drop their jobs.
    /// </summary>
    public Func<TimeSpan>? ProcessorTime
    {
        get;
        set
        {
            field = value;
            _processorTimeAtCorrection = value?.Invoke() ?? TimeSpan.Zero;
        }
    }

    /// <summary>A number that changes with each reading. If it stands still, the evaluation is stuck.</summary>
    public int Progress => _progress;

    /// <summary>True while the evaluation waits for the store.</summary>
    public bool IsWaitingForDisk => _isWaitingForDisk;

    /// <summary>
    /// The time of the current command's finished scripts. The scripts of a transaction share a limit.
    /// </summary>
    public TimeSpan ScriptTime { get; set; }

    /// <summary>The command that an <see cref="ICommandThread"/> evaluates, or has evaluated last.</summary>
    public RunningCommand? Running
    {
        get => _running;
        internal set => _running = value;
    }

    /// <summary>Returns the time of the current command so far.</summary>
    public TimeSpan Read()
    {
        long now = time.GetTimestamp();
        TimeSpan gap = time.GetElapsedTime(_readAt, now);
        _readAt = now;
        _progress++;
        if (_wallTimeBeganAt is { } beganAt)
        {
            return time.GetElapsedTime(beganAt, now);
        }

        if (ProcessorTime is not null && _elapsed + gap - _correctedAt > CorrectionPeriod)
        {
            TimeSpan processorTime = ProcessorTime();
            TimeSpan maxGap = _correctedAt + (processorTime - _processorTimeAtCorrection) - _elapsed;
            gap = TimeSpan.FromTicks(Math.Clamp(maxGap.Ticks, 0, gap.Ticks));
            _correctedAt = _elapsed + gap;
            _processorTimeAtCorrection = processorTime;
        }

        _elapsed += gap;
        _longestGap = gap > _longestGap ? gap : _longestGap;
        return _elapsed - _longestGap;
    }

    /// <summary>Restarts the clock for the next command.</summary>
    internal void Restart(bool isWallTime = false)
    {
        _readAt = time.GetTimestamp();
        _wallTimeBeganAt = isWallTime ? _readAt : null;
        _correctedAt -= _elapsed; // short commands share one correction
        _elapsed = TimeSpan.Zero;
        _longestGap = TimeSpan.Zero;
        ScriptTime = TimeSpan.Zero;
    }

    /// <summary>
    /// Runs a read of the store. If <paramref name="isCounted"/> is true, its processor time is added to the command's
    /// time.
    /// </summary>
    internal T WaitForDisk<T>(Func<T> read, bool isCounted)
    {
        Read();
        _isWaitingForDisk = true;
        T result = read();
        _isWaitingForDisk = false;
        if (!isCounted)
        {
            _readAt = time.GetTimestamp();
        }

        return result;
    }
}
