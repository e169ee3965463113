using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Scripts;

namespace Diststore.Server.Redis.Commands;

/// <summary>
/// Evaluates Redis commands: entries in, entries and a reply out. Thread-safe, but only one thread at a time may
/// evaluate scripts.
/// </summary>
/// <param name="pageBytes">The size at which a page of a collection is split.</param>
public sealed class CommandEvaluator(int pageBytes = 4096) : ICommandEvaluator
{
    /// <summary>The maximum length of the reply of a command, a script or a transaction, in bytes.</summary>
    internal const int MaxReplyBytes = 16 << 20;

    [ThreadStatic]
    private static RespWriter? _threadReply; // reused, so that a command allocates only its reply

    internal int PageBytes => pageBytes;

    /// <summary>The interpreter. The first script creates it.</summary>
    internal LuaSandbox Lua => field ??= new LuaSandbox();

    /// <inheritdoc/>
    public byte[] Evaluate(Command command, KeySpace keys)
    {
        ArgumentNullException.ThrowIfNull(command);
        ArgumentNullException.ThrowIfNull(keys);
        _threadReply ??= new RespWriter();
        RespWriter reply = _threadReply;
        reply.Clear();
        reply.Protocol = command.Protocol;
        reply.MaxBytes = Math.Max(MaxReplyBytes, 2 * keys.MaxValueBytes);
        try
        {
            EvaluateStep(command, keys, reply, isQuotaEnforced: true);
            return reply.Take();
        }
        catch (WorkLimitException limit)
        {
            reply.Clear();
            string subject = command.Parts is null ? "ERR the command" : "EXECABORT the transaction";
            return RespWriter.ErrorOf($"{subject} was stopped and has changed nothing: {limit.Message}");
        }
        catch (Exception exception) when (exception is not (StoreFailedException or ObjectDisposedException))
        {
            // Otherwise one command could end the primary, and then the next one, to which it is repeated.
            reply.Clear();
            return RespWriter.ErrorOf(Errors.Internal(exception));
        }
    }

    /// <summary>
    /// Evaluates a command, a part of a transaction or a call of a script, and appends its reply. If it fails, it is
    /// undone alone, and its reply is the error. Limits and failures of the store pass through as exceptions.
    /// </summary>
    /// <param name="command">The command.</param>
    /// <param name="keys">The entries.</param>
    /// <param name="reply">Receives the reply.</param>
    /// <param name="isQuotaEnforced">False after a script's first write, because the script must then complete.</param>
    internal void EvaluateStep(Command command, KeySpace keys, RespWriter reply, bool isQuotaEnforced)
    {
        int replyStart = reply.Length;
        keys.BeginStep();
        try
        {
            Dispatch(command, keys, reply, isQuotaEnforced);
            keys.EndStep();
        }
        catch (CommandException error)
        {
            keys.UndoStep();
            reply.Truncate(replyStart);
            reply.Error(error.Message);
        }
        catch
        {
            keys.UndoStep();
            throw;
        }
    }

    private void Dispatch(Command command, KeySpace keys, RespWriter reply, bool isQuotaEnforced)
    {
        if (command.Parts is { } parts)
        {
            EvaluateTransaction(command, parts, keys, reply);
            return;
        }

        if (InternalCommands.TryEvaluate(command, keys, reply, pageBytes))
        {
            return;
        }

        // The session has checked the command, but it may run another release.
        CommandInfo? info = CommandTable.Find(command.Arguments[0]);
        if (info?.Evaluate is null)
        {
            throw new CommandException(Errors.UnknownCommand(command.Arguments));
        }

        if (!info.Takes(command.Arguments.Length) || info.Keys.CountIn(command.Arguments) != command.Keys.Length)
        {
            throw new CommandException(Errors.Arity(info.Name));
        }

        bool isOverQuota = isQuotaEnforced && keys.IsRedisQuotaReached && info.Has(CommandTraits.Grows);
        Call.Require(!isOverQuota, Errors.DataLimitReached);

        int writesBefore = keys.WriteCount;
        info.Evaluate(new Call(this, info, command, keys, reply));
        if (info.Has(CommandTraits.Removes) && keys.WriteCount > writesBefore)
        {
            keys.HasRemovedElements = true;
        }
    }

    // The keys of EXEC itself are the watched ones. As in Redis, a part that fails does not stop the others.
    private void EvaluateTransaction(Command exec, Command[] parts, KeySpace keys, RespWriter reply)
    {
        if (keys.IsRedisQuotaReached && parts.Any(Grows))
        {
            throw new CommandException($"EXECABORT Transaction discarded because of: {Errors.DataLimitReached}");
        }

        for (int i = 0; i < exec.Keys.Length; i++)
        {
            if (keys.VersionOf(exec.Keys[i]) != exec.Versions![i])
            {
                reply.NullArray();
                return;
            }
        }

        reply.Array(parts.Length);
        foreach (Command part in parts)
        {
            keys.CheckTime();
            EvaluateStep(part, keys, reply, isQuotaEnforced: true);
        }
    }

    private static bool Grows(Command part) => CommandTable.Find(part.Arguments[0])?.Has(CommandTraits.Grows) == true;
}
