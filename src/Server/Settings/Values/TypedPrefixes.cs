using System.Text.RegularExpressions;

namespace Diststore.Server.Settings.Values;

/// <summary>
/// Finds mistakes in a list of key prefixes. Any text is a valid prefix, so a mistake would silently match no key.
/// </summary>
internal static partial class TypedPrefixes
{
    /// <summary>Returns the problem as a sentence that does not quote the text, or null.</summary>
    public static string? FindProblem(string text)
    {
        if (EnvFileRemains.HasComment(text) || OtherComment().IsMatch(text))
        {
            return EnvFileRemains.CommentProblem;
        }

        return CommaList.Parse(text).Select(FindProblemOfPrefix).FirstOrDefault(static problem => problem is not null);
    }

    private static string? FindProblemOfPrefix(string prefix) =>
        prefix switch
        {
            _ when Enclosure().IsMatch(prefix) => "It has quotes or brackets around a prefix. Remove them.",
            _ when OtherSeparator().IsMatch(prefix) => "Separate its prefixes with commas.",
            _ when prefix.Contains('\uFFFD') => "It has bytes that are not UTF-8. Save its file as UTF-8.",
            _ when prefix.AsSpan().ContainsAny('\u200B', '\uFEFF') => "It has an invisible character. Type it again.",
            _ => null,
        };

    [GeneratedRegex(@"\s(;|//|--)|[/:]#\s")]
    private static partial Regex OtherComment();

    // Word processors replace quotes with the characters from U+2018 on.
    [GeneratedRegex("""^["'`\u2018-\u201F]|["'`\u2018-\u201F]$|["'/:]\]$""")]
    private static partial Regex Enclosure();

    // A space between two words can be a part of a key.
    [GeneratedRegex(@"[/:][\s;]")]
    private static partial Regex OtherSeparator();
}
