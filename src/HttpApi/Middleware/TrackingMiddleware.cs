using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.HttpApi.Middleware;

/// <summary>
/// Marks the connection as busy during a request, so that it is not closed as idle. Afterwards releases the memory of
/// the request, and records it in the metrics and in the stats of <c>/v1/activity</c>.
/// </summary>
internal sealed class TrackingMiddleware(
    RequestDelegate next,
    RequestStats stats,
    HttpInstruments instruments,
    TimeProvider time
)
{
    public async Task InvokeAsync(HttpContext context)
    {
        TrackedConnection connection = context.Features.GetRequiredFeature<TrackedConnection>();
        if (!connection.TryBeginRequest())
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
            connection.Account.Reset();
            connection.EndRequest();
            TimeSpan duration = time.GetElapsedTime(startedAt, connection.LastEndedAt);
            instruments.OnEnded(context, route, duration);
            AddToStats(connection, context, route.GetRequestKind(), duration);
        }
    }

    private void AddToStats(TrackedConnection connection, HttpContext context, RequestKind kind, TimeSpan duration)
    {
        int status = context.Response.StatusCode;
        if (kind == RequestKind.Uncounted || Problems.IsRefusal(status))
        {
            return;
        }

        stats.SetTokenName(connection.Stats, TokenPrincipal.NameOf(context));
        stats.CollectAllIfDue(connection);
        bool isWrite = kind == RequestKind.Write;
        bool isSuccess = status < StatusCodes.Status400BadRequest;
        if (isWrite)
        {
            connection.Stats.AddWrite();

            // Only the body of a successful request counts. The client of a failed one may never have sent its body.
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

        // The duration and the key are recorded only for a sample of the requests. The weight is the number of requests
        // that this request represents; 0 if this request is not in the sample.
        int weight = stats.NextWeight(isWrite);
        if (weight > 0)
        {
            bool isAnswered = isSuccess || status == StatusCodes.Status404NotFound;
            string? key = isAnswered ? RequestAccess.KeyInPath(context) : null;
            stats.AddSample(isWrite, key is null ? [] : [key], weight, duration);
        }
    }
}
