using Microsoft.Extensions.Logging;

namespace Diststore.Hosting;

/// <summary>
/// Starts a node again whenever it fails, in <c>diststored</c> and in the silo of an application. The pause before a start is half a
/// second, then twice as long each time, up to half a minute. After a minute of uptime it is short again.
/// </summary>
internal sealed partial class NodeRestarts(string node, TimeProvider time, ILogger logger)
{
    /// <summary>The first pause.</summary>
    public static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(500);

    private static readonly TimeSpan s_maxPause = TimeSpan.FromSeconds(30);
    private static readonly TimeSpan s_steady = TimeSpan.FromMinutes(1);

    private readonly RetryLog _log = new();
    private volatile string _notRunningReason = $"{node} is starting";

    /// <summary>Why the node does not run, while that is so. Thread-safe.</summary>
    public string NotRunningReason { get => _notRunningReason; set => _notRunningReason = value; }

    /// <summary>Runs incarnations of the node, one after the other, until <paramref name="stop"/>.</summary>
    /// <param name="run">Runs one, and returns why it failed; null after <paramref name="stop"/>. Gets the failure of the one before.</param>
    /// <param name="afterFailure">Runs before the pause.</param>
    /// <param name="stop">Ends the restarts.</param>
    public async Task RunAsync(Func<Exception?, Task<Exception?>> run, Func<Task>? afterFailure, CancellationToken stop)
    {
        TimeSpan pause = TimeSpan.Zero;
        Exception? failure = null;
        while (!stop.IsCancellationRequested)
        {
            long startedAt = time.GetTimestamp();
            failure = await run(failure);
            if (failure is null || stop.IsCancellationRequested)
            {
                return;
            }

            pause = pause == TimeSpan.Zero || time.GetElapsedTime(startedAt) > s_steady ? MinPause : pause * 2 < s_maxPause ? pause * 2 : s_maxPause;
            NotRunningReason = $"{node} is down and tries to start again at least every {s_maxPause.TotalSeconds} s: {failure.Message}";
            if (_log.OnFailure(failure.Message))
            {
                LogFailed(node, failure.Message);
                LogStartingAgain(node, pause.TotalSeconds, s_maxPause.TotalSeconds);
            }

            await (afterFailure?.Invoke() ?? Task.CompletedTask);
            await Task.Delay(pause, time, stop).ConfigureAwait(ConfigureAwaitOptions.SuppressThrowing);
        }
    }

    /// <summary>Records that an incarnation has joined the cluster.</summary>
    public void OnStarted()
    {
        if (_log.OnSuccess())
        {
            LogStarted(node);
        }
    }

    /// <summary>Runs a step that ends an incarnation. Its error is logged, so that it does not hide why the node ended.</summary>
    public async Task EndAsync(Func<Task> step)
    {
        try
        {
            await step();
        }
        catch (Exception exception)
        {
            LogDidNotStop(node, exception.GetBaseException().Message.Split('\n')[0].Trim());
        }
    }

    [LoggerMessage(EventId = 3001, Level = LogLevel.Warning, Message = "{Node} cannot go on: {Reason}")]
    private partial void LogFailed(string node, string reason);

    [LoggerMessage(EventId = 3002, Level = LogLevel.Information,
        Message = "{Node} starts again in {Seconds} s. It tries until it succeeds, at least every {MaxSeconds} s")]
    private partial void LogStartingAgain(string node, double seconds, double maxSeconds);

    [LoggerMessage(EventId = 3003, Level = LogLevel.Information, Message = "{Node} has started again")]
    private partial void LogStarted(string node);

    [LoggerMessage(EventId = 3004, Level = LogLevel.Warning, Message = "{Node} did not stop in an orderly way: {Reason}")]
    private partial void LogDidNotStop(string node, string reason);
}
