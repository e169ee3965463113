using System.Diagnostics.Metrics;
using Microsoft.Extensions.Hosting;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Connections.Tls;

/// <summary>Reloads the changed certificate of a host, and reports on it in the log and in metrics.</summary>
internal sealed partial class CertificateWatcher(
    CertificateFiles files,
    string node,
    IMeterFactory meters,
    TimeProvider time,
    ILogger<CertificateWatcher> logger
) : IHostedLifecycleService, IDisposable
{
    /// <summary>
    /// The interval between checks of the files. A change takes effect when two checks in a row have read the same
    /// content, so that a half-written file is not loaded.
    /// </summary>
    public static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    // Only one check runs at a time.
    private string _loggedVersion = files.Version;
    private IReadOnlyList<string> _loggedWarnings = [];
    private ITimer? _timer;

    /// <summary>Begins before the other services, because a silo can take long to start.</summary>
    public Task StartingAsync(CancellationToken cancellationToken)
    {
        files.Observe(meters, node);
        _timer = time.CreateTimer(_ => Check(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        Check();
        return Task.CompletedTask;
    }

    public Task StartAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StartedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppingAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StopAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public Task StoppedAsync(CancellationToken cancellationToken) => Task.CompletedTask;

    public void Dispose() => _timer?.Dispose();

    private void Check()
    {
        files.Reload(time);
        if (_loggedVersion != files.Version)
        {
            _loggedVersion = files.Version;
            LogReloaded(files.Setting, files.Description);
        }

        IReadOnlyList<string> warnings = files.Warnings;
        foreach (string warning in warnings.Except(_loggedWarnings))
        {
            LogWarning(warning);
        }

        _loggedWarnings = warnings;

        // The timer fires once, and is restarted after each check. With a periodic timer, a hanging disk would block
        // one more thread in each period.
        _timer!.Change(Period, Timeout.InfiniteTimeSpan);
    }

    [LoggerMessage(1020, LogLevel.Information, "{Setting} has changed: {Content}.")]
    private partial void LogReloaded(string setting, string content);

    [LoggerMessage(1021, LogLevel.Warning, "{Warning}.")]
    private partial void LogWarning(string warning);
}
