using System.Globalization;
using Diststore.Core.Model;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>DELETE /v1/kv</c>: deletes all keys, or those with a prefix, in bounded batches.</summary>
internal sealed class PrefixDeleteRoutes(IDiststore diststore)
{
    private const int DefaultLimit = 10_000;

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
            || !LimitParameter.TryParse(parameters[2], DefaultLimit, PrefixDelete.MaxLimit, out int limit, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        var delete = new PrefixDelete(prefix ?? "", limit);
        if (RequestAccess.ProblemWithDeletion(context, delete.Prefix) is { } denied)
        {
            return Problems.WriteAsync(context, denied);
        }

        return DeleteAsync(context, delete);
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

    private async Task DeleteAsync(HttpContext context, PrefixDelete delete)
    {
        PrefixDeleteResult result = await diststore.DeleteAsync(delete, context.RequestAborted);
        if (result.Outcome != WriteOutcome.Done)
        {
            await Problems.WriteAsync(context, ToProblem(result));
            return;
        }

        // No delete of this request has a higher sequence. The client can send this sequence as Diststore-Min-Sequence,
        // so that a later read reflects the deletes.
        long sequence = result.Last.Sequence;
        if (sequence > 0)
        {
            context.Response.Headers[KnownHeaders.Sequence] = sequence.ToString(CultureInfo.InvariantCulture);
        }

        byte[] body = JsonText.Serialize(new DeleteResponse(result.Deleted, result.HasMore));
        await ResponseWriter.WriteBodyAsync(context, KnownHeaders.Json, body, result.Node);
    }

    private static ApiProblem ToProblem(PrefixDeleteResult result) =>
        result.Outcome switch
        {
            WriteOutcome.Unavailable => ApiProblem.Unavailable(
                ProblemType.NothingDone,
                result.Detail ?? "nothing was deleted: no master accepts writes now",
                result.Node
            ),
            WriteOutcome.Busy => ApiProblem.Unavailable(
                ProblemType.Busy,
                result.Detail ?? "too many deletions are running",
                result.Node
            ),
            _ => ApiProblem.Unavailable(
                ProblemType.OutcomeUnknown,
                $"the outcome is unknown: {result.Detail ?? "the response was lost"}",
                result.Node
            ),
        };
}
