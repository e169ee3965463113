using System.Diagnostics;
using System.Text.RegularExpressions;
using Diststore.Cli;
using Diststore.Cli.Invocation;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

/// <summary>An example that contains <c>diststore</c>.</summary>
/// <param name="Place">The file and the line.</param>
/// <param name="Text">The shell command.</param>
/// <param name="Shown">The documented output, or an empty string.</param>
internal sealed partial record DocumentedLine(string Place, string Text, string Shown)
{
    private static readonly string[] Files =
    [
        "README.md",
        "docs/reference/cli.md",
        "docs/reference/operations.md",
        "docs/reference/http-api.md",
    ];

    public override string ToString() => $"{Place}: {Text}";

    /// <summary>Returns the examples of the documentation, in code blocks and in the text.</summary>
    public static IEnumerable<DocumentedLine> OfFiles() =>
        Files.SelectMany(static file => OfFile(file, File.ReadAllLines(Path.Combine(Repository.Root, file))));

    /// <summary>Returns the examples of the help.</summary>
    public static IEnumerable<DocumentedLine> OfHelp(Terminal terminal) =>
        CommandLine
            .CreateRoot(terminal)
            .Subcommands.Cast<CliCommand>()
            .SelectMany(static command =>
                command.Examples.Select(example => new DocumentedLine($"diststore {command.Name} --help", example, ""))
            );

    private static IEnumerable<DocumentedLine> OfFile(string file, string[] lines)
    {
        bool isFenced = false;
        for (int i = 0; i < lines.Length; i++)
        {
            string place = $"{file}:{i + 1}";
            isFenced ^= lines[i].StartsWith("```", StringComparison.Ordinal);
            if (!isFenced && !lines[i].StartsWith("    ", StringComparison.Ordinal))
            {
                foreach (Match span in Span().Matches(lines[i]))
                {
                    yield return new DocumentedLine(place, span.Groups[1].Value, "");
                }
            }
            else if (Command().Match(lines[i]) is { Success: true } command)
            {
                IEnumerable<string> shown = lines
                    .Skip(i + 1)
                    .TakeWhile(static line => line.Length > 4 && line[4] != '$')
                    .Select(static line => line[4..]);
                yield return new DocumentedLine(
                    place,
                    command.Groups[2].Value,
                    command.Groups[1].Length > 0 ? string.Join('\n', shown) : ""
                );
            }
        }
    }

    // Includes the programs before it in a pipe.
    [GeneratedRegex(@"^ *(\$ )?((?:[a-z].*[|(] *)?diststore .*)$")]
    private static partial Regex Command();

    [GeneratedRegex("`(diststore [^`]+)`")]
    private static partial Regex Span();
}

/// <summary>Splits lines into words with a shell, without running them.</summary>
internal static class ShellWords
{
    // Only functions can be called. xargs appends a key.
    private const string Recorder = """
        PATH=
        diststore() { printf '%s\0' "$number" "$#" "$@" >&3; }
        xargs() { while [[ $1 == -* ]]; do if [[ $1 == -n ]]; then shift; fi; shift; done; "$@" key; }
        exec 3>&1 >/dev/null 2>&1
        for line; do eval "$line"; number=$((number + 1)); done
        """;

    /// <summary>Returns the arguments of each <c>diststore</c>, with the index of its line.</summary>
    public static async Task<IReadOnlyList<(int Line, string[] Arguments)>> OfAsync(IEnumerable<string> lines)
    {
        // For redirected output.
        using var temporary = new TempDirectory();
        string folder = temporary.Path;
        Directory.CreateDirectory(Path.Combine(folder, ".config/fish/completions"));
        var start = new ProcessStartInfo("bash", ["--norc", "-c", Recorder, "bash", .. lines])
        {
            RedirectStandardOutput = true,
            WorkingDirectory = folder,
        };
        start.Environment["number"] = "0";
        start.Environment["HOME"] = folder;
        using Process bash = Process.Start(start)!;
        string[] words = (await bash.StandardOutput.ReadToEndAsync()).Split('\0');
        await bash.WaitForExitAsync();
        var found = new List<(int, string[])>();
        for (int i = 0; i + 1 < words.Length; )
        {
            int count = int.Parse(words[i + 1], provider: null);
            found.Add((int.Parse(words[i], provider: null), words[(i + 2)..(i + 2 + count)]));
            i += 2 + count;
        }

        return found;
    }
}
