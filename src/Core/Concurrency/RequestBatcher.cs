using System.Runtime.CompilerServices;

namespace Diststore.Core.Concurrency;

/// <summary>
/// Combines concurrent requests into batch calls. While <see cref="BatchLimits.MaxConcurrentCalls"/> calls are in
/// progress, new requests wait for the next call. The size of a batch therefore follows the load, and a single request
/// is sent at once. Equal requests are sent once. A request never joins a batch that was already sent, so its response
/// is not older than the request. Thread-safe. If the callers of <see cref="SendAsync"/> run on a task scheduler, the
/// batch calls run on that scheduler too.
/// </summary>
/// <typeparam name="TRequest">A request; compared for equality.</typeparam>
/// <typeparam name="TResponse">A response.</typeparam>
/// <param name="send">
/// Sends a batch. Returns the responses in the order of the requests. It may return fewer responses than requests.
/// </param>
/// <param name="rejection">
/// The response that a request gets if too many batches are waiting, or if its batch has waited longer than
/// <paramref name="timeout"/>.
/// </param>
/// <param name="timeout">The maximum wait of a batch before it is sent.</param>
/// <param name="time">The clock.</param>
public sealed class RequestBatcher<TRequest, TResponse>(
    Func<TRequest[], Task<TResponse[]>> send,
    TResponse rejection,
    TimeSpan timeout,
    TimeProvider time
)
    where TRequest : notnull
{
    private readonly Lock _lock = new();
    private readonly Queue<Batch> _fullBatches = new(); // guarded by _lock
    private Batch _openBatch = new(time); // takes new requests; guarded by _lock
    private int _runningCalls; // guarded by _lock

    /// <summary>True if no request is in progress or waiting.</summary>
    public bool IsIdle
    {
        get
        {
            lock (_lock)
            {
                return _runningCalls == 0;
            }
        }
    }

    /// <summary>Sends a request. Returns default if its response is missing. Rethrows exceptions of the call.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<TResponse?> SendAsync(TRequest request)
    {
        Batch? batch = AddToBatch(request, out int index);
        if (batch is null)
        {
            return rejection;
        }

        TResponse[] responses = await batch.Responses;
        return index < responses.Length ? responses[index] : default;
    }

    // Adds the request to the open batch, and sends that batch if fewer than MaxConcurrentCalls calls are running.
    // Returns null if too many batches are waiting.
    private Batch? AddToBatch(TRequest request, out int index)
    {
        Batch batch;
        lock (_lock)
        {
            if (_fullBatches.Count == BatchLimits.MaxWaitingBatches)
            {
                index = 0;
                return null;
            }

            batch = _openBatch;
            index = batch.Add(request);
            if (_runningCalls == BatchLimits.MaxConcurrentCalls)
            {
                if (batch.Count == BatchLimits.MaxRequests)
                {
                    _fullBatches.Enqueue(batch);
                    _openBatch = new Batch(time);
                }

                return batch;
            }

            _runningCalls++;
            _openBatch = new Batch(time);
        }

        _ = SendBatchesAsync(batch);
        return batch;
    }

    private async Task SendBatchesAsync(Batch? batch)
    {
        while (batch is not null)
        {
            Task<TResponse[]> call = batch.Age > timeout ? Reject(batch) : StartCall(batch);

            // An exception of the call is not thrown here. batch.Complete passes it to the callers.
            await call.IgnoreFailure();

            // Callers that have no task scheduler of their own continue inside Complete, before the next batch is sent.
            // Requests that arrive meanwhile join that next batch: fewer and larger calls have a higher throughput.
            batch.Complete(call);
            batch = TakeNextBatch();
        }
    }

    private Task<TResponse[]> Reject(Batch batch)
    {
        TResponse[] rejections = [.. Enumerable.Repeat(rejection, batch.Count)];
        return Task.FromResult(rejections);
    }

    private Task<TResponse[]> StartCall(Batch batch)
    {
        try
        {
            return send(batch.Requests);
        }
        catch (Exception exception)
        {
            return Task.FromException<TResponse[]>(exception);
        }
    }

    // Returns the next batch to send. If no request is waiting, returns null and lowers _runningCalls, because
    // SendBatchesAsync then ends.
    private Batch? TakeNextBatch()
    {
        lock (_lock)
        {
            if (_fullBatches.TryDequeue(out Batch? full))
            {
                return full;
            }

            if (_openBatch.Count == 0)
            {
                _runningCalls--;
                return null;
            }

            Batch next = _openBatch;
            _openBatch = new Batch(time);
            return next;
        }
    }

    private sealed class Batch(TimeProvider time)
    {
        private readonly Dictionary<TRequest, int> _indexes = [];

        // RunContinuationsAsynchronously is not set, so that the callers of a batch continue one after the other on one
        // thread.
        private readonly TaskCompletionSource<TResponse[]> _responses = new();

        private long _firstAddedAt;

        public int Count => _indexes.Count;

        public TimeSpan Age => time.GetElapsedTime(_firstAddedAt);

        public TRequest[] Requests => [.. _indexes.Keys];

        public Task<TResponse[]> Responses => _responses.Task;

        /// <summary>Adds a request unless an equal one is there. Returns the index of its response.</summary>
        public int Add(TRequest request)
        {
            if (_indexes.Count == 0)
            {
                _firstAddedAt = time.GetTimestamp();
            }

            if (!_indexes.TryGetValue(request, out int index))
            {
                index = _indexes.Count;
                _indexes.Add(request, index);
            }

            return index;
        }

        public void Complete(Task<TResponse[]> call) => _responses.SetFromTask(call);
    }
}

/// <summary>The limits of a <see cref="RequestBatcher{TRequest, TResponse}"/>.</summary>
public static class BatchLimits
{
    /// <summary>The maximum number of concurrent calls.</summary>
    public const int MaxConcurrentCalls = 2;

    /// <summary>The maximum number of requests in a call.</summary>
    public const int MaxRequests = 256;

    /// <summary>The maximum number of full batches that wait. Further requests are rejected.</summary>
    public const int MaxWaitingBatches = 16;

    /// <summary>
    /// The approximate limit for the total size of the values in a response, in bytes. The first value is always
    /// included.
    /// </summary>
    public const int MaxResponseBytes = 1 << 20;
}
