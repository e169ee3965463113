using Diststore.Redis.Commands;
using Diststore.Server.Redis.Cluster;

namespace Diststore.Server.Redis.Sessions;

/// <summary>The row of a command that the engine does not know.</summary>
internal sealed record SessionCommand(
    string Name,
    int Arity,
    CommandKind Kind,
    CommandTraits Traits = CommandTraits.None
) : CommandInfo(Name, Arity, Kind, Traits: Traits)
{
    /// <summary>Executes it in the session, without the cluster. Writes the reply, or returns the failure.</summary>
    public Func<Session, byte[][], Failure?>? Execute { get; init; }

    /// <summary>Like <see cref="Execute"/>, but after all earlier commands, and with calls to the cluster.</summary>
    public Func<Session, byte[][], Task<Failure?>>? ExecuteAsync { get; init; }
}
