using System.CommandLine;
using System.Diagnostics.CodeAnalysis;
using Diststore.Client;

namespace Diststore.Cli.Invocation;

/// <summary>A command that connects to a cluster.</summary>
internal abstract class ClusterCommand(string name, string description, SharedOptions shared, params string[] examples)
    : CliCommand(name, description, shared, examples)
{
    private static readonly TimeSpan RepeatInterval = TimeSpan.FromSeconds(1);
    private static readonly TimeSpan OutageQueryTimeout = TimeSpan.FromSeconds(2);

    /// <summary>Prints the result of a write and returns the exit code.</summary>
    protected async Task<int> PrintWriteAsync(ParseResult parsed, string key, WriteResult result)
    {
        if (!result.IsApplied)
        {
            Terminal.Report(
                result.Status == WriteStatus.NotFound
                    ? $"the key {EscapedText.Of(key)} does not exist"
                    : $"the condition on {EscapedText.Of(key)} does not hold; nothing was changed"
            );
            return ExitCode.Negative;
        }

        string status = result.Status.ToString().ToLowerInvariant();
        string? version = result.Version?.ToString();
        string table = version is null ? status : $"{status}, version {version}";
        return await PrintAsync(parsed, new WriteOutput(status, key, version), version ?? status, table);
    }

    /// <summary>
    /// Returns the command's own default for <c>--timeout</c>, or null to use the default of
    /// <see cref="SharedOptions"/>. A command with its own default prints no <see cref="RetryNotice"/>.
    /// </summary>
    protected virtual double? DefaultTimeoutSeconds(ParseResult parsed) => null;

    /// <summary>
    /// Calls <paramref name="show"/> every second until Ctrl-C. Reports an unavailable cluster and continues.
    /// </summary>
    protected async Task RepeatAsync(Func<Task> show, CancellationToken cancellationToken)
    {
        ClosedOutput.EndsProcess(Terminal);
        using var timer = new PeriodicTimer(RepeatInterval);
        try
        {
            do
            {
                try
                {
                    await show();
                }
                catch (DiststoreUnavailableException exception)
                {
                    Terminal.Report($"No node responds: {Failures.MessageOf(exception)}");
                }
            } while (await timer.WaitForNextTickAsync(cancellationToken));
        }
        catch (OperationCanceledException) when (cancellationToken.IsCancellationRequested)
        {
            // Ctrl-C is the normal end.
        }
    }

    /// <summary>Runs the command and returns its exit code.</summary>
    protected abstract Task<int> RunAsync(
        DiststoreClient client,
        ParseResult parsed,
        CancellationToken cancellationToken
    );

    /// <inheritdoc/>
    [SuppressMessage(
        "Reliability",
        "CA2000:Dispose objects before losing scope",
        Justification = "The client lives until the process exits."
    )]
    protected sealed override async Task<int> RunAsync(ParseResult parsed, CancellationToken cancellationToken)
    {
        double? ownTimeout = DefaultTimeoutSeconds(parsed);
        DiststoreClient client = Shared.CreateClient(parsed, ownTimeout);
        try
        {
            return await RunAsync(client, parsed, cancellationToken);
        }
        catch (DiststoreException exception)
            when (ownTimeout is null && exception.Failure is { IsTimeout: true, Kind: FailureKind.Unknown })
        {
            if (await FindOutageAsync(client, cancellationToken) is not { } outage)
            {
                throw;
            }

            CommandFailure failure = Failures.Of(exception)!;
            throw new CommandFailedException(
                failure.Code,
                $"{failure.Message}; the cluster reports: {outage}",
                exception
            );
        }
    }

    // A node holds requests for Limits:FailoverTimeout before it names the cause, and --timeout may be shorter.
    private static async Task<string?> FindOutageAsync(DiststoreClient client, CancellationToken cancellationToken)
    {
        using var deadline = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken);
        deadline.CancelAfter(OutageQueryTimeout);
        try
        {
            return (await client.Cluster.GetAsync(deadline.Token)).WritesRefusedBecause;
        }
        catch (Exception exception) when (exception is DiststoreException or OperationCanceledException)
        {
            return null; // the caller reports the timeout alone
        }
    }
}
