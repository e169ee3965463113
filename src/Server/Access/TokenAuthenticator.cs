using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using Diststore.Core.Model.Configuration;
using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Access;

/// <summary>
/// Finds the owners of bearer tokens (RFC 6750), for HTTP and Redis. The <i>hash</i> of a token is its SHA-256, which
/// the cluster stores instead of the token. The <i>digest</i> of a token is an HMAC of its hash, keyed with a random
/// secret of this process. Owners are looked up by digest, so the duration of a look-up reveals nothing. Thread-safe.
/// </summary>
public sealed class TokenAuthenticator(bool requiresTokens)
{
    private const string SchemePrefix = "Bearer ";

    private static readonly byte[] HmacSecret = RandomNumberGenerator.GetBytes(HMACSHA256.HashSizeInBytes);

    private volatile Dictionary<UInt128, TokenPrincipal> _ownersByDigest = [];

    /// <summary>True if this process requires no access tokens.</summary>
    public bool AllowsEveryRequest => !requiresTokens;

    internal static byte[] HashOf(string token) => SHA256.HashData(Encoding.UTF8.GetBytes(token));

    /// <summary>Returns whether an <c>Authorization</c> header allows administrative requests.</summary>
    public bool IsAdmin(string? authorization) => AllowsEveryRequest || Find(authorization)?.Role == TokenRole.Admin;

    /// <summary>
    /// Returns the owner of the access token in an <c>Authorization</c> header; null if the header has no known token.
    /// </summary>
    public TokenPrincipal? Find(StringValues authorization)
    {
        string? header = authorization.Count == 1 ? authorization[0] : null;
        if (header is null || !header.StartsWith(SchemePrefix, StringComparison.OrdinalIgnoreCase))
        {
            return null;
        }

        string token = header[SchemePrefix.Length..].Trim();
        return _ownersByDigest.GetValueOrDefault(DigestOf(HashOf(token)));
    }

    /// <summary>
    /// Replaces all tokens, and ends the requests of those that are gone or have changed. A token with an unknown role
    /// is left out. One caller at a time.
    /// </summary>
    internal void Replace(IEnumerable<AccessToken> tokens)
    {
        Dictionary<UInt128, TokenPrincipal> former = _ownersByDigest;
        Dictionary<UInt128, TokenPrincipal> next = [];
        foreach (AccessToken token in tokens.Where(static token => Enum.IsDefined(token.Role)))
        {
            UInt128 digest = DigestOf(Convert.FromHexString(token.Hash));
            TokenPrincipal? owner = former.GetValueOrDefault(digest);
            next[digest] = owner?.Token == token ? owner : new TokenPrincipal(token);
        }

        _ownersByDigest = next;
        foreach (TokenPrincipal owner in former.Values.Except(next.Values))
        {
            owner.Revoke();
        }
    }

    // Returns the first half of the HMAC. Its 128 bits are too many to guess.
    private static UInt128 DigestOf(ReadOnlySpan<byte> hash)
    {
        Span<byte> digest = stackalloc byte[HMACSHA256.HashSizeInBytes];
        HMACSHA256.HashData(HmacSecret, hash, digest);
        return MemoryMarshal.Read<UInt128>(digest);
    }
}
