namespace Diststore.Simulation.Harness;

/// <summary>
/// The clocks of one process. The monotonic one derives from virtual time with its own rate and offset. The wall clock
/// runs with virtual time, as one that NTP steers, but can be wrong and can jump.
/// Timers run on the process's scheduler: a killed process never runs them, a paused one runs them late.
/// </summary>
internal sealed class SimClock(Pump pump, SimScheduler scheduler, double rate, TimeSpan offset) : TimeProvider
{
    /// <summary>The usual maximum deviation of a clock's rate from virtual time.</summary>
    public const double MaxDrift = 0.02;

    private static readonly DateTimeOffset Start = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    /// <summary>The time by which the wall clock is ahead.</summary>
    public TimeSpan WallError { get; set; }

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    /// <summary>Returns a clock with a random rate, offset and error.</summary>
    public static SimClock Drifting(Pump pump, SimScheduler scheduler, double maxDrift = MaxDrift) =>
        new(
            pump,
            scheduler,
            1 - maxDrift + (pump.Random.NextDouble() * 2 * maxDrift),
            TimeSpan.FromHours(pump.Random.Next(10))
        )
        {
            WallError = TimeSpan.FromHours(pump.Random.Next(-9, 10)),
        };

    /// <summary>Returns what a right wall clock shows at a virtual time.</summary>
    public static DateTimeOffset TrueTimeAt(long time) => Start.AddTicks(time);

    public override long GetTimestamp() => TimestampAt(pump.Now);

    public override DateTimeOffset GetUtcNow() => TrueTimeAt(pump.Now) + WallError;

    /// <summary>Returns what the monotonic clock showed at a virtual time.</summary>
    public TimeSpan MonotonicAt(long time) => TimeSpan.FromTicks(TimestampAt(time));

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        var timer = new SimTimer(this, callback, state);
        timer.Change(dueTime, period);
        return timer;
    }

    private long TimestampAt(long time) => (long)(time * rate) + offset.Ticks;

    private void Schedule(TimeSpan delay, Action action) => pump.Schedule(delay / rate, action);

    private void Post(Action action) => scheduler.Post(action);

    private sealed class SimTimer(SimClock clock, TimerCallback callback, object? state) : ITimer
    {
        private int _setting;

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            int setting = ++_setting;
            if (dueTime != Timeout.InfiniteTimeSpan)
            {
                clock.Schedule(dueTime, () => Fire(setting, period));
            }

            return true;
        }

        public void Dispose() => _setting++;

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }

        private void Fire(int setting, TimeSpan period)
        {
            if (setting != _setting)
            {
                return;
            }

            clock.Post(() =>
            {
                if (setting == _setting)
                {
                    callback(state);
                }
            });
            if (period != Timeout.InfiniteTimeSpan && period > TimeSpan.Zero)
            {
                clock.Schedule(period, () => Fire(setting, period));
            }
        }
    }
}
