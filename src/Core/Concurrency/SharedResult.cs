namespace Diststore.Core.Concurrency;

/// <summary>
/// Caches the result of an operation for a period, and returns that result to all callers. The operation runs at most
/// once in a period, and never twice at the same time. Thread-safe.
/// </summary>
/// <param name="run">The operation. It needs its own timeout, because this class never cancels it.</param>
/// <param name="period">How long a result stays cached, counted from the start of the operation.</param>
/// <param name="time">The clock.</param>
public sealed class SharedResult<T>(Func<Task<T>> run, TimeSpan period, TimeProvider time)
{
    private readonly Lock _lock = new();
    private Task<T>? _result; // guarded by _lock
    private long _startedAt; // guarded by _lock

    /// <summary>Returns the result of this period.</summary>
    public Task<T> GetAsync()
    {
        lock (_lock)
        {
            if (_result is null || HasExpired(_result))
            {
                _startedAt = time.GetTimestamp();
                _result = run();
            }

            return _result;
        }
    }

    private bool HasExpired(Task<T> result) => result.IsCompleted && time.GetElapsedTime(_startedAt) >= period;
}
