namespace Diststore.Client;

/// <summary>
/// Lets one contender per key ask the cluster. The others of this client wait here, in their order. Thread-safe.
/// </summary>
internal sealed class ContenderQueues
{
    private readonly Dictionary<string, Queue> _queues = new(StringComparer.Ordinal); // Guarded by itself.

    /// <summary>
    /// Waits until no other contender of this client asks for the key. The caller disposes of the result.
    /// </summary>
    public async Task<IDisposable> EnterAsync(string key, CancellationToken cancellationToken)
    {
        Queue? queue;
        lock (_queues)
        {
            if (!_queues.TryGetValue(key, out queue))
            {
                _queues[key] = queue = new Queue(this, key);
            }

            queue.Contenders++;
        }

        try
        {
            await queue.First.WaitAsync(cancellationToken).ConfigureAwait(false);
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
            if (--queue.Contenders == 0)
            {
                _queues.Remove(queue.Key);
                queue.First.Dispose();
            }
        }
    }

    private sealed class Queue(ContenderQueues queues, string key) : IDisposable
    {
        public string Key => key;

        public SemaphoreSlim First { get; } = new(1, 1);

        public int Contenders { get; set; }

        public void Dispose()
        {
            First.Release();
            queues.Leave(this);
        }
    }
}
