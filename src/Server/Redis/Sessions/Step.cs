using Diststore.Core.Model.Entries;
using Diststore.Redis.Commands;
using Diststore.Server.Redis.Cluster;

namespace Diststore.Server.Redis.Sessions;

/// <summary>
/// A command that waits in the <see cref="CommandQueue"/>. The frequent commands share their routes, so their steps
/// allocate nothing.
/// </summary>
/// <param name="Route">Says how the command gets its reply.</param>
/// <param name="Info">The command's row.</param>
/// <param name="Command">The command. Its keys are those for the audit log too.</param>
/// <param name="SizeBytes">The approximate memory of the step.</param>
/// <param name="IsSilent">True if the client wants no reply, after CLIENT REPLY.</param>
internal readonly record struct Step(Route Route, CommandInfo Info, ClientCommand Command, int SizeBytes, bool IsSilent)
{
    private static readonly CommandInfo NoInfo = new(Name: "", Arity: 0, CommandKind.Session);
    private static readonly ClientCommand NoCommand = new(Arguments: [], Keys: []);

    /// <summary>Returns the step of a command that is finished, and whose reply only waits for its turn.</summary>
    public static Step Known(byte[] reply, bool isSilent) =>
        new(new KnownRoute(reply), NoInfo, NoCommand, reply.Length + ClientCommand.ArgumentOverheadBytes, isSilent);
}

/// <summary>The way on which a command gets its reply.</summary>
internal abstract class Route;

/// <summary>The reply is "known": it needs no call to the cluster, as for PING or a syntax error.</summary>
internal sealed class KnownRoute(byte[] reply) : Route
{
    public byte[] Reply => reply;
}

/// <summary>
/// This process evaluates a read on the entries of its keys, unless the read needs pages or is costly.
/// </summary>
internal sealed class ReadRoute : Route
{
    /// <summary>The entries may be copies.</summary>
    public static ReadRoute Copies { get; } = new();

    /// <summary>The entries are the newest ones.</summary>
    public static ReadRoute Strong { get; } = new();
}

/// <summary>The primary evaluates the command as a part of a pipeline.</summary>
internal sealed class PrimaryRoute : Route
{
    public static PrimaryRoute Plain { get; } = new();

    /// <summary>Called with the pipeline's result and the command's reply, if the primary has evaluated it.</summary>
    public Action<PipelineResult, byte[]?>? OnEvaluated { get; init; }
}

/// <summary>The message goes to the subscribers through the primary, but not through the log.</summary>
internal sealed class PublishRoute : Route
{
    public static PublishRoute Instance { get; } = new();
}

/// <summary>The command makes its own calls to the cluster, as FLUSHDB or SUBSCRIBE does.</summary>
/// <param name="work">Writes the reply, or returns the failure.</param>
/// <param name="isSetup">See <see cref="CommandInfo.IsSetupWith"/>.</param>
internal sealed class WorkRoute(Func<Task<Failure?>> work, bool isSetup) : Route
{
    public Func<Task<Failure?>> Work => work;

    public bool IsSetup => isSetup;
}
