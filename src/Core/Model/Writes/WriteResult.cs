using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Writes;

/// <summary>The outcome of a write.</summary>
public enum WriteOutcome
{
    /// <summary>Acknowledged. The key did not exist before.</summary>
    Created = 0,

    /// <summary>Acknowledged. The key existed before.</summary>
    Replaced = 1,

    /// <summary>Acknowledged. The key is deleted.</summary>
    Deleted = 2,

    /// <summary>The key to delete or touch does not exist. Nothing was done.</summary>
    NotFound = 3,

    /// <summary>There is no primary, or it cannot acknowledge writes. Nothing was done.</summary>
    Unavailable = 4,

    /// <summary>The primary's answer was lost. The write may or may not take effect.</summary>
    Unknown = 5,

    /// <summary>No live node has the given name. Nothing was done.</summary>
    UnknownNode = 6,

    /// <summary>A condition does not hold. Nothing was done.</summary>
    ConditionFailed = 7,

    /// <summary>The stored data has reached its quota. Nothing was done.</summary>
    OverQuota = 8,

    /// <summary>Too many writes are waiting. Nothing was done.</summary>
    Busy = 9,

    /// <summary>Acknowledged. All operations of the transaction were done.</summary>
    Done = 10,

    /// <summary>
    /// An operation is impossible in the key's current state, such as an addition to a value that is no number. Nothing
    /// was done.
    /// </summary>
    Conflict = 11,

    /// <summary>The new values are too large. Nothing was done.</summary>
    TooLarge = 12,

    /// <summary>The idempotency key was used for another request. Nothing was done.</summary>
    IdempotencyKeyReused = 13,

    /// <summary>
    /// Only between nodes: the node is not the primary of that epoch. Nothing was done, and the sender tries another
    /// node.
    /// </summary>
    NotPrimary = 14,

    /// <summary>
    /// The primary has no idempotency record of the request, but one may have expired since
    /// <see cref="IdempotencyToken.Position"/>. This attempt did nothing, and no attempt with that position will do
    /// anything from now on.
    /// </summary>
    PositionExpired = 15,

    /// <summary>
    /// The remaining room for idempotency records is kept for other requests. Nothing was done, and the sender
    /// sends the request without a token, see <see cref="CommandRequest.IsRecordOptional"/>.
    /// </summary>
    RecordsScarce = 16,

    /// <summary>The evaluation has failed because of an internal error. Nothing was done.</summary>
    EvaluationFailed = 17,
}

/// <summary>The result of a request, or of one <see cref="Transaction"/> in it.</summary>
/// <param name="Outcome">The outcome.</param>
/// <param name="Version">The version that the write created, if it is acknowledged.</param>
/// <param name="Node">The node that answered the caller.</param>
/// <param name="Detail">
/// The reason, if the write is not acknowledged. Only <paramref name="Outcome"/> tells whether the write took effect:
/// after several attempts, this text can describe the refusal of the last attempt, while the outcome is
/// <see cref="WriteOutcome.Unknown"/> because of an earlier attempt.
/// </param>
/// <param name="Timeline">The id of the timeline that the version belongs to.</param>
/// <param name="Results">
/// The result of each operation; <see langword="null"/> if the caller can derive the results from
/// <paramref name="Version"/>.
/// </param>
/// <param name="Failed">The indexes of the transaction's conditions that do not hold.</param>
/// <param name="IsReplay">
/// True if this is the stored outcome of an earlier request with the same idempotency key.
/// </param>
/// <param name="Pipelines">The results of a <see cref="CommandRequest"/>, if it is acknowledged.</param>
/// <param name="Committed">
/// The primary's committed position, if the primary has evaluated the write. The sender uses this position as the
/// <see cref="IdempotencyToken.Position"/> of its next requests.
/// </param>
/// <param name="Primary">The incarnation id of the primary, if it has evaluated the write.</param>
/// <param name="IsBehindLargeWrite">True if the primary is busy because a large command runs.</param>
/// <param name="FoundNoPrimary">True if nothing was done because the request has reached no primary.</param>
[GenerateSerializer, Immutable, Alias("diststore.writeresult")]
public readonly record struct WriteResult(
    [property: Id(0)] WriteOutcome Outcome,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] string Node,
    [property: Id(3)] string? Detail = null,
    [property: Id(4)] Guid Timeline = default,
    [property: Id(5)] OperationResult[]? Results = null,
    [property: Id(6)] int[]? Failed = null,
    [property: Id(7)] bool IsReplay = false,
    [property: Id(8)] PipelineResult[]? Pipelines = null,
    [property: Id(9)] CommittedPosition? Committed = null,
    [property: Id(10)] Guid Primary = default,
    [property: Id(11)] bool IsBehindLargeWrite = false,
    [property: Id(12)] bool FoundNoPrimary = false
)
{
    /// <summary>True if the write is acknowledged.</summary>
    public bool IsAcknowledged =>
        Outcome is WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted or WriteOutcome.Done;

    /// <summary>
    /// Returns the result of the transaction that is the pipeline with this index. If the request was refused, or the
    /// transaction was not evaluated, the result says so.
    /// </summary>
    public WriteResult OfTransaction(int index = 0) =>
        Pipelines?.ElementAtOrDefault(index) switch
        {
            { Results: [var own] } => TransactionReply.Read(own.Reply!, this),
            var left when IsAcknowledged => this with { Outcome = WriteOutcome.Unavailable, Detail = left?.WaitReason },
            _ => this,
        };
}
