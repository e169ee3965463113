using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>MULTI, WATCH and related commands. Nothing of a transaction happens before EXEC.</summary>
internal static class TransactionCommands
{
    public static readonly SessionCommandSpec[] Specs =
    [
        new("multi", 1, Begin, ControlsMulti),
        new("discard", 1, Discard, ControlsMulti),
        new("unwatch", 1, Unwatch),
    ];

    public static async Task<CommandResult> WatchAsync(Session session, ClientCommand watch)
    {
        CommandContext.Require(session.Multi is null, "ERR WATCH inside MULTI is not allowed");
        CommandContext.Require(session.Client.TryHold(watch.SizeBytes), Failure.NoMemory.Text);
        PipelineResult result = await session.Pipelines.SendAloneAsync(watch);
        Array.ForEach(result.Versions, session.Watch);
        return result.Results[0];
    }

    /// <summary>Throws if a command may not join the open transaction.</summary>
    public static void CheckCanQueue(Session session, QueuedCommand command)
    {
        CommandContext.Require(!command.Spec.Has(NoMulti), "ERR Command not allowed inside a transaction");
        CommandContext.Require(
            session.Multi!.ArgumentBytes + command.SizeBytes <= Command.MaxLargeBytes,
            "ERR a transaction may have at most 64 MiB"
        );
        CommandContext.Require(
            session.Multi.QueuedCommands is null || session.Client.TryHold(command.Keys.Sum(Entry.SizeOfKey)),
            Failure.NoMemory.Text
        );
    }

    public static void Queue(Session session, QueuedCommand command)
    {
        session.Multi!.Add(command);
        if (command.Spec!.Name == "select" && Databases.Parse(command.Arguments[1], out int database) is null)
        {
            session.Multi.Database = database;
        }
    }

    /// <summary>
    /// Returns EXEC for the engine. It is a script if any queued command is, and likewise a write.
    /// </summary>
    public static ClientCommand ToCommand(Session session, Command[] commands)
    {
        CommandFlags flags = CommandFlags.ReadAtPrimary | CommandFlags.Slow;
        foreach (ClientCommand command in commands.OfType<ClientCommand>())
        {
            flags |= command.Flags & (CommandFlags.Script | CommandFlags.Write);
        }

        return new ClientCommand(
            ["EXEC"u8.ToArray()],
            [.. session.Watched.Keys],
            flags,
            session.Replies.Protocol,
            QueuedCommands: commands,
            Versions: [.. session.Watched.Values]
        )
        {
            Writer = session.User.TokenName,
            Origin = session.Origin,
        };
    }

    private static void Begin(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(session.Multi is null, "ERR MULTI calls can not be nested");
        session.Multi = new Multi { Database = session.Settings.Database };
        reply.Ok();
    }

    private static void Discard(Session session, byte[][] arguments, RespWriter reply)
    {
        CommandContext.Require(session.Multi is not null, "ERR DISCARD without MULTI");
        session.EndMulti();
        reply.Ok();
    }

    // Inside MULTI, the keys stay watched, because EXEC must still check them.
    private static void Unwatch(Session session, byte[][] arguments, RespWriter reply)
    {
        if (session.Multi is null)
        {
            session.EndMulti();
        }

        reply.Ok();
    }
}
