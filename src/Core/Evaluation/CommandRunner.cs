using System.Text;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Evaluation;

/// <summary>
/// Runs each command so that it fails alone: if its evaluation throws, it changes nothing, and the exception becomes
/// its result. Otherwise one command could stop the primary, and then the next primary, to which it is sent again.
/// Thread-safe, if each thread has its own <see cref="KeySpace"/>.
/// </summary>
/// <param name="engine">Evaluates the commands that come without an evaluation of their own.</param>
/// <param name="log">Receives the unexpected exceptions.</param>
public sealed partial class CommandRunner(ICommandEngine? engine, ILogger log)
{
    private readonly Lock _lock = new();
    private readonly RetryLog _logFilter = new(); // guarded by _lock

    /// <summary>Returns whether an exception means that the store is lost. All others concern one command.</summary>
    public static bool IsStoreFailure(Exception exception) =>
        exception is StoreFailedException or ObjectDisposedException;

    /// <summary>
    /// Returns the result of a command. Only a failure of the store passes as an exception, and any exception of a
    /// transaction that has its versions already. The caller must then discard the key space.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="keys">The keys that it reads and changes.</param>
    /// <param name="evaluate">Evaluates a command that the engine does not know.</param>
    public CommandResult Run(Command command, KeySpace keys, Func<CommandResult>? evaluate = null)
    {
        keys.SetSavepoint();
        try
        {
            CommandResult result = evaluate?.Invoke() ?? engine!.Execute(command, keys);
            if (keys.CanRollBack)
            {
                // The work of a process itself mostly frees space, and clients must not be able to hold it up.
                if (command is not (StoreCommand or ResumeTask))
                {
                    keys.RequireRoom(command, result.Reply!.Length);
                }

                keys.ReleaseSavepoint();
            }

            return result;
        }
        catch (Exception exception) when (keys.CanRollBack && !IsStoreFailure(exception))
        {
            keys.RollBack();
            return ResultOf(exception, command, keys.Limits);
        }
    }

    /// <summary>
    /// Logs an unexpected exception, and returns its description for the client. A repeated one is logged only once.
    /// Otherwise a client that repeats its command could fill the log.
    /// </summary>
    public string Report(Exception exception)
    {
        string trace = ExceptionText.TraceOf(exception);
        lock (_lock)
        {
            if (_logFilter.OnFailure(trace))
            {
                LogFailed(log, trace);
            }
        }

        return $"internal error: {ExceptionText.SummaryOf(exception)}";
    }

    private static CommandResult ResultAt(WorkLimitException limit, Command command, CommandLimits limits)
    {
        var failure = new CommandFailure(WriteOutcome.TooLarge, limit.Message, limits.IsLarge ? limit.Kind : null);
        return command.Refuse(failure) with { IsOverLimit = limit.Kind != LimitKind.Fixed };
    }

    private CommandResult ResultOf(Exception exception, Command command, CommandLimits limits) =>
        exception switch
        {
            TooCostlyException => new CommandResult(CommandStatus.TooCostly, Reply: null),
            MustWaitException => new CommandResult(CommandStatus.MustWait, Encoding.UTF8.GetBytes(exception.Message)),
            WorkLimitException { Kind: LimitKind.Disk } => command.Refuse(
                new(WriteOutcome.OverQuota, exception.Message)
            ),
            WorkLimitException limit => ResultAt(limit, command, limits),
            _ => command.Refuse(new(WriteOutcome.EvaluationFailed, Report(exception))),
        };

    [LoggerMessage(68, LogLevel.Error, "A command has failed because of an internal error: {Trace}")]
    private static partial void LogFailed(ILogger logger, string trace);
}
