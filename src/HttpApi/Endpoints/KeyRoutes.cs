using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.HttpApi.Requests;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Calls;
using Diststore.Server.Settings;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Endpoints;

/// <summary><c>GET /v1/kv/{key}</c>: returns the raw value with its media type.</summary>
internal sealed class KeyRoutes(ClusterCalls cluster, ServerOptions options)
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
                out ReadOptions readOptions,
                out problem
            )
            || !ConditionalHeaders.TryRead(request.Headers, out Condition? condition, out problem)
        )
        {
            return Problems.WriteBadRequestAsync(context, problem);
        }

        if (condition is not null)
        {
            return ReadConditionallyAsync(context, key, readOptions, condition);
        }

        return _responses.WriteAsync(context, cluster.GetAsync(key, readOptions, context.GetClient()));
    }

    private async Task ReadConditionallyAsync(
        HttpContext context,
        string key,
        ReadOptions readOptions,
        Condition condition
    )
    {
        ReadResult result = await cluster.GetAsync(key, readOptions, context.GetClient());
        LogPosition? version = result.Entry?.Version;

        // Conditions apply only to an entry that was found (RFC 9110, section 13.2.1).
        if (result.Outcome != ReadOutcome.Found || condition.Holds(version))
        {
            await _responses.WriteResultAsync(context, result);
        }
        else if (condition.IfMatch is { } ifMatch && !ifMatch.Matches(version))
        {
            await Problems.WriteAsync(context, ApiProblem.ConditionFailed(context) with { Read = result });
        }
        else
        {
            // If-None-Match has failed: the client already has this version.
            await _responses.WriteNotModifiedAsync(context, result);
        }
    }
}
