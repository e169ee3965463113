namespace Diststore.Core.Concurrency;

/// <summary>
/// Limits concurrency. Callers beyond the limit wait in a queue. A caller is rejected if the queue is full, or if its
/// wait times out. Callers can have a weight, such as bytes. The limit then applies to the sum of the weights. A caller
/// whose weight exceeds the limit runs alone. Thread-safe.
/// </summary>
/// <param name="limit">The maximum number of concurrent callers, or the maximum sum of their weights.</param>
/// <param name="maxWaiting">The maximum number of waiting callers.</param>
/// <param name="timeout">The maximum wait.</param>
/// <param name="time">The clock.</param>
/// <param name="options">
/// Decides where waiting callers continue. With <see cref="TaskCreationOptions.None"/>, they continue on their own
/// scheduler, as a node needs. Callers without a scheduler need
/// <see cref="TaskCreationOptions.RunContinuationsAsynchronously"/>. Without that option, they would continue inside
/// <see cref="Release"/>.
/// </param>
public sealed class ConcurrencyLimiter(
    long limit,
    int maxWaiting,
    TimeSpan timeout,
    TimeProvider time,
    TaskCreationOptions options = TaskCreationOptions.None
)
{
    private readonly Lock _lock = new();
    private readonly LinkedList<Waiter> _waiting = new(); // guarded by _lock
    private long _inUse; // guarded by _lock

    /// <summary>
    /// Waits until the caller may run. Returns false if the caller is rejected. Otherwise the caller must call
    /// <see cref="Release"/> when it is done.
    /// </summary>
    public ValueTask<bool> AcquireAsync(long weight = 1)
    {
        LinkedListNode<Waiter> waiter;
        lock (_lock)
        {
            if (_waiting.Count == 0 && Fits(weight))
            {
                _inUse += weight;
                return ValueTask.FromResult(true);
            }

            if (_waiting.Count >= maxWaiting)
            {
                return ValueTask.FromResult(false);
            }

            waiter = _waiting.AddLast(new Waiter(weight, new TaskCompletionSource(options)));
        }

        return WaitAsync(waiter);
    }

    /// <summary>Runs <paramref name="work"/> within the limit, or calls <paramref name="reject"/>.</summary>
    public async Task<T> RunAsync<T>(Func<Task<T>> work, Func<T> reject, long weight = 1)
    {
        if (!await AcquireAsync(weight))
        {
            return reject();
        }

        try
        {
            return await work();
        }
        finally
        {
            Release(weight);
        }
    }

    /// <summary>Releases the weight of a finished caller, and admits the waiting callers that fit now.</summary>
    public void Release(long weight = 1)
    {
        lock (_lock)
        {
            _inUse -= weight;
        }

        AdmitWaiters();
    }

    private async ValueTask<bool> WaitAsync(LinkedListNode<Waiter> waiter)
    {
        try
        {
            await waiter.Value.Admitted.Task.WaitAsync(timeout, time);
            return true;
        }
        catch (TimeoutException)
        {
            lock (_lock)
            {
                // If the waiter is no longer in the list, it was admitted just after the timeout.
                if (waiter.List is null)
                {
                    return true;
                }

                _waiting.Remove(waiter);
            }

            // This caller may have blocked the queue. The next waiter may have a smaller weight, and may fit now.
            AdmitWaiters();
            return false;
        }
    }

    // Completes the tasks outside the lock, because continuations can run inline.
    private void AdmitWaiters()
    {
        while (true)
        {
            TaskCompletionSource admitted;
            lock (_lock)
            {
                LinkedListNode<Waiter>? next = _waiting.First;
                if (next is null || !Fits(next.Value.Weight))
                {
                    return;
                }

                _waiting.Remove(next);
                _inUse += next.Value.Weight;
                admitted = next.Value.Admitted;
            }

            admitted.SetResult();
        }
    }

    private bool Fits(long weight) => _inUse == 0 || _inUse + weight <= limit;

    private sealed record Waiter(long Weight, TaskCompletionSource Admitted);
}
