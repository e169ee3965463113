using Diststore.Cluster.Gateways;
using Diststore.Core.Concurrency;

namespace Diststore.Gateway;

/// <summary>
/// Runs the gateway's background work: its links to the nodes, the invalidations and refreshes of its local cache,
/// and its reports. If one of these loops fails, the gateway stops.
/// </summary>
internal sealed partial class ClusterConnection(
    NodePool<NodeGrains> nodes,
    ClusterDiststore store,
    GatewayCache cache,
    StatsReporter reporter,
    TimeProvider time,
    IHostApplicationLifetime lifetime,
    ILogger<ClusterConnection> logger
) : BackgroundService
{
    public override async Task StopAsync(CancellationToken cancellationToken)
    {
        await reporter.ReportLeavingAsync();
        await base.StopAsync(cancellationToken);
    }

    protected override async Task ExecuteAsync(CancellationToken stoppingToken)
    {
        // Wait until the gateway listens. If the HTTP port is in use, the operator then sees only that error, and no
        // messages about connecting.
        var listening = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using CancellationTokenRegistration started = lifetime.ApplicationStarted.Register(listening.SetResult);
        await listening.Task.WaitAsync(stoppingToken);

        LogConnecting();
        await Task.WhenAll(
            WatchAsync(nodes.RunAsync(stoppingToken)),
            WatchAsync(cache.FollowAsync(store, time, stoppingToken)),
            WatchAsync(store.RefreshCacheAsync(stoppingToken)),
            WatchAsync(reporter.RunAsync(stoppingToken))
        );
    }

    private async Task WatchAsync(Task loop)
    {
        await loop.IgnoreFailure();
        if (loop.Exception is { } exception)
        {
            Environment.ExitCode = 1;
            LogFailed(ExceptionText.TraceOf(exception.GetBaseException()));
            lifetime.StopApplication();
        }
    }

    [LoggerMessage(2010, LogLevel.Information, "Connecting to the cluster. Requests wait meanwhile.")]
    private partial void LogConnecting();

    [LoggerMessage(2014, LogLevel.Error, "The gateway stops because of an internal error: {Trace}")]
    private partial void LogFailed(string trace);
}
