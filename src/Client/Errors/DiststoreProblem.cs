namespace Diststore.Client;

/// <summary>The problem codes of responses. Newer servers may send other codes.</summary>
public static class DiststoreProblem
{
    /// <summary>The request is invalid.</summary>
    public const string BadRequest = "bad-request";

    /// <summary>The request is incomplete. Nothing was applied.</summary>
    public const string Malformed = "malformed";

    /// <summary>The bearer token is missing or unknown.</summary>
    public const string Unauthorized = "unauthorized";

    /// <summary>The bearer token does not permit the request.</summary>
    public const string Forbidden = "forbidden";

    /// <summary>The key does not exist.</summary>
    public const string NoSuchKey = "no-such-key";

    /// <summary>No live node has this name.</summary>
    public const string NoSuchNode = "no-such-node";

    /// <summary>The route does not exist.</summary>
    public const string NoSuchRoute = "no-such-route";

    /// <summary>The route does not support the method.</summary>
    public const string MethodNotAllowed = "method-not-allowed";

    /// <summary>The request conflicts with the current state.</summary>
    public const string Conflict = "conflict";

    /// <summary>The key is a large Redis collection. Only Redis commands can read its elements.</summary>
    public const string PagedKey = "paged-key";

    /// <summary>The changes after the requested resume token are no longer available.</summary>
    public const string Gone = "gone";

    /// <summary>The condition does not hold.</summary>
    public const string ConditionFailed = "condition-failed";

    /// <summary>The value exceeds a limit of the server.</summary>
    public const string TooLarge = "too-large";

    /// <summary>The server does not support the media type of the body.</summary>
    public const string UnsupportedMediaType = "unsupported-media-type";

    /// <summary>The range lies outside the value.</summary>
    public const string Range = "range";

    /// <summary>The server does not accept the host name of the address.</summary>
    public const string WrongHost = "wrong-host";

    /// <summary>The idempotency key belongs to another request.</summary>
    public const string IdempotencyKeyReused = "key-reused";

    /// <summary>The cluster may have forgotten an earlier attempt of the write. This attempt was not applied.</summary>
    public const string PositionExpired = "position-expired";

    /// <summary>The masters, or the local-only entries of a node, have reached their quota.</summary>
    public const string OverQuota = "over-quota";

    /// <summary>The server does not support the request.</summary>
    public const string NotImplemented = "not-implemented";

    /// <summary>
    /// The node holds no suitable cached entry, and the request did not allow the node to ask other nodes.
    /// </summary>
    public const string NotCached = "not-here";

    /// <summary>No master accepts writes. Nothing was applied.</summary>
    public const string NothingDone = "nothing-done";

    /// <summary>The write may have been applied, or may be applied later.</summary>
    public const string OutcomeUnknown = "outcome-unknown";

    /// <summary>The result of a read is not known, because no node that could know the result has responded.</summary>
    public const string NotKnown = "not-known";

    /// <summary>The server is overloaded. Nothing was applied.</summary>
    public const string Busy = "busy";

    /// <summary>The server has an internal error. The server's text log has the details.</summary>
    public const string Failed = "failed";
}
