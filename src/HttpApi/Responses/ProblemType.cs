namespace Diststore.HttpApi.Responses;

/// <summary>
/// Error codes for programs. In a JSON error, the member <c>type</c> is <see cref="Namespace"/> followed by the code
/// (RFC 9457). A plain-text error has the code in the header <c>Diststore-Problem</c>. The meaning of a code never
/// changes.
/// </summary>
internal static class ProblemType
{
    public const string Namespace = "urn:diststore:problem:";

    /// <summary>400: the request is not valid.</summary>
    public const string BadRequest = "bad-request";

    /// <summary>408, 431: the request could not be read completely.</summary>
    public const string Malformed = "malformed";

    /// <summary>401.</summary>
    public const string Unauthorized = "unauthorized";

    /// <summary>403.</summary>
    public const string Forbidden = "forbidden";

    /// <summary>404: the masters, or the requested node, do not have the key.</summary>
    public const string NoSuchKey = "no-such-key";

    /// <summary>404: no live node has the name.</summary>
    public const string NoSuchNode = "no-such-node";

    /// <summary>404.</summary>
    public const string NoSuchRoute = "no-such-route";

    /// <summary>405.</summary>
    public const string MethodNotAllowed = "method-not-allowed";

    /// <summary>409: the request conflicts with the stored value or the state of the cluster.</summary>
    public const string Conflict = "conflict";

    /// <summary>409: the Idempotency-Position is too old. The response has a new one.</summary>
    public const string PositionExpired = "position-expired";

    /// <summary>409: the key is a Redis collection in pages, and has no value that HTTP could return.</summary>
    public const string PagedKey = "paged-key";

    /// <summary>410: the resume token is too old. The client has to list the keys again.</summary>
    public const string Gone = "gone";

    /// <summary>412.</summary>
    public const string ConditionFailed = "condition-failed";

    /// <summary>413.</summary>
    public const string TooLarge = "too-large";

    /// <summary>415.</summary>
    public const string UnsupportedMediaType = "unsupported-media-type";

    /// <summary>416: the range is outside the value.</summary>
    public const string Range = "range";

    /// <summary>421: the server does not accept this host name.</summary>
    public const string WrongHost = "wrong-host";

    /// <summary>422: the Idempotency-Key was used for a different request.</summary>
    public const string IdempotencyKeyReused = "key-reused";

    /// <summary>507: the masters have reached their storage quota.</summary>
    public const string OverQuota = "over-quota";

    /// <summary>501.</summary>
    public const string NotImplemented = "not-implemented";

    /// <summary>504: with <c>only-if-cached</c>, the node has no cached entry that is fresh enough.</summary>
    public const string NotCached = "not-here";

    /// <summary>503 on a write: nothing was changed, so a repeat is safe.</summary>
    public const string NothingDone = "nothing-done";

    /// <summary>503 on a write: the write may have been done, or may still be done later.</summary>
    public const string OutcomeUnknown = "outcome-unknown";

    /// <summary>503 on a read: no node that knows the current value responded.</summary>
    public const string ReadUnavailable = "not-known";

    /// <summary>503: a limit was reached, and nothing was done.</summary>
    public const string Busy = "busy";

    /// <summary>500: an internal error.</summary>
    public const string Failed = "failed";

    /// <summary>Returns the code for a request that Kestrel rejected with this status.</summary>
    public static string FromStatus(int status) =>
        status switch
        {
            408 or 431 => Malformed,
            _ => BadRequest,
        };

    /// <summary>
    /// Returns true for the codes that say that the request had no effect and that a later attempt can succeed.
    /// </summary>
    public static bool IsTransient(string type) => type is NothingDone or ReadUnavailable or Busy;
}
