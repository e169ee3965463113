using System.Buffers;
using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using System.IO.Pipelines;
using System.Runtime.CompilerServices;
using Microsoft.AspNetCore.Connections;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Connections;

/// <summary>
/// Queues the work of HTTP connections and runs it on a few workers of the thread pool. Otherwise messages between
/// nodes would wait in the pool's queue behind thousands of requests. Thread-safe.
/// </summary>
internal sealed class HttpScheduler : IThreadPoolWorkItem
{
    // A worker runs this many work items, some hundred microseconds, before it returns to the pool's queue.
    private const int ItemsPerRun = 16;

    // Shorter responses are sent at once, without the queue.
    private const int QueuedSendBytes = 16 * 1024;

    [ThreadStatic]
    private static bool _isWorker;

    private readonly ConcurrentQueue<Action> _work = new();
    private readonly int _maxWorkers;
    private readonly QueueSlot _slot;
    private readonly QueueSlot _end; // always queues
    private int _workers; // running or in the pool's queue; interlocked

    /// <summary>Creates a scheduler. By default it leaves one processor to other work.</summary>
    public HttpScheduler(int? maxWorkers = null)
    {
        _maxWorkers = maxWorkers ?? Math.Max(1, Environment.ProcessorCount - 1);
        (_slot, _end) = (new QueueSlot(Add), new QueueSlot(Enqueue));
    }

    /// <summary>Serves a connection whose work runs on this scheduler.</summary>
    public async Task ServeAsync(ConnectionContext connection, ConnectionDelegate serve)
    {
        IDuplexPipe transport = connection.Transport;
        connection.Transport = new QueuedPipe(
            Schedule(transport.Input),
            Schedule(transport.Output, connection.Features.Get<ClientProgress>())
        );
        try
        {
            await serve(connection);
        }
        finally
        {
            connection.Transport = transport;
        }
    }

    /// <summary>Returns a reader whose reads continue on this scheduler.</summary>
    public PipeReader Schedule(PipeReader reader) => new QueuedReader(reader, this);

    /// <summary>
    /// Returns a writer whose flushes continue on this scheduler. <paramref name="client"/> limits their duration.
    /// </summary>
    public PipeWriter Schedule(PipeWriter writer, ClientProgress? client) => new QueuedWriter(writer, this, client);

    /// <summary>Returns an awaitable that continues on this scheduler.</summary>
    public QueueSlot SwitchTo() => _slot;

    /// <summary>Returns an awaitable that continues on this scheduler, after the work that waits.</summary>
    public QueueSlot GiveWay() => _end;

    /// <summary>
    /// Queues a work item. If this queue and that of the pool are empty, the item runs on the calling thread. That is
    /// faster than waking another one.
    /// </summary>
    public void Add(Action work)
    {
        if (_work.IsEmpty && ThreadPool.PendingWorkItemCount == 0 && TryReserveWorker())
        {
            Run(work);
            EndRun();
            return;
        }

        Enqueue(work);
    }

    /// <summary>Runs some work items.</summary>
    void IThreadPoolWorkItem.Execute()
    {
        for (int i = 0; i < ItemsPerRun && _work.TryDequeue(out Action? work); i++)
        {
            Run(work);
        }

        EndRun();
    }

    private void Enqueue(Action work)
    {
        _work.Enqueue(work);
        AddWorker();
    }

    // Calls can be nested if there are several workers.
    private static void Run(Action work)
    {
        bool before = _isWorker;
        _isWorker = true;
        work();
        _isWorker = before;
    }

    private void EndRun()
    {
        Interlocked.Decrement(ref _workers);

        // Work may have been queued since the last check, while this worker was counted.
        if (!_work.IsEmpty)
        {
            AddWorker();
        }
    }

    private void AddWorker()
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

    // Continues reads on the scheduler. A connection that always has data gives way after some reads.
    private sealed class QueuedReader(PipeReader bytes, HttpScheduler queue) : PipeReader
    {
        private int _syncReads; // consecutive reads without a wait

        public override ValueTask<ReadResult> ReadAsync(CancellationToken cancellationToken = default)
        {
            ValueTask<ReadResult> read = bytes.ReadAsync(cancellationToken);
            if (!read.IsCompleted)
            {
                _syncReads = 0;
                return QueueAsync(read, queue._slot);
            }

            if (++_syncReads < ItemsPerRun)
            {
                return read;
            }

            _syncReads = 0;
            return QueueAsync(read, queue._end);
        }

        public override bool TryRead(out ReadResult result) => bytes.TryRead(out result);

        public override void AdvanceTo(SequencePosition consumed) => bytes.AdvanceTo(consumed);

        public override void AdvanceTo(SequencePosition consumed, SequencePosition examined) =>
            bytes.AdvanceTo(consumed, examined);

        public override void CancelPendingRead() => bytes.CancelPendingRead();

        public override void Complete(Exception? exception = null) => bytes.Complete(exception);

        public override ValueTask CompleteAsync(Exception? exception = null) => bytes.CompleteAsync(exception);

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        private static async ValueTask<ReadResult> QueueAsync(ValueTask<ReadResult> read, QueueSlot slot)
        {
            ReadResult result = await read.ConfigureAwait(false);
            await slot;
            return result;
        }
    }

    // Continues flushes on the scheduler. The transport sends on the thread that flushes, which can take long.
    private sealed class QueuedWriter(PipeWriter bytes, HttpScheduler queue, ClientProgress? client) : PipeWriter
    {
        public override bool CanGetUnflushedBytes => bytes.CanGetUnflushedBytes;

        public override long UnflushedBytes => bytes.UnflushedBytes;

        public override void Advance(int count) => bytes.Advance(count);

        public override Memory<byte> GetMemory(int sizeHint = 0) => bytes.GetMemory(sizeHint);

        public override Span<byte> GetSpan(int sizeHint = 0) => bytes.GetSpan(sizeHint);

        public override void CancelPendingFlush() => bytes.CancelPendingFlush();

        public override void Complete(Exception? exception = null) => bytes.Complete(exception);

        public override ValueTask CompleteAsync(Exception? exception = null) => bytes.CompleteAsync(exception);

        public override ValueTask<FlushResult> FlushAsync(CancellationToken cancellationToken = default)
        {
            if (bytes.UnflushedBytes >= QueuedSendBytes && !_isWorker)
            {
                return QueueAsync(cancellationToken);
            }

            ValueTask<FlushResult> flush = bytes.FlushAsync(cancellationToken);
            return flush.IsCompleted ? flush : QueueAsync(flush);
        }

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        private async ValueTask<FlushResult> QueueAsync(CancellationToken cancellationToken)
        {
            await queue._slot;
            return await FlushAsync(cancellationToken).ConfigureAwait(false);
        }

        [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
        private async ValueTask<FlushResult> QueueAsync(ValueTask<FlushResult> flush)
        {
            FlushResult result = client is null
                ? await flush.ConfigureAwait(false)
                : await client.WaitForReaderAsync(flush).ConfigureAwait(false);
            await queue._slot;
            return result;
        }
    }

    /// <summary>An awaitable that continues on the scheduler.</summary>
    internal sealed class QueueSlot(Action<Action> add) : ICriticalNotifyCompletion
    {
        public bool IsCompleted => false;

        public QueueSlot GetAwaiter() => this;

        public void OnCompleted(Action continuation) => add(continuation);

        public void UnsafeOnCompleted(Action continuation) => add(continuation);

        [SuppressMessage("Performance", "CA1822", Justification = "an awaiter's shape")]
        public void GetResult() { }
    }
}
