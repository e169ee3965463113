using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.Http.Middleware;

/// <summary>Marks the connection as busy during a request, and counts the request.</summary>
internal sealed class TrackingMiddleware(RequestDelegate next, RequestActivity activity, TimeProvider time)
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
            activity.End(connection, context, route, startedAt);
        }
    }
}
