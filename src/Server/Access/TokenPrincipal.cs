using System.Diagnostics.CodeAnalysis;
using System.Security.Claims;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features.Authentication;

namespace Diststore.Server.Access;

/// <summary>The owner of a token.</summary>
/// <param name="id">The token's name in the file, or its SHA-256 if it has no name.</param>
/// <param name="role">The role of the token.</param>
/// <param name="name">The token's name for the audit log.</param>
/// <param name="prefix">The prefix of the keys that the token can use; null for all keys.</param>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A CancellationTokenSource without a timer or a wait handle has nothing to dispose of."
)]
internal sealed class TokenPrincipal(byte[] id, TokenRole role, string name, string? prefix = null)
    : ClaimsPrincipal(IdentityWith(role))
{
    /// <summary>The name of the authentication scheme.</summary>
    public const string Scheme = "Bearer";

    /// <summary>The name of all tokens of the setting <c>Security:Tokens</c>.</summary>
    public const string NameOfSettingTokens = "Security:Tokens";

    private readonly CancellationTokenSource _revoked = new();

    public ReadOnlySpan<byte> Id => id;

    public TokenRole Role => role;

    public string Name => name;

    public string? Prefix => prefix;

    /// <summary>A cancellation token that is cancelled when the bearer token is no longer valid.</summary>
    public CancellationToken Revoked => _revoked.Token;

    /// <summary>Returns the token of a request; null if it has no valid one, or if no token is required.</summary>
    /// <remarks><see cref="HttpContext.User"/> would allocate a user for each request without a token.</remarks>
    public static TokenPrincipal? Of(HttpContext context) =>
        context.Features.Get<IHttpAuthenticationFeature>()?.User as TokenPrincipal;

    /// <summary>Returns the name of a request's token; null if no token is required.</summary>
    public static string? NameOf(HttpContext context) => Of(context)?.Name;

    /// <summary>Returns an identity with a role and all lower ones.</summary>
    private static ClaimsIdentity IdentityWith(TokenRole role)
    {
        IEnumerable<string> roles = RoleNames.All.Take((int)role + 1);
        return new ClaimsIdentity(roles.Select(static name => new Claim(ClaimTypes.Role, name)), Scheme);
    }

    /// <summary>Cancels <see cref="Revoked"/> on another thread, because the caller holds a lock.</summary>
    public void Revoke() => _ = _revoked.CancelAsync();
}
