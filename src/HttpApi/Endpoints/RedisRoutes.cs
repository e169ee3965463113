using System.Globalization;
using System.Text;
using System.Text.Json;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Redis.Commands;
using Diststore.Redis.Commands.Collections;
using Diststore.Redis.Resp;
using Diststore.Server.Calls;
using Diststore.Server.Formats;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary>
/// <c>GET /v1/elements/{key}</c>, <c>/v1/queues</c> and <c>/v1/databases</c>: the data of Redis clients. Also
/// <c>/v1/time</c>, which is the command TIME, and <c>/v1/slow</c>.
/// </summary>
internal sealed class RedisRoutes(ClusterCalls cluster)
{
    private const int DefaultLimit = 100;

    private static readonly ClientCommand TimeQuery = new(["TIME"u8.ToArray()], Keys: [], CommandFlags.ReadAtPrimary);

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

        await RespondAsync(context, new ReadElements(key, offset, limit));
    }

    /// <summary>Responds with the JSON that a query replies.</summary>
    public async Task RespondAsync(HttpContext context, Command query)
    {
        if (await QueryAsync(context, query) is { } json)
        {
            await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, json);
        }
    }

    public Task ShowSlowAsync(HttpContext context, RequestTarget target) =>
        target.HasNoParameters(out string? problem)
            ? RespondAsync(context, new ReadSlow())
            : Problems.WriteBadRequestAsync(context, problem);

    public async Task ShowQueuesAsync(HttpContext context, RequestTarget target)
    {
        if (await QueryQueuesAsync(context, target) is { } json)
        {
            await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, json);
        }
    }

    // These are not a part of /metrics, because they have the names of keys, and so depend on the access token.
    public async Task ShowQueueMetricsAsync(HttpContext context, RequestTarget target)
    {
        if (await QueryQueuesAsync(context, target) is { } json)
        {
            QueueList list = JsonSerializer.Deserialize(json, QueueJson.Default.QueueList)!;
            await ResponseWriter.WriteBodyAsync(context, QueueMetrics.ContentType, QueueMetrics.Format(list.Queues));
        }
    }

    public async Task ShowDatabasesAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        Reply<ListResult> page = await cluster.ListAsync(ListQuery.OfTotals, context.GetClient());
        if (page.Value?.Totals is not { } totals)
        {
            await UnavailableAsync(context, page.Refusal?.Text);
            return;
        }

        var response = new DatabasesResponse(
            totals.Counts.Values[..DatabasePrefixes.Count],
            totals.LiveBytes,
            totals.MaxBytes > 0 ? totals.MaxBytes : null
        );
        await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, JsonText.Serialize(response), page.Node);
    }

    public async Task ShowTimeAsync(HttpContext context, RequestTarget target)
    {
        if (!target.HasNoParameters(out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return;
        }

        if (await QueryAsync(context, TimeQuery) is not { } reply)
        {
            return;
        }

        // The reply has an array's header, the seconds and the microseconds. A line with its length precedes each.
        string[] lines = Encoding.ASCII.GetString(reply).Split("\r\n");
        DateTimeOffset time = DateTimeOffset
            .FromUnixTimeSeconds(long.Parse(lines[2], CultureInfo.InvariantCulture))
            .AddMicroseconds(long.Parse(lines[4], CultureInfo.InvariantCulture));
        byte[] body = JsonText.Serialize(new TimeResponse(Rfc3339.Format(time)));
        await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body);
    }

    private async Task<byte[]?> QueryQueuesAsync(HttpContext context, RequestTarget target)
    {
        if (!target.TryGetParameter("prefix", out string? requestedPrefix, out string? problem))
        {
            await Problems.WriteBadRequestAsync(context, problem);
            return null;
        }

        string prefix = requestedPrefix ?? "";
        if (RequestAccess.NarrowToTokenPrefix(context, ref prefix) is { } denied)
        {
            await Problems.WriteAsync(context, denied);
            return null;
        }

        return await QueryAsync(context, new ReadQueues(prefix));
    }

    // Returns the reply. If there is none, responds with the error and returns null.
    private async Task<byte[]?> QueryAsync(HttpContext context, Command query)
    {
        Command[] pipeline = [query];
        var request = new CommandRequest([pipeline], ExpectedCost: CommandRequest.MinCostAlone);
        Reply<PipelineResult[]> answer = await AskAsync(request);
        if (answer.Value is [{ Results: [{ IsOverLimit: true }] }])
        {
            answer = await AskAsync(request with { IsLarge = true });
        }

        if (answer.Value is not [{ Results: [var result] }])
        {
            await UnavailableAsync(context, answer.Refusal?.Text);
            return null;
        }

        if (ProblemOf(result) is { } refusal)
        {
            await Problems.WriteAsync(context, refusal);
            return null;
        }

        return result.Reply;

        ValueTask<Reply<PipelineResult[]>> AskAsync(CommandRequest attempt) =>
            cluster.RepeatAsync(() => cluster.Store.QueryAsync(attempt), context.GetClient());
    }

    private static ApiProblem? ProblemOf(CommandResult result)
    {
        if (result.ReadError() is { } error)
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
