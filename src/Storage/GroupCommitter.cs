using Diststore.Core.Concurrency;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;

namespace Diststore.Storage;

/// <summary>The point at which a write operation completes.</summary>
internal enum CompletionPoint
{
    /// <summary>After an fsync of the WAL that includes it. Many operations share one fsync.</summary>
    Synced = 0,

    /// <summary>
    /// Immediately. For writes that a crash may undo. All earlier <see cref="Synced"/> operations are on disk by then.
    /// A crash truncates the WAL only at its end, so it undoes none of them.
    /// </summary>
    Written = 1,
}

/// <summary>
/// Group commit. One thread runs the operations in order, writes one batch for each, and syncs RocksDB's write-ahead
/// log once for all consecutive ones that need it. The same thread then completes them, and may also run the node's
/// code that waits for them (<see cref="NodeScheduler.LendThread"/>). So a single write wakes one thread instead of
/// three.
/// </summary>
internal sealed class GroupCommitter : IDisposable
{
    // The most operations that share one sync. Without a limit, the first would wait as long as others keep coming.
    private const int MaxUnsynced = 256;

    private readonly StoreWriter _writer;
    private readonly Engine _engine;
    private readonly DataDirectory _directory;
    private readonly StorageInstruments _instruments;
    private readonly TimeProvider _time;
    private readonly Thread _thread;

    // Guarded by itself. Monitor.Wait does not spin, so an idle thread uses no CPU. Each caller waits for its result,
    // and Core limits the number of callers, so the queue needs no limit.
    private readonly Queue<Operation> _queue = new();
    private bool _isClosed; // guarded by _queue

    private readonly List<Operation> _unsynced = []; // in write order
    private long _syncedSequence = -1;
    private volatile StoreState _state;

    public GroupCommitter(
        StoreWriter writer,
        Engine engine,
        DataDirectory directory,
        StorageInstruments instruments,
        TimeProvider time,
        string name
    )
    {
        _writer = writer;
        _engine = engine;
        _directory = directory;
        _instruments = instruments;
        _time = time;
        _state = writer.State;
        _thread = new Thread(Run) { IsBackground = true, Name = $"store-writer {name}" };
        _thread.Start();
    }

    /// <summary>The state after the last completed operation. Thread-safe.</summary>
    public StoreState State => _state;

    /// <summary>Queues an operation. Thread-safe.</summary>
    public Task<T> RunAsync<T>(CompletionPoint completion, Func<StoreWriter, T> run)
    {
        var operation = new Operation<T>(completion, run);
        lock (_queue)
        {
            if (_isClosed)
            {
                return Task.FromException<T>(new ObjectDisposedException(nameof(RocksStore)));
            }

            _queue.Enqueue(operation);
            Monitor.Pulse(_queue);
        }

        return operation.Task;
    }

    /// <summary>Rejects new operations, completes the queued ones and syncs the log.</summary>
    public void Dispose()
    {
        lock (_queue)
        {
            _isClosed = true;
            Monitor.Pulse(_queue);
        }

        _thread.Join();
        if (_engine.Failure is null)
        {
            try
            {
                FsyncWal();
            }
            catch (StoreFailedException)
            {
                // Already reported to all waiting callers.
            }
        }
    }

    private void Run()
    {
        NodeScheduler.LendThread();
        while (Dequeue() is { } operation)
        {
            Write(operation);
            if (IsSyncDue())
            {
                Sync();
            }
        }
    }

    // A sync is put off while the next operation can share it.
    private bool IsSyncDue()
    {
        if (_unsynced.Count == 0)
        {
            return false;
        }

        return _unsynced.Count >= MaxUnsynced || !NextNeedsSync();
    }

    // Waits for the next operation. Returns null once the queue is closed and empty.
    private Operation? Dequeue()
    {
        lock (_queue)
        {
            while (_queue.Count == 0 && !_isClosed)
            {
                Monitor.Wait(_queue);
            }

            return _queue.TryDequeue(out Operation? operation) ? operation : null;
        }
    }

    private bool NextNeedsSync()
    {
        lock (_queue)
        {
            return _queue.TryPeek(out Operation? next) && next.Completion == CompletionPoint.Synced;
        }
    }

    private void Write(Operation operation)
    {
        try
        {
            ThrowIfFailed();
            long sequenceBefore = _engine.Sequence;
            operation.Run(_writer);
            if (operation.Completion == CompletionPoint.Synced && MustWaitForSync(sequenceBefore))
            {
                _unsynced.Add(operation);
                return;
            }
        }
        catch (Exception e)
        {
            // The batch may or may not be in the log. No further batch can follow it safely.
            operation.Fail(ToFailure(e, "writing"));
            return;
        }

        _state = _writer.State;
        operation.Complete(_state);
    }

    // An operation that wrote nothing still waits for earlier unsynced ones, because its result may depend on them.
    private bool MustWaitForSync(long sequenceBefore) => _unsynced.Count > 0 || _engine.Sequence != sequenceBefore;

    // The engine already knows of a StoreFailedException. Any other exception must end writing too.
    private StoreFailedException ToFailure(Exception exception, string action)
    {
        if (exception is StoreFailedException failure)
        {
            return failure;
        }

        return _engine.Fail(action, exception.ToString(), isDamage: false);
    }

    private void Sync()
    {
        Operation[] operations = [.. _unsynced];
        _unsynced.Clear();
        try
        {
            ThrowIfFailed();
            FsyncWal();
        }
        catch (Exception e)
        {
            StoreFailedException failure = ToFailure(e, "syncing the log");
            Array.ForEach(operations, operation => operation.Fail(failure));
            return;
        }

        _state = _writer.State;
        Array.ForEach(operations, operation => operation.Complete(_state));
    }

    private void FsyncWal()
    {
        long sequence = _engine.Sequence;
        if (sequence == _syncedSequence)
        {
            return;
        }

        long startedAt = _time.GetTimestamp();
        _engine.FsyncWal();
        _instruments.OnLogSynced(_time.GetElapsedTime(startedAt));
        _directory.MarkSynced(sequence);
        _syncedSequence = sequence;
    }

    private void ThrowIfFailed()
    {
        if (_engine.Failure is { } failure)
        {
            throw new StoreFailedException("the store accepts no more writes until it is reopened", failure);
        }
    }

    private abstract class Operation(CompletionPoint completion)
    {
        public CompletionPoint Completion => completion;

        public abstract void Run(StoreWriter writer);

        /// <summary>
        /// Completes the task. If its result is a <see cref="StoreState"/>, <paramref name="published"/> replaces it.
        /// </summary>
        public abstract void Complete(StoreState published);

        public abstract void Fail(Exception failure);
    }

    private sealed class Operation<T>(CompletionPoint completion, Func<StoreWriter, T> run) : Operation(completion)
    {
        private readonly TaskCompletionSource<T> _source = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private T _result = default!;

        public Task<T> Task => _source.Task;

        public override void Run(StoreWriter writer) => _result = run(writer);

        public override void Complete(StoreState published) =>
            _source.TrySetResult(published is T state ? state : _result);

        public override void Fail(Exception failure) => _source.TrySetException(failure);
    }
}
