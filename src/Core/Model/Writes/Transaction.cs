using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Writes;

/// <summary>
/// Writes that are evaluated against one state and done together or not at all. They have consecutive sequences in one
/// batch. A write of one key is a transaction too.
/// </summary>
/// <param name="Operations">The writes, at most one for each key.</param>
/// <param name="Conditions">Conditions in addition to those of the operations.</param>
/// <param name="IsSingleKey">
/// True if this is a write of one key. Deleting a key that does not exist then gives
/// <see cref="WriteOutcome.NotFound"/>.
/// </param>
/// <param name="IdempotencyToken">Identifies the request, so that a repeated request is done only once.</param>
/// <param name="MaxBytes">
/// The limit in bytes for the total size of two kinds of values: those that the written keys have after the
/// transaction, and those in conditions. So the existing value of a key in a <see cref="WriteKind.Touch"/> counts too.
/// </param>
/// <param name="Writer">The name of the client's access token, for the history; null without a token.</param>
[GenerateSerializer, Immutable, Alias("diststore.transaction")]
public sealed record Transaction(
    [property: Id(0)] Write[] Operations,
    [property: Id(1)] KeyCondition[] Conditions,
    [property: Id(2)] bool IsSingleKey = false,
    [property: Id(3)] IdempotencyToken? IdempotencyToken = null,
    [property: Id(4)] long MaxBytes = long.MaxValue,
    [property: Id(5)] string? Writer = null
) : WriteRequest
{
    /// <summary>The maximum number of operations.</summary>
    public const int MaxOperations = 256;

    /// <summary>The maximum number of conditions. An idempotency record stores an index in one byte.</summary>
    public const int MaxConditions = 256;

    /// <inheritdoc/>
    public override int SizeBytes => Operations.Sum(static operation => operation.SizeBytes) + Conditions.Sum(SizeOf);

    /// <inheritdoc/>
    public override List<string> ListKeys() =>
        [
            .. Operations.Select(static operation => operation.Key),
            .. Conditions.Select(static condition => condition.Key),
        ];

    /// <inheritdoc/>
    public override Transaction[] ListTransactions() => [this];

    /// <summary>Returns whether an operation is a <see cref="WriteKind.Touch"/>.</summary>
    public bool HasTouch() => Array.Exists(Operations, static operation => operation.Kind == WriteKind.Touch);

    /// <summary>Creates a write of one key.</summary>
    public static Transaction Of(Write write, IdempotencyToken? token = null) =>
        new([write], Conditions: [], IsSingleKey: true, token);

    private static int SizeOf(KeyCondition condition) =>
        Entry.SizeOfKey(condition.Key) + (condition.Value?.Length ?? 0);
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
