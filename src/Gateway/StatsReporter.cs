using Diststore.Core.Model.Monitoring;

namespace Diststore.Gateway;

/// <summary>Reports the activity of this gateway to the nodes in turn. Every node can then show it.</summary>
internal sealed partial class StatsReporter(
    IRequestStats activity,
    NodePool nodes,
    TimeProvider time,
    ILogger<StatsReporter> logger
)
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);

    private readonly Guid _id = Guid.NewGuid();

    /// <summary>Reports until <paramref name="stopping"/>, then throws that it was cancelled.</summary>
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

    // The next report replaces a lost one.
    private async Task ReportAsync(ClusterNode node, CancellationToken stopping)
    {
        try
        {
            ProcessStats report = activity.Read(withKeys: true);
            await node.Grain.ReportStatsAsync(_id, report).WaitAsync(ReplyTimeout, time, stopping);
        }
        catch (Exception exception) when (!stopping.IsCancellationRequested)
        {
            LogLost(node.Name, exception.Message);
        }
    }

    [LoggerMessage(2045, LogLevel.Debug, "A report of this gateway's activity to {Node} failed: {Reason}")]
    private partial void LogLost(string node, string reason);
}
