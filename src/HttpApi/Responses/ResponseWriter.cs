using System.Globalization;
using System.IO.Pipelines;
using System.Runtime.InteropServices;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Responses;

/// <summary>Writes the responses to write requests, and sends the bodies of all responses.</summary>
internal static class ResponseWriter
{
    /// <summary>
    /// The size in bytes of the pieces in which a <i>long</i> body is sent, so that Kestrel buffers only a part of the
    /// body. A body is long if it exceeds this size. The memory of a
    /// long body is reserved before sending. Any other body is written at once, and memory is reserved only if that
    /// write has to wait for the client.
    /// </summary>
    public const int PieceBytes = ClientAccount.FreeBytes;

    /// <summary>
    /// The maximum that Kestrel buffers for a slow client, in bytes: a full response buffer, plus the one piece whose
    /// write exceeds the buffer's limit.
    /// </summary>
    public const int BufferedBytes = ClientPorts.ResponseBufferBytes + PieceBytes;

    // More than the headers of any response, with the overhead of TLS.
    private const int MaxHeaderBytes = 4 * 1024;

    /// <summary>
    /// Responds to a write request. After a success, sets the headers and lets <paramref name="writeSuccess"/> send the
    /// status and the body. <paramref name="requestedNode"/> is the node that the client named, if any. Only the error
    /// for an unknown node uses that name.
    /// </summary>
    public static Task WriteAsync(
        HttpContext context,
        in WriteResult result,
        string? requestedNode,
        Func<HttpContext, WriteResult, Task> writeSuccess
    )
    {
        if (result.IsAcknowledged)
        {
            SetWriteHeaders(context, result);
            return writeSuccess(context, result);
        }

        if (result.Outcome == WriteOutcome.UnknownNode)
        {
            return Problems.WriteAsync(context, ApiProblem.UnknownNode(requestedNode));
        }

        return Problems.WriteAsync(context, ToProblem(context, result) with { Node = result.Node });
    }

    /// <summary>Writes an error with status 503.</summary>
    public static Task WriteUnavailableAsync(HttpContext context, string type, string detail, string? node = null) =>
        Problems.WriteAsync(context, ApiProblem.Unavailable(type, detail, node));

    /// <summary>
    /// Writes a response with a body; for HEAD only its headers. Set <paramref name="ignoresMemoryLimit"/> for a
    /// response whose memory is counted already, or that must succeed even if no memory is left.
    /// </summary>
    public static Task WriteBodyAsync(
        HttpContext context,
        StringValues contentType,
        byte[] body,
        string? node = null,
        bool ignoresMemoryLimit = false
    )
    {
        HttpResponse response = context.Response;
        response.Headers.ContentType = contentType;
        if (contentType == KnownHeaders.Json)
        {
            response.Headers.CacheControl = KnownHeaders.NoStore;
        }

        NodeHeaders.Set(response.Headers, node);
        return SendAsync(context, body, ignoresMemoryLimit);
    }

    /// <summary>Sets the headers of a response that is streamed.</summary>
    public static void SetStreamHeaders(HttpContext context, string contentType, string? node)
    {
        IHeaderDictionary headers = context.Response.Headers;
        headers.ContentType = contentType;
        headers.CacheControl = KnownHeaders.NoStore;
        SetSandboxHeaders(headers);

        // Otherwise nginx would buffer the stream.
        headers["X-Accel-Buffering"] = "no";
        NodeHeaders.Set(headers, node);
    }

    /// <summary>Sets the headers that keep browsers from trusting stored values as content of this origin.</summary>
    public static void SetSandboxHeaders(IHeaderDictionary headers)
    {
        headers.XContentTypeOptions = KnownHeaders.NoSniff;
        headers.ContentSecurityPolicy = KnownHeaders.Sandbox;
        headers[KnownHeaders.ResourcePolicy] = KnownHeaders.SameOrigin;
    }

    /// <summary>Returns the account of a request's connection. Its bytes are released when the request ends.</summary>
    public static ClientAccount GetAccount(this HttpContext context) =>
        context.Features.GetRequiredFeature<TrackedConnection>().Account;

    /// <summary>Returns the client of a request that may wait for the cluster.</summary>
    public static CancellableClient GetClient(this HttpContext context) => new(context.RequestAborted);

    /// <summary>Returns the client group of a request, see <see cref="AbandonedWrites"/>.</summary>
    public static object GetClientGroup(this HttpContext context) =>
        (TokenPrincipal.NameOf(context), context.Connection.RemoteIpAddress);

    /// <summary>Returns the connection of a request, for the commands that it sends.</summary>
    public static CommandOrigin GetOrigin(this HttpContext context, string process) =>
        new($"{context.Connection.RemoteIpAddress}:{context.Connection.RemotePort}", process);

