using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.HttpApi.Routing;
using Diststore.Server.Connections;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.HttpApi.Responses;

/// <summary>Writes responses to reads of single keys.</summary>
internal sealed class ReadResponseWriter(ServerOptions options)
{
    // "no-cache" makes HTTP caches revalidate by ETag instead of guessing a lifetime. "private" keeps shared caches
    // from storing responses that require a bearer token (RFC 9111, sections 4.2.2 and 5.2.2).
    private readonly StringValues _cacheControl = options.Configuration.RequiresTokens
        ? "private, no-cache"
        : "no-cache";

    /// <summary>
    /// Waits for a read and writes its result. The method is not async, so that a read that has completed
    /// synchronously, such as a hit, needs no state machine.
    /// </summary>
    public Task WriteAsync(HttpContext context, ValueTask<ReadResult> read)
    {
        if (read.IsCompletedSuccessfully)
        {
            return WriteResultAsync(context, read.Result);
        }

        return AwaitAndWriteAsync(context, read);
    }

    /// <summary>
    /// Counts the read's keys as forwarded in the stats, unless this process answered the read from its own data.
    /// </summary>
    public void CountForwarded(HttpContext context, in ReadResult result, int keyCount = 1)
    {
        if (!result.IsHitAt(options.Name))
        {
            context.Features.Get<TrackedConnection>()?.Stats.AddForwarded(keyCount);
        }
    }

    /// <summary>Writes the value, a range of it, or an error.</summary>
    public Task WriteResultAsync(HttpContext context, in ReadResult result)
    {
        CountForwarded(context, result);
        if (result.Outcome != ReadOutcome.Found)
        {
            return Problems.WriteAsync(context, ToProblem(result));
        }

        Entry entry = result.Entry!;
        ReadOnlyMemory<byte> body = entry.Value!;
        HttpRequest request = context.Request;
        if (ApiProblem.IfPaged(entry.Key, entry.Format) is { } paged && !request.IsHead())
        {
            return Problems.WriteAsync(context, paged with { Read = result });
        }

        if (request.Headers.Range.Count > 0 && request.IsGet())
        {
            bool isSatisfiable = ByteRange.TryApply(request.Headers, entry, context.Response, ref body);
            if (!isSatisfiable)
            {
                return Problems.WriteAsync(context, ApiProblem.RangeNotSatisfiable(body.Length) with { Read = result });
            }
        }

        IHeaderDictionary headers = context.Response.Headers;
        headers.ContentType = KnownHeaders.MediaTypeOf(entry.Format);
        headers.AcceptRanges = KnownHeaders.Bytes;
        ResponseWriter.SetSandboxHeaders(headers);
        SetReadHeaders(context, result);
        return ResponseWriter.SendAsync(context, body, ignoresMemoryLimit: false);
    }

    /// <summary>Writes 304: the client already has this version.</summary>
    public Task WriteNotModifiedAsync(HttpContext context, in ReadResult result)
    {
        CountForwarded(context, result);
        context.Response.StatusCode = StatusCodes.Status304NotModified;
        SetReadHeaders(context, result);
        return Task.CompletedTask;
    }

    /// <summary>Sets the headers of a listing, which says where it comes from as a value does.</summary>
    public void SetListingHeaders(HttpContext context, in ReadResult read, string tag)
    {
        CountForwarded(context, read);
        IHeaderDictionary headers = context.Response.Headers;
        headers.ETag = tag;
        headers.CacheControl = KnownHeaders.NoStore;
        NodeHeaders.Set(headers, read);
    }

    private async Task AwaitAndWriteAsync(HttpContext context, ValueTask<ReadResult> read)
    {
        ReadResult result = await read;
        await WriteResultAsync(context, result);
    }

    private void SetReadHeaders(HttpContext context, in ReadResult result)
    {
        IHeaderDictionary headers = context.Response.Headers;

        // Local-only entries all have the version zero. They get no ETag, because an ETag from that version would stay
        // the same when the value changes.
        if (result.Entry!.Version != LogPosition.Zero)
        {
            headers.ETag = result.Entry.ETag;
        }

        headers.CacheControl = _cacheControl;
        NodeHeaders.Set(headers, result);
    }

    private ApiProblem ToProblem(in ReadResult result) =>
        result.Outcome switch
        {
            // A node that was asked only for its own keys cannot tell how current its "not found" is. The argument Read
            // is then null, so the response has no headers for age and cache status.
            ReadOutcome.NotFound => new ApiProblem(
                StatusCodes.Status404NotFound,
                ProblemType.NoSuchKey,
                result.Detail ?? "there is no such key",
                Node: result.Node,
                Read: result is { ForwardReason: ForwardReason.None, Origin: null } ? null : result,
                CacheControl: _cacheControl
            ),
            ReadOutcome.NotCached => new ApiProblem(
                StatusCodes.Status504GatewayTimeout,
                ProblemType.NotCached,
                result.Detail ?? "this node has no cached entry that is fresh enough",
                Node: result.Node
            ),
            ReadOutcome.UnknownNode => new ApiProblem(
                StatusCodes.Status404NotFound,
                ProblemType.NoSuchNode,
                result.Detail ?? "there is no live node with this name"
            ),
            ReadOutcome.Busy => ApiProblem.Unavailable(
                ProblemType.Busy,
                result.Detail ?? "too many reads are waiting",
                result.Node
            ),
            _ => ApiProblem.Unavailable(
                ProblemType.ReadUnavailable,
                result.Detail ?? "no node that knows the value responded",
                result.Node
            ),
        };
}
