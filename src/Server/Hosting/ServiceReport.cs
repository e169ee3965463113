using System.Globalization;
using System.Net.Sockets;
using Diststore.Core.Concurrency;
using Microsoft.Extensions.Hosting.Systemd;
using Notification = Microsoft.Extensions.Hosting.Systemd.ServiceState;

namespace Diststore.Server.Hosting;

/// <summary>The state of a process, as reported to its service manager.</summary>
/// <param name="IsReady">True if the process can serve requests.</param>
/// <param name="Status">A short description in one line.</param>
public readonly record struct ServiceState(bool IsReady, string Status)
{
    /// <summary>Combines the reasons of the health checks, each of which is null if its check passes.</summary>
    public static ServiceState Of(string? notReadyReason, string? notWritableReason)
    {
        if (notReadyReason is not null)
        {
            return new ServiceState(IsReady: false, $"Not ready: {notReadyReason}");
        }

        if (notWritableReason is not null)
        {
            return new ServiceState(IsReady: true, $"Ready, but not writable: {notWritableReason}");
        }

        return new ServiceState(IsReady: true, "Ready");
    }
}

/// <summary>
/// Reports readiness, status, progress and shutdown to the service manager (systemd), if there is one. .NET's
/// <c>UseSystemd</c> is not used, because it would report readiness as soon as a host has started, and has no watchdog.
/// </summary>
public sealed class ServiceReport(
    ISystemdNotifier notifier,
    Func<ServiceState> getState,
    Func<Task<bool>> isAlive,
    TimeProvider time
)
{
    private static readonly TimeSpan ShortPeriod = TimeSpan.FromMilliseconds(100); // before readiness, and for retries
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    // A starting process may wait long for other nodes. This message extends the manager's timeout for the start, so
    // that the manager does not kill the process.
    private static readonly string ExtendTimeoutMessage =
        "EXTEND_TIMEOUT_USEC=" + TimeSpan.FromSeconds(30).TotalMicroseconds.ToString(CultureInfo.InvariantCulture);

    /// <summary>Reports until the shutdown begins. Call this once the process accepts requests.</summary>
    /// <param name="state">Returns the current state. Thread-safe.</param>
    /// <param name="isAlive">
    /// Completes only while the process makes progress. Returns false if the process cannot continue.
    /// </param>
    /// <param name="stop">Cancelled when the shutdown begins.</param>
    public static Task RunAsync(Func<ServiceState> state, Func<Task<bool>> isAlive, CancellationToken stop)
    {
        var notifier = new SystemdNotifier();
        if (!notifier.IsEnabled)
        {
            return Task.CompletedTask;
        }

        return new ServiceReport(notifier, state, isAlive, TimeProvider.System).RunAsync(ReadWatchdogTimeout(), stop);
    }

    internal async Task RunAsync(TimeSpan watchdogTimeout, CancellationToken stop)
    {
        Task watchdog = Task.CompletedTask;
        if (watchdogTimeout > TimeSpan.Zero)
        {
            watchdog = NotifyWatchdogAsync(watchdogTimeout / 2, stop);
        }

        await ReportStateAsync(stop);
        TryNotify("STOPPING=1\nSTATUS=Stopping");
        await watchdog;
    }

    // Returns zero without a watchdog.
    private static TimeSpan ReadWatchdogTimeout()
    {
        string? text = Environment.GetEnvironmentVariable("WATCHDOG_USEC");
        return long.TryParse(text, CultureInfo.InvariantCulture, out long microseconds)
            ? TimeSpan.FromMicroseconds(microseconds)
            : TimeSpan.Zero;
    }

    private async Task ReportStateAsync(CancellationToken stop)
    {
        bool isReadyReported = false;
        string? reportedStatus = null;
        long reportedAt = 0;
        while (!stop.IsCancellationRequested)
        {
            ServiceState state = getState();
            string status = $"STATUS={state.Status.ReplaceLineEndings(" ")}";
            if (isReadyReported)
            {
                if (status != reportedStatus && TryNotify(status))
                {
                    reportedStatus = status;
                }
            }
            else if (state.IsReady)
            {
                isReadyReported = TryNotify($"READY=1\n{status}");
                reportedStatus = status;
            }
            else if (status != reportedStatus || time.GetElapsedTime(reportedAt) >= Period)
            {
                bool isSent = TryNotify($"{ExtendTimeoutMessage}\n{status}");
                reportedStatus = isSent ? status : null;
                reportedAt = time.GetTimestamp();
            }

            TimeSpan delay = isReadyReported ? Period : ShortPeriod;
            await Task.Delay(delay, time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // A process that hangs or cannot continue sends nothing, and the manager restarts it.
    private async Task NotifyWatchdogAsync(TimeSpan period, CancellationToken stop)
    {
        try
        {
            while (await isAlive().WaitAsync(stop))
            {
                // A failed notification is repeated soon. Waiting another full period would reach the watchdog's
                // timeout, which is two periods.
                bool isSent = TryNotify("WATCHDOG=1");
                TimeSpan retryDelay = period.AtMost(ShortPeriod);
                await Task.Delay(isSent ? period : retryDelay, time, stop);
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The manager has a separate timeout for the shutdown.
        }
    }

    private bool TryNotify(string lines)
    {
        try
        {
            notifier.Notify(new Notification(lines));
            return true;
        }
        catch (SocketException)
        {
            // The service manager is restarting. The caller tries again.
            return false;
        }
    }
}
