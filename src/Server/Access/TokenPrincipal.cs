using System.Diagnostics.CodeAnalysis;
using System.Security.Claims;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features.Authentication;

namespace Diststore.Server.Access;

/// <summary>The owner of an access token.</summary>
/// <param name="id">
/// Identifies the owner, so that the idempotency keys of different owners cannot collide. For a token of the tokens
/// file, the id is the token's name as UTF-8. For a token of the setting <c>Security:Tokens</c>, the id is the token's
/// SHA-256. </param>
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

    /// <summary>
    /// The <see cref="Name"/> that is shared by all access tokens of the setting <c>Security:Tokens</c>.
    /// </summary>
    public const string NameOfSettingTokens = "Security:Tokens";

    private readonly CancellationTokenSource _revoked = new();

    public ReadOnlySpan<byte> Id => id;

    public TokenRole Role => role;

    public string Name => name;

    public string? Prefix => prefix;

    /// <summary>A cancellation token that is cancelled when the access token is no longer valid.</summary>
    public CancellationToken Revoked => _revoked.Token;

    /// <summary>
    /// Returns the owner of a request's access token; null if the request has no valid token, or needs none.
    /// </summary>
    /// <remarks>
    /// Avoids <see cref="HttpContext.User"/>, which allocates an empty user for a request without one.
    /// </remarks>
    public static TokenPrincipal? Of(HttpContext context) =>
        context.Features.Get<IHttpAuthenticationFeature>()?.User as TokenPrincipal;

    /// <summary>
    /// Returns the name of the owner of a request's access token; null if <see cref="Of"/> finds no owner.
    /// </summary>
    public static string? NameOf(HttpContext context) => Of(context)?.Name;

    /// <summary>Returns an identity that has <paramref name="role"/> and every lower role.</summary>
    private static ClaimsIdentity IdentityWith(TokenRole role)
    {
        IEnumerable<string> roles = RoleNames.All.Take((int)role + 1);
        return new ClaimsIdentity(roles.Select(static name => new Claim(ClaimTypes.Role, name)), Scheme);
    }

    /// <summary>
    /// Cancels <see cref="Revoked"/>. Its callbacks run on another thread, because the caller holds the lock under
    /// which the tokens file is reloaded.
    /// </summary>
    public void Revoke() => _ = _revoked.CancelAsync();
}
