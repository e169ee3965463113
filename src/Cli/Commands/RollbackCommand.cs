using System.CommandLine;
using Diststore.Cli.Configuring;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Returns a key, or all keys with a prefix, to a former state.</summary>
internal sealed class RollbackCommand : ClusterCommand
{
    private readonly HistoryOptions _keys = new();
    private readonly Option<string?> _to = new("--to")
    {
        Description =
            "A version of KEY, the id of a deployment of PREFIX, or a time: 10m for ten minutes ago, or one as 'history' "
            + "prints it. That change stays. Default: undo the last change of KEY, or the last deployment of PREFIX.",
        HelpName = "VERSION|ID|TIME",
    };
    private readonly Option<bool> _dryRun = new("--dry-run")
    {
        Description = "Only print the difference. Exit code 1 if there is one.",
    };
    private readonly MessageOption _message = new();
    private readonly ValueDiff _diff = new();
    private readonly Option<bool> _yes = new("--yes", "-y") { Description = "With --prefix: do not ask." };

    public RollbackCommand(SharedOptions shared)
        : base(
            "rollback",
            "Return keys to a former state, and print the difference. If a history is too short, nothing is changed.",
            shared,
            "diststore rollback flags/checkout",
            "diststore rollback flags/checkout --to 3-1042",
            "diststore rollback --prefix config/shop/",
            "diststore rollback --prefix config/shop/ --to 10m --dry-run"
        )
    {
        AddParameters(_keys.Key, _keys.Prefix, _to, _dryRun, _diff, _message, _yes);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        (string text, bool isKey) = _keys.Select(parsed);
        string? to = parsed.GetValue(_to);
        bool isTime = to is not null && EntryVersion.ParseOrNull(to)?.Position is null;
        NoteBody note = _message.NoteOf(parsed);
        if (isKey && note.Message is not null)
        {
            throw new UsageException("--message needs --prefix, because the rollback of one key is no deployment");
        }

        if (!isKey && !isTime && text != "")
        {
            SourceFolder.CheckPrefix(text);
        }

        // Deployments, entries and histories are read in this order. So a change in between refuses the write.
        DeploymentsResponse? deployments = isKey ? null : await Deployments.ReadAsync(client, text, cancellationToken);
        Dictionary<string, DiststoreEntry> current = isKey
            ? (await client.GetSnapshotAsync([text], options: null, cancellationToken))
                .OfType<DiststoreEntry>()
                .ToDictionary(static entry => entry.Key)
            : await Difference.ReadAsync(client, text, cancellationToken);
        HistoryResponse history = await _keys.ReadAsync(client, parsed, cancellationToken);
        UndoneDeployments? undone =
            isKey || isTime ? null : UndoneDeployments.Select(deployments!.Deployments, history, text, to);
        var past = new PastStates(history, current);
        Dictionary<string, EntryBody?> states = (isTime, isKey) switch
        {
            (true, _) => past.AtTime(to!),
            (_, true) => past.AtVersion(text, to),
            _ => undone is null ? [] : past.BeforeDeployments(undone, Terminal),
        };
        var difference = new Difference(
            current,
            await PastStates.LoadAsync(states, client, cancellationToken),
            deployments?.MaxValueBytes ?? int.MaxValue
        );
        await difference.PrintAsync(Terminal, OutputOf(parsed), _diff.IsShown(parsed, Terminal));
        if (isTime && difference.Count == 0)
        {
            Terminal.Report("a change at that very time stays; to undo it, give an earlier time");
        }

        if (parsed.GetValue(_dryRun))
        {
            return difference.Count > 0 ? ExitCode.Negative : ExitCode.Success;
        }

        if (!isKey && difference.Count > 0 && !parsed.GetValue(_yes))
        {
            string question =
                $"Change these {difference.Count:N0} keys{(difference.IsSplit ? ", in several transactions" : "")}?";
            if (!await Prompts.ConfirmAsync(Terminal, question, "--yes", cancellationToken))
            {
                return ExitCode.Negative;
            }
        }

        note = note with
        {
            Subject = to is null ? $"rollback of {undone?.FirstId}" : $"rollback to {to}",
            Undoes = undone?.FirstId,
        };
        await difference.WriteAsync(client, isKey ? null : new(text, deployments!.After, note), cancellationToken);
        return ExitCode.Success;
    }
}
