using Diststore.Core.Model.Entries;

namespace Diststore.Core.Model.Writes;

/// <summary>Identifies a request with an <c>Idempotency-Key</c>.</summary>
/// <param name="Key">
/// The system key of the request's idempotency record, see <see cref="SystemKeys.IdempotencyRecord"/>.
/// </param>
/// <param name="Fingerprint">
/// The SHA-256 of the request, to detect a client that uses one idempotency key for two different requests. Null
/// for a random key. With a fingerprint, the request is one <see cref="Transaction"/>.
/// </param>
/// <param name="Lifetime">
/// How long the client may repeat the request; null if the client did not state a lifetime.
/// </param>
/// <param name="Position">
/// A committed position from before the first attempt. So if the request has an idempotency record, that record has a
/// higher sequence. Only the process that created this idempotency token sets the position. Without a position, the
/// request is always <see cref="WriteOutcome.PositionExpired"/>.
/// </param>
/// <param name="Attempt">The kind of this attempt.</param>
/// <param name="Guard">
/// Only beside a client's own idempotency key: a short-lived token with a random key, which the sender fences to end
/// its attempts. A fence of the client's key would also refuse the client's own repetitions.
/// </param>
[GenerateSerializer, Immutable, Alias("diststore.idempotencytoken")]
public sealed record IdempotencyToken(
    [property: Id(0)] string Key,
    [property: Id(1)] byte[]? Fingerprint,
    [property: Id(2)] TimeSpan? Lifetime = null,
    [property: Id(3)] CommittedPosition? Position = null,
    [property: Id(4)] Attempt Attempt = Attempt.First,
    [property: Id(5)] IdempotencyToken? Guard = null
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

/// <summary>The kinds of attempts of a request with an idempotency token.</summary>
public enum Attempt
{
    /// <summary>No earlier attempt can take effect.</summary>
    First = 0,

    /// <summary>
    /// An earlier attempt may still be on its way. The primary writes an idempotency record even if this attempt
    /// changes nothing. Otherwise the earlier attempt could arrive later, and succeed.
    /// </summary>
    Repeat = 1,

    /// <summary>
    /// Like <see cref="Repeat"/>, but the primary evaluates no command. It returns the results of an earlier attempt, or
    /// else none.
    /// </summary>
    Fence = 2,
}
