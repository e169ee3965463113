using System.CommandLine;
using Diststore.Cli.Invocation;
using Diststore.Client;

namespace Diststore.Cli.Commands;

/// <summary>The calls that <c>token</c> and <c>config</c> share.</summary>
internal abstract class ConfigurationCommand(
    string name,
    string description,
    SharedOptions shared,
    params string[] examples
) : CliCommand(name, description, shared, examples)
{
    // Created on demand, because "token recover" must work with a damaged admin token. Lives until the process exits.
    private DiststoreClient? _client;

    protected Task<ConfigurationResponse> ReadAsync(ParseResult parsed, CancellationToken cancellationToken) =>
        ClusterOf(parsed).GetConfigurationAsync(cancellationToken);

    protected Task<ConfigurationChangeResponse> ChangeAsync(
        ParseResult parsed,
        ConfigurationRequest request,
        CancellationToken cancellationToken
    ) => ClusterOf(parsed).ConfigureAsync(request, cancellationToken);

    /// <summary>Names the processes that may lack a change, and returns the exit code.</summary>
    /// <param name="result">The response to the change.</param>
    /// <param name="askAgain">The advice for a revocation that is not confirmed. Only such a change fails.</param>
    protected int ReportUnconfirmed(ConfigurationChangeResponse result, string askAgain = "repeat this command")
    {
        if (result.Unconfirmed.Length == 0)
        {
            return ExitCode.Success;
        }

        string processes = string.Join(", ", result.Unconfirmed);
        if (!result.MayRevoke)
        {
            Terminal.Report($"these get the change when they reach the cluster again: {processes}");
            return ExitCode.Success;
        }

        Terminal.Report(
            $"the change is stored, but these have not confirmed it: {processes}. A process that is cut off accepts "
                + "revoked tokens until it is stopped or reaches the cluster again. "
                + $"To ask again, {askAgain}"
        );
        return ExitCode.Unknown;
    }

    private ClusterOperations ClusterOf(ParseResult parsed)
    {
        _client ??= Shared.CreateClient(parsed);
        return _client.Cluster;
    }
}
