using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Connections;

/// <summary>
/// Queues the work of client connections, for HTTP and for Redis, and runs that work on a few workers of the thread
/// pool. Otherwise messages between nodes would wait in the pool's queue behind thousands of requests. Thread-safe.
/// </summary>
public sealed class ClientScheduler : IThreadPoolWorkItem
{
    // After this many work items, a worker gives its thread back and queues itself in the thread pool again. So a
    // worker keeps its thread for only some hundred microseconds.
    private const int MaxItemsBeforeYield = 16;

    // A flush of at least this size moves to a worker first. Shorter flushes are sent at once, on the calling thread.
    private const int MinQueuedSendBytes = 16 * 1024;

    [ThreadStatic]
    private static bool _isWorkerThread; // true while this thread runs a work item

    private readonly ConcurrentQueue<Action> _work = new();
    private readonly int _maxWorkers;
    private readonly SchedulerAwaitable _runOrEnqueue;
    private readonly SchedulerAwaitable _alwaysEnqueue;
    private int _workers; // running or in the pool's queue; interlocked

    /// <summary>Creates a scheduler. By default it leaves one processor to other work.</summary>
    internal ClientScheduler(int? maxWorkers = null)
    {
        _maxWorkers = maxWorkers ?? Math.Max(1, Environment.ProcessorCount - 1);
        _runOrEnqueue = new SchedulerAwaitable(RunOrEnqueue);
        _alwaysEnqueue = new SchedulerAwaitable(Enqueue);
    }

