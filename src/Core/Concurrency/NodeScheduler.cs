namespace Diststore.Core.Concurrency;

/// <summary>
/// The scheduler of a node. It runs tasks one at a time, in order, so the node's state needs no locks. A method on the
/// scheduler runs to its first await without interruption. Tasks usually run on the thread pool. But waking a pool
/// thread costs more than most tasks. So a thread that queues a task for an idle node may run that task directly, see
/// <see cref="AllowInlining"/>.
/// </summary>
public sealed class NodeScheduler : TaskScheduler, IThreadPoolWorkItem
{
    // After this many tasks, the scheduler releases its thread, so that other nodes in the process can run.
    private const int MaxTasksPerRun = 256;

    // A thread that inlines tasks has work of its own, so the scheduler gives the thread back after fewer tasks.
    private const int MaxInlinedTasks = 16;

    [ThreadStatic]
    private static bool _isInliningAllowed;

    private readonly Queue<Task> _queue = new(); // guarded by itself
    private bool _isRunning; // guarded by _queue

    /// <inheritdoc/>
    public override int MaximumConcurrencyLevel => 1;

    /// <summary>
    /// Allows or forbids the current thread to run tasks of an idle node. It may then run them whenever it queues a
    /// task, or completes a task that the node awaits, so it must not hold a lock at those moments. Returns the
    /// previous setting.
    /// </summary>
    public static bool AllowInlining(bool isAllowed = true)
    {
        bool wasAllowed = _isInliningAllowed;
        _isInliningAllowed = isAllowed;
        return wasAllowed;
    }

    /// <summary>Runs work of a node. It may run inline, so the caller must not hold a lock.</summary>
    public static Task<T> RunAsync<T>(TaskScheduler scheduler, Func<Task<T>> work) =>
        StartAsync(scheduler, work).Unwrap();

    internal static Task<T> StartAsync<T>(TaskScheduler scheduler, Func<T> work)
    {
        bool wasAllowed = AllowInlining(isAllowed: scheduler is NodeScheduler);
        try
        {
            return Task.Factory.StartNew(work, CancellationToken.None, TaskCreationOptions.DenyChildAttach, scheduler);
        }
        finally
        {
            AllowInlining(wasAllowed);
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

        if (CanRunOnCurrentThread())
        {
            Run(MaxInlinedTasks);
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

    private static bool CanRunOnCurrentThread()
    {
        if (!_isInliningAllowed)
        {
            return false;
        }

        bool hasOwnScheduler = Current != Default || SynchronizationContext.Current is not null;
        if (hasOwnScheduler)
        {
            return false;
        }

        // While the flow is suppressed, the queued task has no execution context of its own. On this thread it would
        // run in the caller's context, and so inside the caller's trace span.
        if (ExecutionContext.IsFlowSuppressed())
        {
            return false;
        }

        // The thread runs the task itself only if no other work is waiting in the thread pool.
        return ThreadPool.PendingWorkItemCount == 0;
    }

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
