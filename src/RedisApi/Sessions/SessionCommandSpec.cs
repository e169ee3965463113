using Diststore.Redis.Commands;
using Diststore.Redis.Resp;

namespace Diststore.RedisApi.Sessions;

/// <summary>
/// Executes a command and writes its reply, or throws <see cref="CommandException"/>. Only a barrier may wait.
/// </summary>
internal delegate ValueTask Handler(Session session, byte[][] arguments, RespWriter reply);

[Flags]
internal enum SessionFlags
{
    None = 0,

    /// <summary>A client may send it without an access token.</summary>
    NoAuth = 1,

    /// <summary>A subscriber may send it in RESP2.</summary>
    WhileSubscribed = 2,

    /// <summary>It is refused inside MULTI.</summary>
    NoMulti = 4,

    /// <summary>It runs at once inside MULTI, and not at EXEC.</summary>
    ControlsMulti = 8,

    /// <summary>It runs after all earlier commands have ended, and no later one begins before its end.</summary>
    Barrier = 16,

    /// <summary>
    /// Client libraries send it when they connect, and never retry it. So it runs even if an earlier command has
    /// failed, and a temporary failure closes the connection.
    /// </summary>
    Setup = 32 | Barrier,

    /// <summary>It deletes all keys of a database. The audit log always records it.</summary>
    Flush = 64 | Barrier | NoMulti,

    /// <summary>It needs the access token of an admin.</summary>
    Admin = 128,
}

/// <summary>The spec of a command that the engine does not know.</summary>
internal sealed record SessionCommandSpec(string Name, int Arity, SessionFlags Flags, Handler Handle)
    : CommandSpec(Name, Arity)
{
    /// <summary>Creates the spec of a command that never waits.</summary>
    public SessionCommandSpec(
        string name,
        int arity,
        Action<Session, byte[][], RespWriter> handle,
        SessionFlags flags = SessionFlags.None
    )
        : this(name, arity, flags, (session, arguments, reply) =>
        {
            handle(session, arguments, reply);
            return default;
        }) { }

    public override bool MayWrite => Flags.HasFlag(SessionFlags.Flush);
}
