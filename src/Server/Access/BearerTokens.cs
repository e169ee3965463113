using System.Buffers.Binary;
using System.Runtime.InteropServices;
using System.Security.Cryptography;
using System.Text;
using Microsoft.Extensions.Primitives;

namespace Diststore.Server.Access;

/// <summary>
/// Bearer tokens (RFC 6750) and their owners. The <i>hash</i> of a token is its SHA-256, which a tokens file stores
/// instead of the token. The <i>digest</i> of a token is an HMAC of its hash, keyed with a random secret of this
/// process. Owners are looked up by digest, so the duration of a look-up reveals nothing about the tokens.
/// </summary>
internal sealed class BearerTokens
{
    private const string SchemePrefix = "Bearer ";

    private static readonly byte[] HmacSecret = RandomNumberGenerator.GetBytes(HMACSHA256.HashSizeInBytes);

    private readonly Dictionary<UInt128, TokenPrincipal> _ownersByDigest = [];

    /// <summary>
    /// Creates the tokens of the setting <c>Security:Tokens</c>. All have the role admin, and share one name.
    /// </summary>
    public BearerTokens(IEnumerable<string> tokens)
    {
        foreach (string token in tokens)
        {
            byte[] hash = Hash(token);
            var owner = new TokenPrincipal(id: hash, TokenRole.Admin, TokenPrincipal.NameOfSettingTokens);
            Add(hash, owner);
        }
    }

    /// <summary>
    /// Creates the tokens of a file. A token whose line has not changed keeps its <see cref="TokenPrincipal"/> object
    /// from <paramref name="previous"/>. <see cref="RevokeAllBut"/> compares these objects, and so does not revoke such
    /// a token.
    /// </summary>
    public BearerTokens(IEnumerable<TokenLine> lines, BearerTokens previous)
    {
        foreach (TokenLine line in lines)
        {
            TokenPrincipal? owner = previous.Find(DigestOfHash(line.Hash));
            if (owner is null || !Matches(owner, line))
            {
                owner = new TokenPrincipal(id: Encoding.UTF8.GetBytes(line.Name), line.Role, line.Name, line.Prefix);
            }

            Add(line.Hash, owner);
        }
    }

    public int Count => _ownersByDigest.Count;

    /// <summary>
    /// A digest of all tokens with their names, roles and prefixes. It is a sum, so the order of the tokens does not
    /// matter. Unlike the digest of one token, it is the same in every process.
    /// </summary>
    public ulong SetDigest { get; private set; }

    /// <summary>
    /// Returns the digest of the token in an <c>Authorization</c> header, whether the token is known or not; null if
    /// the header has no bearer token.
    /// </summary>
    public static UInt128? DigestOf(StringValues authorization)
    {
        string? header = authorization.Count == 1 ? authorization[0] : null;
        if (header is null || !header.StartsWith(SchemePrefix, StringComparison.OrdinalIgnoreCase))
        {
            return null;
        }

        string token = header[SchemePrefix.Length..].Trim();
        return DigestOfHash(Hash(token));
    }

    /// <summary>Returns the owner of a token by its digest; null if the token is unknown.</summary>
    public TokenPrincipal? Find(UInt128 digest) => _ownersByDigest.GetValueOrDefault(digest);

    /// <summary>
    /// Revokes each token of this instance, unless <paramref name="next"/> has the same token with the same name, role
    /// and key prefix.
    /// </summary>
    public void RevokeAllBut(BearerTokens next)
    {
        foreach ((UInt128 digest, TokenPrincipal principal) in _ownersByDigest)
        {
            if (next.Find(digest) != principal)
            {
                principal.Revoke();
            }
        }
    }

    // Security:Tokens may repeat a token, which then counts once.
    private void Add(byte[] hash, TokenPrincipal owner)
    {
        if (_ownersByDigest.TryAdd(DigestOfHash(hash), owner))
        {
            string line = $"{owner.Name} {owner.Role} {Convert.ToHexString(hash)} {owner.Prefix}";
            SetDigest = unchecked(SetDigest + BinaryPrimitives.ReadUInt64LittleEndian(Hash(line)));
        }
    }

    private static bool Matches(TokenPrincipal owner, TokenLine line) =>
        owner.Name == line.Name && owner.Role == line.Role && owner.Prefix == line.Prefix;

    private static byte[] Hash(string text) => SHA256.HashData(Encoding.UTF8.GetBytes(text));

    // Returns the first half of the HMAC. Its 128 bits are too many to guess.
    private static UInt128 DigestOfHash(ReadOnlySpan<byte> hash)
    {
        Span<byte> digest = stackalloc byte[HMACSHA256.HashSizeInBytes];
        HMACSHA256.HashData(HmacSecret, hash, digest);
        return MemoryMarshal.Read<UInt128>(digest);
    }
}
