using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;

namespace Diststore.Redis;

/// <summary>
/// A thread that evaluates write batches or queries (read-only commands). It exists only while it is used. Thread-safe.
/// </summary>
/// <param name="time">The clock.</param>
/// <param name="onStuck">
/// Exits the process, with this reason. Nothing else can stop a thread that is stuck. Null for queries, which hold up
/// no write.
/// </param>
public sealed class CommandThread(TimeProvider time, Action<string>? onStuck = null) : ICommandThread
{
    // A thread that uses no processor time may only wait for a core on a busy machine. It counts as stuck after this
    // many checks without progress, which is 10 s. A pause of the whole process counts as one check.
    private const int MaxChecksWithoutProgress = 100;

    // The interpreter and its libraries nest their calls.
    private const int StackBytes = 16 << 20;

    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxProcessorTimeWithoutProgress = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan MaxIdleTime = TimeSpan.FromSeconds(10);

    [ThreadStatic]
    private static Func<TimeSpan>? _processorTime;

    private readonly Queue<Task> _queue = new(); // guarded by itself
    private bool _isRunning; // guarded by _queue

    /// <inheritdoc/>
    public async Task RunAsync(Action evaluate, CommandClock clock)
    {
        ArgumentNullException.ThrowIfNull(clock);
        var evaluation = new Task(
            () =>
            {
                _processorTime ??= ThreadClock.OfCurrentThread();
                clock.ProcessorTime = _processorTime;
                evaluate();
            },
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        Enqueue(evaluation);
        if (onStuck is not null)
        {
            await WatchAsync(evaluation, clock);
        }

        await evaluation;
    }

    // Returns when the evaluation has ended.
    private async Task WatchAsync(Task evaluation, CommandClock clock)
    {
        int progress = 0;
        int checksWithoutProgress = 0;
        TimeSpan processorTimeAtProgress = TimeSpan.Zero;
        while (true)
        {
            await evaluation.WaitAsync(CheckPeriod, time).IgnoreFailure();
            if (evaluation.IsCompleted)
            {
                return;
            }

            TimeSpan processorTime = clock.ProcessorTime?.Invoke() ?? TimeSpan.Zero;
            checksWithoutProgress++;
            bool hasJustBegun = processorTimeAtProgress == TimeSpan.Zero && processorTime > TimeSpan.Zero;
            if (hasJustBegun || clock.Progress != progress || clock.IsWaitingForDisk)
            {
                progress = clock.Progress;
                checksWithoutProgress = 0;
                processorTimeAtProgress = processorTime;
            }

            bool isSpinning = processorTime - processorTimeAtProgress >= MaxProcessorTimeWithoutProgress;
            if (isSpinning || checksWithoutProgress >= MaxChecksWithoutProgress)
            {
                onStuck!("A Redis command or script is stuck. This node exits, so that the other master takes over.");
            }
        }
    }

    private void Enqueue(Task evaluation)
    {
        lock (_queue)
        {
            _queue.Enqueue(evaluation);
            Monitor.Pulse(_queue);
            if (!_isRunning)
            {
                new Thread(Serve, StackBytes) { IsBackground = true, Name = "commands" }.UnsafeStart();
                _isRunning = true;
            }
        }
    }

    private void Serve()
    {
        while (Dequeue() is { } evaluation)
        {
            evaluation.RunSynchronously(TaskScheduler.Default);
        }
    }

    // Returns null if the thread was idle for too long, and must exit.
    private Task? Dequeue()
    {
        lock (_queue)
        {
            if (_queue.Count == 0)
            {
                Monitor.Wait(_queue, MaxIdleTime);
            }

            _isRunning = _queue.TryDequeue(out Task? evaluation);
            return evaluation;
        }
    }
}
