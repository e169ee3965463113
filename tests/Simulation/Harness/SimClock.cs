namespace Diststore.Simulation.Harness;

/// <summary>
/// The clock of one process. It derives from virtual time with its own rate and offset, and its wall clock can jump.
/// Timers run on the process's scheduler: a killed process never runs them, a paused one runs them late.
/// </summary>
internal sealed class SimClock(Pump pump, SimScheduler scheduler, double rate, TimeSpan offset) : TimeProvider
{
    /// <summary>The usual maximum deviation of a clock's rate from virtual time.</summary>
    public const double MaxDrift = 0.02;

    private static readonly DateTimeOffset Start = new(2026, 1, 1, 0, 0, 0, TimeSpan.Zero);

    private readonly List<(long From, TimeSpan Offset)> _wall = [(long.MinValue, TimeSpan.Zero)];

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    /// <summary>Returns a clock with a random rate and offset.</summary>
    public static SimClock Drifting(Pump pump, SimScheduler scheduler, double maxDrift = MaxDrift) =>
        new(
            pump,
            scheduler,
            1 - maxDrift + (pump.Random.NextDouble() * 2 * maxDrift),
            TimeSpan.FromHours(pump.Random.Next(10))
        );

    public void JumpWall(TimeSpan by) => _wall.Add((pump.Now, _wall[^1].Offset + by));

    public override long GetTimestamp() => TimestampAt(pump.Now);

    public override DateTimeOffset GetUtcNow() => WallAt(pump.Now);

    /// <summary>Returns what the wall clock showed at a virtual time.</summary>
    public DateTimeOffset WallAt(long time) =>
        Start.AddTicks(TimestampAt(time)) + _wall.FindLast(segment => segment.From <= time).Offset;

    /// <summary>Returns true if the wall clock jumped between two virtual times.</summary>
    public bool WasSetBetween(long from, long to) =>
        _wall.Exists(segment => segment.From >= from && segment.From <= to);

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
