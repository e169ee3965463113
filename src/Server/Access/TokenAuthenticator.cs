using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Access;

/// <summary>
/// Finds the owners of access tokens, for HTTP and Redis. If no tokens are configured, every request is allowed.
/// </summary>
/// <param name="adminTokens">Tokens with all rights.</param>
/// <param name="file">Tokens with roles.</param>
internal sealed class TokenAuthenticator(IReadOnlyList<string> adminTokens, TokensFile? file)
{
    private readonly bool _isOpen = adminTokens.Count == 0 && file is null;
    private readonly BearerTokens _adminTokens = new(adminTokens);

    /// <summary>True if no access tokens are configured, so every request is allowed.</summary>
    public bool AllowsEveryRequest => _isOpen;

    /// <summary>
    /// Returns true if an <c>Authorization</c> header has the access token of an administrator. Also returns true if no
    /// tokens are configured.
    /// </summary>
    public bool IsAdmin(string? authorization) => _isOpen || Find(authorization)?.Role == TokenRole.Admin;

    /// <summary>
    /// Returns the owner of the access token in an <c>Authorization</c> header; null if the header has no known token.
    /// </summary>
    public TokenPrincipal? Find(StringValues authorization)
    {
        if (BearerTokens.DigestOf(authorization) is not { } digest)
        {
            return null;
        }

        return _adminTokens.Find(digest) ?? file?.Tokens.Find(digest);
    }
}
