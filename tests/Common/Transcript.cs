using System.Text;
using System.Text.RegularExpressions;

namespace Diststore.Tests.Common;

/// <summary>
/// The commands of a page, and the output that the page shows for them. They come from three kinds of blocks:
/// <list type="bullet">
/// <item>A block <c>sh</c> has only commands, which print nothing.</item>
/// <item>
/// In a block <c>console</c>, a command begins with a prompt, and its output follows. If the output ends with
/// <c>^C</c>, the command runs until it has printed the lines before that.
/// </item>
/// <item>Another block is a file to write, if its first line is a comment with only the name of the file.</item>
/// </list>
/// </summary>
/// <param name="Commands">A script for bash.</param>
/// <param name="Shown">The output of all commands.</param>
internal sealed partial record Transcript(string Commands, string Shown)
{
    private const string CtrlC = "^C\n";

    // For all commands together. A page can start several workers, each of which takes long on a loaded machine.
    private static readonly TimeSpan Deadline = TimeSpan.FromMinutes(3);

    // The first two functions make the programs print as they do in a terminal. stop_after prints the first lines of a
    // program, kills it with its children, and waits for their end. For that, timeout gives them a process group.
    // SIGTERM is not enough: Celery 5.2 sometimes ignores it just after a task has begun, also with Redis.
    private static readonly string Functions = $$"""
        curl() { command curl --no-progress-meter "$@"; }
        redis-cli() { command redis-cli --no-raw "$@"; }
        stop_after() {
          local seconds_left=$(({{Deadline.TotalSeconds + 1}} - SECONDS)) # never 0, which would mean no limit
          exec 3< <(exec timeout --signal=KILL $seconds_left "${@:2}" 2>&1)
          head -n "$1" <&3
          kill -KILL -- -$!
          cat <&3 >/dev/null
        }
        trap 'kill $(jobs -p) 2>/dev/null' EXIT
        """;

    /// <summary>Reads the blocks of a page, or of a part of one.</summary>
    public static Transcript Read(string markdown)
    {
        var commands = new StringBuilder();
        var shown = new StringBuilder();
        foreach ((string language, string text) in Blocks(markdown))
        {
            if (language == "sh")
            {
                commands.Append(text);
            }
            else if (language == "console")
            {
                ReadConsole(text, commands, shown);
            }
            else if (FileName().Match(text) is { Success: true } file)
            {
                commands.Append($"cat >{file.Groups["name"].Value} <<'END_OF_FILE'\n{text}END_OF_FILE\n");
            }
        }

        return new Transcript(commands.ToString(), shown.ToString());
    }

    /// <summary>Returns the fenced blocks that are not indented. The language is empty if a block names none.</summary>
    public static IEnumerable<(string Language, string Text)> Blocks(string markdown) =>
        Block().Matches(markdown).Select(static block => (block.Groups["language"].Value, block.Groups["text"].Value));

    /// <summary>
    /// Runs the commands in one shell, and returns their output. Fails unless it is the shown one. Only the names of
    /// nodes, times, versions, and the widths of a table's columns may differ.
    /// </summary>
    /// <param name="directory">The working directory.</param>
    /// <param name="variables">Environment variables, each as <c>NAME=VALUE</c>.</param>
    public async Task<string> RunAndCompareAsync(string directory, params string[] variables)
    {
        // The timeout also stops the programs that the shell has started. Those of stop_after have their own.
        string[] limit = ["timeout", "--signal=KILL", $"{Deadline.TotalSeconds}"];
        (_, string output) = await ChildProcess.RunAsync(
            directory,
            ["env", .. variables, .. limit, "bash", "-c", $"{Functions}\n{Commands}"],
            Deadline + Eventually.Timeout
        );

        string printed = output.ReplaceLineEndings();
        bool isSame = WithoutVarying(Shown) == WithoutVarying(printed);
        Assert.True(isSame, $"The page shows:\n{Shown}\nThe commands printed:\n{printed}");
        return printed;
    }

    private static string WithoutVarying(string text) => Gap().Replace(Varying().Replace(text, "*"), "  ");

    private static void ReadConsole(string block, StringBuilder commands, StringBuilder shown)
    {
        foreach (Match step in Step().Matches(block))
        {
            string output = step.Groups["output"].Value;
            if (output.EndsWith(CtrlC, StringComparison.Ordinal))
            {
                output = output[..^CtrlC.Length];
                commands.Append($"stop_after {output.AsSpan().Count('\n')} ");
            }

            commands.Append(step.Groups["command"].Value);
            shown.Append(output);
        }
    }

    [GeneratedRegex(@"^```(?<language>\w*)\n(?<text>.*?)^```$", RegexOptions.Multiline | RegexOptions.Singleline)]
    private static partial Regex Block();

    // A command continues in the next line after a backslash. Its output ends at the next prompt.
    [GeneratedRegex(@"^\$ (?<command>(.*\\\n)*.*\n)(?<output>((?!\$ ).*\n)*)", RegexOptions.Multiline)]
    private static partial Regex Step();

    [GeneratedRegex(@"\A(//|#) (?<name>\w+\.\w+)\n")]
    private static partial Regex FileName();

    [GeneratedRegex(@"(?<=\S)  +")]
    private static partial Regex Gap();

    [GeneratedRegex(@"node-\d|[\d-]{10}T[\d:.]+Z|(?<=^|  |of )\d+-\d+(?=  |$)", RegexOptions.Multiline)]
    private static partial Regex Varying();
}
