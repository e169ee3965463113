using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Http.Requests;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Endpoints;

/// <summary><c>GET /v1/kv/{key}</c>: returns the raw value with its media type.</summary>
internal sealed class KeyRoutes(IDiststore diststore, ServerOptions options)
{
    private readonly ReadResponseWriter _responses = new(options);

    public Task InvokeAsync(HttpContext context)
    {
        RequestTarget target = RequestTarget.Of(context);
        HttpRequest request = context.Request;
        if (
            !target.TryGetKey(out string key, out string? problem)
            || !ConsistencyHeaders.TryRead(
                request.Headers,
                target,
                ReadScope.Replicated,
                out ReadOptions read,
                out problem
            )
            || !ConditionalHeaders.TryRead(request.Headers, out Condition? condition, out problem)
        )
        {
            return Problems.WriteAsync(context, ApiProblem.BadRequest(problem));
        }

        return condition is null
            ? _responses.WriteAsync(context, diststore.GetAsync(key, read))
            : ReadAsync(context, key, read, condition);
    }

    // Conditions apply only to an entry that was found (RFC 9110, section 13.2.1).
    private async Task ReadAsync(HttpContext context, string key, ReadOptions read, Condition condition)
    {
        ReadResult result = await diststore.GetAsync(key, read);
        LogPosition? version = result.Entry?.Version;
        await (
            result.Outcome != ReadOutcome.Found || condition.Holds(version) ? _responses.Write(context, result)
            : condition.IfMatch?.Matches(version) == false
                ? Problems.WriteAsync(context, ApiProblem.ConditionFailed(result.Node) with { Read = result })
            : _responses.WriteNotModified(context, result)
        );
    }
}
