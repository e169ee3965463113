using Diststore.Redis;
using Diststore.Redis.Commands;
using Diststore.RedisApi.Sessions;
using static Diststore.RedisApi.Sessions.SessionFlags;

namespace Diststore.RedisApi.Handlers;

/// <summary>All commands that clients can send.</summary>
internal static class SessionCommands
{
    /// <summary>The dispatcher runs the transaction. This handler only answers after a WATCH that has failed.</summary>
    public static SessionCommandSpec Exec { get; } =
        new("exec", 1, static (_, _, reply) => reply.NullArray(), ControlsMulti);

    public static CommandTable Table { get; } =
        new([
            .. DataCommands.Table.All,
            Exec,
            .. TransactionCommands.Specs,
            .. ConnectionCommands.Specs,
            .. ClientCommands.Specs,
            .. ServerCommands.Specs,
            .. PubSubCommands.Specs,
            .. TrackingCommands.Specs,
            .. SentinelCommands.Specs,
        ]);

    /// <summary>
    /// Returns whether a command has all these flags. Of the data commands, only two concern the session.
    /// </summary>
    public static bool Has(this CommandSpec? spec, SessionFlags flags)
    {
        SessionFlags specFlags = spec switch
        {
            SessionCommandSpec command => command.Flags,
            { Name: "watch" } => SessionFlags.Barrier | ControlsMulti,
            { Name: "script|load" } => Setup,
            _ => None,
        };
        return (specFlags & flags) == flags;
    }
}
