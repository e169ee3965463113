using System.Globalization;

namespace Diststore.Logging;

/// <summary>The state of a process, as reported to its service manager.</summary>
/// <param name="IsReady">True if the process can serve requests.</param>
/// <param name="Status">A short description in one line.</param>
public readonly record struct ServiceState(bool IsReady, string Status)
{
    /// <summary>Combines the reasons of the health checks, which are null if all is well.</summary>
    public static ServiceState Of(string? notReadyBecause, string? notWritableBecause) => (notReadyBecause, notWritableBecause) switch
    {
        ({ } reason, _) => new(false, $"Not ready: {reason}"),
        (_, { } reason) => new(true, $"Ready, but not writable: {reason}"),
        _ => new(true, "Ready"),
    };
}

/// <summary>Reports readiness, status, progress and shutdown to the service manager, if there is one.</summary>
public sealed class ServiceReport
{
    private static readonly TimeSpan StartPeriod = TimeSpan.FromMilliseconds(100); // before readiness, and for retries
    private static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    // A starting process may wait long for other nodes. This keeps the manager from ending it.
    private static readonly string ExtendTimeout =
        "EXTEND_TIMEOUT_USEC=" + TimeSpan.FromSeconds(30).TotalMicroseconds.ToString(CultureInfo.InvariantCulture);

    private readonly ServiceManager _manager;
    private readonly Func<ServiceState> _state;
    private readonly Func<Task<bool>> _isAlive;
    private readonly TimeProvider _time;

    internal ServiceReport(ServiceManager manager, Func<ServiceState> state, Func<Task<bool>> isAlive, TimeProvider time) =>
        (_manager, _state, _isAlive, _time) = (manager, state, isAlive, time);

    /// <summary>Reports until the shutdown begins. Call this once the process accepts requests.</summary>
    /// <param name="state">Returns the current state. Thread-safe.</param>
    /// <param name="isAlive">
    /// Completes only while the process makes progress. Returns false if it cannot continue.
    /// </param>
    /// <param name="time">The clock.</param>
    /// <param name="stop">Cancelled when the shutdown begins.</param>
    public static Task RunAsync(Func<ServiceState> state, Func<Task<bool>> isAlive, TimeProvider time, CancellationToken stop) =>
        ServiceManager.FromEnvironment() is { } manager ? new ServiceReport(manager, state, isAlive, time).RunAsync(stop) : Task.CompletedTask;

    internal async Task RunAsync(CancellationToken stop)
    {
        Task watchdog = _manager.WatchdogTime is { } time ? NotifyWatchdogAsync(time / 2, stop) : Task.CompletedTask;
        await ReportStateAsync(stop);
        _manager.TryNotify("STOPPING=1\nSTATUS=Stopping");
        await watchdog;
    }

    private async Task ReportStateAsync(CancellationToken stop)
    {
        bool isReadyReported = false;
        string? reported = null;
        long reportedAt = 0;
        while (!stop.IsCancellationRequested)
        {
            ServiceState state = _state();
            string status = $"STATUS={state.Status.ReplaceLineEndings(" ")}";
            if (!isReadyReported && state.IsReady)
            {
                isReadyReported = _manager.TryNotify($"READY=1\n{status}");
                reported = status;
            }
            else if (!isReadyReported && (status != reported || _time.GetElapsedTime(reportedAt) >= Period))
            {
                reported = _manager.TryNotify($"{ExtendTimeout}\n{status}") ? status : null;
                reportedAt = _time.GetTimestamp();
            }
            else if (isReadyReported && status != reported && _manager.TryNotify(status))
            {
                reported = status;
            }

            await Task.Delay(isReadyReported ? Period : StartPeriod, _time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    // A process that hangs or cannot continue sends nothing, and the manager restarts it.
    private async Task NotifyWatchdogAsync(TimeSpan period, CancellationToken stop)
    {
        try
        {
            while (await _isAlive().WaitAsync(stop))
            {
                // Retry a failed notification soon. After another full period, the watchdog would already have expired.
                bool isSent = _manager.TryNotify("WATCHDOG=1");
                await Task.Delay(isSent || period < StartPeriod ? period : StartPeriod, _time, stop);
            }
        }
        catch (OperationCanceledException) when (stop.IsCancellationRequested)
        {
            // The manager has a separate timeout for the shutdown.
        }
    }
}
