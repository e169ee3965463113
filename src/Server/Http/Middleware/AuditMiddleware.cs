using System.Diagnostics;
using System.Net;
using Diststore.Core.Model.Monitoring;
using Diststore.Server.Access;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Middleware;

/// <summary>Writes a request to the <see cref="AuditLog"/> if it was refused, or if its route is audited.</summary>
internal sealed class AuditMiddleware(RequestDelegate next, AuditLog audit, TokenAuthenticator tokens)
{
    public async Task InvokeAsync(HttpContext context)
    {
        Endpoint route = context.GetEndpoint()!;
        await next(context);

        if (RequestTrace.Current is { } span && IsFailureOfStranger(context))
        {
            // Otherwise a stranger could flood the collector of traces.
            span.IsAllDataRequested = false;
            span.ActivityTraceFlags &= ~ActivityTraceFlags.Recorded;
        }

        bool isRefused = Problems.IsRefusal(context.Response.StatusCode);
        if (isRefused || audit.Includes(route))
        {
            Record(context, route, isRefused);
        }
    }

    private bool IsFailureOfStranger(HttpContext context) =>
        context.Response.StatusCode >= StatusCodes.Status400BadRequest
        && !tokens.IsOpen
        && TokenPrincipal.Of(context) is null;

    private static string Visible(ReadOnlySpan<char> query) =>
        string.Concat(query.ToArray().Select(static c => c is > ' ' and <= '~' ? c : '?'));

    private void Record(HttpContext context, Endpoint route, bool isRefused)
    {
        string name = string.IsNullOrEmpty(route.DisplayName) ? AuditLog.None : route.DisplayName;
        ReadOnlySpan<char> query = RequestTarget.Of(context).Query;
        if (!isRefused && RolePolicies.Of(route) == RoleNames.Admin && !query.IsEmpty)
        {
            // The parameters of an administrative request say what it does.
            name += $"?{Visible(query)}";
        }

        string outcome = $"{context.Response.StatusCode}";
        if (context.Features.Get<ApiProblem>() is { } problem)
        {
            outcome += $"/{problem.Type}";
        }

        IPAddress address = context.Connection.RemoteIpAddress ?? IPAddress.None;
        IReadOnlyList<string> keys = RequestAccess.KeyInPath(context) is { } key
            ? [AuditLog.Encode(key)]
            : RequestAccess.Of(context)?.Keys ?? [];
        audit.Record(address, TokenPrincipal.Of(context), context.Request.Method, name, keys, outcome, isRefused);
    }
}
