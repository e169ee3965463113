using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Redis.Resp;
using Diststore.Server.Redis.Cluster;
using Diststore.Server.Redis.Sessions;
using static Diststore.Server.Redis.Sessions.SessionFlags;

namespace Diststore.Server.Redis.Handlers;

/// <summary>MULTI, WATCH and their relatives. Nothing of a transaction happens before EXEC.</summary>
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
    public static void CheckPart(Session session, QueuedCommand part)
    {
        CommandContext.Require(!part.Spec.Has(NoMulti), "ERR Command not allowed inside a transaction");
        CommandContext.Require(
            session.Multi!.SizeBytes + part.SizeBytes <= Command.MaxBytes,
            "ERR a transaction may have at most 4 MiB"
        );
        CommandContext.Require(
            session.Multi.Parts is null || session.Client.TryHold(part.Keys.Sum(Entry.SizeOfKey)),
            Failure.NoMemory.Text
        );
    }

    public static void Queue(Session session, QueuedCommand part)
    {
        session.Multi!.Add(part);
        if (part.Spec!.Name == "select" && Databases.Parse(part.Arguments[1], out int database) is null)
        {
            session.Multi.Database = database;
        }
    }

    /// <summary>
    /// Returns EXEC for the engine. It is a script if a part is one, and otherwise a write if a part is one.
    /// </summary>
    public static ClientCommand ToCommand(Session session, Command[] parts)
    {
        CommandFlags flags = CommandFlags.ReadAtPrimary | CommandFlags.Slow;
        foreach (ClientCommand part in parts.OfType<ClientCommand>())
        {
            flags |= part.Flags & CommandFlags.Script;
        }

        return new ClientCommand(
            ["EXEC"u8.ToArray()],
            [.. session.Watched.Keys],
            flags,
            session.Replies.Protocol,
            Parts: parts,
            Versions: [.. session.Watched.Values]
        );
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

    // As a part of a transaction, it must leave the keys to EXEC.
    private static void Unwatch(Session session, byte[][] arguments, RespWriter reply)
    {
        if (session.Multi is null)
        {
            session.EndMulti();
        }

        reply.Ok();
    }
}
