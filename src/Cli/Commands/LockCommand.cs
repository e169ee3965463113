using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Cli.Running;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Runs a command under a lease.</summary>
internal sealed class LockCommand : ClusterCommand
{
    // The lease is lost a tenth of its term before another holder can begin. Half of that allows for clocks.
    private const int TermsPerStop = 40;

    private readonly Argument<string> _key = EntryOptions.Key();
    private readonly Argument<string[]> _command = new("command")
    {
        Description = "The command and its arguments, after --. It gets the variable DISTSTORE_FENCING_TOKEN.",
        HelpName = "COMMAND",
        Arity = ArgumentArity.OneOrMore,
    };
    private readonly Option<bool> _noWait = new("--no-wait")
    {
        Description = $"If another process holds the lock, exit with code {ExitCode.LockHeld}.",
    };
    private readonly Option<string?> _term = new("--term")
    {
        Description = "Time after which another process takes the lock of a failed one: 1s to 10m. Default: 30s.",
        HelpName = "TIME",
    };

    public LockCommand(SharedOptions shared)
        : base(
            "lock",
            $"Run a command while this process holds a lock, and exit with its code. If the lock is lost, the command is ended, and the code is {ExitCode.LockLost}.",
            shared,
            "diststore lock locks/migration -- ./migrate",
            "diststore lock locks/nightly --no-wait -- ./report --all"
        )
    {
        AddParameters(_key, _command, _noWait, _term);
    }

    /// <inheritdoc/>
    protected override async Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    )
    {
        if (parsed.Tokens.All(static token => token.Value != "--"))
        {
            throw new UsageException("the command must follow --, so that it keeps its options");
        }

        TimeSpan term = Durations.Parse(parsed.GetValue(_term) ?? "30s");
        await using DiststoreLease? lease = await AcquireAsync(client, parsed, term, cancellationToken);
        if (lease is null)
        {
            Terminal.Report("another process holds the lock");
            return ExitCode.LockHeld;
        }

        if (lease.IsHeld)
        {
            // The group is disposed of first, so that none of its processes outlives the lease.
            using var group = new ProcessGroup(Terminal, parsed.GetRequiredValue(_command), start =>
                start.Environment["DISTSTORE_FENCING_TOKEN"] = lease.FencingToken.ToString()
            );
            if (Terminal.IsProcessConsole)
            {
                group.ForwardSignals();
            }

            await group.Process.WaitForExitAsync(lease.Lost).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
            if (group.Process.HasExited && lease.IsHeld)
            {
                return group.Process.ExitCode;
            }

            await group.TerminateAsync(term / TermsPerStop);
        }

        Terminal.Report("the lock was lost, so the command may not have done all its work under it");
        return ExitCode.LockLost;
    }

    private async Task<DiststoreLease?> AcquireAsync(
        DiststoreClient client,
        ParseResult parsed,
        TimeSpan term,
        CancellationToken cancellationToken
    )
    {
        string key = parsed.GetRequiredValue(_key);
        try
        {
            return parsed.GetValue(_noWait)
                ? await client.TryAcquireLeaseAsync(key, term, cancellationToken)
                : await client.AcquireLeaseAsync(key, term, cancellationToken);
        }
        catch (InvalidOperationException e)
        {
            throw new UsageException(Failures.MessageOf(e)); // the key has another use
        }
    }
}
