using System.Net;
using System.Security.Authentication;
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

    /// <summary>
    /// The primary evaluated the request and rejected it. So no earlier attempt was applied either: the primary would
    /// have found the idempotency record of such an attempt, and returned the recorded outcome.
    /// </summary>
    RejectedByPrimary = 4,

    /// <summary>The response is larger than the client accepts.</summary>
    ResponseTooLarge = 5,

    /// <summary>The response does not come from a Diststore server.</summary>
    InvalidResponse = 6,
}

/// <summary>The reason why an attempt failed.</summary>
internal sealed record Failure(FailureKind Kind, string Text)
{
    private const string TimeoutText = "The response timed out.";

    /// <summary>The problem code of the response (<see cref="DiststoreProblem"/>), or null.</summary>
    public string? ProblemCode { get; init; }

    public string? Detail { get; init; }

    /// <summary>The HTTP status, or null if the attempt ended with an exception.</summary>
    public int? Status { get; init; }

    public Exception? Cause { get; init; }

    /// <summary>Indicates whether the attempt timed out. Such a failure does not tell what is wrong.</summary>
    public bool IsTimeout { get; init; }

    /// <summary>Indicates whether one side refused the TLS handshake, for example because of a certificate.</summary>
    public bool IsTlsRefusal => Cause?.InnerException is AuthenticationException;

    public TimeSpan? RetryAfter { get; init; }

    /// <summary>Indicates whether a write that failed in this way may have been applied.</summary>
    public bool MayBeApplied =>
        Kind is FailureKind.Unknown or FailureKind.InvalidResponse or FailureKind.ResponseTooLarge;

    /// <summary>
    /// The <c>error.type</c> tag of metrics and activities. The tag has few distinct values, unlike <see cref="Text"/>.
    /// </summary>
    public string ErrorType
    {
        get
        {
            if (ProblemCode is not null)
            {
                return ProblemCode;
            }

            if (Status is { } status)
            {
                return status.ToString(provider: null);
            }

            return Cause?.GetType().FullName ?? "lost";
        }
    }

    /// <summary>Classifies a response that the call's parser did not accept as a result.</summary>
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
            // Any other problem code. IdempotencyKeyReused belongs here and not to RejectedByPrimary, because an
            // earlier attempt may have been applied: the server also sends this code if the content of the caller's
            // stream changed between two attempts.
            not null => FailureKind.NotEvaluated,
            // A response without a problem code comes from a proxy, or answers a HEAD request and so has no body. A
            // node sends Retry-After only if it has applied nothing.
            null when response.Status >= 500 && response.IsFromNode && response.RetryAfter is not null =>
                FailureKind.NothingDone,
            // A server error, or a success status that the call's parser did not accept as a result.
            null when response.Status is >= 500 or < 300 => FailureKind.Unknown,
            null => FailureKind.NotEvaluated,
        };
        string code = problem?.Code ?? ((HttpStatusCode)response.Status).ToString();
        string? detail = string.IsNullOrEmpty(problem?.Detail) ? null : problem.Detail;
        string text = detail is null ? $"{response.Status} {code}" : $"{response.Status} {code}: {detail}";
        return new Failure(kind, text)
        {
            ProblemCode = problem?.Code,
            Detail = detail,
            Status = response.Status,
            RetryAfter = response.RetryAfter,
        };
    }

    /// <summary>Classifies an exception.</summary>
    /// <param name="error">The exception.</param>
    /// <param name="mayHaveArrived">Indicates whether the request may have reached the server.</param>
    /// <param name="isTimeout">Indicates whether the attempt timed out.</param>
    public static Failure Of(Exception error, bool mayHaveArrived, bool isTimeout)
    {
        if (error is ResponseTooLargeException)
        {
            return Create(FailureKind.ResponseTooLarge, error.Message, error);
        }

        if (!isTimeout && IsConnectTimeout(error))
        {
            return Create(FailureKind.NotSent, ConnectLimit.TimeoutText, error);
        }

        if (!mayHaveArrived)
        {
            string text = isTimeout ? "The request could not be sent in time." : TextOf(error);
            return Create(FailureKind.NotSent, text, error);
        }

        if (isTimeout)
        {
            return Create(FailureKind.Unknown, TimeoutText, new TimeoutException(TimeoutText, error));
        }

        if (error is HttpRequestException http && IsConnectError(http.HttpRequestError))
        {
            return Create(FailureKind.NotSent, TextOf(error), error);
        }

        if (error is JsonException or FormatException)
        {
            return Create(FailureKind.InvalidResponse, $"The response is not valid: {error.Message}", error);
        }

        return Create(FailureKind.Unknown, error.Message, error);

        Failure Create(FailureKind kind, string text, Exception cause) =>
            new(kind, text) { Cause = cause, IsTimeout = isTimeout };
    }

    /// <summary>Recognizes the timeouts of <see cref="ConnectLimit"/>, and those of a handler without it.</summary>
    public static bool IsConnectTimeout(Exception? error) =>
        error switch
        {
            HttpRequestException { InnerException: TimeoutException } http => IsConnectError(http.HttpRequestError),
            _ => error is OperationCanceledException { InnerException: TimeoutException },
        };

    private static bool IsConnectError(HttpRequestError error) =>
        error
            is HttpRequestError.ConnectionError
                or HttpRequestError.NameResolutionError
                or HttpRequestError.SecureConnectionError
                or HttpRequestError.ProxyTunnelError;

    /// <summary>Returns the reason why a request could not be sent.</summary>
    public static string TextOf(Exception error)
    {
        // For a failed TLS handshake, the outer exceptions only refer to their inner ones.
        bool isTlsError = error is HttpRequestException { HttpRequestError: HttpRequestError.SecureConnectionError };
        return error.InnerException switch
        {
            AuthenticationException refusal when isTlsError => refusal.GetBaseException().Message,
            { } inner when isTlsError => inner.Message,
            _ => error.Message,
        };
    }
}
