using System.Text;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Sessions;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>The commands that describe the server, or concern all its keys.</summary>
internal static class ServerCommands
{
    private const SessionFlags Waits = SessionFlags.Barrier | NoMulti;
    private const int DefaultSlowCommands = 10;
    private const string NoDumps = "ERR this server lacks the format of DUMP; copy keys with 'diststore import'";

    public static readonly SessionCommandSpec[] Specs =
    [
        new("info", -1, Setup, static (session, arguments, reply) =>
            new ServerInfo(session).InfoAsync(arguments, reply)
        ),
        new("config|get", -3, Setup, static (session, arguments, reply) =>
            new ServerInfo(session).ConfigAsync(arguments, reply)
        ),
        new("flushdb", -1, SessionFlags.Flush, static (session, arguments, reply) =>
            new FlushCommand(session, session.Settings.Database).ExecuteAsync(arguments, reply)
        ),
        new("flushall", -1, SessionFlags.Flush, static (session, arguments, reply) =>
            new FlushCommand(session, database: null).ExecuteAsync(arguments, reply)
        ),
        new("wait", 3, Waits, WaitAsync),
        new("waitaof", 4, Waits, WaitAsync),
        new("role", 1, static (_, _, reply) => reply.Raw("*3\r\n$6\r\nmaster\r\n:0\r\n*0\r\n"u8)), // it has no replicas
        new("function|flush", -2, static (_, _, reply) => reply.Ok()), // there are no functions to delete
        new("script|kill", 2, SessionFlags.Barrier | Admin, KillScriptAsync),
        new("slowlog|get", -2, GetSlowLog),
        new("slowlog|len", 2, static (session, _, reply) =>
            reply.Integer(session.Services.SlowLog.EntriesFor(session.User).Length)
        ),
        new("slowlog|reset", 2, ResetSlowLog, Admin | NoMulti),
        new("command", -1, DescribeCommands),
        new("command|info", -2, DescribeCommands),
        new("command|list", 2, ListCommands),
        new("command|getkeys", -3, GetKeys),
        new("command|count", 2, static (_, _, reply) => reply.Integer(All.Count)),
        new("config|set", -4, Setup | NoMulti, SetConfigAsync),
        Refused("save", "ERR the masters persist each write; for a backup, run 'diststore backup'", NoMulti),
        Refused("shutdown", "ERR clients cannot stop this process; send it SIGTERM", NoMulti),
        Refused("swapdb", "ERR the database is part of each stored key, so SWAPDB is refused; use MOVE", NoMulti),
        Refused("dump", NoDumps, NoMulti),
        Refused("restore", NoDumps, NoMulti),
    ];

    private static IReadOnlyList<CommandSpec> All => SessionCommands.Table.All;

    private static SessionCommandSpec Refused(string name, string error, SessionFlags flags) =>
        new(name, -1, flags, (_, _, _) => throw new CommandException(error));

    private static async ValueTask SetConfigAsync(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(
            arguments.Length == 4 && Ascii.EqualsIgnoreCase(arguments[2], KeyEvents.Setting),
            $"ERR CONFIG SET failed: clients can change only {KeyEvents.Setting}"
        );
        CommandContext.Require(
            session.User is { Rights: >= Rights.Write, Keys.Writable.IsAll: true },
            "NOPERM all clients share this setting, so it needs an access token that may write all keys"
        );
        await session.Pipelines.SendAloneAsync(new SetEventFlags(KeyEvents.Parse(arguments[3])));
        reply.Ok();
    }

    // An acknowledged write is on its disks already, so there is nothing to wait for. The primary counts these
    // disks, because this process learns a second later that the secondary is gone.
    private static async ValueTask WaitAsync(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(
            arguments.Skip(1).All(static argument => Numbers.TryParse(argument, out long number) && number >= 0),
            Errors.NotAnInteger
        );
        ListResult page = await session.Services.Cluster.ListOrThrowAsync(ListQuery.OfTotals, session.Pipelines);
        KeyTotals totals = page.Totals!;

        // WAITAOF counts the primary too.
        if (arguments.Length == 4)
        {
            reply.Array(2);
            reply.Integer(1);
        }

        reply.Integer(totals.Disks - 1);
    }

