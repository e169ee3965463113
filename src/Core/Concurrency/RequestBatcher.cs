using System.Runtime.CompilerServices;

namespace Diststore.Core.Concurrency;

/// <summary>
/// Combines concurrent requests into batch calls. While <see cref="BatchLimits.MaxConcurrentCalls"/> calls are in
/// progress, new requests wait for the next call. The size of a batch therefore follows the load, and a single request
/// is sent at once. Equal requests are sent once. A request never joins a batch that was already sent, so its response
/// is not older than the request. Thread-safe. On a task scheduler, calls and callers stay on it.
/// </summary>
/// <typeparam name="TRequest">A request; compared for equality.</typeparam>
/// <typeparam name="TResponse">A response.</typeparam>
/// <param name="send">Sends a batch. Returns the responses in the same order; the last ones can be missing.</param>
/// <param name="rejection">The response if too many batches are waiting, or after the timeout.</param>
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
    private readonly Queue<Batch> _full = new(); // guarded by _lock
    private Batch _next = new(time); // guarded by _lock
    private int _underWay; // guarded by _lock

    /// <summary>Whether no request is in progress or waiting.</summary>
    public bool IsIdle
    {
        get
        {
            lock (_lock)
            {
                return _underWay == 0;
            }
        }
    }

    /// <summary>Sends a request. Returns default if its response is missing. Rethrows exceptions of the call.</summary>
    [AsyncMethodBuilder(typeof(PoolingAsyncValueTaskMethodBuilder<>))]
    public async ValueTask<TResponse?> SendAsync(TRequest request)
    {
        if (Join(request, out int index) is not { } batch)
        {
            return rejection;
        }

        TResponse[] responses = await batch.Responses;
        return index < responses.Length ? responses[index] : default;
    }

    private Batch? Join(TRequest request, out int index)
    {
        Batch batch;
        lock (_lock)
        {
            if (_full.Count == BatchLimits.MaxFull)
            {
                index = 0;
                return null;
            }

            batch = _next;
            index = batch.Add(request);
            if (_underWay == BatchLimits.MaxConcurrentCalls)
            {
                if (batch.Count == BatchLimits.MaxRequests)
                {
                    _full.Enqueue(batch);
                    _next = new Batch(time);
                }

                return batch;
            }

            _underWay++;
            _next = new Batch(time);
        }

        _ = SendBatchesAsync(batch);
        return batch;
    }

    private async Task SendBatchesAsync(Batch? batch)
    {
        while (batch is not null)
        {
            Task<TResponse[]> call =
                batch.Age > timeout
                    ? Task.FromResult<TResponse[]>([.. Enumerable.Repeat(rejection, batch.Count)])
                    : StartCall(batch);
            await ((Task)call).ConfigureAwait(
                ConfigureAwaitOptions.SuppressThrowing | ConfigureAwaitOptions.ContinueOnCapturedContext
            );

            // Without a scheduler, the callers continue here, before the next batch is sent. Requests that arrive
            // meanwhile join that batch: fewer and larger calls have a higher throughput.
            batch.Complete(call);
            batch = Next();
        }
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

    private Batch? Next()
    {
        lock (_lock)
        {
            if (_full.TryDequeue(out Batch? full))
            {
                return full;
            }

            if (_next.Count == 0)
            {
                _underWay--;
                return null;
            }

            Batch next = _next;
            _next = new Batch(time);
            return next;
        }
    }

    private sealed class Batch(TimeProvider time)
    {
        private readonly Dictionary<TRequest, int> _indexes = [];

        // Without RunContinuationsAsynchronously, so that the callers of a batch continue one after the other on one
        // thread.
        private readonly TaskCompletionSource<TResponse[]> _responses = new();

        private long _createdAt;

        public int Count => _indexes.Count;

        /// <summary>The wait of the first request.</summary>
        public TimeSpan Age => time.GetElapsedTime(_createdAt);

        public TRequest[] Requests => [.. _indexes.Keys];

        public Task<TResponse[]> Responses => _responses.Task;

        public int Add(TRequest request)
        {
            if (_indexes.Count == 0)
            {
                _createdAt = time.GetTimestamp();
            }

            if (!_indexes.TryGetValue(request, out int index))
            {
                _indexes.Add(request, index = _indexes.Count);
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
    public const int MaxFull = 16;

    /// <summary>The approximate maximum bytes of values in a response. The first value is always included.</summary>
    public const int MaxResponseBytes = 1 << 20;
}
