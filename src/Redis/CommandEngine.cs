using Diststore.Core.Model.Commands;
using Diststore.Core.Model.History;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Commands.Keys;
using Diststore.Redis.Resp;
using Diststore.Redis.Scripts;
using Diststore.Redis.Types;
using Microsoft.Extensions.Logging;

namespace Diststore.Redis;

/// <summary>
/// Evaluates Redis commands: each reads entries, writes entries and produces a reply. Thread-safe, but only one thread
/// at a time may evaluate scripts.
/// </summary>
/// <param name="pageBytes">The size at which a page of a collection is split.</param>
public sealed partial class CommandEngine(int pageBytes = Collection.DefaultPageBytes) : ICommandEngine
{
    [ThreadStatic]
    private static RespWriter? _threadReply; // reused, so that a command allocates only its reply

    private readonly ScanCursors _cursors = new();
    private readonly ScriptCommands _scripts = new();

    /// <inheritdoc/>
    public bool IsValid(Command command) =>
        command switch
        {
            ClientCommand client => IsValid(client),
            StoreCommand own => own.IsValid,
            _ => command is ResumeTask { Kind: TaskKind.RequeuePop } resume && Command.IsValidKey(resume.Id),
        };

    /// <inheritdoc/>
    public CommandResult Execute(Command command, KeySpace keys)
    {
        var client = command as ClientCommand;
        _threadReply ??= new RespWriter();
        RespWriter reply = _threadReply;
        keys.Hits = 0;
        keys.Misses = 0;
        reply.Protocol = client?.Protocol ?? 2;
        reply.MaxBytes = keys.MaxReplyBytes;
        try
        {
            ExecuteOrRevert(command, keys, reply, isQuotaEnforced: true);
            return new CommandResult(reply.Outcome, reply.Written.ToArray(), Hits: keys.Hits, Misses: keys.Misses);
        }
        finally
        {
            reply.Clear();
        }
    }

    /// <inheritdoc/>
    public byte[]? Resume(DeferredTask task, KeySpace keys, ILogger logger) =>
        task.Kind switch
        {
            TaskKind.DropTree => TreeTasks.DropTree(task, keys),
            TaskKind.DeleteSubtrees => TreeTasks.DeleteSubtrees(task, keys),
            TaskKind.CleanIndex => TreeTasks.CleanIndex(task, keys, pageBytes),
            TaskKind.TrimHistory => HistoryIndex.Trim(task, keys),
            TaskKind.Flush => PendingFlushes.Step(task.State, keys),
            _ => Requeue(task, keys, logger),
        };

    /// <summary>
    /// Evaluates a queued command of a transaction or a <c>redis.call</c>, and appends its reply. If it fails, only
    /// this command is rolled back, and its reply is the error. Limits and failures of the store pass through as
    /// exceptions.
    /// <paramref name="isQuotaEnforced"/> is false after a script's first write, because the script must then complete.
    /// </summary>
    internal void ExecuteNested(Command command, KeySpace keys, RespWriter reply, bool isQuotaEnforced)
    {
        keys.SetSavepoint();
        try
        {
            ExecuteOrRevert(command, keys, reply, isQuotaEnforced);
        }
        finally
        {
            keys.ReleaseSavepoint(); // after an exception, the runner rolls the whole command back
        }
    }

    private static bool Grows(Command command) =>
        command is ClientCommand client && client.Flags.HasFlag(CommandFlags.Grows);

    // Returns null if this version lacks the command, or takes another number of arguments for it.
    private static DataCommandSpec? FindSpec(ClientCommand command) =>
        DataCommands.Table.Find(command.Arguments) is DataCommandSpec spec
        && spec.MatchesArity(command.Arguments.Length)
            ? spec
            : null;

    // The primary chooses a command's thread by its flags, so these must be those of its spec.
    private static bool Matches(ClientCommand command, DataCommandSpec spec) =>
        command.Flags.HasFlag(spec.RequiredFlagsFor(command.Keys))
        && spec.Keys.CountIn(command.Arguments) == command.Keys.Length;

    // Checks the flags and keys again, because an older node passes on a command for which it has no spec.
    private static DataCommandSpec RequireSpec(ClientCommand command, string errorPrefix = "")
    {
        if (FindSpec(command) is { } spec && Matches(command, spec))
        {
            return spec;
        }

        throw new CommandException(errorPrefix + Errors.UnknownAtPrimary(command.Arguments[0]));
    }

