using System.CommandLine;
using Diststore.Cli.Invocation;

namespace Diststore.Cli.Commands;

/// <summary>Prints a completion script for a shell. The script calls this program.</summary>
internal sealed class CompletionCommand : CliCommand
{
    // Each script passes the line up to the cursor, without the program's name, to "diststore [suggest]". If that
    // command prints no suggestions, the shell completes file names.
    private const string Bash = """
        _diststore() {
            local line="${COMP_LINE:0:COMP_POINT}" word="${COMP_WORDS[COMP_CWORD]}"
            line="${line#*[[:space:]]}"
            local IFS=$'\n'
            COMPREPLY=($(compgen -W "$(diststore "[suggest:${#line}]" "$line" 2>/dev/null)" -- "$word"))
        }
        complete -o default -F _diststore diststore

        """;

    private const string Zsh = """
        #compdef diststore
        _diststore() {
            local line="${(j: :)words[2,CURRENT]}"
            local -a found
            found=("${(@f)$(diststore "[suggest:${#line}]" "$line" 2>/dev/null)}")
            found=(${found:#})
            if (( ${#found} )); then compadd -- "${found[@]}"; else _files; fi
        }
        compdef _diststore diststore

        """;

    private const string Fish = """
        function __diststore_complete
            set -l line (commandline -cp | string replace -r '^\s*\S+\s?' '')
            diststore "[suggest:"(string length -- "$line")"]" "$line" 2>/dev/null
        end
        complete -c diststore -a '(__diststore_complete)'

        """;

    private readonly Argument<string> _shell = new("shell") { Description = "bash, zsh or fish.", HelpName = "SHELL" };

    public CompletionCommand(SharedOptions shared)
        : base(
            "completion",
            "Print a script that completes commands and options.",
            shared,
            "source <(diststore completion bash)",
            "diststore completion fish > ~/.config/fish/completions/diststore.fish"
        )
    {
        _shell.AcceptOnlyFromAmong("bash", "zsh", "fish");
        AddParameters(_shell);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        await Terminal.Text.WriteAsync(
            parsed.GetRequiredValue(_shell) switch
            {
                "bash" => Bash,
                "zsh" => Zsh,
                _ => Fish,
            }
        );
        return ExitCode.Success;
    }
}
