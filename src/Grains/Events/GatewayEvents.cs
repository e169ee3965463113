using Diststore.Contracts;
using Diststore.Core.Model.Monitoring;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.Grains.Events;

/// <summary>
/// Logs and records a gateway that has fallen silent. A gateway that no longer reports to this node may have chosen
/// other nodes. So it is lost only if no node has a recent report of it.
/// </summary>
internal sealed partial class GatewayEvents(
    ClusterMonitor monitor,
    EventRecorder events,
    TimeProvider time,
    ILogger<GatewayEvents> logger
) : BackgroundService
{
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        while (true)
        {
            await Task.Delay(Period, time, stoppingToken);
            GatewayReport[] expired = monitor.Gateways.Expired;
            DateTimeOffset now = time.GetUtcNow(); // the ages of the reports count until here
            if (expired.Length > 0 && await monitor.FindReportingGatewaysAsync() is { } reporting)
            {
                Array.ForEach(expired, report => OnExpired(report, reporting, now));
            }
        }
    }

    private void OnExpired(GatewayReport report, Guid[] reporting, DateTimeOffset now)
    {
        monitor.Gateways.Remove(report);
        if (!report.IsLeaving && !reporting.Contains(report.Id))
        {
            LogLost(report.Status.Name);
            events.GatewayLost(report.Status.Name, lastReport: $"{report.Id:N}-{report.Number}", now - report.Age);
        }
    }

    [LoggerMessage(2065, LogLevel.Warning, "The gateway {Gateway} is lost: it stopped reporting")]
    private partial void LogLost(string gateway);
}