    private static async ValueTask KillScriptAsync(Session session, byte[][] arguments, RespWriter reply)
    {
        // As in Redis, a transaction meets no running script, and so kills none.
        KillOutcome outcome = session.Multi is null
            ? await session.Services.Cluster.KillScriptsAsync(session.Pipelines)
            : KillOutcome.NotRunning;
        CommandContext.Require(outcome != KillOutcome.NotRunning, "NOTBUSY No scripts in execution right now.");
        CommandContext.Require(
            outcome == KillOutcome.Killed,
            "UNKNOWN the primary could not confirm the kill, so the script may run again; see 'diststore slow'"
        );
        reply.Ok();
    }

    private static void GetSlowLog(Session session, byte[][] arguments, RespWriter reply)
    {
        long count = DefaultSlowCommands;
        CommandContext.Require(arguments.Length == 2 || Numbers.TryParse(arguments[2], out count), Errors.NotAnInteger);
        byte[][] entries = session.Services.SlowLog.EntriesFor(session.User);
        int length = count < 0 ? entries.Length : (int)Math.Min(count, entries.Length);
        reply.Array(length);
        Array.ForEach(entries[..length], entry => reply.Raw(entry));
    }

    private static void ResetSlowLog(Session session, byte[][] arguments, RespWriter reply)
    {
        session.Services.SlowLog.Clear();
        reply.Ok();
    }

    private static void ListCommands(Session session, byte[][] arguments, RespWriter reply)
    {
        reply.Array(All.Count);
        foreach (CommandSpec spec in All)
        {
            reply.Bulk(spec.Name);
        }
    }

    // COMMAND GETKEYS name [argument ...]
    private static void GetKeys(Session session, byte[][] arguments, RespWriter reply)
    {
        byte[][] command = arguments[2..];
        CommandSpec spec = SessionCommands.Table.Find(command)
            ?? throw new CommandException("ERR Invalid command specified");
        if (spec is not DataCommandSpec data || data.Keys == KeySpec.None)
        {
            throw new CommandException("ERR The command has no key arguments");
        }

        CommandContext.Require(
            spec.MatchesArity(command.Length),
            "ERR Invalid number of arguments specified for command"
        );
        KeySpec keys = data.Keys.In(command);
        int count = keys.CountIn(command);
        CommandContext.Require(
            count > 0 || data.Has(CommandFlags.Script),
            "ERR Invalid arguments specified for command"
        );
        reply.Array(count);
        for (int i = 0; i < count; i++)
        {
            reply.Bulk(command[keys.PositionOf(i)]);
        }
    }

    // COMMAND [INFO [name ...]]
    private static void DescribeCommands(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(arguments.Length <= 2 + All.Count, Errors.Arity("command|info"));
        CommandSpec?[] specs =
            arguments.Length <= 2
                ? [.. All]
                : [.. arguments.Skip(2).Select(static name => SessionCommands.Table.Find(name))];
        reply.Array(specs.Length);
        Array.ForEach(specs, spec => Describe(spec, reply));
    }

    // A description has the name, the arity, one flag, the positions of the first and the last key, and their step.
    private static void Describe(CommandSpec? spec, RespWriter reply)
    {
        if (spec is null)
        {
            reply.Null();
            return;
        }

        reply.Array(6);
        reply.Bulk(spec.Name);
        reply.Integer(spec.Arity);
        reply.Array(1);
        reply.Status(
            spec switch
            {
                { MayWrite: true } => "write",
                SessionCommandSpec => "fast",
                _ => "readonly",
            }
        );
        if (spec is not DataCommandSpec { Keys: { Count: not 0 } keys })
        {
            reply.Raw(":0\r\n:0\r\n:0\r\n"u8);
            return;
        }

        reply.Integer(keys.First);
        reply.Integer(keys.Count < 0 ? keys.Count : keys.PositionOf(keys.Count - 1));
        reply.Integer(Math.Max(1, keys.Step));
    }
}
