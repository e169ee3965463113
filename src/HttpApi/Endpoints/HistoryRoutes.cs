using Diststore.Core.Model.Entries;
using Diststore.Core.Model.History;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Calls;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>/v1/history</c> and <c>/v1/deployments</c>: the former states of keys, and what has changed them.</summary>
internal sealed class HistoryRoutes(RedisRoutes queries, WriteSender writes, ServerOptions options)
{
    private const int DefaultLimit = 100;

    public Task ShowKeyAsync(HttpContext context, RequestTarget target)
    {
        string?[] parameters = [null];
        if (
            !target.TryGetKey(out string key, out string? problem)
            || !target.TryGetParameters(["version"], parameters, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        if (parameters[0] is { } version && !LogPosition.TryParse(version, out _))
        {
            return Problems.WriteBadRequestAsync(context, "the parameter version takes a version, like 3-141");
        }

        var query = new ReadHistory(key, IsKey: true, RequestAccess.WritableOf(context), Version: parameters[0]);
        return queries.RespondAsync(context, query);
    }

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
            : queries.RespondAsync(
                context,
                new ReadHistory(prefix, IsKey: false, RequestAccess.WritableOf(context), parameters[1], limit)
            );
    }

    public Task ShowDeploymentsAsync(HttpContext context, RequestTarget target)
    {
        string?[] parameters = [null, null];
        if (
            !target.TryGetParameters(["prefix", "limit"], parameters, out string? problem)
            || !LimitParameter.TryParse(parameters[1], DefaultLimit, ReadHistory.MaxLimit, out int limit, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        // A narrowed list would let a rollback undo only the token's own keys.
        var query = new ReadDeployments(
            parameters[0] ?? "",
            RequestAccess.ReadableOf(context),
            limit,
            options.MaxValueBytes
        );
        return RequestAccess.ProblemWithPrefix(context, query.Prefix, writes: false) is { } denied
            ? Problems.WriteAsync(context, denied)
            : queries.RespondAsync(context, query);
    }

    public async Task ForgetAsync(HttpContext context, RequestTarget target)
    {
        if (!target.TryGetKey(out string key, out string? problem) || !target.HasNoParameters(out problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        RequestWait wait = writes.Calls.BeginWrite(context.GetClient());
        WriteResult result = await writes.RunAsync(new ForgetHistory(key), wait, context.RequestAborted);
        await ResponseWriter.WriteAsync(context, result, requestedNode: null, static (context, _) =>
            Results.NoContent().ExecuteAsync(context)
        );
    }
}
