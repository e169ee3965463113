using Diststore.Server.Access;
using Diststore.Server.Connections;
using Diststore.Server.Http.Authorization;
using Diststore.Server.Http.Responses;
using Diststore.Server.Http.Routing;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features;

namespace Diststore.Server.Http.Middleware;

/// <summary>
/// Runs after the check of the role. Limits a request to the prefix of its token, and aborts it if the token is
/// revoked. Also refuses an idempotency key on a route that does not support one.
/// </summary>
internal sealed class AccessMiddleware(RequestDelegate next, TokenAuthenticator tokens, AuditLog audit)
{
    private static readonly ApiProblem IdempotencyKeyNotSupported = ApiProblem.BadRequest(
        $"{KnownHeaders.IdempotencyKey} is not supported here, "
            + "only for replicated writes of single keys and for transactions"
    );

    public Task InvokeAsync(HttpContext context)
    {
        Endpoint route = context.GetEndpoint()!;
        var token = TokenPrincipal.Of(context);
        if (token is not null || tokens.IsOpen)
        {
            context.Features.GetRequiredFeature<TrackedConnection>().IsAuthenticated = true;
        }

        if (token?.Prefix is not null || audit.RecordsAllRequestsOf(route))
        {
            var access = new RequestAccess(token?.Prefix);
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
        if (token is null || serving.IsCompleted || !route.IsAbortedOnRevocation())
        {
            return serving;
        }

        return AbortOnRevocationAsync(context, token, serving);
    }

    private static async Task AbortOnRevocationAsync(HttpContext context, TokenPrincipal token, Task serving)
    {
        await using CancellationTokenRegistration abort = token.Revoked.Register(context.Abort);
        await serving;
    }
}
