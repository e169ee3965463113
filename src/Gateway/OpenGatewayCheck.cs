using Diststore.Core.Model;
using Diststore.Gateway.Settings;

namespace Diststore.Gateway;

/// <summary>
/// Warns if this gateway is <em>open</em>: it requires no access token from clients, although nodes of the cluster do.
/// Checks once, as soon as a node returns the cluster's status.
/// </summary>
internal sealed partial class OpenGatewayCheck(
    GatewaySettings settings,
    ClusterDiststore cluster,
    TimeProvider time,
    ILogger<OpenGatewayCheck> logger
) : BackgroundService
{
    private static readonly TimeSpan RetryPeriod = TimeSpan.FromSeconds(1);

    /// <summary>
    /// Returns a warning if some node requires an access token and this gateway does not; otherwise null.
    /// </summary>
    public static string? FindProblem(GatewaySettings settings, ClusterStatus status)
    {
        string[] nodesWithTokens =
        [
            .. status.Nodes.Where(static node => node.RequiresToken).Select(static node => node.Name),
        ];
        if (settings.HasTokens || nodesWithTokens.Length == 0)
        {
            return null;
        }

        return $"it requires no access token, but these nodes do: {string.Join(", ", nodesWithTokens)}";
    }

    /// <inheritdoc/>
    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        ClusterStatus status = await cluster.GetStatusAsync(stoppingToken);
        while (status.Nodes.Length == 0)
        {
            await Task.Delay(RetryPeriod, time, stoppingToken);
            status = await cluster.GetStatusAsync(stoppingToken);
        }

        if (FindProblem(settings, status) is { } problem)
        {
            LogOpen(problem);
        }
    }

    [LoggerMessage(
        2050,
        LogLevel.Warning,
        "Every client of this gateway can read and change everything: {Problem}. "
            + "Set Diststore:Security:TokensFile as on the nodes."
    )]
    private partial void LogOpen(string problem);
}
