using System.Diagnostics.CodeAnalysis;
using System.Security.Claims;
using System.Text;
using Diststore.Core.Model.Configuration;
using Microsoft.AspNetCore.Http;
using Microsoft.AspNetCore.Http.Features.Authentication;

namespace Diststore.Server.Access;

/// <summary>The owner of an access token.</summary>
[SuppressMessage(
    "Reliability",
    "CA1001",
    Justification = "A CancellationTokenSource without a timer or a wait handle has nothing to dispose of."
)]
public sealed class TokenPrincipal(AccessToken token) : ClaimsPrincipal(IdentityWith(token.Role))
{
    /// <summary>The name of the authentication scheme.</summary>
    public const string Scheme = "Bearer";

    /// <summary>
    /// The <see cref="Name"/> that is shared by all access tokens of the setting <c>Security:Tokens</c>.
    /// </summary>
    internal const string NameOfSettingTokens = "Security:Tokens";

    private readonly CancellationTokenSource _revoked = new();
    private readonly byte[] _id =
        token.Name == NameOfSettingTokens ? Convert.FromHexString(token.Hash) : Encoding.UTF8.GetBytes(token.Name);

    /// <summary>
    /// Identifies the owner, so that the idempotency keys of different owners cannot collide. It is the token's name,
    /// or the hash of a token without a name of its own.
    /// </summary>
    public ReadOnlySpan<byte> Id => _id;

    /// <summary>The token as the cluster stores it: with its hash, and without its secret.</summary>
    public AccessToken Token => token;

    /// <inheritdoc cref="AccessToken.Role"/>
    public TokenRole Role => token.Role;

    /// <inheritdoc cref="AccessToken.Name"/>
    public string Name => token.Name;

    /// <summary>The keys that the token may use.</summary>
    public KeyRights Keys { get; } = KeyRights.Of(token.Rules);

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
    /// which the tokens are replaced.
    /// </summary>
    internal void Revoke() => _ = _revoked.CancelAsync();
}
