using System.CommandLine;
using System.Text;
using System.Text.Unicode;
using DiffPlex.Renderer;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Server.Formats;

namespace Diststore.Cli.Configuring;

/// <summary>The option <c>--diff</c>, and the unified diff of two states of a key.</summary>
internal sealed class ValueDiff : Option<bool>
{
    // The time of a diff can grow with the square of the lines.
    private const int MaxLines = 20_000;

    private const string NoLineFeed = "\0"; // no escaped text has it

    public ValueDiff()
        : base("--diff")
    {
        Description =
            "Print the values as a unified diff. They can be secrets, so only a terminal gets them by default.";
    }

    /// <summary>Returns the lines, without the last line feed. A state is null if the key is absent.</summary>
    public static string Of(string key, FileEntry? former, FileEntry? next)
    {
        bool showsTypes = former is not null && next is not null && former.ContentType != next.ContentType;
        string header = $"--- {NameOf(former)}\n+++ {NameOf(next)}";
        byte[] before = former?.Value ?? [];
        byte[] after = next?.Value ?? [];
        if (before.SequenceEqual(after))
        {
            return header;
        }

        if (!IsComparable(before) || !IsComparable(after))
        {
            return $"{header}\n({before.Length} -> {after.Length} bytes, binary or too long for a diff)";
        }

        // A value of one line has no line feed, so its lack is marked only if the other value has one.
        bool marksEnds =
            before is [.., var lastBefore]
            && after is [.., var lastAfter]
            && (lastBefore == '\n') != (lastAfter == '\n');
        string diff = UnidiffRenderer.GenerateUnidiff(TextOf(before), TextOf(after), ignoreWhitespace: false);

        // In a unified diff, an empty file begins at line 0.
        diff = before is [] ? diff.Replace("\n@@ -1,0 ", "\n@@ -0,0 ", StringComparison.Ordinal) : diff;
        diff = after is [] ? diff.Replace(" +1,0 @@", " +0,0 @@", StringComparison.Ordinal) : diff;
        return string.Join('\n', [header, .. diff.Split(['\r', '\n'], StringSplitOptions.RemoveEmptyEntries).Skip(2)])
            .Replace(NoLineFeed, "\n\\ No newline at end of file", StringComparison.Ordinal);

        // The library would show an empty line behind the last line feed.
        string TextOf(byte[] value)
        {
            string text = EscapedText.ForTerminal(Encoding.UTF8.GetString(value));
            return text switch
            {
                [_, .., '\n'] => text[..^1],
                [.., not '\n'] when marksEnds => text + NoLineFeed,
                _ => text,
            };
        }

        string NameOf(FileEntry? state)
        {
            string type = showsTypes ? $"\t{EscapedText.Of(state!.ContentType ?? "")}" : "";
            string expiry = state?.ExpiresAt is { } time ? $"\texpires {Rfc3339.Format(time)}" : "";
            return state is null ? "/dev/null" : $"{EscapedText.Of(key)}{type}{expiry}";
        }
    }

    /// <summary>Returns whether a command prints values.</summary>
    public bool IsShown(ParseResult parsed, Terminal terminal) => parsed.GetValue(this) || terminal.IsOutputTerminal;

    private static bool IsComparable(byte[] value) =>
        Utf8.IsValid(value) && !value.Contains((byte)0) && value.AsSpan().Count((byte)'\n') <= MaxLines;
}
