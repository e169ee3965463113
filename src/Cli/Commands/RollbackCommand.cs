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
            "A version of KEY, or a time: 10m for ten minutes ago, or one as 'history' prints it. "
            + "A change at that very time stays, so give an earlier time to undo it. "
            + "Default for KEY: the state before its last change.",
        HelpName = "VERSION|TIME",
    };
    private readonly Option<bool> _yes = new("--yes", "-y") { Description = "With --prefix: do not ask." };

    public RollbackCommand(SharedOptions shared)
        : base(
            "rollback",
            "Return keys to a former state, and print the difference. If a history is too short, nothing is changed.",
            shared,
            "diststore rollback flags/checkout",
            "diststore rollback flags/checkout --to 3-1042",
            "diststore rollback --prefix config/shop/ --to 10m"
        )
    {
        AddParameters(_keys.Key, _keys.Prefix, _to, _yes);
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
        if (!isKey && !isTime)
        {
            throw new UsageException("--prefix needs --to with a time, such as 10m");
        }

        // The entries are read before their histories. So a change in between fails a condition.
        Dictionary<string, DiststoreEntry> current = isKey
            ? (await client.GetSnapshotAsync([text], options: null, cancellationToken))
                .OfType<DiststoreEntry>()
                .ToDictionary(static entry => entry.Key)
            : await Difference.ReadAsync(client, text, cancellationToken);
        var past = new PastStates(await _keys.ReadAsync(client, parsed, cancellationToken), current);
        Dictionary<string, EntryBody?> states = isTime ? past.AtTime(to!) : past.AtVersion(text, to);
        var difference = new Difference(current, await PastStates.LoadAsync(states, client, cancellationToken));
        await difference.PrintAsync(Terminal, OutputOf(parsed));
        if (isTime && difference.Count == 0)
        {
            Terminal.Report("a change at that very time stays; to undo it, give an earlier time");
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

        await difference.WriteAsync(client, cancellationToken);
        return ExitCode.Success;
    }
}
