namespace Diststore.Storage;

/// <summary>
/// Dedicated threads for work that may wait for the disk, so that it does not block the thread pool. Each kind of work
/// has its own instance of this class, so that a long scan does not delay the read of one key. The queue needs no limit:
/// <c>SingleFlightReads</c> queues at most one read for each key, and the other callers limit how much they start at once.
/// </summary>
internal sealed class DiskThreads : IDisposable
{
    private readonly Queue<Action> _queue = new(); // also serves as the lock
    private readonly Thread[] _threads;
    private bool _isClosed; // guarded by _queue

    public DiskThreads(string name, int threads)
    {
        _threads = [.. Enumerable.Range(0, threads).Select(_ => new Thread(Run) { IsBackground = true, Name = name })];
        Array.ForEach(_threads, static thread => thread.Start());
    }

    /// <summary>Queues work. Thread-safe. Continuations never run on these threads.</summary>
    public Task<T> RunAsync<T>(Func<T> work)
    {
        var source = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_queue)
        {
            if (_isClosed)
            {
                return Task.FromException<T>(new ObjectDisposedException(nameof(RocksStore)));
            }

            _queue.Enqueue(() => RunAndComplete(source, work));
            Monitor.Pulse(_queue);
        }

        return source.Task;
    }

    /// <summary>Rejects new work, and waits for the queued work.</summary>
    public void Dispose()
    {
        lock (_queue)
        {
            _isClosed = true;
            Monitor.PulseAll(_queue);
        }

        Array.ForEach(_threads, static thread => thread.Join());
    }

    private static void RunAndComplete<T>(TaskCompletionSource<T> source, Func<T> work)
    {
        try
        {
            source.SetResult(work());
        }
        catch (Exception e)
        {
            source.SetException(e);
        }
    }

    private void Run()
    {
        while (Dequeue() is { } work)
        {
            work();
        }
    }

    // Waits for the next work. Returns null once the queue is closed and empty.
    private Action? Dequeue()
    {
        lock (_queue)
        {
            while (_queue.Count == 0 && !_isClosed)
            {
                Monitor.Wait(_queue);
            }

            return _queue.TryDequeue(out Action? work) ? work : null;
        }
    }
}
