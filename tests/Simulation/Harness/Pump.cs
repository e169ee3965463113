namespace Diststore.Simulation.Harness;

/// <summary>
/// Runs a simulation on one thread. It executes the tasks of all schedulers one at a time and picks the next scheduler
/// at random. Each task takes a little virtual time, so messages can arrive between two tasks of a node. If no task is
/// ready, the clock advances to the next event. The same seed replays exactly.
/// </summary>
internal sealed class Pump(int seed)
{
    // The maximum duration of a task, in ticks of 100 ns. A few tasks are slow, as after a page fault.
    private const int TaskTicks = 100;
    private const int SlowTaskTicks = 20_000;
    private const double SlowTasks = 0.002;

    private readonly PriorityQueue<Action, (long Time, long Order)> _events = new();
    private readonly List<SimScheduler> _ready = [];
    private readonly int _thread = Environment.CurrentManagedThreadId;
    private long _order;

    public int Seed => seed;

    public Random Random { get; } = new(seed);

    /// <summary>Virtual time, in ticks of 100 ns since the start.</summary>
    public long Now { get; private set; }

    /// <summary>A hash of all steps so far. Equal runs have equal hashes.</summary>
    public ulong Trace { get; private set; } = 14695981039346656037;

    /// <summary>The first broken rule, or the first exception that a client or a registry did not handle.</summary>
    public Exception? Failure { get; set; }

    public TimeSpan Elapsed => TimeSpan.FromTicks(Now);

    public void Schedule(TimeSpan delay, Action action) =>
        _events.Enqueue(action, (Now + Math.Max(0, delay.Ticks), _order++));

    /// <summary>Returns an exponentially distributed time span.</summary>
    public TimeSpan Exponential(TimeSpan mean) => mean * -Math.Log(1 - Random.NextDouble());

    /// <summary>Returns a random element.</summary>
    public T Pick<T>(IReadOnlyList<T> from) => from[Random.Next(from.Count)];

    /// <summary>Ends the simulation with an error that names the seed if the condition is false.</summary>
    public void Require(bool condition, string message)
    {
        if (!condition)
        {
            Failure ??= new SimulationException($"seed {Seed} at {Elapsed}: {message}");
            throw Failure;
        }
    }

    /// <summary>
    /// Ends the simulation with an error if the caller is not on its thread. The error is recorded too, because .NET
    /// ignores exceptions of a scheduler that gets the rest of an async method.
    /// </summary>
    public void RequireThread(SimScheduler scheduler)
    {
        if (Environment.CurrentManagedThreadId != _thread)
        {
            var error = new InvalidOperationException(
                $"a task for {scheduler.Name} was queued from another thread; the simulated code must not use the thread pool, as CancelAsync "
                    + "does, and Task.WhenAny or WhenAll if a Task.Delay among their tasks is cancelled"
            );
            Failure ??= error;
            throw error;
        }
    }

    /// <summary>Marks a scheduler as ready.</summary>
    public void SetReady(SimScheduler scheduler)
    {
        if (!_ready.Contains(scheduler))
        {
            _ready.Add(scheduler);
        }
    }

    /// <summary>Runs the simulation until the given virtual time.</summary>
    public void RunUntil(TimeSpan time)
    {
        // The test runner's context would capture continuations that belong to the schedulers.
        SynchronizationContext? runner = SynchronizationContext.Current;
        SynchronizationContext.SetSynchronizationContext(null);
        try
        {
            Run(time);
            if (Failure is not null)
            {
                throw Failure as SimulationException
                    ?? new SimulationException($"seed {Seed} at {Elapsed}: {Failure.Message}", Failure);
            }
        }
        finally
        {
            SynchronizationContext.SetSynchronizationContext(runner);
        }
    }

    private void Run(TimeSpan time)
    {
        while (Failure is null)
        {
            bool hasEvent = _events.TryPeek(out _, out (long Time, long Order) next) && next.Time <= time.Ticks;
            if (hasEvent && (next.Time <= Now || _ready.Count == 0))
            {
                Now = Math.Max(Now, next.Time);
                Fold((ulong)Now);
                _events.Dequeue()();
            }
            else if (_ready.Count > 0 && Now <= time.Ticks)
            {
                RunOne();
            }
            else
            {
                Now = Math.Max(Now, time.Ticks);
                return;
            }
        }
    }

    private void RunOne()
    {
        int pick = Random.Next(_ready.Count);
        SimScheduler scheduler = _ready[pick];
        if (!scheduler.RunNext())
        {
            _ready.RemoveAt(pick);
        }

        Now += Random.Next(Random.NextDouble() < SlowTasks ? SlowTaskTicks : TaskTicks);
        Fold((ulong)scheduler.Number);
    }

    private void Fold(ulong value) => Trace = (Trace ^ value) * 1099511628211;
}

/// <summary>The scheduler of one process. A killed scheduler drops its queued tasks and all later ones.</summary>
internal sealed class SimScheduler(Pump pump, string name, int number) : TaskScheduler
{
    private readonly Queue<Task> _queue = new();

    public string Name => name;

    public int Number => number;

    public bool IsDead { get; private set; }

    public bool IsPaused { get; private set; }

    public override int MaximumConcurrencyLevel => 1;

    public void Kill()
    {
        IsDead = true;
        _queue.Clear();
    }

    public void Pause() => IsPaused = true;

    public void Resume()
    {
        IsPaused = false;
        if (_queue.Count > 0)
        {
            pump.SetReady(this);
        }
    }

    public void Post(Action action) =>
        _ = Task.Factory.StartNew(action, CancellationToken.None, TaskCreationOptions.None, this);

    /// <summary>Runs an asynchronous action. An exception ends the simulation.</summary>
    public void Post(Func<Task> action) =>
        _ = Task.Factory.StartNew(
            async () =>
            {
                try
                {
                    await action();
                }
                catch (Exception e)
                {
                    pump.Failure ??= e;
                }
            },
            CancellationToken.None,
            TaskCreationOptions.None,
            this
        );

    /// <summary>Runs the next task. Returns false if no other task is ready.</summary>
    public bool RunNext()
    {
        if (IsPaused || !_queue.TryDequeue(out Task? task))
        {
            return false;
        }

        TryExecuteTask(task);
        return !IsPaused && _queue.Count > 0;
    }

    protected override void QueueTask(Task task)
    {
        // First, because .NET completes a task that its scheduler refuses. If it were in the queue, it could complete
        // twice.
        pump.RequireThread(this);
        if (!IsDead)
        {
            _queue.Enqueue(task);
            if (!IsPaused)
            {
                pump.SetReady(this);
            }
        }
    }

    protected override bool TryExecuteTaskInline(Task task, bool taskWasPreviouslyQueued) => false;

    protected override IEnumerable<Task> GetScheduledTasks() => _queue;
}

/// <summary>A rule of the protocol was broken. The message names the seed.</summary>
internal sealed class SimulationException(string message, Exception? inner = null) : Exception(message, inner);
