using Diststore.Core.Concurrency;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;

namespace Diststore.Storage.Writes;

/// <summary>The point at which a write operation completes.</summary>
internal enum CompletionPoint
{
    /// <summary>
    /// After an fsync of RocksDB's write-ahead log (WAL) that includes the operation. Many operations share one fsync.
    /// </summary>
    Fsynced = 0,

    /// <summary>
    /// As soon as the operation is written, without an fsync. For writes that a crash is allowed to undo. A crash
    /// cannot undo the earlier <see cref="Fsynced"/> operations, because they are fsynced before this operation runs.
    /// </summary>
    Written = 1,
}

/// <summary>
/// Group commit. One thread runs the operations in order, and writes one atomic RocksDB batch for each. Consecutive
/// operations that need an fsync of the write-ahead log (WAL) share one fsync. The same thread then completes these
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
    private readonly DataDirectory _directory;
    private readonly StorageInstruments _instruments;
    private readonly TimeProvider _time;
    private readonly Thread _thread;

    // The queue also serves as the lock. Monitor.Wait does not spin, so an idle thread uses no CPU. Each caller waits
    // for its result, and the number of callers is bounded, so the queue needs no limit.
    private readonly Queue<Operation> _queue = new();
    private bool _isClosed; // guarded by _queue

    private readonly List<Operation> _awaitingFsync = []; // in write order
    private long _fsyncedRocksDbSequence = -1;
    private volatile StoreState _state;

    public GroupCommitter(
        StoreWriter writer,
        RocksDatabase rocksDb,
        DataDirectory directory,
        StorageInstruments instruments,
        TimeProvider time,
        string name
    )
    {
        _writer = writer;
        _rocksDb = rocksDb;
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

    /// <summary>Rejects new operations, completes the queued ones and fsyncs the WAL.</summary>
    public void Dispose()
    {
        lock (_queue)
        {
            _isClosed = true;
            Monitor.Pulse(_queue);
        }

        _thread.Join();
        if (_rocksDb.Failure is null)
        {
            try
            {
                FsyncWalIfChanged();
            }
            catch (StoreFailedException)
            {
                // No caller waits for this last fsync, and RocksDB has already reported its failure.
            }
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
            long sequenceBefore = _rocksDb.Sequence;
            operation.Run(_writer);
            if (operation.Completion == CompletionPoint.Fsynced && MustWaitForFsync(sequenceBefore))
            {
                _awaitingFsync.Add(operation);
                return;
            }
        }
        catch (Exception e)
        {
            // The operation's batch may or may not be in the WAL. No further batch can follow it safely.
            operation.Fail(FailStore(e, "writing"));
            return;
        }

        _state = _writer.State;
        operation.Complete(_state);
    }

    // RocksDB's sequence changes if the operation wrote something. An operation that wrote nothing still waits if
    // earlier operations await their fsync, because its result may depend on their writes.
    private bool MustWaitForFsync(long sequenceBefore) =>
        _awaitingFsync.Count > 0 || _rocksDb.Sequence != sequenceBefore;

    // Returns the failure for the callers, and makes sure that the store accepts no more writes. A StoreFailedException
    // means that RocksDatabase.Fail has already stopped all writes. For any other exception, this method calls
    // RocksDatabase.Fail.
    private StoreFailedException FailStore(Exception exception, string action)
    {
        if (exception is StoreFailedException failure)
        {
            return failure;
        }

        return _rocksDb.Fail(action, exception.ToString(), isDamage: false, StoreOpenException.IsDiskFull(exception));
    }

    private void FsyncAndComplete()
    {
        Operation[] operations = [.. _awaitingFsync];
        _awaitingFsync.Clear();
        try
        {
            ThrowIfFailed();
            FsyncWalIfChanged();
        }
        catch (Exception e)
        {
            StoreFailedException failure = FailStore(e, "syncing the log");
            Array.ForEach(operations, operation => operation.Fail(failure));
            return;
        }

        _state = _writer.State;
        Array.ForEach(operations, operation => operation.Complete(_state));
    }

    private void FsyncWalIfChanged()
    {
        long sequence = _rocksDb.Sequence;
        if (sequence == _fsyncedRocksDbSequence)
        {
            return;
        }

        long startedAt = _time.GetTimestamp();
        _rocksDb.FsyncWal();
        _instruments.OnWalFsynced(_time.GetElapsedTime(startedAt));
        _directory.RecordFsynced(sequence);
        _fsyncedRocksDbSequence = sequence;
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
