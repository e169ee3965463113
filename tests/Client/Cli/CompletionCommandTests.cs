using System.Diagnostics;
using Diststore.Tests.Common;

namespace Diststore.Client.Tests.Cli;

public sealed class CompletionCommandTests
{
    [Theory]
    [InlineData("ke", "keys")]
    [InlineData("keys --cou", "--count")]
    [InlineData("completion ba", "bash")]
    public async Task Commands_options_and_words_are_completed(string line, string with)
    {
        ArgumentNullException.ThrowIfNull(line);
        CliRun run = await CliRun.OfAsync([], canAsk: false, $"[suggest:{line.Length}]", line);
        Assert.Contains(with, run.Output.Split('\n', StringSplitOptions.TrimEntries));
    }

    [Theory]
    [InlineData("bash", "complete -o default -F _diststore diststore\n")]
    [InlineData("zsh", "compdef _diststore diststore\n")]
    [InlineData("fish", "complete -c diststore -a '(__diststore_complete)'\n")]
    public async Task Each_shell_has_its_script(string shell, string ends)
    {
        CliRun run = await CliRun.OfAsync([], canAsk: false, "completion", shell);
        Assert.Equal(0, run.Code);
        Assert.EndsWith(ends, run.Output, StringComparison.Ordinal);
        Assert.Equal(2, (await CliRun.OfAsync([], canAsk: false, "completion", "tcsh")).Code);
    }

    [Fact]
    public async Task Bash_accepts_the_script()
    {
        Needs.Linux("bash 4 or later");
        string program = Path.Combine(AppContext.BaseDirectory, "diststore.dll");
        var start = new ProcessStartInfo(
            "bash",
            [
                "--norc",
                "-c",
                $$"""
                diststore() { dotnet '{{program}}' "$@"; }
                source <(diststore completion bash)
                COMP_LINE='diststore keys --co' COMP_POINT=19 COMP_WORDS=(diststore keys --co) COMP_CWORD=2
                _diststore
                echo "${COMPREPLY[@]}"
                """,
            ]
        )
        {
            RedirectStandardOutput = true,
        };
        using Process bash = Process.Start(start)!;
        Assert.Equal("--count\n", await bash.StandardOutput.ReadToEndAsync());
        await bash.WaitForExitAsync();
    }
}
