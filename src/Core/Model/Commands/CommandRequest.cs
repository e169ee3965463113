using Diststore.Core.Model.Entries;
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
/// <param name="IdempotencyToken">A short-lived idempotency token; null for a query or a confirmation.</param>
/// <param name="MaxBytes">The maximum length of each value.</param>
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
[GenerateSerializer, Immutable, Alias("diststore.commandrequest")]
public sealed record CommandRequest(
    [property: Id(0)] Command[][] Pipelines,
    [property: Id(1)] IdempotencyToken? IdempotencyToken = null,
    [property: Id(2)] long MaxBytes = Command.MaxBytes,
    [property: Id(3)] TimeSpan ExpectedCost = default,
    [property: Id(4)] string[]? Confirmed = null,
    [property: Id(5)] bool IsLarge = false,
    [property: Id(6)] Guid? ReservationId = null,
    [property: Id(7)] bool NeedsKeyReports = false
) : WriteRequest
{
    /// <summary>
    /// The <see cref="ExpectedCost"/> of a query that is probably cheap, but may take as long as it needs.
    /// </summary>
    public static TimeSpan MinCostAlone { get; } = TimeSpan.FromMilliseconds(1);

    /// <summary>The commands of all pipelines.</summary>
    public IEnumerable<Command> Commands => Pipelines.SelectMany(static pipeline => pipeline);

    /// <inheritdoc/>
    public override int SizeBytes => Pipelines.Sum(Command.SizeOf);

    /// <inheritdoc/>
    public override bool HasScript => Commands.Any(static command => command.Cost == CostClass.Script);

    /// <inheritdoc/>
    public override List<string> ListKeys() => Commands.SelectMany(static command => command.AllKeys).ToList();
}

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
