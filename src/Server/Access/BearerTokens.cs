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
            _owners[DigestOf(hash)] = new TokenPrincipal(hash, TokenRole.Admin, TokenPrincipal.NameOfSettingTokens);
        }
    }

    /// <summary>
    /// Creates the tokens of a file. A token whose line has not changed keeps its owner from
    /// <paramref name="previous"/>, so that it is not revoked.
    /// </summary>
    public BearerTokens(IEnumerable<TokenLine> lines, BearerTokens previous)
    {
        foreach (TokenLine line in lines)
        {
            UInt128 digest = DigestOf(line.Hash);
            TokenPrincipal? owner = previous.Find(digest);
            if (owner is null || !Matches(owner, line))
            {
                owner = new TokenPrincipal(Encoding.UTF8.GetBytes(line.Name), line.Role, line.Name, line.Prefix);
            }

            _owners[digest] = owner;
        }
    }

    public int Count => _owners.Count;

    /// <summary>Returns the digest of a request's token, valid or not; null if the header has no token.</summary>
    public static UInt128? DigestOf(StringValues authorization)
    {
        string? header = authorization.Count == 1 ? authorization[0] : null;
        if (header is null || !header.StartsWith(Scheme, StringComparison.OrdinalIgnoreCase))
        {
            return null;
        }

        string token = header[Scheme.Length..].Trim();
        return DigestOf(Hash(token));
    }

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

    private static bool Matches(TokenPrincipal owner, TokenLine line) =>
        owner.Name == line.Name && owner.Role == line.Role && owner.Prefix == line.Prefix;

    private static byte[] Hash(string token) => SHA256.HashData(Encoding.UTF8.GetBytes(token));

    // Returns the first half of the HMAC. Its 128 bits are too many to guess.
    private static UInt128 DigestOf(ReadOnlySpan<byte> hash)
    {
        Span<byte> digest = stackalloc byte[HMACSHA256.HashSizeInBytes];
        HMACSHA256.HashData(Secret, hash, digest);
        return MemoryMarshal.Read<UInt128>(digest);
    }
}
