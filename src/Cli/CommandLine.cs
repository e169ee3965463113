using System.CommandLine;
using System.CommandLine.Help;
using System.CommandLine.Invocation;
using System.CommandLine.Parsing;
using Diststore.Cli.Commands;
using Diststore.Cli.Invocation;
using Diststore.Cli.Redis;

namespace Diststore.Cli;

/// <summary>All commands, in the order of <c>--help</c>. Each is a type in the folder <c>Commands</c>.</summary>
internal static class CommandLine
{
    private static readonly (string Name, Func<SharedOptions, CliCommand> Create)[] Commands =
    [
        ("get", static shared => new GetCommand(shared)),
        ("put", static shared => new PutCommand(shared)),
        ("delete", static shared => new DeleteCommand(shared)),
        ("keys", static shared => new KeysCommand(shared)),
        ("watch", static shared => new WatchCommand(shared)),
        ("incr", static shared => new IncrCommand(shared)),
        ("touch", static shared => new TouchCommand(shared)),
        ("apply", static shared => new ApplyCommand(shared)),
        ("history", static shared => new HistoryCommand(shared)),
        ("rollback", static shared => new RollbackCommand(shared)),
        ("lock", static shared => new LockCommand(shared)),
        ("export", static shared => new ExportCommand(shared)),
        ("import", static shared => new ImportCommand(shared)),
        ("init", static shared => new InitCommand(shared)),
        ("join-file", static shared => new JoinFileCommand(shared)),
        ("join", static shared => new JoinCommand(shared)),
        ("token", static shared => new TokenCommand(shared)),
        ("config", static shared => new ConfigCommand(shared)),
        ("cluster", static shared => new ShowClusterCommand(shared)),
        ("events", static shared => new EventsCommand(shared)),
        ("check", static shared => new CheckCommand(shared)),
        ("slow", static shared => new SlowCommand(shared)),
        ("step-down", static shared => new StepDownCommand(shared)),
        ("maintenance", static shared => new MaintenanceCommand(shared)),
        ("force-election", static shared => new ForceElectionCommand(shared)),
        ("backup", static shared => new BackupCommand(shared)),
        ("restore", static shared => new RestoreCommand(shared)),
        ("forget", NamedNodeCommand.Forget),
        ("release-permit", NamedNodeCommand.ReleasePermit),
        ("voters", static shared => new VotersCommand(shared)),
        ("completion", static shared => new CompletionCommand(shared)),
    ];

    /// <summary>Runs a command line and returns the <see cref="ExitCode"/>.</summary>
    public static Task<int> RunAsync(string[] args, Terminal terminal, CancellationToken cancellationToken = default)
    {
        ParseResult parsed = Parse(args, terminal);
        if (FindError(parsed, args) is { } error)
        {
            terminal.Report($"{RedisAddress.HideCredentials(error)} See: {FullName(parsed.CommandResult)} --help");
            return Task.FromResult(ExitCode.Usage);
        }

        // Ctrl-C cancels the command, and the command must then end within ProcessTerminationTimeout. In a test that
        // timeout is null, so that System.CommandLine does not handle the signals of the test's process. The command
        // "lock" handles them itself.
        bool handlesSignals = terminal.IsProcessConsole && parsed.CommandResult.Command is not LockCommand;
        var configuration = new InvocationConfiguration
        {
            EnableDefaultExceptionHandler = false,
            Output = terminal.Text,
            Error = terminal.Error,
            ProcessTerminationTimeout = handlesSignals ? TimeSpan.FromSeconds(10) : null,
        };
        return parsed.InvokeAsync(configuration, cancellationToken);
    }

    public static ParseResult Parse(string[] args, Terminal terminal)
    {
        // An argument that begins with @ is a key or a value. By default System.CommandLine would read it as the name
        // of a file with more arguments (a "response file"). With bundling, it would read "-hello" as -h.
        var configuration = new ParserConfiguration { ResponseFileTokenReplacer = null, EnablePosixBundling = false };
        return CreateRoot(terminal, args.FirstOrDefault()).Parse(args, configuration);
    }

    /// <summary>
    /// Returns the error in a command line. Returns null if there is no error, or if help was requested.
    /// </summary>
    public static string? FindError(ParseResult parsed, string[] args) =>
        FindValueOfSwitch(parsed, args) ?? FindMissingValue(parsed, args) ?? FindParseError(parsed);

