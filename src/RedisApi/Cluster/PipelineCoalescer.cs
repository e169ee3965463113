using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.RedisApi.Cluster;

/// <summary>
/// Puts the small pipelines that arrive while a request is under way into the next one. They then share a call, an
/// idempotency record and their timers. Thread-safe.
/// </summary>
/// <param name="time">The clock.</param>
/// <param name="send">Sends a request.</param>
/// <param name="delay">
/// Delays the next request further; null for queries, which need no fsync. Guarded by the lock.
/// </param>
internal sealed class PipelineCoalescer(
    TimeProvider time,
    Func<PipelineRequest, Task<RequestOutcome>> send,
    CommitDelay? delay = null
)
{
    /// <summary>
    /// The limit for the pipelines of a request, in bytes. It must count as a small write at the primary.
    /// </summary>
    public const int MaxBytes = Write.LargeWriteBytes - 1024;

    /// <summary>
    /// The longest time for which a request collects pipelines. Otherwise one request to a node that hangs would hold
    /// up all connections.
    /// </summary>
    public static readonly TimeSpan MaxCollectTime = TimeSpan.FromMilliseconds(20);

    private readonly Lock _lock = new();
    private Collecting? _collecting; // guarded by _lock
    private Task _lastSent = Task.CompletedTask; // guarded by _lock

    /// <summary>
    /// Sends a pipeline once. One that is too large to share a request gets its own.
    /// </summary>
    /// <param name="pipeline">The commands.</param>
    /// <param name="wait">The wait of the pipeline.</param>
    /// <param name="index">The index of the pipeline in the outcome.</param>
    public Task<RequestOutcome> SendAsync(Command[] pipeline, CommandWait wait, out int index)
    {
        int bytes = Command.SizeOf(pipeline);
        if (bytes > MaxBytes)
        {
            index = 0;
            return send(new PipelineRequest(pipeline, wait));
        }

        Collecting collecting;
        Task previous;
        TaskCompletionSource? delayToEnd = null;
        lock (_lock)
        {
            if (_collecting is null || _collecting.SizeBytes + bytes > MaxBytes)
            {
                delayToEnd = _collecting?.DelayEnd; // that request is full
                _collecting = new Collecting();
            }

            collecting = _collecting;
            previous = _lastSent;
            index = collecting.Request.Add(pipeline, wait);
            collecting.SizeBytes += bytes;
            if (delay?.OnArrived() == true)
            {
                delayToEnd ??= collecting.DelayEnd;
            }
        }

        delayToEnd?.TrySetResult();
        if (index == 0)
        {
            _ = CollectAndSendAsync(collecting, previous);
        }

        return collecting.Outcome.Task;
    }

    private async Task CollectAndSendAsync(Collecting collecting, Task previous)
    {
        await previous.WaitAsync(MaxCollectTime, time).IgnoreFailure();
        await DelayAsync(collecting).IgnoreFailure();
        lock (_lock)
        {
            if (_collecting == collecting)
            {
                _collecting = null;
            }

            _lastSent = collecting.Outcome.Task;
        }

        // An exception is not thrown here. SetFromTask passes it to the pipelines.
        long beganAt = time.GetTimestamp();
        Task<RequestOutcome> sending = send(collecting.Request);
        await sending.IgnoreFailure();
        lock (_lock)
        {
            delay?.OnAnswering(collecting.Request.Count, beganAt);
        }

        collecting.Outcome.SetFromTask(sending);
    }

    private Task DelayAsync(Collecting collecting)
    {
        lock (_lock)
        {
            TimeSpan remaining = delay?.Remaining ?? TimeSpan.Zero;
            if (remaining == TimeSpan.Zero || _collecting != collecting)
            {
                return Task.CompletedTask;
            }

            collecting.DelayEnd = new TaskCompletionSource();
            return collecting.DelayEnd.Task.WaitAsync(remaining, time);
        }
    }

    private sealed class Collecting
    {
        public PipelineRequest Request { get; } = new();

        public int SizeBytes { get; set; }

        /// <summary>Ends the commit delay early; null if the request has none.</summary>
        public TaskCompletionSource? DelayEnd { get; set; }

        public TaskCompletionSource<RequestOutcome> Outcome { get; } = new();
    }
}
