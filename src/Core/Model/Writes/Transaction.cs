using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;

namespace Diststore.Core.Model.Writes;

/// <summary>
/// Writes that are evaluated against one state and done together or not at all. They have consecutive sequences in one
/// batch. A write of one key is a transaction too. Its reply is a <see cref="TransactionReply"/>.
/// </summary>
/// <param name="Operations">The writes, at most one for each key.</param>
/// <param name="Conditions">Conditions in addition to those of the operations.</param>
/// <param name="IsSingleKey">
/// True if this is a write of one key. Deleting a key that does not exist then gives
/// <see cref="WriteOutcome.NotFound"/>.
/// </param>
/// <param name="Deployment">Makes the transaction a part of a deployment.</param>
[GenerateSerializer, Immutable, Alias("diststore.transaction")]
public sealed record Transaction(
    [property: Id(0)] Write[] Operations,
    [property: Id(1)] KeyCondition[] Conditions,
    [property: Id(2)] bool IsSingleKey = false,
    [property: Id(3)] DeploymentPart? Deployment = null
) : Command
{
    /// <summary>The maximum number of operations.</summary>
    public const int MaxOperations = 256;

    /// <summary>The maximum number of conditions. An idempotency record stores an index in one byte.</summary>
    public const int MaxConditions = 256;

    /// <summary>The maximum length of the media type of an operation.</summary>
    public const int MaxContentTypeLength = 255;

    /// <inheritdoc/>
    public override string[] AllKeys =>
        field ??= [.. Operations.Select(static one => one.Key), .. Conditions.Select(static one => one.Key)];

    /// <inheritdoc/>
    public override string[] ValueKeys =>
        field ??=
            Operations is [{ Kind: WriteKind.PutOrDelete }] && Conditions is []
                ? []
                :
                [
                    .. Operations.Where(static one => one.Kind != WriteKind.PutOrDelete).Select(static one => one.Key),
                    .. Conditions.Where(static one => one.Value is not null).Select(static one => one.Key),
                ];

    /// <inheritdoc/>
    public override string Name => IsSingleKey ? "HTTP write" : "HTTP transaction";

    /// <inheritdoc/>
    public override CostClass Cost => Deployment is null ? CostClass.Light : CostClass.Heavy;

    /// <inheritdoc/>
    public override int SizeBytes =>
        Operations.Sum(static one => one.SizeBytes)
        + Conditions.Sum(static one => Entry.SizeOfKey(one.Key) + (one.Value?.Length ?? 0));

    /// <summary>True if the transaction is well-formed, apart from its keys.</summary>
    public bool IsWellFormed =>
        Operations.Length <= MaxOperations
        && Conditions.Length <= MaxConditions
        && (
            Operations.Length == 1
            || (!IsSingleKey && Operations.CountBy(static one => one.Key).Count() == Operations.Length)
        )
        && Array.TrueForAll(Operations, IsValidOperation)
        && Deployment?.FindError(Operations.Select(static one => one.Key)) is null
        && Array.TrueForAll(Conditions, static one => one.Condition is not null && HasVersions(one.Condition));

    /// <summary>Creates a write of one key.</summary>
    public static Transaction Of(Write write) => new([write], Conditions: [], IsSingleKey: true);

    /// <summary>A value of another length equals no condition, and a long one is no number.</summary>
    public override bool NeedsValueOf(EntryHeader live) =>
        Conditions.Any(one => one.Key == live.Key && one.Value?.Length == live.ValueBytes)
        || Operations.Any(one =>
            one.Key == live.Key
            && (one.Kind == WriteKind.Touch || (one.Kind == WriteKind.Add && live.ValueBytes <= IntegerValue.MaxBytes))
        );

    /// <inheritdoc/>
    public override CommandResult Refuse(CommandFailure failure) =>
        new(CommandStatus.Ok, TransactionReply.Of(new(failure.Outcome, Version: default, Node: "", failure.Reason)));

    /// <inheritdoc/>
    public override Command WithoutValues() =>
        this with
        {
            Operations = Array.ConvertAll(Operations, static one => one.Value is null ? one : one with { Value = [] }),
        };

    private static bool IsValidOperation(Write operation) =>
        operation.ContentType is not { Length: > MaxContentTypeLength }
        && !operation.ContentType.AsSpan().ContainsAnyExceptInRange(' ', '~')
        && HasVersions(operation.Condition)
        && !(operation.TimeToLive < TimeSpan.Zero || operation.TimeToLive > Write.MaxTimeToLive);

    private static bool HasVersions(Condition? condition) =>
        condition is not ({ IfMatch.Versions: null } or { IfNoneMatch.Versions: null });
}

/// <summary>A condition of a transaction. Its key need not be one that the transaction writes.</summary>
/// <param name="Key">The key.</param>
/// <param name="Condition">The condition for the version. Ignored if there is a <paramref name="Value"/>.</param>
/// <param name="Value">The value that the key must have, or null.</param>
[GenerateSerializer, Immutable, Alias("diststore.keycondition")]
public sealed record KeyCondition(
    [property: Id(0)] string Key,
    [property: Id(1)] Condition Condition,
    [property: Id(2)] byte[]? Value = null
)
{
    /// <summary>Creates a condition for the value.</summary>
    public static KeyCondition HasValue(string key, byte[] value) => new(key, Condition.Exists, value);
}

/// <summary>The result of an operation of a transaction that was done.</summary>
/// <param name="Outcome">The outcome; <see cref="WriteOutcome.NotFound"/> if there was no key to delete.</param>
/// <param name="Version">The new version; zero if nothing has changed.</param>
/// <param name="Number">The key's new value after a <see cref="WriteKind.Add"/>.</param>
[GenerateSerializer, Immutable, Alias("diststore.operationresult")]
public readonly record struct OperationResult(
    [property: Id(0)] WriteOutcome Outcome,
    [property: Id(1)] LogPosition Version,
    [property: Id(2)] long? Number = null
);