    /// <summary>Serves a connection whose work runs on this scheduler. Counts the bytes that it sends.</summary>
    internal async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve)
    {
        IDuplexPipe transport = connection.Transport;
        TrackedConnection? tracked = connection.Features.Get<TrackedConnection>();
        connection.Features.Set(this);
        var output = new QueuedWriter(transport.Output, this, tracked);
        connection.Transport = new QueuedPipe(new QueuedReader(transport.Input, this), output);
        try
        {
            await serve(connection);
        }
        finally
        {
            connection.Transport = transport;
        }
    }

    /// <summary>Returns whether a flush of so many bytes on the calling thread would first wait for a worker.</summary>
    public static bool QueuesFlushOf(long bytes) => bytes >= MinQueuedSendBytes && !_isWorkerThread;

    /// <summary>Returns an awaitable that continues on this scheduler, at once if it is idle.</summary>
    public SchedulerAwaitable Enter() => _runOrEnqueue;

    /// <summary>Returns an awaitable that continues on this scheduler, behind all queued work.</summary>
    public SchedulerAwaitable Yield() => _alwaysEnqueue;

    /// <summary>
    /// Queues a work item. If the queues of this scheduler and of the thread pool are both empty, and the limit of
    /// workers allows, the item runs on the calling thread instead. That is faster than waking another thread.
    /// </summary>
    internal void RunOrEnqueue(Action work)
    {
        if (_work.IsEmpty && ThreadPool.PendingWorkItemCount == 0 && TryReserveWorker())
        {
            Run(work);
            ReleaseWorker();
            return;
        }

        Enqueue(work);
    }

    void IThreadPoolWorkItem.Execute()
    {
        for (int i = 0; i < MaxItemsBeforeYield && _work.TryDequeue(out Action? work); i++)
        {
            Run(work);
        }

        ReleaseWorker();
    }

    private void Enqueue(Action work)
    {
        _work.Enqueue(work);
        StartWorkerIfAllowed();
    }

    // A work item can cause another item to run on this thread, nested in the first item. So _isWorkerThread is
    // restored afterwards, not cleared.
    private static void Run(Action work)
    {
        bool wasWorker = _isWorkerThread;
        _isWorkerThread = true;
        work();
        _isWorkerThread = wasWorker;
    }

    private void ReleaseWorker()
    {
        Interlocked.Decrement(ref _workers);

        // An item may have been queued just before the decrement. At the limit of workers, Enqueue has then started no
        // worker for that item.
        if (!_work.IsEmpty)
        {
            StartWorkerIfAllowed();
        }
    }

    private void StartWorkerIfAllowed()
    {
        if (TryReserveWorker())
        {
            ThreadPool.UnsafeQueueUserWorkItem(this, preferLocal: false);
        }
    }

    private bool TryReserveWorker()
    {
        int workers = Volatile.Read(ref _workers);
        while (workers < _maxWorkers)
        {
            int actual = Interlocked.CompareExchange(ref _workers, workers + 1, workers);
            if (actual == workers)
            {
                return true;
            }

            workers = actual;
        }

        return false;
    }

    private sealed record QueuedPipe(PipeReader Input, PipeWriter Output) : IDuplexPipe;

    // Continues reads on the scheduler. A connection that always has data yields after some reads.
    private sealed class QueuedReader(PipeReader inner, ClientScheduler scheduler) : PipeReader
    {
        private int _readsWithoutWait; // consecutive reads that found data at once

        public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
        {
            ValueTask<ReadResult> read = inner.ReadAsync(cancellationToken);
            if (!read.IsCompleted)
            {
                _readsWithoutWait = 0;
                return ContinueOnSchedulerAsync(read, scheduler._runOrEnqueue);
            }

            _readsWithoutWait++;
            if (_readsWithoutWait < MaxItemsBeforeYield)
            {
                return read;
            }

            _readsWithoutWait = 0;
            return ContinueOnSchedulerAsync(read, scheduler._alwaysEnqueue);
        }

        public override bool TryRead(out ReadResult result) => inner.TryRead(out result);

        public override void AdvanceTo(SequencePosition consumed) => inner.AdvanceTo(consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) =>
            inner.AdvanceTo(consumed, examined);

        public override void CancelPendingRead() => inner.CancelPendingRead();

        public override void Complete(Exception? exception = null) => inner.Complete(exception);

        public override ValueTask CompleteAsync(Exception? exception = null) => inner.CompleteAsync(exception);

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        private static async ValueTask<ReadResult> ContinueOnSchedulerAsync(
            ValueTask<ReadResult> read,
            SchedulerAwaitable continueOn
        )
        {
            ReadResult result = await read.ConfigureAwait(false);
            await continueOn;
            return result;
        }
    }

    // Continues flushes on the scheduler. Large flushes also begin on the scheduler, because the transport sends on the
    // flushing thread, and a large send takes long.
    private sealed class QueuedWriter(PipeWriter inner, ClientScheduler scheduler, TrackedConnection? tracked)
        : PipeWriter
    {
        public override bool CanGetUnflushedBytes => inner.CanGetUnflushedBytes;

        public override long UnflushedBytes => inner.UnflushedBytes;

        public override void Advance(int count)
        {
            tracked?.Stats.AddSentBytes(count);
            tracked?.AsNew.Charge(count);
            inner.Advance(count);
        }

        public override Memory<byte> GetMemory(int sizeHint = 0) => inner.GetMemory(sizeHint);

        public override Span<byte> GetSpan(int sizeHint = 0) => inner.GetSpan(sizeHint);

        public override void CancelPendingFlush() => inner.CancelPendingFlush();

        public override void Complete(Exception? exception = null) => inner.Complete(exception);

        public override ValueTask CompleteAsync(Exception? exception = null) => inner.CompleteAsync(exception);

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
        {
            if (QueuesFlushOf(inner.UnflushedBytes))
            {
                return FlushOnSchedulerAsync(cancellationToken);
            }

            ValueTask<FlushResult> flush = inner.FlushAsync(cancellationToken);
            return flush.IsCompleted ? flush : ContinueOnSchedulerAsync(flush);
        }

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        private async ValueTask<FlushResult> FlushOnSchedulerAsync(CancellationToken cancellationToken)
        {
            await scheduler._runOrEnqueue;
            return await FlushAsync(cancellationToken).ConfigureAwait(false);
        }

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        private async ValueTask<FlushResult> ContinueOnSchedulerAsync(ValueTask<FlushResult> flush)
        {
            FlushResult result;
            tracked?.Account.Sending.BeginWait();
            try
            {
                result = await flush.ConfigureAwait(false);
            }
            finally
            {
                tracked?.Account.Sending.EndWait();
            }

            await scheduler._runOrEnqueue;
            return result;
        }
    }

    /// <summary>An awaitable that continues on the scheduler.</summary>
    public sealed class SchedulerAwaitable(Action<Action> add) : ICriticalNotifyCompletion
    {
#pragma warning disable CS1591 // Only the compiler calls these members.
        public bool IsCompleted => false;

        public SchedulerAwaitable GetAwaiter() => this;

        public void OnCompleted(Action continuation) => add(continuation);

        public void UnsafeOnCompleted(Action continuation) => add(continuation);

        [SuppressMessage("Performance", "CA1822", Justification = "an awaiter's shape")]
        public void GetResult() { }
#pragma warning restore CS1591
    }
}
