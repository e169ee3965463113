using System.Globalization;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>GET /v1/elements/{key}</c> and <c>/v1/databases</c>: the data of Redis clients.</summary>
internal sealed class RedisRoutes(IDiststore diststore)
{
    private const int DefaultLimit = 100;

    public async Task ShowElementsAsync(HttpContext context, RequestTarget target)
    {
        string?[] parameters = [null, null];
        if (
            !target.TryGetKey(out string key, out string? problem)
            || !target.TryGetParameters(["offset", "limit"], parameters, out problem)
            || !LimitParameter.TryParse(parameters[1], DefaultLimit, ReadElements.MaxLimit, out int limit, out problem)
        )
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        if (!long.TryParse(parameters[0] ?? "0", CultureInfo.InvariantCulture, out long offset))
        {
            await Problems.WriteBadRequestAsync(context, "the parameter offset takes a whole number");
            return;
        }

        Command[] pipeline = [new ReadElements(key, offset, limit)];
        var request = new CommandRequest([pipeline], ExpectedCost: CommandRequest.MinCostAlone);
        Reply<PipelineResult[]> answer = await diststore.QueryAsync(request);
        if (answer.Value is [{ Results: [{ IsOverLimit: true }] }])
        {
            answer = await diststore.QueryAsync(request with { IsLarge = true });
        }

        if (answer.Value is not [{ Results: [var result] }])
        {
            await UnavailableAsync(context, answer.Refusal?.Text);
        }
        else if (ProblemOf(result) is { } refusal)
        {
            await Problems.WriteAsync(context, refusal);
        }
        else
        {
            await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, result.Reply!);
        }
    }

    public async Task ShowDatabasesAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        Reply<ListResult> page = await diststore.ListAsync(ListQuery.OfTotals, context.RequestAborted);
        if (page.Value?.Totals is not { } totals)
        {
            await UnavailableAsync(context, page.Refusal?.Text);
            return;
        }

        var response = new DatabasesResponse(totals.Counts.Values[..DatabasePrefixes.Count]);
        await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, JsonText.Serialize(response), page.Node);
    }

    private static ApiProblem? ProblemOf(CommandResult result)
    {
        if (Errors.TextOf(result) is { } error)
        {
            string detail = error == Errors.WrongType ? "the key is no collection; read it at /v1/kv" : error;
            return new(StatusCodes.Status409Conflict, ProblemType.Conflict, detail);
        }

        return result.Reply is []
            ? new(StatusCodes.Status404NotFound, ProblemType.NoSuchKey, "there is no such key")
            : null;
    }

    private static Task UnavailableAsync(HttpContext context, string? detail) =>
        ResponseWriter.WriteUnavailableAsync(context, ProblemType.ReadUnavailable, detail ?? "no primary responded");
}
