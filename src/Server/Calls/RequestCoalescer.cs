using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;

namespace Diststore.Server.Calls;

/// <summary>
/// Puts the small pipelines, here items, that arrive while a request is under way into the next one. They then share a call, an
/// idempotency record and their timers. Thread-safe.
/// </summary>
/// <typeparam name="TOutcome">The outcome of a request.</typeparam>
/// <param name="time">The clock.</param>
/// <param name="send">Sends a request.</param>
/// <param name="delay">
/// Delays the next request further; null for queries, which need no fsync. Guarded by the lock.
/// </param>
public sealed class RequestCoalescer<TOutcome>(
    TimeProvider time,
    Func<Command[][], WaitingClients, Task<TOutcome>> send,
    CommitDelay? delay = null
)
{
    // The limit for the items of a request. It must count as a small write at the primary.
    internal const int MaxBytes = Write.LargeWriteBytes - 1024;

    // The longest time for which a request collects items. Otherwise one request to a node that hangs would hold up all
    // connections.
    internal static readonly TimeSpan MaxCollectTime = TimeSpan.FromMilliseconds(20);

    private readonly Lock _lock = new();
    private Collecting? _collecting; // guarded by _lock
    private Task _lastSent = Task.CompletedTask; // guarded by _lock

    /// <summary>Sends an item once. One that is too large to share a request gets its own.</summary>
    /// <param name="item">The item.</param>
    /// <param name="bytes">Its size.</param>
    /// <param name="wait">The wait of its client.</param>
    /// <param name="index">The index of the item in the outcome.</param>
    public Task<TOutcome> SendAsync(Command[] item, int bytes, RequestWait wait, out int index)
    {
        if (bytes > MaxBytes)
        {
            index = 0;
            return send([item], new WaitingClients(wait));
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
            index = collecting.Items.Count;
            collecting.Items.Add(item);
            collecting.Waits.Add(wait);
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

        // An exception is not thrown here. SetFromTask passes it to the clients.
        long beganAt = time.GetTimestamp();
        Task<TOutcome> sending = send([.. collecting.Items], new WaitingClients(collecting.Waits));
        await sending.IgnoreFailure();
        lock (_lock)
        {
            delay?.OnAnswering(collecting.Items.Count, beganAt);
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
        public List<Command[]> Items { get; } = [];

        public List<RequestWait> Waits { get; } = [];

        public int SizeBytes { get; set; }

        /// <summary>Ends the commit delay early; null if the request has none.</summary>
        public TaskCompletionSource? DelayEnd { get; set; }

        public TaskCompletionSource<TOutcome> Outcome { get; } = new();
    }
}
