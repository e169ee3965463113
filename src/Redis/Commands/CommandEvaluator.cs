namespace Diststore.Redis;

/// <summary>Evaluates Redis commands: entries in, entries and a reply out. Thread-safe.</summary>
public sealed class CommandEvaluator : ICommandEvaluator
{
    /// <summary>The beginning of the reply if a command throws. That is a bug.</summary>
    internal const string InternalError = "ERR internal error";

    private CommandEvaluator()
    {
    }

    /// <summary>The evaluator. It has no state.</summary>
    public static CommandEvaluator Instance { get; } = new();

    /// <inheritdoc/>
    public byte[] Evaluate(Command command, KeySpace keys)
    {
        ArgumentNullException.ThrowIfNull(command);
        ArgumentNullException.ThrowIfNull(keys);
        var reply = new RespWriter(command.Protocol);
        string? error;
        try
        {
            error = !keys.HasValuesFor(command) ? Errors.TooLarge
                : command.Parts is { } parts ? EvaluateTransaction(command, parts, keys, reply)
                : Evaluate(command, keys, reply);
        }
        catch (Exception exception)
        {
            // Otherwise one command could end the primary, and then the next one, to which it is repeated.
            error = $"{InternalError}: {exception.GetType().Name}: {exception.Message}";
        }

        if (error is null)
        {
            return reply.Take();
        }

        keys.Undo();
        return RespWriter.ErrorOf(error);
    }

    /// <summary>Returns a part of a transaction whose reply is known already, such as that of PING.</summary>
    internal static Command Literal(byte[] reply) => new([[], reply], []);

    /// <summary>Returns a command that deletes those keys that still have these versions.</summary>
    internal static Command DeleteUnchanged(string[] keys, LogPosition[] versions) => new([[]], keys, Versions: versions);

    private static string? Evaluate(Command command, KeySpace keys, RespWriter reply)
    {
        switch (command)
        {
            case { Arguments: [[], byte[] literal] }:
                reply.Raw(literal);
                return null;
            case { Arguments: [[]], Versions: { } versions }:
                reply.Integer(command.Keys.Where((key, i) => keys.VersionOf(key) == versions[i]).Count(keys.Delete));
                return null;
        }

        // The session has checked the command, but it may run another release.
        int arguments = command.Arguments.Length;
        return CommandTable.Find(command.Arguments[0]) is not { Evaluate: { } evaluate } info ? Errors.UnknownCommand(command.Arguments)
            : !info.Takes(arguments) || info.CountKeys(arguments) != command.Keys.Length ? Errors.Arity(info.Name)
            : info.Grows && keys.IsNearlyFull ? Errors.OutOfMemory
            : evaluate(new Call(info, command, keys, reply));
    }

    // The keys of EXEC itself are the watched ones. As in Redis, a part that fails does not stop the others.
    private static string? EvaluateTransaction(Command exec, Command[] parts, KeySpace keys, RespWriter reply)
    {
        if (keys.IsNearlyFull && parts.Any(static part => CommandTable.Find(part.Arguments[0]) is { Grows: true }))
        {
            return $"EXECABORT Transaction discarded because of: {Errors.OutOfMemory}";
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
            if (Evaluate(part, keys, reply) is { } error)
            {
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
