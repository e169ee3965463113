using Diststore.Core.Model;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>GET /v1/events</c>: the latest events of the cluster, the newest first.</summary>
internal sealed class EventRoutes(IClusterEvents events)
{
    private const int DefaultLimit = 100;

    public async Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        if (
            !target.TryGetParameter("limit", out string? limitText, out string? problem)
            || !LimitParameter.TryParse(limitText, DefaultLimit, IClusterEvents.MaxEvents, out int limit, out problem)
        )
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        EventList latest = await events.GetEventsAsync(limit, context.RequestAborted);
        bool hasNodeAnswered = latest.Node.Length > 0;
        if (!hasNodeAnswered)
        {
            await ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, "no node responds");
            return;
        }

        await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, JsonText.Serialize(latest), latest.Node);
    }
}
