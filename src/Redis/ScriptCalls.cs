using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Redis.Scripts;

namespace Diststore.Redis;

/// <summary>Evaluates the calls of one running script.</summary>
/// <param name="engine">Evaluates the data commands.</param>
/// <param name="script">The command that runs the script.</param>
/// <param name="flags">The script's flags.</param>
internal sealed class ScriptCalls(CommandEngine engine, Call script, ScriptFlags flags)
{
    // The commands that a session evaluates for a client.
    private static readonly CommandTable OwnCommands = new([
        new CommandInfo("time", 1, CommandFlags.Read, static call => call.Reply.Time(call.Keys.Now)),
        new CommandInfo("ping", -1, CommandFlags.Read, Ping),
        new CommandInfo("echo", 2, CommandFlags.Read, Ping),
        new CommandInfo("wait", 3, CommandFlags.Read, static call => call.Reply.Integer(0)), // no disk has the writes yet
        new CommandInfo("select", 2, CommandFlags.Read),
    ]);

    // The other commands of sessions. Redis has another error for them than for an unknown name.
    private static readonly string[] RefusedCommands = (
        "AUTH CLIENT COMMAND CONFIG DISCARD EXEC FLUSHALL FLUSHDB FUNCTION HELLO INFO MULTI PSUBSCRIBE PUBSUB "
        + "PUNSUBSCRIBE QUIT RESET ROLE SAVE SENTINEL SHUTDOWN SLOWLOG SSUBSCRIBE SUBSCRIBE SUNSUBSCRIBE "
        + "UNSUBSCRIBE UNWATCH WAITAOF"
    ).Split(' ');

    private readonly int _writesBefore = script.Keys.WriteCount;
    private KeyScope _scope = script.Command.Scope!;

    /// <summary>Evaluates a command and writes its reply, or throws <see cref="CommandException"/>.</summary>
    public void Execute(byte[][] arguments, RespWriter reply)
    {
        const string NotAllowed = "ERR This Redis command is not allowed from script";
        CommandRow? data = DataCommands.Table.Find(arguments);
        if ((data ?? OwnCommands.Find(arguments)) is not CommandInfo info)
        {
            bool isKnown = RefusedCommands.Contains(Call.Option(arguments[0]));
            throw new CommandException(isKnown ? NotAllowed : "ERR Unknown Redis command called from script");
        }

        Call.Require(info.Takes(arguments.Length), "ERR Wrong number of args calling Redis command from script");
        if (data is null)
        {
            Action<Call> evaluate = info.Evaluate ?? Select;
            evaluate(script with { Info = info, Command = new ClientCommand(arguments, Keys: []), Reply = reply });
            return;
        }

        Call.Require(!info.Has(CommandFlags.Script) && info.Name != "watch", NotAllowed);
        Call.Require(!info.MayWrite || !flags.IsReadOnly, "ERR Write commands are not allowed from read-only scripts.");
        Call.RequireNoError(info.FindKeys(arguments, _scope.Database, _scope.AllowedPrefix, out string[] keys));

        // After its first write, a script must be able to complete.
        bool isQuotaEnforced = !flags.IgnoresQuota && script.Keys.WriteCount == _writesBefore;
        Command command = info.ToCommand(arguments, keys, reply.Protocol, _scope);
        engine.ExecuteOrRollBack(command, script.Keys, reply, isQuotaEnforced);
    }

    private static void Ping(Call call)
    {
        if (call.Count > 1)
        {
            call.Reply.Bulk(call[1]);
        }
        else
        {
            call.Reply.Status("PONG");
        }
    }

    private void Select(Call call)
    {
        Call.RequireNoError(Databases.Parse(call[1], out int database));
        _scope = _scope with { Database = database };
        call.Reply.Ok();
    }
}
