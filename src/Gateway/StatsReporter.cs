using Diststore.Core.Model.Monitoring;

namespace Diststore.Gateway;

/// <summary>
/// Reports this gateway's statistics to the nodes, round-robin. Every node can then show these statistics.
/// </summary>
internal sealed partial class StatsReporter(
    IRequestStats stats,
    NodePool nodes,
    TimeProvider time,
    ILogger<StatsReporter> logger
)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);

    // Identifies this start of the gateway in its reports.
    private readonly Guid _incarnationId = Guid.NewGuid();

    /// <summary>Reports until <paramref name="stopping"/> is cancelled.</summary>
    /// <exception cref="OperationCanceledException">The gateway is stopping.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        while (true)
        {
            if (nodes.Next() is { } node)
            {
                await ReportAsync(node, stopping);
            }

            await Task.Delay(Period, time, stopping);
        }
    }

    // A failed report is not repeated, because the next one replaces it.
    private async Task ReportAsync(ClusterNode node, CancellationToken stopping)
    {
        try
        {
            ProcessStats report = stats.Read(withKeys: true); // the keys are the hot keys
            await node.Grain.ReportStatsAsync(_incarnationId, report).WaitAsync(ReplyTimeout, time, stopping);
        }
        catch (Exception exception) when (!stopping.IsCancellationRequested)
        {
            LogReportFailed(node.Name, exception.Message);
        }
    }

    [LoggerMessage(2045, LogLevel.Debug, "A report of this gateway's statistics to {Node} failed: {Reason}")]
    private partial void LogReportFailed(string node, string reason);
}
