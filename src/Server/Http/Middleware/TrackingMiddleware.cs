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
    RequestStats activity,
    HttpInstruments instruments,
    TimeProvider time
)
{
    public Task InvokeAsync(HttpContext context)
    {
        TrackedConnection connection = context.Features.GetRequiredFeature<TrackedConnection>();
        if (connection.Http2 is { } requests)
        {
            return requests.ServeAsync(context, stream => ServeAsync(stream, connection));
        }

        return ServeAsync(context, connection);
    }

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

        activity.SetToken(connection.Activity, TokenPrincipal.NameOf(context));
        activity.OnEnded(connection);
        bool isWrite = kind == RequestKind.Write;
        if (isWrite)
        {
            connection.Activity.AddWrite();

            // The body of a refused request may never have been sent.
            connection.Activity.AddBytes(
                status < StatusCodes.Status400BadRequest ? context.Request.ContentLength ?? 0 : 0
            );
        }
        else
        {
            connection.Activity.AddReads(1);
        }

        if (status >= StatusCodes.Status500InternalServerError)
        {
            connection.Activity.AddError();
        }

        int weight = activity.NextWeight(isWrite);
        if (weight > 0)
        {
            bool hasReadKey = !isWrite && status is < StatusCodes.Status400BadRequest or StatusCodes.Status404NotFound;
            activity.Record(isWrite, hasReadKey ? RequestAccess.KeyInPath(context) : null, weight, duration);
        }
    }
}
