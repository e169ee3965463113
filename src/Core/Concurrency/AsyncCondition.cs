namespace Diststore.Core.Concurrency;

/// <summary>A condition variable for async code. Not thread-safe: all callers must run on one scheduler.</summary>
internal sealed class AsyncCondition
{
    private TaskCompletionSource<bool>? _signal;

    private Task<bool> Signal
    {
        get
        {
            _signal ??= new TaskCompletionSource<bool>();
            return _signal.Task;
        }
    }

    /// <summary>Wakes all callers that are waiting now.</summary>
    public void NotifyAll()
    {
        TaskCompletionSource<bool>? signal = _signal;
        _signal = null;
        signal?.SetResult(true);
    }

    public Task WaitAsync() => Signal;

    /// <summary>Waits for the next <see cref="NotifyAll"/>. Returns false after the timeout, if there is one.</summary>
    public Task<bool> WaitAsync(TimeSpan? timeout, TimeProvider time, CancellationToken stopping) =>
        timeout is { } limit ? WaitAtMostAsync(limit, time, stopping) : Signal;

    private async Task<bool> WaitAtMostAsync(TimeSpan timeout, TimeProvider time, CancellationToken stopping)
    {
        if (timeout <= TimeSpan.Zero)
        {
            return false;
        }

        // SuppressThrowing avoids a TimeoutException. Timeouts are common here, and exceptions are expensive.
        Task notified = WaitAsync().WaitAsync(timeout, time, stopping);
        await notified.IgnoreFailure();
        stopping.ThrowIfCancellationRequested();
        return notified.IsCompletedSuccessfully;
    }
}
