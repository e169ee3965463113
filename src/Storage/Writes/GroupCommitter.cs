using Diststore.Core.Concurrency;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Writes;

/// <summary>The point at which a write operation completes.</summary>
internal enum CompletionPoint
{
    /// <summary>When the operation is on the disk. Many operations share one fsync.</summary>
    Fsynced = 0,

    /// <summary>
    /// As soon as the operation is written, without an fsync. For writes that a crash is allowed to undo. A crash
    /// cannot undo the earlier <see cref="Fsynced"/> operations, because they are fsynced before this operation runs.
    /// </summary>
    Written = 1,
}

/// <summary>
/// Group commit. One thread runs the operations in order. Consecutive operations that need an fsync
/// share one. The same thread then completes these
/// operations, and may also run their callers' continuations (<see cref="NodeScheduler.AllowInlining"/>). So a single
/// write wakes only one thread.
/// </summary>
internal sealed class GroupCommitter : IDisposable
{
    // The most operations that share one fsync. Without a limit, the first operation would wait as long as further ones
    // keep coming.
    private const int MaxOperationsPerFsync = 256;

    private readonly StoreWriter _writer;
    private readonly RocksDatabase _rocksDb;

    private readonly Thread _thread;

    // The queue also serves as the lock. Monitor.Wait does not spin, so an idle thread uses no CPU. Each caller waits
    // for its result, and the number of callers is bounded, so the queue needs no limit.
    private readonly Queue<Operation> _queue = new();
    private bool _isClosed; // guarded by _queue

    private readonly List<Operation> _awaitingFsync = []; // in write order

    private volatile StoreState _state;

    public GroupCommitter(StoreWriter writer, RocksDatabase rocksDb, string name)
    {
        _writer = writer;
        _rocksDb = rocksDb;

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

    /// <summary>Rejects new operations, completes the queued ones, and folds.</summary>
    public void Dispose()
    {
        lock (_queue)
        {
            _isClosed = true;
            Monitor.Pulse(_queue);
        }

        _thread.Join();
        try
        {
            _writer.Disk.Close(hasFailed: _rocksDb.Failure is not null);
        }
        catch (Exception e)
        {
            _rocksDb.Fail("closing", e); // reports it; the redo log has all that a caller has waited for
        }
    }

    private void Run()
    {
        NodeScheduler.AllowInlining();
        while (Dequeue() is { } operation)
        {
            RunOperation(operation);
            if (IsFsyncDue())
            {
                FsyncAndComplete();
            }
        }
    }

    // An fsync is put off while the next operation can share it.
    private bool IsFsyncDue()
    {
        if (_awaitingFsync.Count == 0)
        {
            return false;
        }

        return _awaitingFsync.Count >= MaxOperationsPerFsync || !NextOperationNeedsFsync();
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

    private bool NextOperationNeedsFsync()
    {
        lock (_queue)
        {
            return _queue.TryPeek(out Operation? next) && next.Completion == CompletionPoint.Fsynced;
        }
    }

    private void RunOperation(Operation operation)
    {
        try
        {
            ThrowIfFailed();

            operation.Run(_writer);
            if (operation.Completion == CompletionPoint.Fsynced && (_awaitingFsync.Count > 0 || _writer.Disk.NeedsSync))
            {
                _awaitingFsync.Add(operation);
                return;
            }
        }
        catch (Exception e)
        {
            // The operation may or may not be on the disk. No further one can follow it safely.
            operation.Fail(_rocksDb.Fail("writing", e));
            return;
        }

        _state = _writer.State;
        operation.Complete(_state);
    }

    private void FsyncAndComplete()
    {
        Operation[] operations = [.. _awaitingFsync];
        _awaitingFsync.Clear();
        try
        {
            ThrowIfFailed();
            _writer.Disk.Sync();
        }
        catch (Exception e)
        {
            StoreFailedException failure = _rocksDb.Fail("syncing the log", e);
            Array.ForEach(operations, operation => operation.Fail(failure));
            return;
        }

        _state = _writer.State;
        Array.ForEach(operations, operation => operation.Complete(_state));
    }

    private void ThrowIfFailed()
    {
        if (_rocksDb.Failure is { } failure)
        {
            throw new StoreFailedException("the store accepts no more writes until it is reopened", failure);
        }
    }

    private abstract class Operation(CompletionPoint completion)
    {
        public CompletionPoint Completion => completion;

        public abstract void Run(StoreWriter writer);

        /// <summary>
        /// Completes the task with the operation's result. If that result is a <see cref="StoreState"/>, the caller
        /// gets <paramref name="currentState"/> instead. That newer state also includes the later operations that
        /// shared the fsync.
        /// </summary>
        public abstract void Complete(StoreState currentState);

        public abstract void Fail(Exception failure);
    }

    private sealed class Operation<T>(CompletionPoint completion, Func<StoreWriter, T> run) : Operation(completion)
    {
        private readonly TaskCompletionSource<T> _source = new(TaskCreationOptions.RunContinuationsAsynchronously);
        private T _result = default!;

        public Task<T> Task => _source.Task;

        public override void Run(StoreWriter writer) => _result = run(writer);

        public override void Complete(StoreState currentState) =>
            _source.TrySetResult(currentState is T state ? state : _result);

        public override void Fail(Exception failure) => _source.TrySetException(failure);
    }
}
