namespace Diststore.Tests.Common;

/// <summary>
/// The system's clock without the times in which this process did not run. So a stall of the machine, a long garbage
/// collection or a blocked thread pool cannot expire a timeout. The time of day is that of the system. Thread-safe.
/// </summary>
internal sealed class AwakeTime : TimeProvider
{
    private static readonly TimeSpan ReadPeriod = TimeSpan.FromMilliseconds(20);

    // The clock advances at most this far between two readings. The rest of a longer gap was a stall.
    private static readonly long MaxStep = System.TimestampFrequency / 20; // 50 ms

    private readonly Lock _lock = new();
    private long _readAt = System.GetTimestamp(); // guarded by _lock
    private long _stalled; // in the unit of timestamps; guarded by _lock

    // Without these readings, an idle time would look like a stall. The timer lives as long as the process.
    private AwakeTime() => _ = System.CreateTimer(_ => GetTimestamp(), state: null, ReadPeriod, ReadPeriod);

    public static AwakeTime Clock { get; } = new();

    public override long GetTimestamp()
    {
        lock (_lock)
        {
            long now = System.GetTimestamp();
            _stalled += Math.Max(0, now - _readAt - MaxStep);
            _readAt = now;
            return now - _stalled;
        }
    }

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new AwakeTimer(() => callback(state));
        timer.Change(dueTime, period);
        return timer;
    }

    // A timer of the system that is set again if a stall has used up a part of its time.
    private sealed class AwakeTimer : ITimer
    {
        // The system's timers also fire this much too early without a stall.
        private static readonly TimeSpan Tolerance = TimeSpan.FromMilliseconds(4);

        private readonly Lock _lock = new(); // guards the three times
        private readonly Action _fire;
        private readonly ITimer _timer;
        private long _setAt;
        private TimeSpan _dueTime;
        private TimeSpan _period;

        public AwakeTimer(Action fire)
        {
            _fire = fire;
            _timer = System.CreateTimer(_ => Check(), state: null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        }

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (_lock)
            {
                _setAt = Clock.GetTimestamp();
                _dueTime = dueTime;
                _period = period;
                return _timer.Change(dueTime, period);
            }
        }

        public void Dispose() => _timer.Dispose();

        public ValueTask DisposeAsync() => _timer.DisposeAsync();

        private void Check()
        {
            lock (_lock)
            {
                TimeSpan remaining = _dueTime - Clock.GetElapsedTime(_setAt);
                if (remaining > Tolerance)
                {
                    _timer.Change(remaining, _period);
                    return;
                }

                _setAt = Clock.GetTimestamp();
                _dueTime = _period;
            }

            _fire();
        }
    }
}