    private static ApiProblem ToProblem(HttpContext context, in WriteResult result) =>
        result.Outcome switch
        {
            WriteOutcome.NotFound => new ApiProblem(
                StatusCodes.Status404NotFound,
                ProblemType.NoSuchKey,
                result.Detail ?? "there is no such key"
            ),
            WriteOutcome.ConditionFailed => ApiProblem.ConditionFailed(context),
            WriteOutcome.OverQuota => new ApiProblem(
                StatusCodes.Status507InsufficientStorage,
                ProblemType.OverQuota,
                $"nothing was stored: {result.Detail ?? "the masters have reached their storage quota"}"
            ),
            WriteOutcome.Conflict => new ApiProblem(
                StatusCodes.Status409Conflict,
                ProblemType.Conflict,
                $"nothing was done: {result.Detail}"
            ),
            WriteOutcome.TooLarge => new ApiProblem(
                StatusCodes.Status413PayloadTooLarge,
                ProblemType.TooLarge,
                $"nothing was done: {result.Detail}"
            ),
            WriteOutcome.IdempotencyKeyReused => new ApiProblem(
                StatusCodes.Status422UnprocessableEntity,
                ProblemType.IdempotencyKeyReused,
                $"this {KnownHeaders.IdempotencyKey} was already used for a different request; nothing was done"
            ),
            WriteOutcome.PositionExpired => new ApiProblem(
                StatusCodes.Status409Conflict,
                ProblemType.PositionExpired,
                $"the {KnownHeaders.IdempotencyPosition} has expired, so this attempt did nothing; if all earlier "
                    + "attempts were refused too, send the request again with the position of this response",
                Position: result.Committed
            ),
            WriteOutcome.Unavailable => ApiProblem.Unavailable(
                ProblemType.NothingDone,
                $"nothing was done: {result.Detail ?? "no master accepts writes now"}"
            ),
            WriteOutcome.Busy => ApiProblem.Unavailable(
                ProblemType.Busy,
                $"nothing was done: {result.Detail ?? "too many writes are waiting"}"
            ),
            WriteOutcome.EvaluationFailed => new ApiProblem(
                StatusCodes.Status500InternalServerError,
                ProblemType.Failed,
                $"nothing was done: {result.Detail}; see the primary's log"
            ),
            _ => UnknownOutcome(result),
        };

    private static ApiProblem UnknownOutcome(in WriteResult result)
    {
        string detail = "the outcome is unknown, the write may or may not have been done";
        if (result.Detail is not null)
        {
            detail += $": {result.Detail}";
        }

        return ApiProblem.Unavailable(ProblemType.OutcomeUnknown, detail);
    }

    private static void SetWriteHeaders(HttpContext context, in WriteResult result)
    {
        IHeaderDictionary headers = context.Response.Headers;
        NodeHeaders.Set(headers, result.Node);
        if (result.IsReplay)
        {
            headers[KnownHeaders.Replayed] = KnownHeaders.True;
        }

        if (context.Request.Headers.ContainsKey(KnownHeaders.IdempotencyPosition))
        {
            headers[KnownHeaders.IdempotencyPosition] = result.Committed?.ToString();
        }

        // Local-only entries have no log position.
        if (result.Version == LogPosition.Zero)
        {
            return;
        }

        headers[KnownHeaders.Sequence] = result.Version.Sequence.ToString(CultureInfo.InvariantCulture);
        if (result.Outcome is WriteOutcome.Created or WriteOutcome.Replaced)
        {
            headers.ETag = $"\"{result.Version}\"";
        }
    }

    /// <summary>Sends a body; for HEAD only its length.</summary>
    public static Task SendAsync(HttpContext context, ReadOnlyMemory<byte> body, bool ignoresMemoryLimit)
    {
        HttpResponse response = context.Response;
        response.Headers.XContentTypeOptions = KnownHeaders.NoSniff;
        response.ContentLength = body.Length;
        if (body.Length == 0 || context.Request.IsHead())
        {
            return Task.CompletedTask;
        }

        if (body.Length > PieceBytes)
        {
            // A range keeps its whole value in memory.
            int heldBytes = MemoryMarshal.TryGetArray(body, out ArraySegment<byte> part)
                ? part.Array!.Length
                : body.Length;
            bool fits = ignoresMemoryLimit || context.GetAccount().TryReserve(heldBytes + BufferedBytes);
            return fits ? SendPiecesAsync(response.BodyWriter, body) : Problems.WriteAsync(context, ApiProblem.Busy);
        }

        if (ClientScheduler.QueuesFlushOf(body.Length + MaxHeaderBytes))
        {
            return SendShortOnWorkerAsync(context, body, ignoresMemoryLimit);
        }

        return SendShortAsync(context, body, ignoresMemoryLimit);
    }

    /// <summary>Sends long bytes piece by piece, so that each piece that the client reads counts as progress.</summary>
    /// <returns>False if the client has disconnected.</returns>
    public static async Task<bool> SendPiecesAsync(
        PipeWriter writer,
        ReadOnlyMemory<byte> body,
        CancellationToken cancellationToken = default
    )
    {
        for (int start = 0; start < body.Length; start += PieceBytes)
        {
            int length = Math.Min(PieceBytes, body.Length - start);
            FlushResult flushed = await writer.WriteAsync(body.Slice(start, length), cancellationToken);
            if (flushed.IsCompleted)
            {
                return false;
            }
        }

        return true;
    }

    // Waits for a worker before the write. Otherwise that wait would look like a client that does not read.
    private static async Task SendShortOnWorkerAsync(
        HttpContext context,
        ReadOnlyMemory<byte> body,
        bool ignoresMemoryLimit
    )
    {
        await context.Features.GetRequiredFeature<ClientScheduler>().Enter();
        await SendShortAsync(context, body, ignoresMemoryLimit);
    }

    private static Task SendShortAsync(HttpContext context, ReadOnlyMemory<byte> body, bool ignoresMemoryLimit)
    {
        ValueTask<FlushResult> write = context.Response.BodyWriter.WriteAsync(body);
        if (write.IsCompletedSuccessfully)
        {
            return Task.CompletedTask;
        }

        // Earlier responses that the client has not read fill Kestrel's buffer. This response has started, so it cannot
        // become an error.
        if (!ignoresMemoryLimit && !context.GetAccount().TryReserve(BufferedBytes))
        {
            context.Abort();
        }

        return write.AsTask();
    }
}
