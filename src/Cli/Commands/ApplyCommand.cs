using System.CommandLine;
using Diststore.Cli.Configuring;
using Diststore.Cli.Invocation;
using Diststore.Cli.Transfer;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Makes the keys below a prefix equal to a folder.</summary>
internal sealed class ApplyCommand : ClusterCommand
{
    private readonly Argument<string> _source = new("source")
    {
        Description =
            "The folder. A file's path is its key, without the ending .json. Names that begin with a dot are skipped. "
            + "A text of one line loses its line end.",
        HelpName = "SOURCE",
    };
    private readonly Option<string> _prefix = new("--prefix")
    {
        Description = "The beginning of all keys, such as config/shop/.",
        HelpName = "PREFIX",
        Required = true,
    };
    private readonly Option<bool> _prune = new("--prune") { Description = "Delete the keys that have no file." };
    private readonly Option<bool> _dryRun = new("--dry-run")
    {
        Description = "Only print the difference. Exit code 1 if there is one.",
    };
    private readonly Option<bool> _yes = new("--yes", "-y")
    {
        Description = "Accept several transactions, for more than 256 changes or 4 MiB.",
    };

    public ApplyCommand(SharedOptions shared)
        : base(
            "apply",
            "Make the keys below a prefix equal to a folder. Prints the difference, and writes it in one transaction.",
            shared,
            "diststore apply ./shop --prefix config/shop/ --prune",
            "diststore apply ./shop --prefix config/shop/ --dry-run"
        )
    {
        AddParameters(_source, _prefix, _prune, _dryRun, _yes);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        // With config/shop, the file Db would become config/shopDb, and --prune would empty config/shopping/.
        string prefix = parsed.GetRequiredValue(_prefix);
        if (prefix is not [.., '/' or ':' or '.'])
        {
            throw new UsageException($"--prefix must end with a slash, a colon or a dot, such as '{prefix}/'");
        }

        Dictionary<string, FileEntry?> wanted = SourceFolder.Read(parsed.GetRequiredValue(_source), prefix);
        bool prunes = parsed.GetValue(_prune);
        if (prunes && wanted.Count == 0)
        {
            throw new UsageException("the folder has no files, so nothing is pruned; see 'diststore delete --prefix'");
        }

        Dictionary<string, DiststoreEntry> current = await Difference.ReadAsync(client, prefix, cancellationToken);
        foreach (string key in current.Keys.Where(_ => prunes))
        {
            wanted.TryAdd(key, null);
        }

        var difference = new Difference(current, wanted);
        await difference.PrintAsync(Terminal, OutputOf(parsed));
        if (parsed.GetValue(_dryRun))
        {
            return difference.Count > 0 ? ExitCode.Negative : ExitCode.Success;
        }

        if (difference.IsSplit && !parsed.GetValue(_yes))
        {
            throw new UsageException(
                $"nothing was changed: {difference.Count} changes need several transactions, "
                    + "so readers could see a part of them; use --yes to accept that"
            );
        }

        await difference.WriteAsync(client, cancellationToken);
        return ExitCode.Success;
    }
}
