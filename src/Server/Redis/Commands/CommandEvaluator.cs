using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Redis.Protocol;
using Diststore.Server.Redis.Scripts;

namespace Diststore.Server.Redis.Commands;

/// <summary>Evaluates Redis commands: entries in, entries and a reply out. Thread-safe.</summary>
public sealed class CommandEvaluator : ICommandEvaluator
{
    [ThreadStatic]
    private static RespWriter? _threadReply; // reused, so that a command allocates only its reply

    private CommandEvaluator() { }

    /// <summary>The evaluator. It has no state.</summary>
    public static CommandEvaluator Instance { get; } = new();

    /// <inheritdoc/>
    public byte[] Evaluate(Command command, KeySpace keys)
    {
        ArgumentNullException.ThrowIfNull(command);
        ArgumentNullException.ThrowIfNull(keys);
        return Evaluate(command, keys, lua: null);
    }

    /// <summary>Evaluates a command. Only with an interpreter can it be a script, or have some.</summary>
    internal static byte[] Evaluate(Command command, KeySpace keys, LuaSandbox? lua)
    {
        _threadReply ??= new RespWriter();
        RespWriter reply = _threadReply;
        reply.Protocol = command.Protocol;
        string? error;
        try
        {
            error =
                !keys.HasValuesFor(command) ? Errors.TooLarge
                : command.Parts is { } parts ? EvaluateTransaction(command, parts, keys, reply, lua)
                : Evaluate(command, keys, reply, lua);
        }
        catch (Exception exception)
        {
            // Otherwise one command could end the primary, and then the next one, to which it is repeated.
            error = Errors.Internal(exception);
        }

        if (error is null)
        {
            return reply.Take();
        }

        reply.Clear();
        keys.Undo();
        return RespWriter.ErrorOf(error);
    }

    /// <summary>Evaluates a command that is no transaction. Writes its reply, or returns the error.</summary>
    internal static string? Evaluate(Command command, KeySpace keys, RespWriter reply, LuaSandbox? lua)
    {
        if (InternalCommands.TryEvaluate(command, keys, reply))
        {
            return null;
        }

        // The session has checked the command, but it may run another release.
        CommandInfo? info = CommandTable.Find(command.Arguments[0]);
        Func<Call, string?>? evaluate =
            lua is not null && info?.Kind == CommandKind.Script ? lua.Evaluate : info?.Evaluate;
        return info is null || evaluate is null ? Errors.UnknownCommand(command.Arguments)
            : !info.Takes(command.Arguments.Length) || info.CountKeys(command.Arguments) != command.Keys.Length
                ? Errors.Arity(info.Name)
            : info.Grows && keys.IsRedisQuotaReached ? Errors.DataLimitReached
            : info.Type is { } type
            && keys.Find(command.Keys[0]) is { } head
            && CollectionValues.KindOf(head.ContentType) != type
                ? Errors.WrongType
            : evaluate(new Call(info, command, keys, reply));
    }

    // The keys of EXEC itself are the watched ones. As in Redis, a part that fails does not stop the others.
    private static string? EvaluateTransaction(
        Command exec,
        Command[] parts,
        KeySpace keys,
        RespWriter reply,
        LuaSandbox? lua
    )
    {
        if (
            keys.IsRedisQuotaReached
            && parts.Any(static part => CommandTable.Find(part.Arguments[0]) is { Grows: true })
        )
        {
            return $"EXECABORT Transaction discarded because of: {Errors.DataLimitReached}";
        }

        if (exec.Keys.Where((key, i) => keys.VersionOf(key) != exec.Versions![i]).Any())
        {
            reply.NullArray();
            return null;
        }

        long before = keys.UsedBytes;
        reply.Array(parts.Length);
        foreach (Command part in parts)
        {
            if (Evaluate(part, keys, reply, lua) is { } error)
            {
                if (error.StartsWith(LuaSandbox.Stopped, StringComparison.Ordinal))
                {
                    return $"EXECABORT Transaction discarded because of: {error}";
                }

                reply.Error(error);
            }

            if (keys.UsedBytes - before + reply.Length > Command.MaxBytes)
            {
                return "EXECABORT Transaction discarded because its values and replies come to more than 4 MiB";
            }
        }

        return null;
    }
}
