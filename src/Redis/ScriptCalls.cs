using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Redis.Scripts;

namespace Diststore.Redis;

/// <summary>Evaluates each <c>redis.call</c> of one running script.</summary>
/// <param name="engine">Evaluates the data commands.</param>
/// <param name="script">The command that runs the script.</param>
/// <param name="flags">The script's flags.</param>
internal sealed class ScriptCalls(CommandEngine engine, CommandContext script, ScriptFlags flags)
{
    // Outside of a script, the session of the client handles these commands.
    private static readonly CommandTable AllowedSessionCommands = new([
        new DataCommandSpec("ping", -1, CommandFlags.Read, Ping),
        new DataCommandSpec("echo", 2, CommandFlags.Read, Ping),
        // WAIT reports 0 replicas, because the script's writes are not replicated yet.
        new DataCommandSpec("wait", 3, CommandFlags.Read, static context => context.Reply.Integer(0)),
        new DataCommandSpec("info", -1, CommandFlags.Read, Info),
        new DataCommandSpec("select", 2, CommandFlags.Read),
    ]);

    // The other commands of sessions. Redis has another error for them than for an unknown name.
    private static readonly string[] RefusedCommands = (
        "ACL AUTH CLIENT COMMAND CONFIG DISCARD DUMP EXEC FLUSHALL FLUSHDB FUNCTION HELLO MONITOR MULTI PSUBSCRIBE "
        + "PUNSUBSCRIBE QUIT READONLY READWRITE RESET RESTORE ROLE SAVE SENTINEL SHUTDOWN SLOWLOG SSUBSCRIBE "
        + "SUBSCRIBE SUNSUBSCRIBE SWAPDB UNSUBSCRIBE UNWATCH WAITAOF"
    ).Split(' ');

    private readonly int _writesBefore = CountWrites(script.Keys);
    private KeyScope _scope = script.Command.Scope!;

    /// <summary>Evaluates a command and writes its reply, or throws <see cref="CommandException"/>.</summary>
    public void Execute(byte[][] arguments, RespWriter reply)
    {
        const string NotAllowed = "ERR This Redis command is not allowed from script";
        CommandSpec? dataSpec = DataCommands.Table.Find(arguments);
        if ((dataSpec ?? AllowedSessionCommands.Find(arguments)) is not DataCommandSpec spec)
        {
            bool isKnown = RefusedCommands.Contains(CommandContext.Option(arguments[0]));
            throw new CommandException(isKnown ? NotAllowed : "ERR Unknown Redis command called from script");
        }

        CommandContext.Require(
            spec.MatchesArity(arguments.Length),
            "ERR Wrong number of args calling Redis command from script"
        );
        if (dataSpec is null)
        {
            Action<CommandContext> evaluate = spec.Evaluate ?? Select;
            evaluate(script with { Spec = spec, Command = new ClientCommand(arguments, Keys: []), Reply = reply });
            return;
        }

        CommandContext.Require(!spec.Has(CommandFlags.Script) && spec.Name != "watch", NotAllowed);
        CommandContext.Require(
            !spec.MayWrite || !flags.IsReadOnly,
            "ERR Write commands are not allowed from read-only scripts."
        );
        CommandContext.RequireNoError(spec.FindKeys(arguments, _scope.Database, _scope.Rights, out string[] keys));

        // After its first write, a script must be able to complete.
        bool isQuotaEnforced = !flags.IgnoresQuota && CountWrites(script.Keys) == _writesBefore;
        Command command = spec.ToCommand(arguments, keys, reply.Protocol, _scope);
        engine.ExecuteNested(command, script.Keys, reply, isQuotaEnforced);
    }

    // A message is allowed in a full store, so it must not count as the first write.
    private static int CountWrites(KeySpace keys) => keys.WriteCount - keys.Messages.Count;

    private static void Ping(CommandContext context)
    {
        if (context.Count > 1)
        {
            context.Reply.Bulk(context[1]);
        }
        else
        {
            context.Reply.Status("PONG");
        }
    }

    // Scripts ask for the version. The other figures belong to the client's process, which the primary does not know.
    private static void Info(CommandContext context)
    {
        bool isForServer = context.Count == 1 || (context.Count == 2 && context.OptionAt(1) == "SERVER");
        CommandContext.Require(isForServer, "ERR a script can read only the section 'server' of INFO");
        context.Reply.Bulk($"# Server\r\nredis_version:{DataCommands.RedisVersion}\r\nserver_name:diststore\r\n");
    }

    private void Select(CommandContext context)
    {
        CommandContext.RequireNoError(Databases.Parse(context[1], out int database));
        _scope = _scope with { Database = database };
        context.Reply.Ok();
    }
}
