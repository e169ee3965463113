using System.Diagnostics.CodeAnalysis;
using System.Text.Json;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Formats;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>GET /v1/kv</c>: lists the cluster's keys page by page.</summary>
internal sealed class ListRoutes(IDiststore diststore)
{
    private const int DefaultLimit = 100;

    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        Span<string?> parameters = [null, null, null, null, null, null];
        if (
            !target.TryGetParameters(
                ["prefix", "after", "limit", ConsistencyHeaders.Consistency, "values", "count"],
                parameters,
                out string? problem
            )
            || !ConsistencyHeaders.TryRead(
                context.Request.Headers,
                parameters[3],
                ReadScope.Replicated,
                out ReadOptions read,
                out problem
            )
            || !TryGetFields(parameters[4], parameters[5], out ListFields fields, out problem)
            || !TryGetLimit(parameters[2], fields, out int limit, out problem)
        )
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        string prefix = parameters[0] ?? "";
        if (RequestAccess.Narrow(context, ref prefix) is { } denied)
        {
            return Problems.WriteAsync(context, denied);
        }

        // An empty "after" is the first page.
        string? after = string.IsNullOrEmpty(parameters[1]) ? null : parameters[1];

        // Pages come from the primary, so a strong read meets any other freshness requirement too.
        return ListAsync(context, new ListQuery(prefix, after, limit, IsStrong: !read.AcceptsAnyCopy, fields));
    }

    private static bool TryGetFields(
        string? values,
        string? count,
        out ListFields fields,
        [NotNullWhen(false)] out string? problem
    )
    {
        fields =
            count == "true" ? ListFields.Count
            : values == "true" ? ListFields.Values
            : ListFields.Keys;
        problem =
            values is not (null or "true" or "false") ? "the parameter values takes true or false"
            : count is not (null or "true" or "false") ? "the parameter count takes true or false"
            : values == "true" && count == "true" ? "the parameters values and count do not go together"
            : null;
        return problem is null;
    }

    private static bool TryGetLimit(
        string? text,
        ListFields fields,
        out int limit,
        [NotNullWhen(false)] out string? problem
    )
    {
        limit = DefaultLimit;
        problem =
            text is null ? null
            : fields == ListFields.Count
                ? "the parameters limit and count do not go together: a count returns where to continue"
            : LimitParameter.Apply(text, ListQuery.MaxLimit, ref limit);
        return problem is null;
    }

    private async Task ListAsync(HttpContext context, ListQuery query)
    {
        ListResult page = await diststore.ListAsync(query, context.RequestAborted);
        await (
            page.IsAvailable
                ? ResponseWriter.WriteBodyAsync(
                    context,
                    KnownHeaders.Json,
                    query.Fields == ListFields.Count ? CountJson(page) : Json(page, query.Fields),
                    page.Node
                )
                : ResponseWriter.WriteUnavailable(
                    context,
                    page.IsBusy ? ProblemType.Busy : ProblemType.NotKnown,
                    page.Detail ?? "no master can list keys now",
                    page.Node
                )
        );
    }

    private static byte[] CountJson(ListResult page) =>
        JsonText.Of(new CountResponse(page.Count, page.ValueBytes, page.Next));

    private static byte[] Json(ListResult page, ListFields fields)
    {
        int bytes = 128 + page.Keys.Sum(static key => 128 + (4 * (key.Value?.Length ?? 0) / 3));
        return JsonText.LargeObject(Write, bytes).ToArray();

        void Write(Utf8JsonWriter json)
        {
            json.WriteStartArray("keys");
            foreach (ListedKey key in page.Keys)
            {
                json.WriteStartObject();
                json.WriteString("key", key.Key);
                json.WriteString("version", key.Version.ToString());
                json.WriteNumber("size", key.SizeBytes);
                json.WriteString("contentType", KnownHeaders.MediaTypeOf(key.ContentType));
                json.WriteString("expiresAt", key.ExpiresAt is { } at ? Rfc3339.Format(at) : null);
                if (fields == ListFields.Values)
                {
                    json.WriteBase64String("value", key.Value);
                }

                json.WriteEndObject();
            }

            json.WriteEndArray();
            json.WriteString("next", page.Next);
            json.WriteString("id", page.Position.ToString());
        }
    }
}
