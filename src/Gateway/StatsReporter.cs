using Diststore.Cluster.Gateways;
using Diststore.Contracts;
using Diststore.Core.Model;
using Diststore.Core.Model.Configuration;
using Diststore.Core.Model.Monitoring;
using Diststore.Gateway.Settings;
using Diststore.Server.Hosting;

namespace Diststore.Gateway;

/// <summary>Reports this gateway's state and statistics to nodes. Every node can then show them. Thread-safe.</summary>
internal sealed partial class StatsReporter(
    IRequestStats stats,
    NodePool<NodeGrains> nodes,
    GatewaySettings settings,
    TimeProvider time,
    ILogger<StatsReporter> logger
)
{
    // Two nodes get each report. If the gateway fails together with one of them, the other still notices its silence.
    private const int Receivers = 2;

    private static readonly TimeSpan Period = TimeSpan.FromSeconds(2);
    private static readonly TimeSpan ReplyTimeout = TimeSpan.FromSeconds(1);

    // A new configuration is reported within this time, because an operator's command waits for that.
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromMilliseconds(200);

    // Identifies this start of the gateway in its reports.
    private readonly Guid _incarnationId = Guid.NewGuid();
    private long _number;
    private volatile bool _isLeaving;

    public GatewayStatus Status =>
        new(
            settings.Node.Name,
            settings.Url,
            ProductVersion.Text,
            [.. AnsweringLinks.Select(static link => link.Name).Distinct().Order(StringComparer.Ordinal)],
            [
                .. settings
                    .CurrentWarnings.Append(nodes.Refusal)
                    .Append(ProcessorShortage.OfProcess.Warning)
                    .OfType<string>(),
            ],
            IsReady: nodes.NotReadyReason is null,
            settings.ComparedLimits
        );

    private IEnumerable<NodeLink<NodeGrains>> AnsweringLinks =>
        nodes.Links.Where(static link => link.State < LinkState.Silent);

    /// <summary>Reports until <paramref name="stopping"/> is cancelled.</summary>
    /// <exception cref="OperationCanceledException">The gateway is stopping.</exception>
    public async Task RunAsync(CancellationToken stopping)
    {
        ConfigurationVersion reported = default;
        long reportedAt = time.GetTimestamp();
        while (true)
        {
            await Task.Delay(CheckPeriod, time, stopping);
            ConfigurationVersion current = settings.Configuration.Current.Version;
            if (current != reported || time.GetElapsedTime(reportedAt) >= Period)
            {
                await ReportAsync();
                reported = current;
                reportedAt = time.GetTimestamp();
            }
        }
    }

    /// <summary>Reports that the gateway stops in an orderly way, so that it does not count as lost.</summary>
    public Task ReportLeavingAsync()
    {
        _isLeaving = true;
        return ReportAsync();
    }

    // A gateway that refuses its clients still reports, because operators must learn why. A failed report is not
    // repeated, because the next one replaces it.
    private Task ReportAsync()
    {
        long number = Interlocked.Increment(ref _number);
        var report = new GatewayReport(_incarnationId, stats.Read(withKeys: true), Status, number, _isLeaving)
        {
            Configuration = settings.Configuration.Current.Version,
        };
        var links = AnsweringLinks.OrderBy(static link => link.State == LinkState.NotReady);
        return Task.WhenAll(links.Take(_isLeaving ? int.MaxValue : Receivers).Select(SendAsync));

        async Task SendAsync(NodeLink<NodeGrains> link)
        {
            CallResult<bool> result = await link.CallAsync(node => node.Admin.ReportStatsAsync(report), ReplyTimeout);
            if (!result.Reply)
            {
                LogReportFailed(link.Name, result.Error ?? "it has too many gateways");
            }
        }
    }

    [LoggerMessage(2045, LogLevel.Debug, "A report of this gateway's statistics to {Node} failed: {Reason}")]
    private partial void LogReportFailed(string node, string reason);
}
