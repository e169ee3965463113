using System.Diagnostics.CodeAnalysis;
using System.Globalization;
using Diststore.Core.Model;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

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
        if (
            !target.TryGetParameters(["prefix", "all", "limit"], parameters, out string? problem)
            || !TryRead(parameters[0], parameters[1], parameters[2], out PrefixDelete? delete, out problem)
        )
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        return RequestAccess.ProblemWithDeletion(context, delete.Prefix) is { } denied
            ? Problems.WriteAsync(context, denied)
            : DeleteAsync(context, delete);
    }

    // Deletes everything only with an explicit all=yes.
    private static bool TryRead(
        string? prefix,
        string? all,
        string? limit,
        [NotNullWhen(true)] out PrefixDelete? delete,
        [NotNullWhen(false)] out string? problem
    )
    {
        int maxKeys = DefaultLimit;
        problem =
            all is not (null or "yes") ? "the parameter all takes yes"
            : all is not null && prefix is not null ? "the parameters prefix and all do not go together"
            : all is null && string.IsNullOrEmpty(prefix)
                ? "a parameter is missing: a prefix that is not empty, or all=yes"
            : prefix?.Contains('\0', StringComparison.Ordinal) == true ? "the prefix contains NUL"
            : LimitParameter.Apply(limit, PrefixDelete.MaxLimit, ref maxKeys);
        delete = problem is null ? new PrefixDelete(prefix ?? "", maxKeys) : null;
        return problem is null;
    }

    private async Task DeleteAsync(HttpContext context, PrefixDelete delete)
    {
        PrefixDeleteResult result = await diststore.DeleteAsync(delete, context.RequestAborted);
        if (result is { Outcome: WriteOutcome.Done, Last.Sequence: > 0 })
        {
            context.Response.Headers[KnownHeaders.Sequence] = result.Last.Sequence.ToString(
                CultureInfo.InvariantCulture
            );
        }

        await (
            result.Outcome switch
            {
                WriteOutcome.Done => ResponseWriter.WriteBodyAsync(
                    context,
                    KnownHeaders.Json,
                    Describe(result),
                    result.Node
                ),
                WriteOutcome.Unavailable => ResponseWriter.WriteUnavailable(
                    context,
                    ProblemType.NothingDone,
                    result.Detail ?? "nothing was deleted: no master accepts writes now",
                    result.Node
                ),
                WriteOutcome.Busy => ResponseWriter.WriteUnavailable(
                    context,
                    ProblemType.Busy,
                    result.Detail ?? "too many deletions are running",
                    result.Node
                ),
                _ => ResponseWriter.WriteUnavailable(
                    context,
                    ProblemType.OutcomeUnknown,
                    $"the outcome is unknown: {result.Detail ?? "the response was lost"}",
                    result.Node
                ),
            }
        );
    }

    private static byte[] Describe(PrefixDeleteResult result) =>
        JsonText.Of(new DeleteResponse(result.Deleted, result.HasMore));
}
