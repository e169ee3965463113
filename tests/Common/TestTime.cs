namespace Diststore.Tests.Common;

/// <summary>A clock that a test moves. Its timers fire on the thread that moves it. Thread-safe.</summary>
internal sealed class TestTime : TimeProvider
{
    private readonly Lock _lock = new();
    private readonly List<TestTimer> _timers = []; // those that are set; guarded by _lock
    private readonly long _created = AwakeTime.Clock.GetTimestamp();
    private long _moved;
    private long _wallAhead;

    [ThreadStatic]
    private static long? _stoppedTimestamp;

    /// <summary>The first time of day. The default is that of the system, in whole seconds.</summary>
    public DateTimeOffset Start { get; init; } =
        DateTimeOffset.FromUnixTimeSeconds(System.GetUtcNow().ToUnixTimeSeconds());

    /// <summary>If true, the clock also goes by itself, and has the timers of <see cref="AwakeTime"/>.</summary>
    public bool Runs { get; init; }

    /// <summary>If true, timers fire by <see cref="AwakeTime"/>, although the clock stands still.</summary>
    public bool HasSystemTimers { get; init; }

    /// <summary>Runs once, at the next reading of the timestamp.</summary>
    public Action? OnceRead { get; set; }

    /// <summary>The number of timers that are set.</summary>
    public int TimersSet
    {
        get
        {
            lock (_lock)
            {
                return _timers.Count;
            }
        }
    }

    public override long TimestampFrequency => TimeSpan.TicksPerSecond;

    private long Ticks => Volatile.Read(ref _moved) + (Runs ? AwakeTime.Clock.GetElapsedTime(_created).Ticks : 0);

    public override long GetTimestamp()
    {
        if (OnceRead is { } once)
        {
            OnceRead = null;
            once();
        }

        return _stoppedTimestamp ?? (TimeSpan.TicksPerHour + Ticks); // never 0, as with a real clock
    }

    /// <summary>Runs an action, during which timestamps stand still on the current thread.</summary>
    public void RunInNoTime(Action action)
    {
        _stoppedTimestamp = GetTimestamp();
        try
        {
            action();
        }
        finally
        {
            _stoppedTimestamp = null;
        }
    }

    public override DateTimeOffset GetUtcNow() => Start.AddTicks(Ticks + Volatile.Read(ref _wallAhead));

    public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
    {
        if (Runs || HasSystemTimers)
        {
            return AwakeTime.Clock.CreateTimer(callback, state, dueTime, period);
        }

        var timer = new TestTimer(this, () => callback(state));
        timer.Change(dueTime, period);
        return timer;
    }

    /// <summary>Advances the clock in steps of a second, and fires the timers that are due after each step.</summary>
    public void AdvanceSeconds(int seconds)
    {
        for (int second = 0; second < seconds; second++)
        {
            AdvanceAndFire(TimeSpan.FromSeconds(1));
        }
    }

    /// <summary>Advances the clock in one step, and fires the timers that are due then.</summary>
    public void AdvanceAndFire(TimeSpan by)
    {
        Advance(by);
        Array.ForEach(FindTimers(timer => timer.DueAt <= Ticks), static timer => timer.Fire());
    }

    /// <summary>Advances the clock second by second, until a condition holds.</summary>
    public Task AdvanceUntilAsync(Func<Task<bool>> condition) =>
        Eventually.TrueAsync(() =>
        {
            AdvanceSeconds(1);
            return condition();
        });

    /// <summary>Advances the clock without firing a timer.</summary>
    public void Advance(TimeSpan by) => Interlocked.Add(ref _moved, by.Ticks);

    /// <summary>Changes only the time of day, as an operator or a suspended machine does.</summary>
    public void JumpWall(TimeSpan by) => Interlocked.Add(ref _wallAhead, by.Ticks);

    /// <summary>Waits for a timer with this duration, advances the clock by it, and fires only that timer.</summary>
    public async Task FireAsync(TimeSpan duration)
    {
        TestTimer[] found = [];
        await Eventually.TrueAsync(
            () => (found = FindTimers(timer => timer.Duration == duration)).Length > 0,
            () => $"no timer of {duration}"
        );
        Advance(duration);
        found[0].Fire();
    }

    /// <summary>Fires the timers with this duration that are set now. Does not advance the clock.</summary>
    public void FireAll(TimeSpan duration) =>
        Array.ForEach(FindTimers(timer => timer.Duration == duration), static timer => timer.Fire());

    /// <summary>Fires the timers with this duration until a task ends. Does not advance the clock.</summary>
    public async Task<T> FireUntilAsync<T>(TimeSpan duration, Task<T> task)
    {
        await Eventually.TrueAsync(() =>
        {
            FireAll(duration);
            return task.IsCompleted;
        });
        return await task;
    }

    /// <summary>Returns true if a timer with this duration is set.</summary>
    public bool HasTimer(TimeSpan duration) => CountTimers(duration) > 0;

    /// <summary>Returns the number of timers with this duration that are set.</summary>
    public int CountTimers(TimeSpan duration) => FindTimers(timer => timer.Duration == duration).Length;

    private TestTimer[] FindTimers(Predicate<TestTimer> match)
    {
        lock (_lock)
        {
            return [.. _timers.FindAll(match)];
        }
    }

    private sealed class TestTimer(TestTime time, Action fire) : ITimer
    {
        private TimeSpan _period;

        public TimeSpan Duration { get; private set; }

        public long DueAt { get; private set; }

        public bool Change(TimeSpan dueTime, TimeSpan period)
        {
            lock (time._lock)
            {
                time._timers.Remove(this);
                (Duration, DueAt, _period) = (dueTime, time.Ticks + dueTime.Ticks, period);
                if (dueTime != Timeout.InfiniteTimeSpan)
                {
                    time._timers.Add(this);
                }
            }

            return true;
        }

        public void Fire()
        {
            Change(_period > TimeSpan.Zero ? _period : Timeout.InfiniteTimeSpan, _period);
            fire();
        }

        public void Dispose() => Change(Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);

        public ValueTask DisposeAsync()
        {
            Dispose();
            return ValueTask.CompletedTask;
        }
    }
}
