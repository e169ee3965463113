using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Sessions;

namespace Diststore.RedisApi.Handlers;

/// <summary>The checks before a command begins: its arity, the client's rights and state, and its keys.</summary>
internal static class CommandChecks
{
    /// <summary>Returns whether a command is only queued, because a transaction is open.</summary>
    public static bool JoinsMulti(this Session session, CommandSpec? spec) =>
        session.Multi is not null && !spec.Has(SessionFlags.ControlsMulti);

    /// <summary>
    /// Throws if the client may not send a command now. Sets its keys, and its command for the engine.
    /// </summary>
    public static void Check(Session session, QueuedCommand command)
    {
        byte[][] arguments = command.Arguments;
        if (command.Spec is not { } spec)
        {
            bool isKnown = SessionCommands.Table.Find(arguments[0]) is not null;
            throw new CommandException(
                isKnown ? Errors.UnknownSubcommand(arguments) : Errors.UnknownCommand(arguments)
            );
        }

        if (!spec.MatchesArity(arguments.Length))
        {
            throw new CommandException(Errors.Arity(spec.Name));
        }

        Rights rights = session.User.Rights;
        CommandContext.Require(
            rights > Rights.None || spec.Has(SessionFlags.NoAuth),
            "NOAUTH Authentication required."
        );
        CommandContext.Require(
            rights == Rights.Admin || !spec.Has(SessionFlags.Admin),
            "NOPERM this command needs an access token with the role admin"
        );
        if (rights < Rights.Write && spec.MayWrite)
        {
            throw new CommandException($"NOPERM this access token has no permissions to run the '{spec.Name}' command");
        }

        if (session.IsResp2Subscriber && !spec.Has(SessionFlags.WhileSubscribed))
        {
            throw new CommandException(
                $"ERR Can't execute '{spec.Name}': "
                    + "only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET are allowed in this context"
            );
        }

        CommandContext.Require(
            !session.IsMonitor || spec.Name is "ping" or "quit" or "reset",
            "ERR after MONITOR, only PING, QUIT and RESET are allowed"
        );
        int database = session.Multi?.Database ?? session.Settings.Database;
        if (spec is DataCommandSpec dataSpec)
        {
            CheckData(session, command, dataSpec, database);
        }
        else if (spec.Name == "flushdb" && database > 0)
        {
            command.Keys = [Databases.PrefixOf(database)]; // for the audit log
        }

        if (session.JoinsMulti(spec))
        {
            TransactionCommands.CheckCanQueue(session, command);
        }

        session.FirstCommand ??= spec.Has(SessionFlags.NoAuth) ? null : spec;
    }

    private static void CheckData(Session session, QueuedCommand command, DataCommandSpec dataSpec, int database)
    {
        CommandContext.Require(
            !dataSpec.Has(CommandFlags.Script) || session.Services.Configuration.Settings.AllowsScripts,
            "NOPERM scripts are turned off in this cluster; see Redis:Scripts"
        );
        KeyRights rights = session.User.Keys;
        if (dataSpec.Has(CommandFlags.Publish))
        {
            CommandContext.RequireNoError(Channels.CheckMessage(rights, command.Arguments));
        }

        // A transaction counts the keys of all its commands, and the watched keys.
        int keyCount = dataSpec.Keys.CountIn(command.Arguments);
        if (session.Multi is not null || dataSpec.Has(SessionFlags.ControlsMulti))
        {
            keyCount += session.Watched.Count + (session.Multi?.KeyCount ?? 0);
        }

        // WATCH needs a version for each key, and a blocking command a wait queue.
        bool mayBeLarge =
            !dataSpec.Has(SessionFlags.ControlsMulti) && (dataSpec.BlocksWith is null || session.Multi is not null);
        int maxKeys = mayBeLarge ? Command.MaxLargeKeys : Command.MaxKeys;
        if (keyCount > maxKeys)
        {
            throw new CommandException($"ERR this command or its transaction may have at most {maxKeys} keys");
        }

        string? error = dataSpec.FindKeys(command.Arguments, database, rights, out string[] keys);
        command.Keys = keys;
        CommandContext.RequireNoError(error);
        KeyScope? scope = dataSpec.Has(CommandFlags.Scans) ? new(database, rights) : null;
        command.Data = dataSpec.ToCommand(
            command.Arguments,
            keys,
            session.Replies.Protocol,
            scope,
            session.User.TokenName,
            session.Origin
        );
        CommandContext.Require(
            mayBeLarge || !session.Services.IsLarge(command.Data),
            "ERR the arguments of this command are too long"
        );
    }
}
