using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Access;

/// <summary>Bearer tokens (RFC 6750) and their owners.</summary>
internal sealed class BearerTokens
{
    private const string Scheme = "Bearer ";

    // The dictionary's keys are keyed hashes, so the time of a look-up reveals nothing about the tokens.
    private static readonly byte[] Secret = RandomNumberGenerator.GetBytes(HMACSHA256.HashSizeInBytes);

    private readonly Dictionary<UInt128, TokenPrincipal> _owners = [];

    /// <summary>Creates admin tokens without names.</summary>
    public BearerTokens(IEnumerable<string> tokens)
    {
        foreach (string token in tokens)
        {
            byte[] hash = Hash(token);
            _owners[DigestOf(hash)] = new TokenPrincipal(hash, TokenRole.Admin, TokenPrincipal.Unnamed);
        }
    }

    /// <summary>Creates the tokens of a file. Unchanged ones keep their owner from <paramref name="former"/>.</summary>
    public BearerTokens(IEnumerable<TokenLine> lines, BearerTokens former)
    {
        foreach (TokenLine line in lines)
        {
            UInt128 digest = DigestOf(line.Hash);
            TokenPrincipal? principal = former.Find(digest);
            bool isFormer =
                principal is not null
                && (principal.Name, principal.Role, principal.Prefix) == (line.Name, line.Role, line.Prefix);
            _owners[digest] = isFormer
                ? principal!
                : new TokenPrincipal(Encoding.UTF8.GetBytes(line.Name), line.Role, line.Name, line.Prefix);
        }
    }

    public int Count => _owners.Count;

    /// <summary>Returns the digest of a request's token, valid or not; null if the header has no token.</summary>
    public static UInt128? DigestOf(StringValues authorization) =>
        authorization.Count == 1
        && authorization[0] is { } header
        && header.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase)
            ? DigestOf(Hash(header[Scheme.Length..].Trim()))
            : null;

    /// <summary>Returns the owner of a token by its digest; null if the token is unknown.</summary>
    public TokenPrincipal? Find(UInt128 digest) => _owners.GetValueOrDefault(digest);

    /// <summary>Revokes the tokens that are not in <paramref name="next"/>.</summary>
    public void RevokeAllBut(BearerTokens next)
    {
        foreach ((UInt128 digest, TokenPrincipal principal) in _owners)
        {
            if (next.Find(digest) != principal)
            {
                principal.Revoke();
            }
        }
    }

    private static byte[] Hash(string token) => SHA256.HashData(Encoding.UTF8.GetBytes(token));

    // Half of the HMAC: 128 bits cannot be guessed.
    private static UInt128 DigestOf(ReadOnlySpan<byte> hash)
    {
        Span<byte> digest = stackalloc byte[HMACSHA256.HashSizeInBytes];
        HMACSHA256.HashData(Secret, hash, digest);
        return MemoryMarshal.Read<UInt128>(digest);
    }
}
