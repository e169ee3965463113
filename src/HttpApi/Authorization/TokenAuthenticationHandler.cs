using System.Security.Claims;
using Diststore.HttpApi.Responses;
using Diststore.HttpApi.Routing;
using Diststore.Server.Access;
using Diststore.Server.Settings.Cluster;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Http;

namespace Diststore.HttpApi.Authorization;

/// <summary>
/// Authenticates a request by its bearer token (RFC 6750). The user of the request is then a
/// <see cref="TokenPrincipal"/>.
/// </summary>
internal sealed class TokenAuthenticationHandler(ConfigurationCopy configuration) : IAuthenticationHandler
{
    private static readonly Task<AuthenticateResult> NoValidToken = Task.FromResult(AuthenticateResult.NoResult());

    private HttpContext _context = null!; // ASP.NET creates and initializes a handler for each request
    private string? _refusal; // read before the token, because the first tokens can arrive in between

    /// <inheritdoc/>
    public Task InitializeAsync(AuthenticationScheme scheme, HttpContext context)
    {
        _context = context;
        _refusal = configuration.Refusal;
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public Task<AuthenticateResult> AuthenticateAsync() =>
        configuration.Tokens.Find(_context.Request.Headers.Authorization) is { } owner ? Succeed(owner) : NoValidToken;

    /// <inheritdoc/>
    public Task ChallengeAsync(AuthenticationProperties? properties)
    {
        // A client gives up after 401, although another process would accept its token.
        string type = _context.Request.IsRead() ? ProblemType.ReadUnavailable : ProblemType.NothingDone;
        ApiProblem problem = _refusal is null ? ApiProblem.Unauthorized : ApiProblem.Unavailable(type, _refusal);
        return Problems.WriteAsync(_context, problem);
    }

    /// <inheritdoc/>
    public Task ForbidAsync(AuthenticationProperties? properties)
    {
        string detail = "this route has no policy, so it refuses every request";
        if (RolePolicies.Of(_context.GetEndpoint()) is { } requiredRole && _context.User is TokenPrincipal owner)
        {
            string role = RoleNames.Of(owner.Role);
            detail =
                $"this needs an access token with the role {requiredRole}, "
                + $"but the request's token has the role {role}";
        }

        return Problems.WriteAsync(_context, ApiProblem.Forbidden(detail));
    }

    private static Task<AuthenticateResult> Succeed(ClaimsPrincipal user) =>
        Task.FromResult(AuthenticateResult.Success(new AuthenticationTicket(user, TokenPrincipal.Scheme)));
}
