using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;

namespace Diststore.Redis;

/// <summary>
/// A thread that evaluates write batches or queries (read-only commands). It exists only while it is used. Thread-safe.
/// </summary>
/// <param name="time">The clock.</param>
/// <param name="onStuck">
/// Exits the process, with this reason. Nothing else can stop a thread that is stuck. Null for queries, which hold up
/// no write.
/// </param>
/// <param name="stuckTime">
/// The time without progress after which an evaluation is stuck. It must be well above the time limit of large
/// commands. Otherwise a loop that is only slow would end a master.
/// </param>
public sealed class CommandThread(TimeProvider time, Action<string>? onStuck = null, TimeSpan stuckTime = default)
    : ICommandThread
{
    // The interpreter and its libraries nest their calls.
    private const int StackBytes = 16 << 20;

    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(100);
    private static readonly TimeSpan MaxHandOverTime = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan MaxIdleTime = TimeSpan.FromSeconds(10);

    [ThreadStatic]
    private static Func<TimeSpan>? _processorTime;

    private readonly Queue<Task> _queue = new(); // guarded by itself
    private bool _isRunning; // guarded by _queue

    /// <inheritdoc/>
    public async Task RunAsync(Action evaluate, CommandClock clock, Func<Task>? handOver = null)
    {
        ArgumentNullException.ThrowIfNull(clock);
        var evaluation = new Task(() =>
        {
            _processorTime ??= ThreadClock.OfCurrentThread();
            clock.ProcessorTime = _processorTime;
            evaluate();
        });
        Enqueue(evaluation);
        if (onStuck is not null && !await MakesProgressAsync(evaluation, clock))
        {
            await (handOver?.Invoke() ?? Task.CompletedTask).WaitAsync(MaxHandOverTime, time).IgnoreFailure();
            onStuck("A Redis command or script is stuck. This node exits, so that the other master takes over.");
        }

        await evaluation;
    }

    // Returns true when the evaluation has ended, or false if it is stuck. A pause of the whole process counts as one
    // check.
    private async Task<bool> MakesProgressAsync(Task evaluation, CommandClock clock)
    {
        int progress = 0;
        int checksWithoutProgress = 0;
        while (checksWithoutProgress * CheckPeriod <= stuckTime)
        {
            await evaluation.WaitAsync(CheckPeriod, time).IgnoreFailure();
            if (evaluation.IsCompleted)
            {
                return true;
            }

            checksWithoutProgress++;
            if (clock.Progress != progress || clock.IsWaitingForDisk)
            {
                progress = clock.Progress;
                checksWithoutProgress = 0;
            }
        }

        return false;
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
        NodeScheduler.AllowInlining(); // an idle node takes a result on this thread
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
