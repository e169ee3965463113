using Diststore.Core.Model;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>GET /v1/events</c>: the latest events of the cluster, the newest first.</summary>
internal sealed class EventRoutes(IClusterEvents events)
{
    private const int DefaultLimit = 100;

    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> parameters = [null];
        int limit = DefaultLimit;
        return
            target.TryGetParameters(["limit"], parameters, out string? problem)
            && (problem = LimitParameter.Apply(parameters[0], IClusterEvents.MaxEvents, ref limit)) is null
            ? ShowAsync(context, limit)
            : Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
    }

    private async Task ShowAsync(HttpContext context, int limit)
    {
        EventList latest = await events.GetEventsAsync(limit, context.RequestAborted);
        await (
            latest.Node.Length == 0
                ? ResponseWriter.WriteUnavailable(context, ProblemType.NotKnown, "no node responds")
                : ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, JsonText.Of(latest), latest.Node)
        );
    }
}
