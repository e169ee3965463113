using System.Diagnostics.CodeAnalysis;
using System.Security.Claims;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features.Authentication;

namespace Diststore.Server.Access;

/// <summary>The owner of a token.</summary>
/// <param name="id">
/// Separates the idempotency keys of different owners: the token's name in the tokens file as UTF-8, or the SHA-256 of
/// a token of the setting <c>Security:Tokens</c>.
/// </param>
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

    /// <summary>
    /// Returns the owner of a request's bearer token; null if the request has no valid token, or needs none.
    /// </summary>
    /// <remarks><see cref="HttpContext.User"/> is avoided: it allocates an empty user if there is none.</remarks>
    public static TokenPrincipal? Of(HttpContext context) =>
        context.Features.Get<IHttpAuthenticationFeature>()?.User as TokenPrincipal;

    /// <summary>
    /// Returns the name of the owner of a request's bearer token; null if <see cref="Of"/> finds no owner.
    /// </summary>
    public static string? NameOf(HttpContext context) => Of(context)?.Name;

    /// <summary>Returns an identity with a role and all lower ones.</summary>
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
