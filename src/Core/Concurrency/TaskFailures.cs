using System.Runtime.CompilerServices;

namespace Diststore.Core.Concurrency;

/// <summary>Awaits tasks that may fail.</summary>
public static class TaskFailures
{
    /// <summary>
    /// Waits for the end of a task, and does not throw if the task fails. The caller continues on its own scheduler.
    /// </summary>
    public static ConfiguredTaskAwaitable IgnoreFailure(this Task task) =>
        task.ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext);

    /// <summary>
    /// Waits for a limited time, and returns whether the task has ended, also by a failure. Unlike a race with a delay,
    /// it leaves no timer behind.
    /// </summary>
    public static async Task<bool> EndsWithinAsync(
        this Task task,
        TimeSpan limit,
        TimeProvider time,
        CancellationToken cancellationToken = default
    )
    {
        await task.WaitAsync(limit, time, cancellationToken).IgnoreFailure();
        return task.IsCompleted;
    }
}
