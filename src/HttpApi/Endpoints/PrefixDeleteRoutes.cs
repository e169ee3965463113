using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Calls;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>DELETE /v1/kv</c>: deletes all keys, or those with a prefix, in bounded batches.</summary>
internal sealed class PrefixDeleteRoutes(PrefixDeleter deleter, ServerOptions options)
{
    private const int DefaultLimit = 10_000;
    private const int MaxLimit = 100_000;

    public Task InvokeAsync(HttpContext context, RequestTarget target)
    {
        if (RequestBody.ProblemWithCondition(context.Request.Headers) is { } error)
        {
            return Problems.WriteAsync(context, error);
        }

        Span<string?> parameters = [null, null, null];
        if (!target.TryGetParameters(["prefix", "all", "limit"], parameters, out string? problem))
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        string? prefix = parameters[0];
        problem = ProblemWithSelection(prefix, all: parameters[1]);
        if (
            problem is not null
            || !LimitParameter.TryParse(parameters[2], DefaultLimit, MaxLimit, out int limit, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        prefix ??= "";
        if (RequestAccess.ProblemWithDeletion(context, prefix) is { } denied)
        {
            return Problems.WriteAsync(context, denied);
        }

        return DeleteAsync(context, prefix, limit);
    }

    // A request deletes all keys only with all=yes, and never because its prefix is empty.
    private static string? ProblemWithSelection(string? prefix, string? all)
    {
        if (all is not (null or "yes"))
        {
            return "the parameter all takes yes";
        }

        if (all is not null)
        {
            return prefix is null ? null : "the parameters prefix and all do not go together";
        }

        if (string.IsNullOrEmpty(prefix))
        {
            return "a parameter is missing: a prefix that is not empty, or all=yes";
        }

        return prefix.Contains('\0') ? "the prefix contains NUL" : null;
    }

    private async Task DeleteAsync(HttpContext context, string prefix, int limit)
    {
        PrefixDeleteResult done = await deleter.DeleteAsync(
            prefix,
            limit,
            context.GetClientGroup(),
            context.RequestAborted,
            TokenPrincipal.NameOf(context),
            context.GetOrigin(options.Name)
        );
        byte[] body = JsonText.Serialize(new DeleteResponse(done.Deleted, done.HasMore));
        await ResponseWriter.WriteAsync(context, done.Result, requestedNode: null, (_, _) =>
            ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body, done.Result.Node)
        );
    }
}
