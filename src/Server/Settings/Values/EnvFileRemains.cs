using System.Text.RegularExpressions;

namespace Diststore.Server.Settings.Values;

/// <summary>
/// Finds the characters that a shell removes from a value, but that Docker or systemd keep from an env file. They are
/// refused and not removed, because a node may already have its store in a folder with such a name.
/// </summary>
public static partial class EnvFileRemains
{
    internal const string CommentProblem = "It ends with a comment. Put that on a line of its own.";

    /// <summary>Returns the problem as a sentence that does not quote the text, or null.</summary>
    /// <param name="text">The value.</param>
    /// <param name="isVerbatim">True for a path or a name. The parsers of other values ignore white space.</param>
    public static string? Find(string text, bool isVerbatim = true) =>
        text switch
        {
            ['"' or '\'', ..] => "It begins with a quote. Remove the quotes.",
            _ when HasComment(text) => CommentProblem,
            _ when !isVerbatim => null,
            ['~' or '$', ..] => "It begins with ~ or $, which only a shell expands. Write it out.",
            _ when text != text.Trim() => "It begins or ends with a space or a carriage return. Remove that.",
            _ when text.Contains('\uFFFD') => "It has bytes that are not UTF-8. Save its file as UTF-8.",
            _ => null,
        };

    /// <summary>Returns whether a text has # after white space, where a shell begins a comment.</summary>
    internal static bool HasComment(string text) => Comment().IsMatch(text);

    [GeneratedRegex(@"\s#")]
    private static partial Regex Comment();
}
