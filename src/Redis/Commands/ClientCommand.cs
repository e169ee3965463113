using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Redis.Resp;

namespace Diststore.Redis.Commands;

/// <summary>A command that a client has sent, or a script has called.</summary>
/// <param name="Arguments">The name and the arguments.</param>
/// <param name="Keys">The keys that the command names, as they are stored. Those of EXEC are the watched ones.</param>
/// <param name="Flags">The flags in its spec, and those that follow from its arguments or queued commands.</param>
/// <param name="Protocol">The version of RESP for the reply: 2 or 3.</param>
/// <param name="Scope">The keys and channels that a script or a scan may use; null for other commands.</param>
/// <param name="QueuedCommands">The commands between MULTI and this EXEC. Transactions do not nest.</param>
/// <param name="Versions">For EXEC, the version that each watched key must still have.</param>
/// <param name="AttemptId">
/// The unique id of this attempt (one evaluation of a blocking command); null if the command must not block.
/// </param>
/// <param name="HasWaited">True if an earlier attempt has found nothing.</param>
/// <param name="VisibilityTimeout">
/// The time in which the process must acknowledge or extend a blocking pop. If it is null, the pop leaves no unacked
/// pop, so its elements never return.
/// </param>
[GenerateSerializer, Immutable, Alias("redis.command")]
internal sealed record ClientCommand(
    [property: Id(0)] byte[][] Arguments,
    [property: Id(1)] string[] Keys,
    [property: Id(3)] CommandFlags Flags = CommandFlags.Write,
    [property: Id(4)] int Protocol = 2,
    [property: Id(5)] KeyScope? Scope = null,
    [property: Id(6)] Command[]? QueuedCommands = null,
    [property: Id(7)] LogPosition[]? Versions = null,
    [property: Id(8)] string? AttemptId = null,
    [property: Id(9)] bool HasWaited = false,
    [property: Id(11)] TimeSpan? VisibilityTimeout = null
) : Command
{
    public override string Name => CommandContext.Option(Arguments[0]);

    public override string[] AllKeys =>
        QueuedCommands is null ? Keys : [.. Keys, .. QueuedCommands.SelectMany(static queued => queued.AllKeys)];

    public override string[] ValueKeys
    {
        get
        {
            if (QueuedCommands is not null)
            {
                return [.. QueuedCommands.SelectMany(static queued => queued.ValueKeys)];
            }

            return Flags.HasFlag(CommandFlags.ReadsValues) ? Keys : [];
        }
    }

    public override CostClass Cost
    {
        get
        {
            if (Flags.HasFlag(CommandFlags.Script))
            {
                return CostClass.Script;
            }

            return Flags.HasFlag(CommandFlags.Slow) ? CostClass.Heavy : CostClass.Light;
        }
    }

    public override bool IsQuery => !Flags.HasFlag(CommandFlags.Write);

    public override bool IsPublish => Flags.HasFlag(CommandFlags.Publish);

    public override int SizeBytes
    {
        get
        {
            int bytes = QueuedCommands is null ? 0 : SizeOf(QueuedCommands);
            foreach (byte[] argument in Arguments)
            {
                bytes += ArgumentOverheadBytes + argument.Length;
            }

            foreach (string key in Keys)
            {
                bytes += Entry.SizeOfKey(key);
            }

            return bytes;
        }
    }

    public override CommandResult Refuse(CommandFailure failure) =>
        Errors.Of(failure, isTransaction: QueuedCommands is not null);
}
