using System.Net;
using System.Text.Json;

namespace Diststore.Client;

/// <summary>The kinds of failure, by what they mean for the request.</summary>
internal enum FailureKind
{
    /// <summary>The request was not sent.</summary>
    NotSent = 0,

    /// <summary>The server did not apply the request. A retry may succeed.</summary>
    NothingDone = 1,

    /// <summary>The request may have been applied.</summary>
    Unknown = 2,

    /// <summary>The server rejected the request before it looked at the data. A retry would fail too.</summary>
    NotEvaluated = 3,

    /// <summary>The primary evaluated the request and rejected it. No earlier attempt was applied.</summary>
    RejectedByPrimary = 4,

    /// <summary>The response is larger than the client accepts.</summary>
    ResponseTooLarge = 5,

    /// <summary>The response does not come from a Diststore server.</summary>
    InvalidResponse = 6,
}

/// <summary>The reason why an attempt failed.</summary>
internal sealed record Failure(FailureKind Kind, string Text)
{
    private const string TimedOut = "The response timed out.";

    public string? Problem { get; init; }

    public string? Detail { get; init; }

    public int? Status { get; init; }

    public Exception? Cause { get; init; }

    /// <summary>Indicates whether the attempt timed out, so that the failure does not tell the reason.</summary>
    public bool IsLate { get; init; }

    public TimeSpan? RetryAfter { get; init; }

    /// <summary>Indicates whether a write that failed in this way may have been applied.</summary>
    public bool MayBeApplied =>
        Kind is FailureKind.Unknown or FailureKind.InvalidResponse or FailureKind.ResponseTooLarge;

    /// <summary>A value of low cardinality for the <c>error.type</c> tag.</summary>
    public string ErrorType => Problem ?? Status?.ToString(provider: null) ?? Cause?.GetType().FullName ?? "lost";

    /// <summary>Classifies a response that is not a result of the call.</summary>
    public static Failure Of(ServerResponse response, Problem? problem)
    {
        FailureKind kind = problem?.Code switch
        {
            DiststoreProblem.NothingDone or DiststoreProblem.Busy or DiststoreProblem.NotKnown =>
                FailureKind.NothingDone,
            DiststoreProblem.OutcomeUnknown or DiststoreProblem.Failed => FailureKind.Unknown,
            DiststoreProblem.ConditionFailed
            or DiststoreProblem.NoSuchKey
            or DiststoreProblem.Conflict
            or DiststoreProblem.OverQuota => FailureKind.RejectedByPrimary,
            // Includes key-reused: an earlier attempt may have been applied, if its stream has changed since.
            not null => FailureKind.NotEvaluated,
            // A proxy responded, or a node responded to HEAD. If a node sends Retry-After, it applied nothing.
            null when response.Status >= 500 && response.Node is not null && response.RetryAfter is not null =>
                FailureKind.NothingDone,
            null when response.Status is >= 500 or < 300 => FailureKind.Unknown,
            null => FailureKind.NotEvaluated,
        };
        string detail = problem is { Detail.Length: > 0 } ? $": {problem.Detail}" : "";
        return new Failure(
            kind,
            $"{response.Status} {problem?.Code ?? ((HttpStatusCode)response.Status).ToString()}{detail}"
        )
        {
            Problem = problem?.Code,
            Detail = problem is { Detail.Length: > 0 } ? problem.Detail : null,
            Status = response.Status,
            RetryAfter = response.RetryAfter,
        };
    }

    /// <summary>Classifies an exception.</summary>
    /// <param name="error">The exception.</param>
    /// <param name="isSent">Indicates whether the request may have been sent.</param>
    /// <param name="isLate">Indicates whether the attempt timed out.</param>
    public static Failure Of(Exception error, bool isSent, bool isLate) =>
        Classify(error, isSent, isLate) with
        {
            IsLate = isLate,
        };

    private static Failure Classify(Exception error, bool isSent, bool isLate) =>
        error switch
        {
            ResponseTooLargeException => new Failure(FailureKind.ResponseTooLarge, error.Message) { Cause = error },
            _ when !isSent => new Failure(
                FailureKind.NotSent,
                isLate ? "The request could not be sent in time." : TextOf(error)
            )
            {
                Cause = error,
            },
            _ when isLate => new Failure(FailureKind.Unknown, TimedOut)
            {
                Cause = new TimeoutException(TimedOut, error),
            },
            // SocketsHttpHandler throws this when its ConnectTimeout expires.
            OperationCanceledException { InnerException: TimeoutException late } => new Failure(
                FailureKind.NotSent,
                late.Message
            )
            {
                Cause = error,
            },
            HttpRequestException
            {
                HttpRequestError: HttpRequestError.ConnectionError
                    or HttpRequestError.NameResolutionError
                    or HttpRequestError.SecureConnectionError
                    or HttpRequestError.ProxyTunnelError
            } => new Failure(FailureKind.NotSent, TextOf(error)) { Cause = error },
            JsonException or FormatException => new Failure(
                FailureKind.InvalidResponse,
                $"The response is not valid: {error.Message}"
            )
            {
                Cause = error,
            },
            _ => new Failure(FailureKind.Unknown, error.Message) { Cause = error },
        };

    // The message of a failed TLS handshake only refers to the inner exception.
    private static string TextOf(Exception error) =>
        error
            is HttpRequestException
            {
                HttpRequestError: HttpRequestError.SecureConnectionError,
                InnerException: { } inner
            }
            ? inner.Message
            : error.Message;
}
