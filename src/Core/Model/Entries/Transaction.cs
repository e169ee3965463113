namespace Diststore.Core.Model.Entries;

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
/// transaction, and those in conditions. So the existing value of a touched key counts too. In a run of commands, the
/// limit applies to each single value instead.
/// </param>
/// <param name="Commands">A run of commands instead of operations, see <see cref="OfRun"/>.</param>
/// <param name="IsRepeat">
/// True if an earlier attempt may still be on its way. The primary then writes an idempotency record even if this
/// attempt changes nothing. Otherwise the earlier attempt could arrive later, and succeed.
/// </param>
/// <param name="RunLengths">
/// If <paramref name="Commands"/> has the runs of several connections, the number of commands in each; otherwise null.
/// </param>
/// <param name="IsWithdrawn">
/// True if the primary must evaluate no command. It returns the replies of an earlier attempt, if there was one.
/// Otherwise it returns no replies, and its idempotency record stops the attempts that arrive later.
/// </param>
/// <param name="IsRead">True for a run in which no command may write. The primary answers it under its lease.</param>
/// <param name="ClientTime">
/// If the client's previous run was slow, the time that it took at the primary; otherwise zero. The primary shares its
/// time fairly among such clients, and serves the other clients first.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.transaction")]
public sealed record Transaction(
    [property: Id(0)] Write[] Operations,
    [property: Id(1)] KeyCondition[] Conditions,
    [property: Id(2)] bool IsSingleKey = false,
    [property: Id(3)] IdempotencyToken? IdempotencyToken = null,
    [property: Id(4)] long MaxBytes = long.MaxValue,
    [property: Id(5)] Command[]? Commands = null,
    [property: Id(6)] bool IsRepeat = false,
    [property: Id(7)] int[]? RunLengths = null,
    [property: Id(8)] bool IsWithdrawn = false,
    [property: Id(9)] bool IsRead = false,
    [property: Id(10)] TimeSpan ClientTime = default
)
{
    /// <summary>The maximum number of operations.</summary>
    public const int MaxOperations = 64;

    /// <summary>The maximum number of conditions.</summary>
    public const int MaxConditions = 64;

    // OfRun gives each run this impossible condition: the key "-" must both exist and not exist. A primary that
    // evaluates commands ignores the condition (BatchBuilder). A primary that knows nothing of commands checks the
    // condition, and so refuses the run. Without the condition, such a primary would acknowledge the run as an empty
    // transaction.
    private static readonly KeyCondition[] ImpossibleCondition =
    [
        new(Key: "-", new Condition(Condition.Exists.IfMatch, Condition.Absent.IfNoneMatch)),
    ];

    /// <summary>The approximate memory of this transaction, in bytes.</summary>
    public int SizeBytes =>
        Operations.Sum(static operation => operation.SizeBytes) + Conditions.Sum(SizeOf) + Command.SizeOf(Commands);

    /// <summary>
    /// The number of keys that the primary must read to evaluate this transaction, including the key of the idempotency
    /// record.
    /// </summary>
    public int KeyCount =>
        Operations.Length + Conditions.Length + (IdempotencyToken is null ? 0 : 1) + Command.CountKeys(Commands);

    /// <summary>True if a command is a script, or has one among its parts.</summary>
    public bool HasScript => Array.Exists(Commands ?? [], static command => command.Work == CommandWork.Script);

    /// <summary>Creates a write of one key.</summary>
    public static Transaction Of(Write write, IdempotencyToken? token = null) =>
        new([write], Conditions: [], IsSingleKey: true, token);

    /// <summary>
    /// Creates a run: commands that are evaluated one after the other, in one batch. A failed command does not affect
    /// the others.
    /// </summary>
    /// <param name="commands">At least one command.</param>
    /// <param name="token">A short-lived idempotency token, if a command may write.</param>
    /// <param name="maxValueBytes">The maximum length of each value.</param>
    public static Transaction OfRun(Command[] commands, IdempotencyToken? token, int maxValueBytes) =>
        new(Operations: [], ImpossibleCondition, IsSingleKey: false, token, MaxBytes: maxValueBytes, commands);

    /// <summary>Returns this transaction with another <see cref="IdempotencyToken.Position"/>.</summary>
    public Transaction WithPosition(CommittedPosition? position) =>
        this with
        {
            IdempotencyToken = IdempotencyToken! with { Position = position },
        };

    /// <summary>
    /// Returns the attempt that follows an unknown outcome. A request with a script is withdrawn. Otherwise a script
    /// that has crashed one master would crash the other one too.
    /// </summary>
    public Transaction AfterUnknownOutcome() => this with { IsRepeat = true, IsWithdrawn = IsWithdrawn || HasScript };

    private static int SizeOf(KeyCondition condition) =>
        Entry.OverheadBytes + (sizeof(char) * condition.Key.Length) + (condition.Value?.Length ?? 0);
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

/// <summary>Identifies a request with an <c>Idempotency-Key</c>.</summary>
/// <param name="Key">
/// The row key of the request's idempotency record, see <see cref="InternalKeys.IdempotencyRecord"/>.
/// </param>
/// <param name="Fingerprint">
/// The SHA-256 of the request, to detect a client that uses one idempotency key for two different requests.
/// </param>
/// <param name="Lifetime">
/// How long the client may repeat the request; null if the client did not state a lifetime.
/// </param>
/// <param name="Position">
/// A committed position from before the first attempt. So if the request has an idempotency record, that record has a
/// higher sequence. Only the process that created this idempotency token sets the position. Without a position, the
/// request is always <see cref="WriteOutcome.Outdated"/>.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.idempotencytoken")]
public sealed record IdempotencyToken(
    [property: Id(0)] string Key,
    [property: Id(1)] byte[] Fingerprint,
    [property: Id(2)] TimeSpan? Lifetime = null,
    [property: Id(3)] CommittedPosition? Position = null
)
{
    /// <summary>
    /// The longest <see cref="Lifetime"/> of a short-lived record. It is the default timeout of the .NET client.
    /// </summary>
    public static TimeSpan MaxShortLifetime { get; } = TimeSpan.FromSeconds(30);

    /// <summary>
    /// True if the request has a lifetime of at most <see cref="MaxShortLifetime"/>, so that its record can expire
    /// soon. Other records stay for <c>NodeSettings.IdempotencyRetention</c>.
    /// </summary>
    public bool IsShortLived => Lifetime <= MaxShortLifetime;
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
