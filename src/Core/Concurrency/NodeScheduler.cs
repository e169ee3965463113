namespace Diststore.Core.Concurrency;

/// <summary>
/// The scheduler of a node. It runs tasks one at a time, in order, so the node's state needs no locks. A method on the
/// scheduler runs to its first await without interruption. The tasks run on the thread pool, or on the thread that
/// brings work to an idle node, if that was lent: to wake another one costs more than most tasks.
/// </summary>
public sealed class NodeScheduler : TaskScheduler, IThreadPoolWorkItem
{
    // After these, the scheduler releases its thread, so that other nodes in the process can run.
    private const int MaxTasksPerRun = 256;

    // A lent thread has other work, so it returns sooner.
    private const int MaxTasksOnLentThread = 16;

    [ThreadStatic]
    private static bool _isLent;

    private readonly Queue<Task> _queue = new(); // guarded by itself
    private bool _isRunning; // guarded by _queue

    /// <inheritdoc/>
    public override int MaximumConcurrencyLevel => 1;

    /// <summary>
    /// From now on, this thread runs some tasks of an idle node when it queues one or completes what the node awaits.
    /// It must not hold a lock then. Returns what <paramref name="isLent"/> was before.
    /// </summary>
    public static bool LendThread(bool isLent = true)
    {
        bool before = _isLent;
        _isLent = isLent;
        return before;
    }

    /// <summary>Runs work of a node. The caller lends its thread, and must not hold a lock.</summary>
    public static Task<T> RunAsync<T>(TaskScheduler scheduler, Func<Task<T>> work)
    {
        bool before = LendThread(scheduler is NodeScheduler);
        try
        {
            return Task
                .Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.DenyChildAttach, scheduler)
                .Unwrap();
        }
        finally
        {
            LendThread(before);
        }
    }

    /// <inheritdoc/>
    protected override void QueueTask(Task task)
    {
        lock (_queue)
        {
            _queue.Enqueue(task);
            if (_isRunning)
            {
                return;
            }

            _isRunning = true;
        }

        if (CanRunHere())
        {
            Run(MaxTasksOnLentThread);
        }
        else
        {
            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }
    }

    /// <inheritdoc/>
    protected override bool TryExecuteTaskInline(Task task, bool taskWasPreviouslyQueued) => false;

    /// <inheritdoc/>
    protected override IEnumerable<Task> GetScheduledTasks()
    {
        lock (_queue)
        {
            return _queue.ToArray();
        }
    }

    void IThreadPoolWorkItem.Execute() => Run(MaxTasksPerRun);

    // A task that was queued without an execution context would take the one of this thread, and with it the caller's
    // activity.
    private static bool CanRunHere() =>
        _isLent
        && Current == Default
        && SynchronizationContext.Current is null
        && !ExecutionContext.IsFlowSuppressed()
        && ThreadPool.PendingWorkItemCount == 0;

    private void Run(int maxTasks)
    {
        for (int i = 0; i < maxTasks; i++)
        {
            Task? task;
            lock (_queue)
            {
                if (!_queue.TryDequeue(out task))
                {
                    _isRunning = false;
                    return;
                }
            }

            TryExecuteTask(task);
        }

        ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
    }
}
