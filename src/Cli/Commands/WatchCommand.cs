using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Running;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Shows changes.</summary>
internal sealed class WatchCommand : ClusterCommand
{
    // Prevents a busy loop if the cluster keeps answering that the changes are no longer available.
    private static readonly TimeSpan RestartDelay = TimeSpan.FromSeconds(1);

    private readonly Option<string?> _prefix = new("--prefix")
    {
        Description = "Only keys that begin with this.",
        HelpName = "PREFIX",
    };
    private readonly Option<string?> _key = new("--key") { Description = "Only this key.", HelpName = "KEY" };
    private readonly Option<string?> _since = new("--since")
    {
        Description = "Resume after this id. 0 begins with the latest change of each key. Default: only new changes.",
        HelpName = "ID",
    };

    private readonly Option<bool> _once = new("--once")
    {
        Description = "Exit after the current changes. Requires --since.",
    };
    private readonly Option<bool> _values = new("--values") { Description = "Include the values." };
    private readonly MaxStaleOption _maxStale = new();
    private readonly Argument<string[]> _command = new("command")
    {
        Description =
            "After --, a command to run instead: at the start, and after each burst of changes. "
            + "Its standard input has all keys with their values, as one JSON object.",
        HelpName = "COMMAND",
        Arity = ArgumentArity.ZeroOrMore,
    };

    public WatchCommand(SharedOptions shared)
        : base(
            "watch",
            "Show changes, one per line, until Ctrl-C.",
            shared,
            "diststore watch --prefix sessions/",
            "diststore watch --key config --values",
            "diststore watch --since 3-1042 --once -o json",
            "diststore watch --prefix config/nginx/ -- ./reload"
        )
    {
        AddParameters(_prefix, _key, _since, _once, _values, _maxStale, _command);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        string? since = parsed.GetValue(_since);
        bool isOnce = parsed.GetValue(_once);
        if (isOnce && since is null)
        {
            throw new UsageException("--once requires --since");
        }

        // Without the dashes, a mistaken prefix would be run as a program.
        string[] command = parsed.GetValue(_command) ?? [];
        if (command is not [] && (since is not null || parsed.Tokens.All(static token => token.Value != "--")))
        {
            throw new UsageException(
                "a command must follow --, and cannot be combined with --since; a prefix needs --prefix"
            );
        }

        TimeSpan? maxStale = _maxStale.TimeOf(parsed);
        if (maxStale is not null && command is [])
        {
            throw new UsageException("--max-stale needs a command, because there are no changes in an outage");
        }

        var watch = new WatchOptions
        {
            Prefix = parsed.GetValue(_prefix),
            Key = parsed.GetValue(_key),
            IncludeValues = parsed.GetValue(_values) || command is not [],
            Live = !isOnce,
        };
        try
        {
            if (command is not [])
            {
                await new StateRunner(Terminal, command, watch, maxStale).RunAsync(client, cancellationToken);
            }

            if (!isOnce)
            {
                ClosedOutput.EndsProcess(Terminal);
            }

            since ??= await client.GetPositionAsync(cancellationToken);
            while (true)
            {
                watch = watch with { Since = since };
                bool reachedEnd = await ShowAsync(client, watch, OutputOf(parsed), cancellationToken);
                if (reachedEnd)
                {
                    return ExitCode.Success;
                }

                Terminal.Report(
                    "the next changes are no longer available; starting over with the latest change of each key"
                );
                await Task.Delay(RestartDelay, cancellationToken);
                // A watch without a resume token begins with the latest change of each key.
                since = null;
            }
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            // Ctrl-C is the normal end of a watch.
            return ExitCode.Success;
        }
    }

    /// <summary>
    /// Prints the changes of a watch. Returns true when the watch has ended, or false if the next changes are no longer
    /// available.
    /// </summary>
    private async Task<bool> ShowAsync(
        DiststoreClient client,
        WatchOptions watch,
        OutputKind output,
        CancellationToken cancellationToken
    )
    {
        var selection = KeySelection.Of(watch.Prefix ?? "");
        try
        {
            IAsyncEnumerable<Change> changes = client.WatchAsync(watch, cancellationToken);
            await foreach (Change change in changes.Where(change => selection.Includes(change.Key ?? "")))
            {
                await Terminal.Text.WriteLineAsync(ChangeLines.Format(change, output));
                await Terminal.Text.FlushAsync(cancellationToken);
            }

            return true;
        }
        catch (DiststoreChangesGoneException)
        {
            return false;
        }
    }
}
