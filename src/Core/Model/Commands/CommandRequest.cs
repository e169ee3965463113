using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Commands;

/// <summary>
/// The pipelines of one or more clients. The primary evaluates the commands of a pipeline in order, and a failed
/// command does not stop the others.
/// </summary>
/// <param name="Pipelines">
/// The commands of each client. Empty only for a probe, or for a confirmation: a request that only carries
/// <paramref name="Confirmed"/>.
/// </param>
/// <param name="IdempotencyToken">Identifies a write, so that it is done only once.</param>
/// <param name="MaxBytes">The maximum length of each value, and of all values of a transaction.</param>
/// <param name="ExpectedCost">
/// The time that the request will probably take at the primary, if that is long; otherwise zero. Such requests wait in
/// a separate queue. With zero, a query gets only a few milliseconds, and a costlier pipeline gets no results.
/// </param>
/// <param name="Confirmed">
/// The <see cref="IdempotencyToken.Key"/> of each earlier request whose results the sender has received.
/// </param>
/// <param name="IsLarge">True for a large command, see <see cref="CommandLimits"/>. It is alone in its request.</param>
/// <param name="ReservationId">
/// The random id of a connection whose transactions keep being aborted; otherwise null. If this request is aborted too,
/// the primary may hold other writes back briefly, until the next request with this id arrives.
/// </param>
/// <param name="NeedsKeyReports">True if the sender wants a <see cref="KeyReport"/> for each pipeline.</param>
/// <param name="Waiting">In a probe: the writes that wait in its process, which the primary cannot count itself.</param>
[GenerateSerializer, Immutable, Alias("diststore.commandrequest")]
public sealed record CommandRequest(
    [property: Id(0)] Command[][] Pipelines,
    [property: Id(1)] IdempotencyToken? IdempotencyToken = null,
    [property: Id(2)] long MaxBytes = Command.MaxBytes,
    [property: Id(3)] TimeSpan ExpectedCost = default,
    [property: Id(4)] string[]? Confirmed = null,
    [property: Id(5)] bool IsLarge = false,
    [property: Id(6)] Guid? ReservationId = null,
    [property: Id(7)] bool NeedsKeyReports = false,
    [property: Id(8)] WaitingWrites? Waiting = null
)
{
    /// <summary>The size in bytes above which a write, or its reply, travels between processes in chunks.</summary>
    public const int MaxUnchunkedBytes = 8 << 20;

    /// <summary>
    /// The <see cref="ExpectedCost"/> of a query that is probably cheap, but may take as long as it needs.
    /// </summary>
    public static TimeSpan MinCostAlone { get; } = TimeSpan.FromMilliseconds(1);

    /// <summary>The commands of all pipelines.</summary>
    public IEnumerable<Command> Commands => Pipelines.SelectMany(static pipeline => pipeline);

    /// <summary>The approximate memory of this request, in bytes.</summary>
    public int SizeBytes => Pipelines.Sum(Command.SizeOf);

    /// <summary>True if a command is a script, or contains one.</summary>
    public bool HasScript => Commands.Any(static command => command.Cost == CostClass.Script);

    /// <summary>True if an earlier attempt may still be on its way.</summary>
    public bool IsRepeat => IdempotencyToken?.Attempt > Attempt.First;

    /// <summary>
    /// True if its clients can do without an idempotency record when those get scarce: HTTP clients without an idempotency
    /// key. They then learn that an outcome is unknown, which is better than a refusal of every write.
    /// </summary>
    public bool IsRecordOptional =>
        IdempotencyToken?.Fingerprint is null
        && Pipelines is not []
        && Array.TrueForAll(Pipelines, static pipeline => pipeline is [Transaction]);

    /// <summary>True if the request travels in chunks, see <see cref="ITransport.CallInChunksAsync"/>.</summary>
    public bool IsChunked => IsLarge || SizeBytes > MaxUnchunkedBytes;

    /// <summary>Returns a request of one command.</summary>
    public static CommandRequest Of(Command command, IdempotencyToken? token = null, long maxBytes = int.MaxValue) =>
        new(
            [
                [command],
            ],
            token,
            maxBytes
        );

    /// <summary>Returns the time for which a sender waits for the answer.</summary>
    /// <param name="usual">The time for a short request. A chunked one gets it again for each 4 MiB.</param>
    public TimeSpan TimeoutFrom(TimeSpan usual)
    {
        if (IsLarge)
        {
            return CallTimeouts.LargeCommand;
        }

        return IsChunked ? usual * (1 + (SizeBytes / Command.MaxBytes)) : usual;
    }

    /// <summary>Returns a new list of the keys that the request names, with duplicates.</summary>
    public List<string> ListKeys()
    {
        List<string> keys = [with(capacity: Pipelines.Length + 1)];
        foreach (Command[] pipeline in Pipelines)
        {
            foreach (Command command in pipeline)
            {
                keys.AddRange(command.AllKeys);
            }
        }

        return keys;
    }

    /// <summary>Returns this request with another <see cref="IdempotencyToken.Position"/>.</summary>
    public CommandRequest WithPosition(CommittedPosition? position) =>
        this with
        {
            IdempotencyToken = IdempotencyToken! with { Position = position },
        };

    /// <summary>Returns this request with another <see cref="IdempotencyToken.Attempt"/>.</summary>
    public CommandRequest As(Attempt attempt) =>
        this with
        {
            IdempotencyToken = IdempotencyToken! with { Attempt = attempt },
        };

    /// <summary>Returns the request that fences this one.</summary>
    public CommandRequest AsFence() =>
        As(Attempt.Fence) with
        {
            Pipelines = Array.ConvertAll(Pipelines, static pipeline =>
                Array.ConvertAll(pipeline, static one => one.WithoutValues())
            ),
        };
}

/// <summary>The number of writes that wait in a process.</summary>
[GenerateSerializer, Immutable, Alias("diststore.waitingwrites")]
public sealed record WaitingWrites([property: Id(0)] Guid Process, [property: Id(1)] int Count);

/// <summary>The result of a pipeline. A request has results only for the pipelines that fit into its batch.</summary>
/// <param name="Results">
/// The results of the first commands. The sender sends the others again: the batch was full, the next command is a
/// costly query or has a long reply, or its message must wait for room.
/// </param>
/// <param name="Versions">
/// The newest version of each key of these commands. A deleted key has the version of its tombstone, and a key with
/// neither a value nor a tombstone has zero.
/// </param>
/// <param name="PublishedAt">
/// The first position of the batch, if messages of these commands may be on their way to subscribers.
/// </param>
/// <param name="HasManyKeys">
/// True if the commands have more than <see cref="Command.MaxKeys"/> keys. The result then has no versions and no
/// <see cref="CommandResult.OtherKeys"/>, and the sender must assume that any key has changed.
/// </param>
/// <param name="Report">
/// The report on the keys, if the request has asked for it. Null for a repeated request, and for too many keys.
/// </param>
/// <param name="WaitReason">The reason why the next command has not run, if it must wait before it is sent again.</param>
[GenerateSerializer, Immutable, Alias("diststore.pipelineresult")]
public sealed record PipelineResult(
    [property: Id(0)] CommandResult[] Results,
    [property: Id(1)] KeyVersion[] Versions,
    [property: Id(2)] LogPosition? PublishedAt = null,
    [property: Id(3)] bool HasManyKeys = false,
    [property: Id(4)] KeyReport? Report = null,
    [property: Id(5)] string? WaitReason = null
);
