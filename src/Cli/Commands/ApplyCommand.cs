using System.CommandLine;
using Diststore.Cli.Configuring;
using Diststore.Cli.Invocation;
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
    private readonly MessageOption _message = new();
    private readonly ValueDiff _diff = new();

    public ApplyCommand(SharedOptions shared)
        : base(
            "apply",
            "Make the keys below a prefix equal to a folder. Prints the difference, and writes it as one deployment.",
            shared,
            "diststore apply ./shop --prefix config/shop/ --prune",
            "diststore apply ./shop --prefix config/shop/ --dry-run --diff"
        )
    {
        AddParameters(_source, _prefix, _prune, _dryRun, _diff, _message, _yes);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string prefix = parsed.GetRequiredValue(_prefix);
        SourceFolder.CheckPrefix(prefix);
        NoteBody note = _message.NoteOf(parsed);
        var folder = new SourceFolder(parsed.GetRequiredValue(_source), prefix);
        bool prunes = parsed.GetValue(_prune);
        if (prunes && folder.Entries.Count == 0)
        {
            throw new UsageException("the folder has no files, so nothing is pruned; see 'diststore delete --prefix'");
        }

        note = parsed.GetValue(_dryRun)
            ? note
            : await Checkout.DescribeAsync(Terminal, folder, note, cancellationToken);

        // The deployments are read before the entries. So a deployment in between refuses this one.
        DeploymentsResponse deployments = await client.Histories.ReadDeploymentsAsync(
            prefix,
            limit: 1,
            cancellationToken
        );
        Dictionary<string, DiststoreEntry> current = await Difference.ReadAsync(client, prefix, cancellationToken);
        Report("these names begin with a dot, and are skipped", folder.Skipped);
        if (prunes)
        {
            Prune(folder, current.Keys);
        }

        var difference = new Difference(current, folder.Entries, deployments.MaxValueBytes);
        await difference.PrintAsync(Terminal, OutputOf(parsed), _diff.IsShown(parsed, Terminal));
        difference.ReportFinalChanges(Terminal, deployments.HistoryPrefixes);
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

        await difference.WriteAsync(client, new DeploymentPartBody(prefix, deployments.After, note), cancellationToken);
        return ExitCode.Success;
    }

    private void Prune(SourceFolder folder, IEnumerable<string> keys)
    {
        ILookup<bool, string> withoutFile = keys.Where(key =>
                !folder.Entries.ContainsKey(key) && !folder.IsSkipped(key)
            )
            .ToLookup(folder.IsInEmptyFolder);
        Report(
            "these keys stay, because their folder is empty, as that of a missing submodule is",
            [.. withoutFile[true]]
        );
        foreach (string key in withoutFile[false])
        {
            folder.Entries[key] = null;
        }
    }

    private void Report(string what, List<string> names)
    {
        if (names is not [])
        {
            Terminal.Report($"{what}: {EscapedText.OfSome(names)}");
        }
    }
}
