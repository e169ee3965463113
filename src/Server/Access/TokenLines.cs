using System.Security.Cryptography;
using Diststore.Server.Formats;

namespace Diststore.Server.Access;

/// <summary>One line of a <see cref="TokensFile"/>.</summary>
/// <param name="Name">The owner. Several tokens can have the same owner, for example during a rotation.</param>
/// <param name="Role">The role.</param>
/// <param name="Hash">The token's SHA-256.</param>
/// <param name="Prefix">The prefix of the keys that the token can use; null for all keys.</param>
internal sealed record TokenLine(string Name, TokenRole Role, byte[] Hash, string? Prefix = null);

/// <summary>
/// Parses the lines <c>name role sha256 [prefix]</c> of a <see cref="TokensFile"/>. Comments begin with #.
/// </summary>
internal static class TokenLines
{
    private const int MaxNameLength = 64;

    // The hash of an unset variable.
    private static readonly byte[] NoToken = SHA256.HashData([]);

    /// <summary>Returns the first error, as <see cref="TokensFile.Open"/> reports it, or null.</summary>
    public static string? Parse(string text, out List<TokenLine> tokens)
    {
        tokens = [];
        string[] lines = text.TrimStart('\uFEFF').Split('\n');
        if (lines.Length - (lines[^1].Length == 0 ? 1 : 0) > TokensFile.MaxLines)
        {
            return $"which has more than {TokensFile.MaxLines} lines";
        }

        var numbers = new Dictionary<string, int>(StringComparer.Ordinal);
        for (int i = 0; i < lines.Length; i++)
        {
            string line = lines[i].Trim();
            if (line.Length == 0 || line[0] == '#')
            {
                continue;
            }

            if (ParseLine(line) is not { } token)
            {
                return $"of which line {i + 1} is not a name of 1 to {MaxNameLength} visible characters, a role (read, write or admin), "
                    + "the SHA-256 of a token in 64 hex digits and, only for read and write, optionally a percent-encoded prefix of keys";
            }

            if (token.Hash.AsSpan().SequenceEqual(NoToken))
            {
                return $"of which line {i + 1} has the SHA-256 of an empty token";
            }

            if (!numbers.TryAdd(Convert.ToHexString(token.Hash), i + 1))
            {
                return $"of which line {i + 1} repeats the token of line {numbers[Convert.ToHexString(token.Hash)]}";
            }

            tokens.Add(token);
        }

        return tokens.Count == 0 ? "which has no token" : null;
    }

    private static TokenLine? ParseLine(string line)
    {
        if (
            line.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries)
            is not [var name, var word, var hex, .. { Length: <= 1 } rest]
        )
        {
            return null;
        }

        string? prefix = null;
        if (
            rest is [var encoded]
            && !(
                HeaderText.IsVisibleAscii(encoded)
                && PercentDecoder.TryDecode(encoded, plusIsSpace: false, "the prefix", out prefix, out _)
            )
        )
        {
            return null;
        }

        TokenRole? role = word switch
        {
            "read" => TokenRole.Read,
            "write" => TokenRole.Write,
            "admin" => TokenRole.Admin,
            _ => null,
        };
        return
            role is not null
            && !(role == TokenRole.Admin && prefix is not null)
            && name.Length <= MaxNameLength
            && HeaderText.IsVisibleAscii(name)
            && hex.Length == 2 * SHA256.HashSizeInBytes
            && hex.All(char.IsAsciiHexDigit)
            ? new TokenLine(name, role.Value, Convert.FromHexString(hex), prefix)
            : null;
    }
}