    private static string? FindParseError(ParseResult parsed)
    {
        bool runsCommand = parsed.Action == parsed.CommandResult.Command.Action;
        if (!runsCommand && parsed.Action is not ParseErrorAction)
        {
            return null; // help, the version or a completion was requested
        }

        if (FindUnknownOption(parsed) is { } word)
        {
            return $"'{word}' is not an option of this command. Put keys and values that begin with a dash after --.";
        }

        if (parsed.CommandResult.Command is RootCommand && parsed.UnmatchedTokens.Count > 0)
        {
            return $"There is no command or option '{parsed.UnmatchedTokens[0]}'.";
        }

        return parsed.Errors.Count > 0 ? parsed.Errors[0].Message : null;
    }

    /// <summary>
    /// Creates the root command. If the first argument names a command, only that subcommand is created, so that the
    /// program starts faster.
    /// </summary>
    public static RootCommand CreateRoot(Terminal terminal, string? firstArgument = null)
    {
        var shared = new SharedOptions(terminal);
        var root = new RootCommand("Read, write and operate a Diststore cluster.");
        ICollection<string> helpAliases = root.Options.OfType<HelpOption>().Single().Aliases;
        helpAliases.Remove("/h"); // these are keys or values
        helpAliases.Remove("/?");
        bool namesCommand = Array.Exists(Commands, command => command.Name == firstArgument);
        foreach (var command in Commands)
        {
            if (!namesCommand || command.Name == firstArgument)
            {
                root.Subcommands.Add(command.Create(shared));
            }
        }

        shared.AddTo(root);
        ExamplesHelp.AddTo(root);
        return root;
    }

    // System.CommandLine would read "--if-absent=false" as the switch, and then the argument "false".
    private static string? FindValueOfSwitch(ParseResult parsed, string[] args)
    {
        var switches = parsed.CommandResult.Command.Options.OfType<Option<bool>>();
        foreach (string word in args.TakeWhile(static word => word != "--"))
        {
            if (
                word.Split('=', ':') is [var name, _, ..]
                && switches.Any(one => one.Name == name || one.Aliases.Contains(name))
            )
            {
                return $"{name} takes no value.";
            }
        }

        return null;
    }

    // An empty variable in a script gives "--ttl=" or "--ttl --yes". System.CommandLine would take the next word.
    private static string? FindMissingValue(ParseResult parsed, string[] args)
    {
        HashSet<string> names =
        [
            .. parsed
                .CommandResult.Command.Options.Concat(parsed.RootCommandResult.Command.Options)
                .Where(static option => option.Arity.MinimumNumberOfValues > 0)
                .SelectMany(static option => option.Aliases.Append(option.Name)),
        ];
        for (int i = 0; i < args.Length - 1 && args[i] != "--"; i++)
        {
            if (args[i] is [.. var name, '=' or ':'] && names.Contains(name))
            {
                return $"{name} needs a value.";
            }

            if (names.Contains(args[i]) && args[i + 1].StartsWith("--", StringComparison.Ordinal))
            {
                return $"{args[i]} needs a value. If the value begins with --, write {args[i]}=VALUE.";
            }
        }

        return null;
    }

    // Returns the words that run a command, such as "diststore get".
    private static string FullName(CommandResult command) =>
        command.Parent is CommandResult parent ? $"{FullName(parent)} {command.Command.Name}" : "diststore";

    // Returns the first word before "--" that looks like an option but was parsed as an argument. Without this check, a
    // mistyped option would be used as a key, a value or a prefix.
    private static string? FindUnknownOption(ParseResult parsed)
    {
        foreach (Token token in parsed.Tokens)
        {
            if (token.Type == TokenType.DoubleDash)
            {
                break;
            }

            bool isParsedAsArgument = parsed.CommandResult.Tokens.Contains(token);
            if (isParsedAsArgument && LooksLikeOption(token.Value))
            {
                return token.Value;
            }
        }

        return null;
    }

    // A negative number does not look like an option.
    private static bool LooksLikeOption(string word)
    {
        if (word.Length < 2 || word[0] != '-')
        {
            return false;
        }

        return word[1] == '-' || char.IsAsciiLetter(word[1]);
    }
}
