using Diststore.Core.Model.Configuration;
using Diststore.HttpApi.Authorization;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.HttpApi.Middleware;

/// <summary>
/// Runs after ASP.NET's authorization has checked the role of the access token. If the token has rules, limits
/// the request to the keys that they allow. If the token is revoked while the request runs, aborts the
/// request, but only on a route with <c>RouteMetadata.AbortedOnRevocation</c>. Also refuses an idempotency key on a
/// route that does not support one.
/// </summary>
internal sealed class AccessMiddleware(
    RequestDelegate next,
    TokenAuthenticator tokens,
    AuditLog audit,
    ConnectionLimit connections
)
{
    private static readonly ApiProblem IdempotencyKeyNotSupported = ApiProblem.BadRequest(
        $"{KnownHeaders.IdempotencyKey} is not supported here, "
            + "only for replicated writes of single keys and for transactions"
    );

    public Task InvokeAsync(HttpContext context)
    {
        Endpoint route = context.GetEndpoint()!;
        var tokenOwner = TokenPrincipal.Of(context);
        bool isAccepted = tokenOwner is not null || tokens.AllowsEveryRequest;
        if (isAccepted && !connections.TryEstablish(context.Features.GetRequiredFeature<TrackedConnection>()))
        {
            context.Abort();
            return Task.CompletedTask;
        }

        if (tokenOwner is { Keys.Readable.IsAll: false } || audit.RecordsAllRequestsOf(route))
        {
            var access = new RequestAccess(tokenOwner?.Keys ?? KeyRights.All);
            context.Features.Set(access);
            if (access.CheckRoute(context) is { } denied)
            {
                return Problems.WriteAsync(context, denied);
            }
        }

        if (context.Request.Headers.ContainsKey(KnownHeaders.IdempotencyKey) && !route.TakesIdempotencyKey())
        {
            return Problems.WriteAsync(context, IdempotencyKeyNotSupported);
        }

        Task serving = next(context);
        if (tokenOwner is null || serving.IsCompleted || !route.IsAbortedOnRevocation())
        {
            return serving;
        }

        return AbortOnRevocationAsync(context, tokenOwner, serving);
    }

    private static async Task AbortOnRevocationAsync(HttpContext context, TokenPrincipal tokenOwner, Task serving)
    {
        await using CancellationTokenRegistration abort = tokenOwner.Revoked.Register(context.Abort);
        await serving;
    }
}
