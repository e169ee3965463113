using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.Server.Http.Middleware;

/// <summary>Marks the connection as busy during a request, and counts the request.</summary>
internal sealed class TrackingMiddleware(
    RequestDelegate next,
    RequestStats stats,
    HttpInstruments instruments,
    TimeProvider time
)
{
    public Task InvokeAsync(HttpContext context)
    {
        TrackedConnection connection = context.Features.GetRequiredFeature<TrackedConnection>();
        if (connection.Http2 is { } requests)
        {
            return ServeHttp2Async(context, connection, requests);
        }

        return ServeAsync(context, connection);
    }

    // This is a separate method because of its closure. In InvokeAsync, HTTP/1.1 requests would allocate it too.
    private Task ServeHttp2Async(HttpContext context, TrackedConnection connection, Http2Requests requests) =>
        requests.ServeAsync(context, streamContext => ServeAsync(streamContext, connection));

    private async Task ServeAsync(HttpContext context, TrackedConnection connection)
    {
        if (!connection.TryBegin())
        {
            // The connection was idle and is being closed to make room for another one.
            context.Abort();
            return;
        }

        long startedAt = time.GetTimestamp();
        Endpoint route = context.GetEndpoint()!;
        try
        {
            await next(context);
        }
        finally
        {
            connection.End();
            TimeSpan duration = time.GetElapsedTime(startedAt, connection.LastEndedAt);
            instruments.OnEnded(context, route, duration);
            Count(connection, context, route.GetRequestKind(), duration);
        }
    }

    private void Count(TrackedConnection connection, HttpContext context, RequestKind kind, TimeSpan duration)
    {
        int status = context.Response.StatusCode;
        if (kind == RequestKind.Uncounted || Problems.IsRefusal(status))
        {
            return;
        }

        stats.SetToken(connection.Stats, TokenPrincipal.NameOf(context));
        stats.OnEnded(connection);
        bool isWrite = kind == RequestKind.Write;
        bool isSuccess = status < StatusCodes.Status400BadRequest;
        if (isWrite)
        {
            connection.Stats.AddWrite();

            // The body of a failed request may never have been sent.
            long bodyBytes = context.Request.ContentLength ?? 0;
            connection.Stats.AddBytes(isSuccess ? bodyBytes : 0);
        }
        else
        {
            connection.Stats.AddReads(1);
        }

        if (status >= StatusCodes.Status500InternalServerError)
        {
            connection.Stats.AddError();
        }

        // Only a sample of the requests is recorded. A request outside the sample has the weight 0.
        int weight = stats.NextWeight(isWrite);
        if (weight > 0)
        {
            bool isAnswered = isSuccess || status == StatusCodes.Status404NotFound;
            string? readKey = !isWrite && isAnswered ? RequestAccess.KeyInPath(context) : null;
            stats.Record(isWrite, readKey, weight, duration);
        }
    }
}
