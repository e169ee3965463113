using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Redis.Commands.History;
using Diststore.Server.Calls;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>/v1/history</c>: shows the former states of keys, and forgets them.</summary>
internal sealed class HistoryRoutes(RedisRoutes queries, WriteCalls writes)
{
    private const int DefaultLimit = 100;

    public Task ShowKeyAsync(HttpContext context, RequestTarget target) =>
        target.TryGetKey(out string key, out string? problem) && target.HasNoParameters(out problem)
            ? queries.RespondAsync(context, new ReadHistory(key, IsKey: true))
            : Problems.WriteBadRequestAsync(context, problem);

    public Task ShowPrefixAsync(HttpContext context, RequestTarget target)
    {
        string?[] parameters = [null, null, null];
        if (
            !target.TryGetParameters(["prefix", "after", "limit"], parameters, out string? problem)
            || !LimitParameter.TryParse(parameters[2], DefaultLimit, ReadHistory.MaxLimit, out int limit, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        string prefix = parameters[0] ?? "";
        return RequestAccess.NarrowToTokenPrefix(context, ref prefix) is { } denied
            ? Problems.WriteAsync(context, denied)
            : queries.RespondAsync(context, new ReadHistory(prefix, IsKey: false, parameters[1], limit));
    }

    public async Task ForgetAsync(HttpContext context, RequestTarget target)
    {
        if (!target.TryGetKey(out string key, out string? problem) || !target.HasNoParameters(out problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        var request = new CommandRequest(
            [
                [new ForgetHistory(key)],
            ],
            writes.NewToken()
        );
        RequestWait wait = writes.BeginWrite(context.GetClient());
        WriteResult result = (await writes.RepeatAsync(request, wait, context.RequestAborted)).Result;
        await ResponseWriter.WriteAsync(context, result, requestedNode: null, static (context, _) =>
            Results.NoContent().ExecuteAsync(context)
        );
    }
}
