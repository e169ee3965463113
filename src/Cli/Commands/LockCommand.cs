using System.CommandLine;
using System.Diagnostics;
using Diststore.Cli.Invocation;
using Diststore.Cli.Running;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>Runs a command under a lease.</summary>
internal sealed class LockCommand : ClusterCommand
{
    // The lease is lost a tenth of its term before another holder can begin. Half of that allows for clocks.
    private const int TermsPerStop = 40;

    private static readonly TimeSpan MaxHold = TimeSpan.FromDays(31);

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
    private readonly Option<string?> _hold = new("--hold")
    {
        Description = "Keep the lock taken for this long from its start, even if the command ends earlier. Up to 31d.",
        HelpName = "TIME",
    };

    public LockCommand(SharedOptions shared)
        : base(
            "lock",
            $"Run a command while this process holds a lock, and exit with its code. If the lock is lost, the command is ended, and the code is {ExitCode.LockLost}.",
            shared,
            "diststore lock locks/migration -- ./migrate",
            "diststore lock locks/nightly --no-wait --hold 1h -- ./report --all"
        )
    {
        AddParameters(_key, _command, _noWait, _term, _hold);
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
        TimeSpan hold = parsed.GetValue(_hold) is { } text ? Durations.Parse(text) : TimeSpan.Zero;
        if (hold > MaxHold)
        {
            throw new UsageException($"--hold must be at most {MaxHold.Days}d");
        }

        await using DiststoreLease? lease = await AcquireAsync(client, parsed, term, cancellationToken);
        if (lease is null)
        {
            Terminal.Report("another process holds the lock, or has left it taken with --hold");
            return ExitCode.LockHeld;
        }

        long began = Stopwatch.GetTimestamp();
        var run = new LockedRun(Terminal, lease, stopTime: term / TermsPerStop);
        if (!lease.IsHeld || await run.RunAsync(parsed.GetRequiredValue(_command)) is not { } code)
        {
            Terminal.Report("the lock was lost, so the command may not have done all its work under it");
            return ExitCode.LockLost;
        }

        await HoldAsync(lease, hold - Stopwatch.GetElapsedTime(began));
        return code;
    }

    // The exit code stays that of the command, because a script would otherwise repeat a job that is done.
    private async Task HoldAsync(DiststoreLease lease, TimeSpan time)
    {
        try
        {
            if (time > TimeSpan.Zero && !await lease.LeaveTakenAsync(time))
            {
                Terminal.Report("the lock was lost after the command had ended, so --hold has no effect");
            }
        }
        catch (DiststoreException e)
        {
            Terminal.Report($"--hold may have no effect: {Failures.MessageOf(e)}");
        }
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
