using System.Diagnostics;
using System.Net;
using Diststore.Core.Model.Monitoring;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Middleware;

/// <summary>Writes a request to the <see cref="AuditLog"/> if it was refused, or if its route is audited.</summary>
internal sealed class AuditMiddleware(RequestDelegate next, AuditLog audit, TokenAuthenticator tokens)
{
    public async Task InvokeAsync(HttpContext context)
    {
        Endpoint route = context.GetEndpoint()!;
        await next(context);

        if (RequestTrace.Current is { } span && IsUnauthenticatedFailure(context))
        {
            // Drop the trace. Otherwise a client without an access token could flood the collector of traces.
            span.IsAllDataRequested = false;
            span.ActivityTraceFlags &= ~ActivityTraceFlags.Recorded;
        }

        bool isRefused = Problems.IsRefusal(context.Response.StatusCode);
        if (isRefused || audit.RecordsAllRequestsOf(route))
        {
            Record(context, route, isRefused);
        }
    }

    private bool IsUnauthenticatedFailure(HttpContext context) =>
        context.Response.StatusCode >= StatusCodes.Status400BadRequest
        && !tokens.AllowsEveryRequest
        && TokenPrincipal.Of(context) is null;

    // Replaces spaces, control characters and non-ASCII characters, so that a query cannot forge fields of the audit
    // line.
    private static string ReplaceInvisible(string query) =>
        string.Concat(query.Select(static character => character is > ' ' and <= '~' ? character : '?'));

    private static IReadOnlyList<string> EncodedKeysOf(HttpContext context)
    {
        if (RequestAccess.KeyInPath(context) is { } key)
        {
            return [AuditLog.Encode(key)];
        }

        return RequestAccess.Of(context)?.Keys ?? [];
    }

    private void Record(HttpContext context, Endpoint route, bool isRefused)
    {
        string routeText = string.IsNullOrEmpty(route.DisplayName) ? AuditLog.None : route.DisplayName;
        ReadOnlySpan<char> query = RequestTarget.Of(context).Query;
        if (!isRefused && RolePolicies.Of(route) == RoleNames.Admin && !query.IsEmpty)
        {
            // The query is logged too, because the route alone does not show, for example, which node was meant.
            routeText += $"?{ReplaceInvisible(query.ToString())}";
        }

        int status = context.Features.Get<BrokenResponse>()?.Status ?? context.Response.StatusCode;
        string outcome = $"{status}";
        if (context.Features.Get<ApiProblem>() is { } problem)
        {
            outcome += $"/{problem.Type}";
        }

        IPAddress address = context.Connection.RemoteIpAddress ?? IPAddress.None;
        IReadOnlyList<string> keys = EncodedKeysOf(context);
        audit.Record(address, TokenPrincipal.Of(context), context.Request.Method, routeText, keys, outcome, isRefused);
    }
}
