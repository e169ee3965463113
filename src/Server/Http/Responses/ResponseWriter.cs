using System.Globalization;
using System.IO.Pipelines;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Connections;
using Diststore.Server.Http.Routing;
using Diststore.Server.Limits;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;
using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Http.Responses;

/// <summary>Writes responses to writes, and response bodies.</summary>
internal static class ResponseWriter
{
    /// <summary>
    /// The size of a piece in bytes. A longer body is sent in pieces, so that Kestrel buffers only a part of it, and
    /// reserves memory first. A shorter body reserves memory only if the client does not read it at once. With HTTP/2,
    /// bodies from <see cref="Http2Requests.BufferedBytes"/> count as long, because Kestrel waits for their client.
    /// </summary>
    public const int PieceBytes = 32 * 1024;

    /// <summary>The maximum that Kestrel buffers for a slow client, in bytes.</summary>
    public const int BufferedBytes = ClientPorts.ResponseBufferBytes + PieceBytes;

    /// <summary>Writes the result of a write. <paramref name="done"/> writes the body after a success.</summary>
    public static Task WriteAsync(
        HttpContext context,
        in WriteResult result,
        string? nodeAsked,
        Func<HttpContext, WriteResult, Task> done
    )
    {
        switch (result.Outcome)
        {
            case WriteOutcome.Created or WriteOutcome.Replaced or WriteOutcome.Deleted or WriteOutcome.Done:
                SetWritten(context, result);
                return done(context, result);
            case WriteOutcome.NotFound:
                return Problems.WriteAsync(
                    context,
                    new ApiProblem(
                        StatusCodes.Status404NotFound,
                        ProblemType.NoSuchKey,
                        result.Detail ?? "there is no such key",
                        Node: result.Node
                    )
                );
            case WriteOutcome.ConditionFailed:
                return Problems.WriteAsync(context, ApiProblem.ConditionFailed(result.Node));
            case WriteOutcome.OverQuota:
                string why = result.Detail ?? "the masters have reached their storage quota";
                return Problems.WriteAsync(
                    context,
                    new ApiProblem(
                        StatusCodes.Status507InsufficientStorage,
                        ProblemType.OverQuota,
                        $"nothing was stored: {why}",
                        Node: result.Node
                    )
                );
            case WriteOutcome.Conflict:
                return Problems.WriteAsync(
                    context,
                    new ApiProblem(
                        StatusCodes.Status409Conflict,
                        ProblemType.Conflict,
                        $"nothing was done: {result.Detail}",
                        Node: result.Node
                    )
                );
            case WriteOutcome.TooLarge:
                return Problems.WriteAsync(
                    context,
                    new ApiProblem(
                        StatusCodes.Status413PayloadTooLarge,
                        ProblemType.TooLarge,
                        $"nothing was done: {result.Detail}",
                        Node: result.Node
                    )
                );
            case WriteOutcome.IdempotencyKeyReused:
                return Problems.WriteAsync(context, ApiProblem.IdempotencyKeyReused(result.Node));
            case WriteOutcome.Outdated:
                return Problems.WriteAsync(context, ApiProblem.OutdatedPosition(result.Node, result.Committed));
            case WriteOutcome.UnknownNode:
                return Problems.WriteAsync(context, ApiProblem.UnknownNode(nodeAsked));
            case WriteOutcome.Unavailable:
                string reason = result.Detail ?? "no master accepts writes now";
                return WriteUnavailable(context, ProblemType.NothingDone, $"nothing was done: {reason}", result.Node);
            case WriteOutcome.Busy:
                string limit = result.Detail ?? "too many writes are waiting";
                return WriteUnavailable(context, ProblemType.Busy, $"nothing was done: {limit}", result.Node);
            default:
                string detail = result.Detail is null ? "" : $": {result.Detail}";
                string unknown = $"the outcome is unknown, the write may or may not have been done{detail}";
                return WriteUnavailable(context, ProblemType.OutcomeUnknown, unknown, result.Node);
        }
    }

    /// <summary>Writes an error with status 503.</summary>
    public static Task WriteUnavailable(HttpContext context, string type, string detail, string? node = null) =>
        Problems.WriteAsync(context, new ApiProblem(StatusCodes.Status503ServiceUnavailable, type, detail, Node: node));

    /// <summary>
    /// Writes a response with a body; for HEAD only its headers. If <paramref name="isFree"/>, it reserves no memory:
    /// it must succeed even if no memory is left.
    /// </summary>
    public static Task WriteBodyAsync(
        HttpContext context,
        StringValues contentType,
        byte[] body,
        string? node = null,
        bool isFree = false
    )
    {
        HttpResponse response = context.Response;
        response.Headers.ContentType = contentType;
        if (contentType == KnownHeaders.Json)
        {
            response.Headers.CacheControl = KnownHeaders.NoStore;
        }

        NodeHeaders.Set(response.Headers, node);
        return SendAsync(context, body, isFree);
    }

