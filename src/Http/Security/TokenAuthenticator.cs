using Microsoft.Extensions.Primitives;

namespace Diststore.Http.Security;

/// <summary>
/// Finds the owners of tokens, for HTTP and Redis. <see cref="DiststoreHttpOptions.Tokens"/> are admins, the tokens of
/// <see cref="DiststoreHttpOptions.TokensFile"/> have roles. Without any tokens every request is allowed.
/// </summary>
internal sealed class TokenAuthenticator(DiststoreHttpOptions options)
{
    private readonly bool _isOpen = !options.HasTokens;
    private readonly BearerTokens _tokens = new(options.Tokens);
    private readonly TokensFile? _file = options.TokensFile;

    /// <summary>Whether every request is allowed.</summary>
    public bool IsOpen => _isOpen;

    /// <summary>Returns whether an <c>Authorization</c> header has the token of an administrator, or none is needed.</summary>
    public bool IsAdmin(string? authorization) => _isOpen || Find(authorization) is { Role: TokenRole.Admin };

    /// <summary>Returns the owner of the token in an <c>Authorization</c> header; null if it is not valid.</summary>
    public TokenPrincipal? Find(StringValues authorization) =>
        BearerTokens.DigestOf(authorization) is { } digest ? _tokens.Find(digest) ?? _file?.Tokens.Find(digest) : null;
}
