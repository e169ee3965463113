namespace Diststore.Core.Concurrency;

/// <summary>
/// Shares calls among callers with the same key. A key has at most one running call, and one next call, which starts
/// when the running one has ended. A call runs on the scheduler of the caller that started it, and needs its own
/// timeout, because this class never cancels a call. Thread-safe.
/// </summary>
public class SingleFlight<TKey, T>
    where TKey : notnull
{
    private readonly Dictionary<TKey, Calls> _calls = []; // guarded by itself

    /// <summary>Joins the running call, or starts one.</summary>
    /// <param name="key">Identifies the calls that can be shared.</param>
    /// <param name="call">Starts a call.</param>
    /// <param name="isJoined">True if the call began earlier. Its result can then be older than this request.</param>
    public Task<T> JoinAsync(TKey key, Func<Task<T>> call, out bool isJoined)
    {
        lock (_calls)
        {
            isJoined = _calls.TryGetValue(key, out Calls calls);
            if (isJoined)
            {
                return calls.Running;
            }

            Task<T> started = RunAsync(key, call, previous: null);
            _calls[key] = new Calls(started, Next: null);
            return started;
        }
    }

    /// <summary>Returns the result of a call that begins now or later. It never joins a running call.</summary>
    public Task<T> NextAsync(TKey key, Func<Task<T>> call)
    {
        lock (_calls)
        {
            if (!_calls.TryGetValue(key, out Calls calls))
            {
                // No call is running, so this starts one.
                return JoinAsync(key, call, out _);
            }

            if (calls.Next is not null)
            {
                return calls.Next;
            }

            Task<T> next = RunAsync(key, call, previous: calls.Running);
            _calls[key] = new Calls(calls.Running, next);
            return next;
        }
    }

    private async Task<T> RunAsync(TKey key, Func<Task<T>> call, Task? previous)
    {
        // Always yields. Otherwise the call could end before it is in _calls. A failure of the previous call is ignored
        // here, because the callers of the previous call get that exception.
        previous ??= Task.CompletedTask;
        await previous.ConfigureAwait(
            ConfigureAwaitOptions.ForceYielding
                | ConfigureAwaitOptions.SuppressThrowing
                | ConfigureAwaitOptions.ContinueOnCapturedContext
        );
        try
        {
            return await call();
        }
        finally
        {
            lock (_calls)
            {
                _calls.Remove(key, out Calls calls);
                if (calls.Next is not null)
                {
                    _calls[key] = new Calls(Running: calls.Next, Next: null);
                }
            }
        }
    }

    private readonly record struct Calls(Task<T> Running, Task<T>? Next);
}

/// <summary>Shares the calls of one operation. It needs no key, so it uses the empty tuple.</summary>
public sealed class SingleFlight<T>(Func<Task<T>> call) : SingleFlight<ValueTuple, T>
{
    /// <summary>Joins the running call, or starts one.</summary>
    public Task<T> JoinAsync() => JoinAsync(key: default, call, out _);

    /// <summary>Returns the result of a call that begins now or later.</summary>
    public Task<T> NextAsync() => NextAsync(key: default, call);
}
