namespace Diststore.Client;

/// <summary>
/// Queues the callers of this client that wait for the same lease. These callers are the lease's contenders. Only the
/// first contender in a queue sends requests. Thread-safe.
/// </summary>
internal sealed class ContenderQueues
{
    private readonly Dictionary<string, Queue> _queues = []; // Guarded by itself.

    /// <summary>
    /// Waits until the caller is the first in the queue of the key. The caller leaves the queue by disposing the
    /// result.
    /// </summary>
    public async Task<IDisposable> EnterAsync(string key, CancellationToken cancellationToken)
    {
        Queue? queue;
        lock (_queues)
        {
            if (!_queues.TryGetValue(key, out queue))
            {
                queue = new Queue(this, key);
                _queues[key] = queue;
            }

            queue.Contenders++;
        }

        try
        {
            await queue.Semaphore.WaitAsync(cancellationToken).ConfigureAwait(false);
            return queue;
        }
        catch
        {
            Leave(queue);
            throw;
        }
    }

    private void Leave(Queue queue)
    {
        lock (_queues)
        {
            queue.Contenders--;
            if (queue.Contenders == 0)
            {
                _queues.Remove(queue.Key);
                queue.Semaphore.Dispose();
            }
        }
    }

    /// <summary>
    /// The contenders for one key. The first one holds the semaphore. <see cref="Dispose"/> does not end the queue: the
    /// first contender calls that method to leave the queue, so that the next contender gets the semaphore.
    /// </summary>
    private sealed class Queue(ContenderQueues queues, string key) : IDisposable
    {
        public string Key => key;

        public SemaphoreSlim Semaphore { get; } = new(initialCount: 1, maxCount: 1);

        /// <summary>The number of contenders, including the first one. Guarded by <c>_queues</c>.</summary>
        public int Contenders { get; set; }

        public void Dispose()
        {
            Semaphore.Release();
            queues.Leave(this);
        }
    }
}
