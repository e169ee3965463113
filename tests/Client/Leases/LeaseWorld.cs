namespace Diststore.Client.Tests.Leases;

/// <summary>
/// Events in the order of a simulated time, on one thread. Each machine has its own clock and can be paused.
/// </summary>
internal sealed class LeaseWorld(int seed)
{
    private readonly PriorityQueue<Action, (long Time, long Order)> _events = new();
    private readonly int _thread = Environment.CurrentManagedThreadId;
    private long _order;
    private string? _intruder;

    public Random Random { get; } = new(seed);

    /// <summary>The real time in ticks. No machine knows it.</summary>
    public long Now { get; private set; }

    public TimeSpan Between(double minSeconds, double maxSeconds) =>
        TimeSpan.FromSeconds(minSeconds + (Random.NextDouble() * (maxSeconds - minSeconds)));

    public void After(TimeSpan delay, Action action)
    {
        if (Environment.CurrentManagedThreadId != _thread)
        {
            // A seed would not replay the same events.
            _intruder ??= Environment.StackTrace;
            return;
        }

        _events.Enqueue(action, (Now + Math.Max(1, delay.Ticks), _order++));
    }

    public void Run(TimeSpan duration)
    {
        while (_events.TryDequeue(out Action? action, out (long Time, long Order) at) && at.Time <= duration.Ticks)
        {
            Now = at.Time;
            action();
            Assert.True(_intruder is null, $"Another thread took part: {_intruder}");
        }
    }

    /// <summary>
    /// A machine's clock. <paramref name="rate"/> is its speed. While the machine is paused, no timer fires.
    /// </summary>
    internal sealed class Machine(LeaseWorld world, double rate) : TimeProvider
    {
        private readonly List<Action> _missed = [];

        public bool IsPaused { get; private set; }

        /// <summary>Indicates whether the network drops all requests of this machine.</summary>
        public bool IsCutOff { get; set; }

        /// <summary>Indicates whether requests and responses take up to 2 seconds.</summary>
        public bool IsSlow { get; set; }

        public override long TimestampFrequency => TimeSpan.TicksPerSecond;

        public override long GetTimestamp() => (long)(world.Now * rate);

        public override ITimer CreateTimer(TimerCallback callback, object? state, TimeSpan dueTime, TimeSpan period)
        {
            var timer = new MachineTimer(this, () => callback(state));
            timer.Change(dueTime, period);
            return timer;
        }

        /// <summary>Runs an action on this machine, later if it is paused then.</summary>
        public void After(TimeSpan delay, Action action) => world.After(delay, () =>
            {
                if (IsPaused)
                {
                    _missed.Add(action);
                }
                else
                {
                    action();
                }
            });

        public void Pause(TimeSpan duration)
        {
            if (IsPaused)
            {
                return;
            }

            IsPaused = true;
            world.After(duration, () =>
            {
                IsPaused = false;
                Action[] missed = [.. _missed];
                _missed.Clear();
                Array.ForEach(missed, static action => action());
            });
        }

        private sealed class MachineTimer(Machine machine, Action fire) : ITimer
        {
            private int _setting;

            public bool Change(TimeSpan dueTime, TimeSpan period)
            {
                int setting = ++_setting;
                if (dueTime != Timeout.InfiniteTimeSpan)
                {
                    machine.After(dueTime / machine.Rate, () =>
                    {
                        if (setting == _setting)
                        {
                            fire();
                        }
                    });
                }

                return true;
            }

            public void Dispose() => _setting++;

            public ValueTask DisposeAsync()
            {
                Dispose();
                return ValueTask.CompletedTask;
            }
        }

        private double Rate => rate;
    }
}
