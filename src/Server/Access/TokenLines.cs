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

    // A script that hashes an unset variable by mistake writes this hash.
    private static readonly byte[] EmptyTokenHash = SHA256.HashData([]);

    /// <summary>
    /// Parses the text of a file. Returns null if the text is valid. Otherwise returns the first error as a relative
    /// clause, such as "which has no token", for <c>WatchedFiles.Invalid</c>.
    /// </summary>
    public static string? Parse(string text, out List<TokenLine> tokens)
    {
        tokens = [];
        string[] lines = text.TrimStart('\uFEFF').Split('\n');
        bool endsWithLineBreak = lines[^1].Length == 0;
        int lineCount = endsWithLineBreak ? lines.Length - 1 : lines.Length;
        if (lineCount > TokensFile.MaxLines)
        {
            return $"which has more than {TokensFile.MaxLines} lines";
        }

        var lineNumberByHash = new Dictionary<string, int>();
        for (int i = 0; i < lines.Length; i++)
        {
            int lineNumber = i + 1;
            string line = lines[i].Trim();
            if (line.Length == 0 || line[0] == '#')
            {
                continue;
            }

            if (ParseLine(line) is not { } token)
            {
                return $"of which line {lineNumber} is not a name of 1 to {MaxNameLength} visible characters, "
                    + "a role (read, write or admin), the SHA-256 of a token in 64 hex digits and, "
                    + "only for read and write, optionally a percent-encoded prefix of keys";
            }

            if (token.Hash.AsSpan().SequenceEqual(EmptyTokenHash))
            {
                return $"of which line {lineNumber} has the SHA-256 of an empty token";
            }

            string hash = Convert.ToHexString(token.Hash);
            if (lineNumberByHash.TryGetValue(hash, out int firstLineNumber))
            {
                return $"of which line {lineNumber} repeats the token of line {firstLineNumber}";
            }

            lineNumberByHash.Add(hash, lineNumber);

            tokens.Add(token);
        }

        return tokens.Count == 0 ? "which has no token" : null;
    }

    // Returns null if the line is invalid.
    private static TokenLine? ParseLine(string line)
    {
        // Without separators, Split splits at any white space.
        string[] fields = line.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        if (fields.Length is not (3 or 4))
        {
            return null;
        }

        string name = fields[0];
        var role = (TokenRole)Array.IndexOf(RoleNames.All, fields[1]);
        string hash = fields[2];
        if (!IsValidName(name) || !Enum.IsDefined(role) || !IsValidHash(hash))
        {
            return null;
        }

        string? prefix = null;
        if (fields.Length == 4)
        {
            prefix = ParsePrefix(fields[3]);
            if (prefix is null || role == TokenRole.Admin)
            {
                return null;
            }
        }

        return new TokenLine(name, role, Convert.FromHexString(hash), prefix);
    }

    private static bool IsValidName(string name) => name.Length <= MaxNameLength && HeaderText.IsVisibleAscii(name);

    private static bool IsValidHash(string hex) =>
        hex.Length == 2 * SHA256.HashSizeInBytes && hex.All(char.IsAsciiHexDigit);

    // Decodes a percent-encoded key prefix. Returns null if it is invalid.
    private static string? ParsePrefix(string encoded)
    {
        if (!HeaderText.IsVisibleAscii(encoded))
        {
            return null;
        }

        bool isValid = PercentDecoder.TryDecode(encoded, plusIsSpace: false, "the prefix", out string prefix, out _);
        return isValid ? prefix : null;
    }
}
