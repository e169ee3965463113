using System.Security.Claims;
using Diststore.Server.Access;
using Diststore.Server.Http.Responses;
using Microsoft.AspNetCore.Authentication;
using Microsoft.AspNetCore.Http;

namespace Diststore.Server.Http.Authorization;

/// <summary>
/// Authenticates a request by its bearer token (RFC 6750). The user of the request is then a
/// <see cref="TokenPrincipal"/>.
/// </summary>
internal sealed class TokenAuthenticationHandler(TokenAuthenticator tokens) : IAuthenticationHandler
{
    private static readonly Task<AuthenticateResult> NoValidToken = Task.FromResult(AuthenticateResult.NoResult());

    private HttpContext _context = null!; // ASP.NET creates and initializes a handler for each request

    /// <inheritdoc/>
    public Task InitializeAsync(AuthenticationScheme scheme, HttpContext context)
    {
        _context = context;
        return Task.CompletedTask;
    }

    /// <inheritdoc/>
    public Task<AuthenticateResult> AuthenticateAsync() =>
        tokens.Find(_context.Request.Headers.Authorization) is { } owner ? Succeed(owner) : NoValidToken;

    /// <inheritdoc/>
    public Task ChallengeAsync(AuthenticationProperties? properties) =>
        Problems.WriteAsync(
            _context,
            new ApiProblem(
                StatusCodes.Status401Unauthorized,
                ProblemType.Unauthorized,
                "the access token is missing or unknown; send a valid one in the header Authorization: Bearer TOKEN"
            )
        );

    /// <inheritdoc/>
    public Task ForbidAsync(AuthenticationProperties? properties)
    {
        string detail = "this route has no policy, so it refuses every request";
        if (RolePolicies.Of(_context.GetEndpoint()) is { } requiredRole && _context.User is TokenPrincipal owner)
        {
            string role = RoleNames.All[(int)owner.Role];
            detail =
                $"this needs an access token with the role {requiredRole}, "
                + $"but the request's token has the role {role}";
        }

        return Problems.WriteAsync(_context, ApiProblem.Forbidden(detail));
    }

    private static Task<AuthenticateResult> Succeed(ClaimsPrincipal user) =>
        Task.FromResult(AuthenticateResult.Success(new AuthenticationTicket(user, TokenPrincipal.Scheme)));
}
