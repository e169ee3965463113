using Diststore.Redis.Commands;

namespace Diststore.RedisApi.Cluster;

/// <summary>A blocking command, from before its first attempt until its reply. Thread-safe.</summary>
/// <param name="sessionId">The session.</param>
/// <param name="keys">The stored keys, each once.</param>
/// <param name="waitQueue">See <see cref="BlockSpec.WaitQueue"/>.</param>
internal sealed class Waiter(long sessionId, string[] keys, string? waitQueue)
{
    private volatile TaskCompletionSource _wakeUp = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private volatile bool _isWoken;
    private volatile bool _hasEnded;

    public long SessionId => sessionId;

    public string[] Keys => keys;

    public string? WaitQueue => waitQueue;

    /// <summary>True if a key may have changed since the last attempt began.</summary>
    public bool IsWoken => _isWoken;

    /// <summary>True if the time is up, or another client has unblocked the command.</summary>
    public bool HasEnded => _hasEnded;

    /// <summary>The error with which another client has unblocked the command, or null.</summary>
    public Failure? Failure { get; private set; }

    /// <summary>Completes when the waiter is woken or has ended.</summary>
    public Task WakeUp => _hasEnded ? Task.CompletedTask : _wakeUp.Task;

    /// <summary>
    /// Set by a wake-up, and completed when the waiter leaves or has found nothing. Guarded by <see cref="Waiters"/>.
    /// </summary>
    public TaskCompletionSource? PendingRetry { get; set; }

    /// <summary>Forgets the earlier wake-ups, because the next attempt sees their changes.</summary>
    public void BeginAttempt()
    {
        _wakeUp = new(TaskCreationOptions.RunContinuationsAsynchronously);
        _isWoken = false;
    }

    public void Wake()
    {
        PendingRetry ??= new(TaskCreationOptions.RunContinuationsAsynchronously);
        _isWoken = true;
        _wakeUp.TrySetResult();
    }

    public void End(Failure? failure)
    {
        Failure ??= failure;
        _hasEnded = true;
        _wakeUp.TrySetResult();
    }
}

/// <summary>
/// The blocking commands of a process, in the order of their arrival at each key. The primary keeps no waiters, so
/// waiting survives a failover. Thread-safe.
/// </summary>
internal sealed class Waiters(TimeProvider time)
{
    /// <summary>The approximate memory for each key of a waiter.</summary>
    public const int KeyBytes = 160;

    // The invalidation poll goes on for this long after the last waiter, because a worker soon blocks again. Restarting
    // the poll would wake the waiters of every key.
    private static readonly TimeSpan PollLinger = TimeSpan.FromSeconds(5);
    private static readonly TimeSpan RetryPeriod = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new(); // guards all fields
    private readonly Dictionary<string, List<Waiter>> _byKey = [];
    private readonly Dictionary<long, Waiter> _blocked = []; // by session; those whose first attempt has ended
    private long? _lastUnblockedAt;
    private long _retriedAt;

    /// <summary>The number of blocked clients.</summary>
    public int Count
    {
        get
        {
            lock (_lock)
            {
                return _blocked.Count;
            }
        }
    }

    /// <summary>True if clients are blocked, or were a moment ago.</summary>
    public bool NeedsPoll
    {
        get
        {
            lock (_lock)
            {
                return _blocked.Count > 0 || (_lastUnblockedAt is { } at && time.GetElapsedTime(at) < PollLinger);
            }
        }
    }

    /// <summary>Adds a waiter. Do this before its first attempt. Otherwise it could miss a change.</summary>
    /// <returns>If the first waiter of the same wait queue was just woken, completes after its retry.</returns>
    public async Task AddAsync(Waiter waiter)
    {
        Task earlierRetry = Task.CompletedTask;
        lock (_lock)
        {
            foreach (string key in waiter.Keys)
            {
                _byKey.TryAdd(key, []);
                if (
                    FirstInWaitQueueOf(waiter, key) is { PendingRetry: { } retry } first
                    && _blocked.ContainsKey(first.SessionId)
                )
                {
                    earlierRetry = retry.Task;
                }

                _byKey[key].Add(waiter);
            }
        }

        // Returns to the caller's scheduler. A timed wait for the retry itself would use the thread pool.
        await earlierRetry;
    }

    /// <summary>Counts a waiter as blocked, after an attempt without a reply.</summary>
    public void Block(Waiter waiter)
    {
        lock (_lock)
        {
            _blocked[waiter.SessionId] = waiter;
            if (!waiter.IsWoken)
            {
                waiter.PendingRetry?.SetResult();
                waiter.PendingRetry = null;
            }
        }
    }

    /// <summary>Removes a waiter. If it may leave elements behind, wakes the next waiter of its wait queue.</summary>
    public void Remove(Waiter waiter, bool hasFoundNothing)
    {
        lock (_lock)
        {
            if (_blocked.Remove(waiter.SessionId))
            {
                _lastUnblockedAt = time.GetTimestamp();
            }

            waiter.PendingRetry?.SetResult();
            foreach (string key in waiter.Keys)
            {
                List<Waiter> waiters = _byKey[key];
                waiters.Remove(waiter);
                if (waiters.Count == 0)
                {
                    _byKey.Remove(key);
                }
                else if (waiter.IsWoken || !hasFoundNothing)
                {
                    FirstInWaitQueueOf(waiter, key)?.Wake();
                }
            }
        }
    }

    public bool IsBlocked(long sessionId)
    {
        lock (_lock)
        {
            return _blocked.ContainsKey(sessionId);
        }
    }

    /// <summary>Ends the wait of a session, as its timeout would. Returns false if it is not blocked.</summary>
    public bool TryUnblock(long sessionId, bool withError)
    {
        lock (_lock)
        {
            _blocked.TryGetValue(sessionId, out Waiter? waiter);
            waiter?.End(withError ? new Failure("UNBLOCKED client unblocked via CLIENT UNBLOCK") : null);
            return waiter is not null;
        }
    }

    /// <summary>Wakes the waiters of keys that have changed. Returns whether there were any.</summary>
    public bool Wake(IEnumerable<string> keys)
    {
        bool hasWaiters = false;
        lock (_lock)
        {
            foreach (string key in keys)
            {
                if (_byKey.TryGetValue(key, out List<Waiter>? waiters))
                {
                    WakeFirstOfEach(waiters, static waiter => waiter.WaitQueue ?? (object)waiter);
                    hasWaiters = true;
                }
            }
        }

        return hasWaiters;
    }

    /// <summary>Wakes the waiters of all keys, because the poll may have missed changes.</summary>
    public void WakeAll() => Wake(_byKey.Keys);

    /// <summary>
    /// Once a second, wakes the first waiter of each wait queue. So waiters are served even if polls fail.
    /// </summary>
    public void RetryIfDue()
    {
        lock (_lock)
        {
            if (time.GetElapsedTime(_retriedAt) < RetryPeriod)
            {
                return;
            }

            _retriedAt = time.GetTimestamp();
            foreach (List<Waiter> waiters in _byKey.Values)
            {
                WakeFirstOfEach(waiters, static waiter => waiter.WaitQueue);
            }
        }
    }

    private Waiter? FirstInWaitQueueOf(Waiter waiter, string key) =>
        waiter.WaitQueue is null ? null : _byKey[key].Find(other => other.WaitQueue == waiter.WaitQueue);

    private static void WakeFirstOfEach(List<Waiter> waiters, Func<Waiter, object?> waitQueueOf)
    {
        foreach (Waiter first in waiters.DistinctBy(waitQueueOf))
        {
            first.Wake();
        }
    }
}
