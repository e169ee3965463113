using Microsoft.Extensions.Logging;

namespace Diststore.Server.Access;

/// <summary>Reloads the changed <see cref="WatchedFiles"/> of a host. Logs each change and each new warning.</summary>
internal sealed partial class FileWatcher(TimeProvider time, ILogger<FileWatcher> logger) : IDisposable
{
    /// <summary>
    /// The interval between checks of the files. A change takes effect when two checks in a row have read the same
    /// content, so that a half-written file is not loaded.
    /// </summary>
    public static readonly TimeSpan Period = TimeSpan.FromSeconds(1);

    private readonly List<ITimer> _timers = [];

    /// <summary>Starts to watch files. Call this method while the host is being built.</summary>
    public void Add(WatchedFiles files)
    {
        string loggedVersion = files.Version;
        IReadOnlyList<string> loggedWarnings = [];

        // The timer and Check refer to each other, so the variable must exist first. Check starts the timer.
        ITimer timer = null!;
        timer = time.CreateTimer(_ => Check(), null, Timeout.InfiniteTimeSpan, Timeout.InfiniteTimeSpan);
        _timers.Add(timer);
        Check();

        void Check()
        {
            files.Reload(time);
            if (loggedVersion != files.Version)
            {
                loggedVersion = files.Version;
                LogReloaded(files.Setting, files.Description);
            }

            IReadOnlyList<string> warnings = files.Warnings;
            foreach (string warning in warnings.Except(loggedWarnings))
            {
                LogWarning(warning);
            }

            loggedWarnings = warnings;

            // The timer fires once, and is restarted after each check. With a periodic timer, a hanging disk would
            // block one more thread in each period.
            timer.Change(Period, Timeout.InfiniteTimeSpan);
        }
    }

    public void Dispose() => _timers.ForEach(static timer => timer.Dispose());

    [LoggerMessage(1020, LogLevel.Information, "{Setting} has changed: {Content}.")]
    private partial void LogReloaded(string setting, string content);

    [LoggerMessage(1021, LogLevel.Warning, "{Warning}.")]
    private partial void LogWarning(string warning);
}
