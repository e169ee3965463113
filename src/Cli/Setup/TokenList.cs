using System.Security.Cryptography;
using System.Text;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Setup;

/// <summary>One line of a <see cref="TokenList"/>.</summary>
/// <param name="Name">The owner of the token.</param>
/// <param name="Role">read, write or admin.</param>
/// <param name="Hash">The token's SHA-256, in lower case.</param>
/// <param name="Prefix">The percent-encoded prefix of the keys that the token can use; null for all keys.</param>
internal sealed record ListedToken(string Name, string Role, string Hash, string? Prefix)
{
    /// <summary>The start of the hash. It tells the tokens of one owner apart.</summary>
    public string Id => Hash[..8];

    /// <summary>Returns the token for messages.</summary>
    public override string ToString() => $"{Name} ({Role}, id {Id})";
}

/// <summary>
/// The text of a file of access tokens, with the lines <c>name role sha256 [prefix]</c>. A change keeps all other
/// lines and comments.
/// </summary>
internal sealed record TokenList(string Text)
{
    // The limits of the servers, which would refuse the whole file.
    private const int MaxLines = 1000;
    private const int MaxBytes = 200 * 1024;

    public static TokenList Empty { get; } = new("");

    /// <summary>The tokens, in the order of the file.</summary>
    public ListedToken[] Tokens => [.. Lines.Select(ParseLine).OfType<ListedToken>()];

    private string[] Lines => Text.Length == 0 ? [] : Text.TrimEnd('\n').Split('\n');

    public static string HashOf(string token) =>
        Convert.ToHexStringLower(SHA256.HashData(Encoding.UTF8.GetBytes(token)));

    /// <summary>Returns the list with a further token.</summary>
    /// <exception cref="UsageException">The file would be too long for the servers.</exception>
    public TokenList Add(string name, string role, string token, string? prefix)
    {
        string line = $"{name} {role} {HashOf(token)}";
        if (prefix is not null)
        {
            // Slashes and colons are common in prefixes, and need no escaping.
            line += $" {Uri.EscapeDataString(prefix).Replace("%2F", "/").Replace("%3A", ":")}";
        }

        TokenList longer = Of([.. Lines, line]);
        if (longer.Lines.Length > MaxLines || Encoding.UTF8.GetByteCount(longer.Text) > MaxBytes)
        {
            throw new UsageException(
                $"the file of tokens can have at most {MaxLines} lines and {MaxBytes} bytes; revoke a token first"
            );
        }

        return longer;
    }

    /// <summary>Returns the list without a token.</summary>
    public TokenList Remove(ListedToken token) => Of(Lines.Where(line => ParseLine(line) != token));

    private static TokenList Of(IEnumerable<string> lines) =>
        new(string.Concat(lines.Select(static line => $"{line}\n")));

    // Returns null for a comment, and for a line that the servers would refuse for its form.
    private static ListedToken? ParseLine(string line)
    {
        string[] fields = line.Split((char[]?)null, StringSplitOptions.RemoveEmptyEntries);
        if (
            fields.Length is not (3 or 4)
            || fields[0].StartsWith('#')
            || fields[2].Length != 2 * SHA256.HashSizeInBytes
        )
        {
            return null;
        }

        return new ListedToken(fields[0], fields[1], fields[2].ToLowerInvariant(), fields.ElementAtOrDefault(3));
    }
}
