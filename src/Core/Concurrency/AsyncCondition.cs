namespace Diststore.Core.Concurrency;

/// <summary>A condition variable for async code. Not thread-safe: all callers must run on one scheduler.</summary>
internal sealed class AsyncCondition
{
    private TaskCompletionSource? _signal;

    /// <summary>Wakes all callers that are waiting now.</summary>
    public void NotifyAll()
    {
        TaskCompletionSource? signal = _signal;
        _signal = null;
        signal?.SetResult();
    }

    public Task WaitAsync()
    {
        _signal ??= new TaskCompletionSource();
        return _signal.Task;
    }

    /// <summary>Waits for the next <see cref="NotifyAll"/>. Returns false after <paramref name="timeout"/>.</summary>
    public async Task<bool> WaitAsync(TimeSpan timeout, TimeProvider time, CancellationToken stopping)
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