    /// <summary>Sets the headers of a response that is streamed.</summary>
    public static void SetStreamHeaders(HttpContext context, string contentType, string? node)
    {
        IHeaderDictionary headers = context.Response.Headers;
        headers.ContentType = contentType;
        headers.CacheControl = KnownHeaders.NoStore;
        SetValueHeaders(headers);

        // Otherwise nginx would buffer the stream.
        headers["X-Accel-Buffering"] = "no";
        NodeHeaders.Set(headers, node);
    }

    /// <summary>Sets the headers that keep browsers from trusting stored values as content of this origin.</summary>
    public static void SetValueHeaders(IHeaderDictionary headers)
    {
        headers.XContentTypeOptions = KnownHeaders.NoSniff;
        headers.ContentSecurityPolicy = KnownHeaders.Sandbox;
        headers[KnownHeaders.ResourcePolicy] = KnownHeaders.SameOrigin;
    }

    private static void SetWritten(HttpContext context, in WriteResult result)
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

    /// <summary>Sends a body; for HEAD only its length. If <paramref name="isFree"/>, reserves no memory.</summary>
    public static Task SendAsync(HttpContext context, ReadOnlyMemory<byte> body, bool isFree)
    {
        HttpResponse response = context.Response;
        response.Headers.XContentTypeOptions = KnownHeaders.NoSniff;
        response.ContentLength = body.Length;
        if (body.Length == 0 || context.Request.IsHead())
        {
            return Task.CompletedTask;
        }

        if (
            body.Length > PieceBytes
            || (body.Length >= Http2Requests.BufferedBytes && Http2Requests.Includes(context.Request))
        )
        {
            return SendPiecesAsync(context, body, isFree);
        }

        ValueTask<FlushResult> sent = response.BodyWriter.WriteAsync(body);
        return sent.IsCompletedSuccessfully ? Task.CompletedTask
            : isFree ? sent.AsTask()
            : AwaitClient(context, sent.AsTask());
    }

    /// <summary>Sends a body. <paramref name="lease"/> holds its memory and <see cref="BufferedBytes"/>.</summary>
    public static Task SendAsync(HttpContext context, ReadOnlyMemory<byte> body, MemoryLease lease)
    {
        context.Response.Headers.XContentTypeOptions = KnownHeaders.NoSniff;
        context.Response.ContentLength = body.Length;
        return SendPiecesAsync(context, body, lease);
    }

    private static async Task SendPiecesAsync(HttpContext context, ReadOnlyMemory<byte> body, bool isFree)
    {
        MemoryLimiter? memory = isFree ? null : Limiter(context);
        using MemoryLease? lease = memory is null ? null : MemoryWait.Open(context, memory);
        if (lease?.TryHold(body.Length + BufferedBytes) == false)
        {
            await MemoryWait.RetryOrReject(context, body.Length + BufferedBytes);
            return;
        }

        await SendPiecesAsync(context, body, lease);
    }

    private static async Task SendPiecesAsync(HttpContext context, ReadOnlyMemory<byte> body, MemoryLease? lease)
    {
        PipeWriter writer = context.Response.BodyWriter;
        for (int start = 0; start < body.Length; start += PieceBytes)
        {
            int length = Math.Min(PieceBytes, body.Length - start);
            ValueTask<FlushResult> sent = writer.WriteAsync(body.Slice(start, length));
            FlushResult flushed = sent.IsCompletedSuccessfully
                ? sent.Result
                : await AwaitClient(context, sent.AsTask(), lease);
            if (flushed.IsCompleted)
            {
                return;
            }

            lease?.Progress(length);
        }
    }

    // Called if the client has not read what Kestrel buffers.
    private static async Task AwaitClient(HttpContext context, Task<FlushResult> sent)
    {
        using MemoryLease? lease = Limiter(context)?.Open(MemoryUse.Response);
        if (lease?.TryAcquire(BufferedBytes) == false)
        {
            // The response has started, so it cannot become an error.
            context.Abort();
        }

        await AwaitClient(context, sent, lease);
    }

    private static async Task<FlushResult> AwaitClient(HttpContext context, Task<FlushResult> sent, MemoryLease? lease)
    {
        await using CancellationTokenRegistration tooSlow = lease
            ?.EnforceMinimumRate()
            .UnsafeRegister(static context => ((HttpContext)context!).Abort(), context)
            ?? default;
        return await sent;
    }

    private static MemoryLimiter? Limiter(HttpContext context) => context.RequestServices.GetService<MemoryLimiter>();
}
