using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Responses;

/// <summary>An error response.</summary>
/// <param name="Status">The status code.</param>
/// <param name="Type">One of the constants in <see cref="ProblemType"/>.</param>
/// <param name="Detail">The message for people.</param>
/// <param name="Allow">For status 405: the methods that the route supports.</param>
/// <param name="Node">The node that responded, if any.</param>
/// <param name="Read">The read whose age and cache status the response reports in its headers, if any.</param>
/// <param name="ClosesConnection">True to close the connection instead of reading the rest of the body.</param>
/// <param name="Size">For status 416: the length of the value in bytes.</param>
/// <param name="CacheControl">
/// The value of <c>Cache-Control</c>. If this is empty, an error in JSON gets <c>no-store</c>.
/// </param>
/// <param name="Failed">For status 412: the indexes of the conditions that a transaction did not meet.</param>
/// <param name="Position">
/// If the request's <c>Idempotency-Position</c> has expired: the position for the next attempt.
/// </param>
internal sealed record ApiProblem(
    int Status,
    string Type,
    string Detail,
    string? Allow = null,
    string? Node = null,
    ReadResult? Read = null,
    bool ClosesConnection = false,
    int Size = 0,
    StringValues CacheControl = default,
    int[]? Failed = null,
    CommittedPosition? Position = null
)
{
    public static ApiProblem BadRequest(string detail) =>
        new(StatusCodes.Status400BadRequest, ProblemType.BadRequest, detail);

    public static ApiProblem NoRoute { get; } =
        new(
            StatusCodes.Status404NotFound,
            ProblemType.NoSuchRoute,
            "there is no such route; /openapi/v1.json lists them"
        );

    public static ApiProblem MethodNotAllowed(string[] allowed)
    {
        string allow = string.Join(", ", allowed);
        return new(
            StatusCodes.Status405MethodNotAllowed,
            ProblemType.MethodNotAllowed,
            $"this route supports {allow}",
            allow
        );
    }

    /// <summary>Returns an error with status 503.</summary>
    public static ApiProblem Unavailable(string type, string detail, string? node = null) =>
        new(StatusCodes.Status503ServiceUnavailable, type, detail, Node: node);

    public static ApiProblem Unauthorized { get; } =
        new(
            StatusCodes.Status401Unauthorized,
            ProblemType.Unauthorized,
            "the access token is missing or unknown; send a valid one in the header Authorization: Bearer TOKEN"
        );

    public static ApiProblem Forbidden(string detail) =>
        new(StatusCodes.Status403Forbidden, ProblemType.Forbidden, detail);

    /// <summary>Returns the error for a value that is too long to be stored.</summary>
    public static ApiProblem ValueTooLarge(int maxValueBytes) =>
        new(
            StatusCodes.Status413PayloadTooLarge,
            ProblemType.TooLarge,
            $"the value is longer than the limit of {maxValueBytes} bytes (Limits:MaxValueBytes)",
            ClosesConnection: true
        );

    /// <summary>Returns the error for a JSON body that is too long as a whole.</summary>
    public static ApiProblem BodyTooLarge(int maxBytes) =>
        ValueTooLarge(maxBytes) with
        {
            Detail = $"the body is longer than the limit of {maxBytes} bytes",
        };

    /// <summary>The error for a request for which the <see cref="MemoryBudget"/> has too little memory left.</summary>
    public static ApiProblem Busy { get; } =
        new(
            StatusCodes.Status503ServiceUnavailable,
            ProblemType.Busy,
            "busy: requests and responses in progress use all of Limits:MaxClientMemory; nothing was done, try again",
            ClosesConnection: true
        );

    /// <summary>Returns the error for a request on one key whose conditional header is not met.</summary>
    public static ApiProblem ConditionFailed(HttpContext context) =>
        new(
            StatusCodes.Status412PreconditionFailed,
            ProblemType.ConditionFailed,
            context.Request.Headers.IfMatch.ToString().Contains("W/")
                ? "a weak tag never satisfies If-Match; a proxy that compresses makes ETags weak, so send it without W/"
                : "the version of the key does not satisfy If-Match or If-None-Match"
        );

    /// <summary>
    /// Returns the error for a read of a key's value if the key is paged; otherwise null. The stored value of such a
    /// key is empty, and must never be shown.
    /// </summary>
    public static ApiProblem? IfPaged(string key, ValueFormat? format)
    {
        if (format?.Tree is null)
        {
            return null;
        }

        return new(
            StatusCodes.Status409Conflict,
            ProblemType.PagedKey,
            $"the key '{key}' is a Redis collection in pages; read it at /v1/elements, or save it with a backup"
        );
    }

    public static ApiProblem RangeNotSatisfiable(int size) =>
        new(
            StatusCodes.Status416RangeNotSatisfiable,
            ProblemType.Range,
            $"the range is outside the value, which has {size} bytes",
            Size: size
        );

    /// <summary>Returns the problem of a read that was refused.</summary>
    public static ApiProblem OfRead(Refusal refusal, string? node = null) =>
        refusal.Code switch
        {
            RefusalCode.Gone => new(StatusCodes.Status410Gone, ProblemType.Gone, refusal.Text, Node: node),
            RefusalCode.NotCached => new(
                StatusCodes.Status504GatewayTimeout,
                ProblemType.NotCached,
                refusal.Text,
                Node: node
            ),
            RefusalCode.Busy => Unavailable(ProblemType.Busy, refusal.Text, node),
            _ => Unavailable(ProblemType.ReadUnavailable, refusal.Text, node),
        };

    public static ApiProblem UnknownNode(string? name) =>
        new(StatusCodes.Status404NotFound, ProblemType.NoSuchNode, $"there is no live node named {name}");
}
