using System.CommandLine;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using Diststore.Cli.Commands;
using Diststore.Cli.Invocation;

namespace Diststore.Cli;

/// <summary>All commands, in the order of <c>--help</c>. Each is a type in the folder <c>Commands</c>.</summary>
internal static class CommandLine
{
    private static readonly (string Name, Func<SharedOptions, Terminal, ExampleCommand> Make)[] Commands =
    [
        ("get", static (shared, terminal) => new GetCommand(shared, terminal)),
        ("put", static (shared, terminal) => new PutCommand(shared, terminal)),
        ("delete", static (shared, terminal) => new DeleteCommand(shared, terminal)),
        ("keys", static (shared, terminal) => new KeysCommand(shared, terminal)),
        ("watch", static (shared, terminal) => new WatchCommand(shared, terminal)),
        ("incr", static (shared, terminal) => new IncrCommand(shared, terminal)),
        ("touch", static (shared, terminal) => new TouchCommand(shared, terminal)),
        ("export", static (shared, terminal) => new ExportCommand(shared, terminal)),
        ("import", static (shared, terminal) => new ImportCommand(shared, terminal)),
        ("cluster", static (shared, terminal) => new ShowClusterCommand(shared, terminal)),
        ("events", static (shared, terminal) => new EventsCommand(shared, terminal)),
        ("check", static (shared, terminal) => new CheckCommand(shared, terminal)),
        ("step-down", static (shared, terminal) => new StepDownCommand(shared, terminal)),
        ("maintenance", static (shared, terminal) => new MaintenanceCommand(shared, terminal)),
        ("force-election", static (shared, terminal) => new ForceElectionCommand(shared, terminal)),
        ("backup", static (shared, terminal) => new BackupCommand(shared, terminal)),
        ("restore", static (shared, terminal) => new RestoreCommand(shared, terminal)),
        ("forget", static (shared, terminal) => new ForgetCommand(shared, terminal)),
        ("voters", static (shared, terminal) => new VotersCommand(shared, terminal)),
        ("completion", static (_, terminal) => new CompletionCommand(terminal)),
    ];

    /// <summary>Runs a command line and returns the <see cref="ExitCode"/>.</summary>
    public static Task<int> RunAsync(string[] args, Terminal terminal, CancellationToken cancellationToken = default)
    {
        ParseResult parsed = Parse(args, terminal);
        if (FindError(parsed) is { } error)
        {
            terminal.Report($"{error} See: diststore {parsed.CommandResult.Path()}--help");
            return Task.FromResult(ExitCode.Usage);
        }

        // Ctrl-C cancels the command. It then has this time to end.
        var configuration = new InvocationConfiguration
        {
            EnableDefaultExceptionHandler = false,
            Output = terminal.Text,
            Error = terminal.Error,
            ProcessTerminationTimeout = terminal.IsOfProcess ? TimeSpan.FromSeconds(10) : null,
        };
        return parsed.InvokeAsync(configuration, cancellationToken);
    }

    /// <summary>Parses the arguments.</summary>
    public static ParseResult Parse(string[] args, Terminal terminal)
    {
        // An argument that begins with @ is a key or a value, not a response file.
        var configuration = new ParserConfiguration { ResponseFileTokenReplacer = null };
        return Root(terminal, args.FirstOrDefault()).Parse(args, configuration);
    }

    /// <summary>Returns the error in a command line, or null if there is none or help was requested.</summary>
    public static string? FindError(ParseResult parsed) =>
        parsed.Action is not ParseErrorAction && parsed.Action != parsed.CommandResult.Command.Action ? null
        : FindUnknownOption(parsed) is { } word
            ? $"'{word}' is not an option of this command. Put keys and values that begin with a dash after --."
        : parsed.CommandResult.Command is RootCommand && parsed.UnmatchedTokens is [var unknown, ..]
            ? $"There is no command or option '{unknown}'."
        : parsed.Errors is [var first, ..] ? first.Message
        : null;

    /// <summary>Returns the program with all commands, or only with the first argument's one.</summary>
    public static RootCommand Root(Terminal terminal, string? first = null)
    {
        var shared = new SharedOptions();
        var root = new RootCommand("Read, write and operate a Diststore cluster.");
        int named = Array.FindIndex(Commands, command => command.Name == first);
        foreach ((_, Func<SharedOptions, Terminal, ExampleCommand> make) in named < 0 ? Commands : [Commands[named]])
        {
            root.Subcommands.Add(make(shared, terminal));
        }

        shared.AddTo(root);
        ExamplesHelp.AddTo(root);
        return root;
    }

    // The parser would take it for a key, a value or a prefix. Negative numbers are allowed.
    private static string? FindUnknownOption(ParseResult parsed)
    {
        foreach (Token token in parsed.Tokens)
        {
            if (token.Type == TokenType.DoubleDash)
            {
                break;
            }

            if (
                token.Value is ['-', var second, ..]
                && (second == '-' || char.IsAsciiLetter(second))
                && parsed.CommandResult.Tokens.Contains(token)
            )
            {
                return token.Value;
            }
        }

        return null;
    }
}
