using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Operating;

namespace Diststore.Cli.Commands;

/// <summary>
/// Replaces or deletes the data of the local node, which must be stopped. After a confirmation, runs the server program
/// <c>diststored</c>, which does the work.
/// </summary>
internal sealed class RestoreCommand : CliCommand
{
    private readonly Argument<string?> _file = new("file")
    {
        Description = "The backup.",
        HelpName = "FILE",
        Arity = ArgumentArity.ZeroOrOne,
    };
    private readonly Option<bool> _empty = new("--empty")
    {
        Description =
            "Only delete the store of this node. Run it on all other nodes, which then sync from the restored one.",
    };

    private readonly Option<string?> _source = new("--source")
    {
        Description = "Begin a new cluster with the data of NODE. Run it on NODE, which keeps its store.",
        HelpName = "NODE",
    };

    private readonly Option<string?> _config = Daemon.CreateConfigOption();
    private readonly Option<bool> _yes = new("--yes", "-y") { Description = "Do not ask for confirmation." };

    public RestoreCommand(SharedOptions shared)
        : base(
            "restore",
            "Replace the data of the whole cluster with a backup. Stop all nodes first.",
            shared,
            "diststore restore monday.backup",
            "diststore restore --empty",
            "diststore restore --source a"
        )
    {
        AddParameters(_file, _empty, _source, _config, _yes);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        string[] arguments =
        [
            .. OperationArguments(parsed),
            .. Daemon.SettingsArguments(parsed.GetValue(_config), Shared.FolderOf(parsed)),
        ];
        var daemon = new Daemon(Terminal);
        if (!parsed.GetValue(_yes))
        {
            string preview = await daemon.RunAsync([.. arguments, "--dry-run"], cancellationToken);
            await Terminal.Error.WriteLineAsync(preview);
            if (!await Prompts.ConfirmByTypingAsync(Terminal, "yes", "--yes", cancellationToken))
            {
                return ExitCode.Negative;
            }
        }

        string report = await daemon.RunAsync(arguments, cancellationToken);
        return await PrintAsync(parsed, new DoneOutput(report), report);
    }

    private string[] OperationArguments(ParseResult parsed)
    {
        string? file = parsed.GetValue(_file);
        string? source = parsed.GetValue(_source);
        bool[] operations = [file is not null, source is not null, parsed.GetValue(_empty)];
        if (operations.Count(static isGiven => isGiven) != 1)
        {
            throw new UsageException("give exactly one of FILE, --empty and --source");
        }

        if (file is not null)
        {
            return ["--restore", Path.GetFullPath(file)];
        }

        if (source is not null)
        {
            return ["--source", source];
        }

        return ["--empty"];
    }
}
