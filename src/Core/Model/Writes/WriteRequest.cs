using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;

namespace Diststore.Core.Model.Writes;

/// <summary>
/// A request that the primary orders: a <see cref="Transaction"/>, a <see cref="TransactionGroup"/> or a
/// <see cref="CommandRequest"/>.
/// </summary>
[GenerateSerializer, Immutable, Alias("diststore.request")]
public abstract record WriteRequest
{
    /// <summary>The size in bytes above which a write, or its reply, travels between processes in chunks.</summary>
    public const int MaxUnchunkedBytes = 8 << 20;

    /// <summary>Identifies the request, so that a repeated request is done only once.</summary>
    public abstract IdempotencyToken? IdempotencyToken { get; init; }

    /// <summary>The size limit for values, in bytes.</summary>
    public abstract long MaxBytes { get; init; }

    /// <summary>The approximate memory of this request, in bytes.</summary>
    public abstract int SizeBytes { get; }

    /// <summary>True if a command is a script, or contains one.</summary>
    public virtual bool HasScript => false;

    /// <summary>True if an earlier attempt may still be on its way.</summary>
    public bool IsRepeat => IdempotencyToken?.Attempt > Attempt.First;

    /// <summary>True if the request travels in chunks, see <see cref="ITransport.CallInChunksAsync"/>.</summary>
    public bool IsChunked => this is CommandRequest { IsLarge: true } || SizeBytes > MaxUnchunkedBytes;

    /// <summary>Returns the time for which a sender waits for the answer.</summary>
    /// <param name="usual">The time for a short request. A chunked one gets it again for each 4 MiB.</param>
    public TimeSpan TimeoutFrom(TimeSpan usual)
    {
        if (this is CommandRequest { IsLarge: true })
        {
            return CallTimeouts.LargeCommand;
        }

        return IsChunked ? usual * (1 + (SizeBytes / Command.MaxBytes)) : usual;
    }

    /// <summary>Returns a new list of the keys that the request names, with duplicates.</summary>
    public abstract List<string> ListKeys();

    /// <summary>Returns the transactions of the request; none for commands.</summary>
    public virtual Transaction[] ListTransactions() => [];

    /// <summary>Returns this request with another <see cref="IdempotencyToken.Position"/>.</summary>
    public WriteRequest WithPosition(CommittedPosition? position) =>
        this with
        {
            IdempotencyToken = IdempotencyToken! with { Position = position },
        };

    /// <summary>Returns this request with another <see cref="IdempotencyToken.Attempt"/>.</summary>
    public WriteRequest As(Attempt attempt) =>
        this with
        {
            IdempotencyToken = IdempotencyToken! with { Attempt = attempt },
        };

    /// <summary>Returns the request that fences this one.</summary>
    public virtual WriteRequest AsFence() => As(Attempt.Fence);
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
    /// Like <see cref="Repeat"/>, but the primary evaluates no command and no transaction of a group. It returns the
    /// results of an earlier attempt, or else none.
    /// </summary>
    Fence = 2,
}
