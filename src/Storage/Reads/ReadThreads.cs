namespace Diststore.Storage.Reads;

/// <summary>
/// Dedicated threads for reads that may wait for the disk, so that such reads do not block the thread pool. Each kind
/// of read has its own instance of this class, so that a long scan does not delay the read of one key. The queue needs
/// no limit: <see cref="SingleFlightReads"/> queues at most one read for each key, and the callers of <c>IStore</c>
/// limit how many reads of the other kinds they start at once.
/// </summary>
internal sealed class ReadThreads : IDisposable
{
    private readonly Queue<Action> _queue = new(); // also serves as the lock
    private readonly Thread[] _threads;
    private bool _isClosed; // guarded by _queue

    public ReadThreads(string name, int threads)
    {
        _threads = [.. Enumerable.Range(0, threads).Select(_ => new Thread(Run) { IsBackground = true, Name = name })];
        Array.ForEach(_threads, static thread => thread.Start());
    }

    /// <summary>Queues a read. Thread-safe. Continuations never run on these threads.</summary>
    public Task<T> RunAsync<T>(Func<T> read)
    {
        var source = new TaskCompletionSource<T>(TaskCreationOptions.RunContinuationsAsynchronously);
        lock (_queue)
        {
            if (_isClosed)
            {
                return Task.FromException<T>(new ObjectDisposedException(nameof(RocksStore)));
            }

            _queue.Enqueue(() => RunAndComplete(source, read));
            Monitor.Pulse(_queue);
        }

        return source.Task;
    }

    /// <summary>Rejects new reads and waits for the queued ones.</summary>
    public void Dispose()
    {
        lock (_queue)
        {
            _isClosed = true;
            Monitor.PulseAll(_queue);
        }

        Array.ForEach(_threads, static thread => thread.Join());
    }

    private static void RunAndComplete<T>(TaskCompletionSource<T> source, Func<T> read)
    {
        try
        {
            source.SetResult(read());
        }
        catch (Exception e)
        {
            source.SetException(e);
        }
    }

    private void Run()
    {
        while (Dequeue() is { } read)
        {
            read();
        }
    }

    // Waits for the next read. Returns null once the queue is closed and empty.
    private Action? Dequeue()
    {
        lock (_queue)
        {
            while (_queue.Count == 0 && !_isClosed)
            {
                Monitor.Wait(_queue);
            }

            return _queue.TryDequeue(out Action? read) ? read : null;
        }
    }
}