    private bool IsValid(ClientCommand command)
    {
        if (command is not { Arguments.Length: > 0, Keys: not null } || command.Arguments.Contains(null))
        {
            return false;
        }

        if (command.Scope is { Database: < 0 or >= Databases.Count } or { Rights: null })
        {
            return false;
        }

        if (command.QueuedCommands is { } queuedCommands)
        {
            return command.Cost != CostClass.Light
                && command.Versions?.Length == command.Keys.Length
                && queuedCommands.All(IsValidQueued);
        }

        // A command without a spec may come from a newer gateway. It counts as valid, and fails alone later. Otherwise
        // the node would refuse all commands of its request.
        return FindSpec(command) is not { } spec || Matches(command, spec);

        bool IsValidQueued(Command queued) =>
            queued is ImmediateReply or ClientCommand { QueuedCommands: null }
            && IsValid(queued)
            && queued.Cost <= command.Cost
            && (queued.IsQuery || !command.IsQuery);
    }

    private void ExecuteOrRevert(Command command, KeySpace keys, RespWriter reply, bool isQuotaEnforced)
    {
        keys.CountWork(KeySpace.LookupWork + command.SizeBytes);
        int replyStart = reply.Length;
        try
        {
            Dispatch(command, keys, reply, isQuotaEnforced);
        }
        catch (CommandException error)
        {
            keys.Revert();
            reply.Truncate(replyStart);
            reply.Error(error.Message);
        }
    }

    private void Dispatch(Command command, KeySpace keys, RespWriter reply, bool isQuotaEnforced)
    {
        switch (command)
        {
            case ClientCommand { QueuedCommands: { } queuedCommands } exec:
                ExecuteTransaction(exec, queuedCommands, keys, reply);
                break;
            case ClientCommand client:
                bool isOverQuota = isQuotaEnforced && keys.IsStoreFull && Grows(client);
                CommandContext.Require(!isOverQuota, Errors.StoreIsFull(keys));
                ExecuteSpec(client, keys, reply);
                break;
            default:
                reply.Raw(((StoreCommand)command).Evaluate(keys));
                break;
        }
    }

    private void ExecuteSpec(ClientCommand command, KeySpace keys, RespWriter reply)
    {
        DataCommandSpec spec = RequireSpec(command);
        var context = new CommandContext(spec, command, keys, reply, pageBytes, _cursors);
        if (spec.Evaluate is null)
        {
            ExecuteScript(context);
            return;
        }

        spec.Evaluate(context);
        if (!spec.MayWrite && spec.Name != "watch")
        {
            foreach (string key in command.Keys)
            {
                bool exists = keys.Find(key) is not null;
                keys.QueriedKeys?.Add(key);
                keys.Hits += exists ? 1 : 0;
                keys.Misses += exists ? 0 : 1;
            }
        }
    }

    // A method of its own, because each command would otherwise allocate the closure.
    private void ExecuteScript(CommandContext context) =>
        _scripts.Execute(context, flags => new ScriptCalls(this, context, flags).Execute);

    // The keys of EXEC itself are the watched ones. As in Redis, an unknown command discards the transaction, but
    // a failed command does not stop the others.
    private void ExecuteTransaction(ClientCommand exec, Command[] queuedCommands, KeySpace keys, RespWriter reply)
    {
        const string Discarded = "EXECABORT Transaction discarded because of: ";
        foreach (ClientCommand queued in queuedCommands.OfType<ClientCommand>())
        {
            RequireSpec(queued, Discarded);
        }

        if (keys.IsStoreFull && queuedCommands.Any(Grows))
        {
            throw new CommandException(Discarded + Errors.StoreIsFull(keys));
        }

        if (!exec.Keys.Select(keys.VersionOf).SequenceEqual(exec.Versions!))
        {
            reply.NullArray();
            reply.Outcome = CommandStatus.Aborted;
            return;
        }

        reply.Array(queuedCommands.Length);
        foreach (Command queued in queuedCommands)
        {
            ExecuteNested(queued, keys, reply, isQuotaEnforced: true);
        }
    }

    private byte[]? Requeue(DeferredTask pop, KeySpace keys, ILogger logger)
    {
        if (UnackedPops.Requeue(keys, pop.State, pageBytes) is { } reason)
        {
            LogDropped(logger, reason);
        }

        return null;
    }

    [LoggerMessage(69, LogLevel.Warning, "Dropped an element whose blocking pop was not acknowledged: {Reason}")]
    private static partial void LogDropped(ILogger logger, string reason);
}
