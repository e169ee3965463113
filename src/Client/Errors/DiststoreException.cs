namespace Diststore.Client;

/// <summary>The base class of all failures of a call. The derived type tells whether a write was applied.</summary>
public abstract class DiststoreException : Exception
{
    private protected DiststoreException(string message, Exception? innerException)
        : base(message, innerException) { }

    /// <summary>The <see cref="DiststoreProblem"/> in the last response, or null.</summary>
    public string? Problem
    {
        get => field ?? Failure?.ProblemCode;
        init;
    }

    /// <summary>The description in the last response, or null.</summary>
    public string? Detail
    {
        get => field ?? Failure?.Detail;
        init;
    }

    /// <summary>The HTTP status of the last response, or null.</summary>
    public int? StatusCode
    {
        get => field ?? Failure?.Status;
        init;
    }

    /// <summary>The last address that was tried.</summary>
    public Uri? Address { get; internal set; }

    /// <summary>The number of attempts.</summary>
    public int Attempts { get; internal set; }

    internal Failure? Failure { get; set; }
}

/// <summary>The server rejected the request. Nothing was applied. A retry would fail too.</summary>
public sealed class DiststoreRequestException : DiststoreException
{
    /// <summary>Creates the exception, for example for a mock.</summary>
    public DiststoreRequestException(string message, Exception? innerException = null)
        : base(message, innerException) { }
}

/// <summary>No server could handle the request in time. Nothing was applied, so the call can be retried.</summary>
public sealed class DiststoreUnavailableException : DiststoreException
{
    /// <summary>
    /// Creates the exception for a call that was not sent, for example while a circuit breaker is open.
    /// </summary>
    public DiststoreUnavailableException(string message, Exception? innerException = null)
        : base(message, innerException) { }
}

/// <summary>The outcome of a write is unknown. It was applied once or not at all, or may still be applied.</summary>
/// <remarks>
/// If you have chosen an idempotency key, repeat the call with the same idempotency key within
/// <c>Masters:IdempotencyRetention</c> (by default 10 minutes) to learn the outcome. Later, or without an idempotency
/// key, read the entry to learn the outcome.
/// </remarks>
public sealed class DiststoreOutcomeUnknownException : DiststoreException
{
    /// <summary>Creates the exception, for example for a mock.</summary>
    public DiststoreOutcomeUnknownException(string message, string? idempotencyKey, Exception? innerException = null)
        : base(message, innerException) => IdempotencyKey = idempotencyKey;

    /// <summary>
    /// The idempotency key with which the call can be repeated, or null. It is set if you chose the idempotency key, or
    /// if the call was a put from a stream that cannot seek. For other calls it is null, because the cluster soon
    /// forgets the idempotency keys that the client generates for them.
    /// </summary>
    public string? IdempotencyKey { get; }
}

/// <summary>A response is larger than the client accepts, or does not come from a Diststore server.</summary>
public sealed class DiststoreResponseException : DiststoreException
{
    /// <summary>Creates the exception, for example for a mock.</summary>
    public DiststoreResponseException(string message, Exception? innerException = null)
        : base(message, innerException) { }
}

/// <summary>
/// The requested changes are no longer available, or belong to another timeline. Read the current entries and start a
/// new watch, or use <see cref="DiststoreClient.FollowAsync"/>.
/// </summary>
public sealed class DiststoreChangesGoneException : DiststoreException
{
    /// <summary>Creates the exception, for example for a mock.</summary>
    public DiststoreChangesGoneException(string message, string? id)
        : base(message, innerException: null)
    {
        Id = id;
        Failure = new Failure(FailureKind.NotEvaluated, message) { ProblemCode = DiststoreProblem.Gone, Status = 410 };
    }

    /// <summary>The resume token after which changes were requested, or null if the watch began without one.</summary>
    public string? Id { get; }
}
