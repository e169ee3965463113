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
}
