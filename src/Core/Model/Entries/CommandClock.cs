namespace Diststore.Core.Model.Entries;

/// <summary>
/// Measures the time of the command that is evaluated. Waits for the disk do not count. Neither does the longest time
/// between two readings, because that may have been a pause of the whole process. One thread at a time, except for
/// <see cref="Progress"/> and <see cref="IsWaitingForDisk"/>.
/// </summary>
public sealed class CommandClock(TimeProvider time)
{
    private long _readAt; // the timestamp of the last reading
    private long _counted; // in the units of timestamps
    private long _longestGap;
    private volatile int _progress;
    private volatile bool _isWaitingForDisk;

    /// <summary>A number that changes with each reading. If it stands still, the evaluation is stuck.</summary>
    public int Progress => _progress;

    /// <summary>True while the evaluation waits for the store.</summary>
    public bool IsWaitingForDisk => _isWaitingForDisk;

    /// <summary>The time of the current command's finished scripts. The scripts of a transaction share a limit.</summary>
    public TimeSpan ScriptTime { get; set; }

    /// <summary>Returns the time of the current command so far.</summary>
    public TimeSpan Read()
    {
        long now = time.GetTimestamp();
        long gap = now - _readAt;
        _readAt = now;
        _counted += gap;
        _longestGap = Math.Max(_longestGap, gap);
        _progress++;
        return time.GetElapsedTime(_longestGap, _counted);
    }

    /// <summary>Begins the time of the next command.</summary>
    internal void Restart()
    {
        _readAt = time.GetTimestamp();
        _counted = 0;
        _longestGap = 0;
        ScriptTime = TimeSpan.Zero;
    }

    /// <summary>Runs a read of the store without counting its time.</summary>
    internal T WaitForDisk<T>(Func<T> read)
    {
        Read();
        _isWaitingForDisk = true;
        T result = read();
        _isWaitingForDisk = false;
        _readAt = time.GetTimestamp();
        return result;
    }
}
