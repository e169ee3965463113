using Microsoft.Extensions.Logging;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// The state machine. All data that it reads and changes is in a <see cref="KeySpace"/>. Queries run on several threads
/// at once, and all else on one thread at a time.
/// </summary>
public interface ICommandEngine
{
    /// <summary>
    /// Returns whether a gateway may send a command, and whether the command's properties match its arguments. A
    /// well-formed command of another version is valid, and <see cref="Execute"/> answers it with an error.
    /// </summary>
    bool IsValid(Command command);

    /// <summary>
    /// Evaluates a command for <c>CommandRunner</c>, which has set a savepoint, and handles the exceptions.
    /// </summary>
    CommandResult Execute(Command command, KeySpace keys);

    /// <summary>
    /// Does one bounded step of a deferred task. Returns the task's next state; null if it is finished. After an
    /// exception, the caller undoes the step and postpones the task.
    /// </summary>
    byte[]? Resume(DeferredTask task, KeySpace keys, ILogger logger);
}

/// <summary>A thread that evaluates commands, so that they do not block the node.</summary>
public interface ICommandThread
{
    /// <summary>Runs an evaluation after the earlier ones.</summary>
    /// <param name="evaluate">The evaluation.</param>
    /// <param name="clock">Shows its progress.</param>
    /// <param name="handOver">Hands the primary role over, before a stuck evaluation ends the process.</param>
    Task RunAsync(Action evaluate, CommandClock clock, Func<Task>? handOver = null);
}
