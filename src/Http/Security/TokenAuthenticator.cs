using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Primitives;

namespace Diststore.Http.Security;

/// <summary>
/// Authenticates requests by bearer token. <see cref="DiststoreHttpOptions.Tokens"/> are admins, the tokens of
/// <see cref="DiststoreHttpOptions.TokensFile"/> have roles. Without any tokens every request is allowed. This is no
/// authentication handler of ASP.NET, because <see cref="RouteTable"/> knows the required role, and ASP.NET's routing does not.
/// </summary>
internal sealed class TokenAuthenticator(DiststoreHttpOptions options)
{
    private static readonly ApiProblem Unauthorized = new(
        StatusCodes.Status401Unauthorized, ProblemType.Unauthorized, "this needs Authorization: Bearer with a valid token");

    private readonly bool _isOpen = !options.HasTokens;
    private readonly BearerTokens _tokens = new(options.Tokens);
    private readonly TokensFile? _file = options.TokensFile;

    /// <summary>Whether every request is allowed.</summary>
    public bool IsOpen => _isOpen;

    /// <summary>Returns whether an <c>Authorization</c> header has the token of an administrator, or none is needed.</summary>
    public bool IsAdmin(string? authorization) => _isOpen || Find(authorization) is { Role: TokenRole.Admin };

    /// <summary>Returns why a request is denied, or null. It needs at least <paramref name="role"/>.</summary>
    public ApiProblem? FindProblem(HttpRequest request, TokenRole? role, out TokenPrincipal? principal)
    {
        principal = null;
        if (_isOpen || role is not { } needed)
        {
            return null;
        }

        principal = Find(request.Headers.Authorization);
        return principal is null ? Unauthorized
            : principal.Role >= needed ? null
            : new ApiProblem(
                StatusCodes.Status403Forbidden,
                ProblemType.Forbidden,
                $"this needs a token with the role {Word(needed)}, but the request's token has the role {Word(principal.Role)}");
    }

    /// <summary>Returns the owner of the token in an <c>Authorization</c> header; null if it is not valid.</summary>
    public TokenPrincipal? Find(StringValues authorization) =>
        BearerTokens.DigestOf(authorization) is { } digest ? _tokens.Find(digest) ?? _file?.Tokens.Find(digest) : null;

    private static string Word(TokenRole role) => role switch
    {
        TokenRole.Read => "read",
        TokenRole.Write => "write",
        _ => "admin",
    };
}
