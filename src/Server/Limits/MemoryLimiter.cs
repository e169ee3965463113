using System.Diagnostics;

namespace Diststore.Server.Limits;

/// <summary>The purpose of reserved memory.</summary>
internal enum MemoryUse
{
    /// <summary>A request's body of up to <see cref="MemoryLimiter.SmallBodyBytes"/>.</summary>
    SmallBody = 0,

    /// <summary>A longer body.</summary>
    LargeBody = 1,

    /// <summary>A response, or a page that is being created.</summary>
    Response = 2,
}

/// <summary>
/// Limits the memory that this process holds for its clients (<c>Limits:MaxBytesInFlight</c>). Requests reserve memory
/// for bodies and responses with <see cref="Open"/> and <see cref="MemoryLease.TryAcquire"/>.
/// <list type="bullet">
/// <item>Bodies can use three quarters, large bodies and responses half each, and both together three quarters. So a
/// quarter stays free for small bodies, and one for responses.</item>
/// <item>If nothing is reserved, any size fits. So a value that exceeds its share can pass alone.</item>
/// <item>A lease that holds memory never waits for more, so there are no deadlocks. A request without memory returns
/// <c>ApiProblem.Busy</c>. Reads (<c>MemoryWait</c>) and streams without memory can wait.</item>
/// <item>Memory is scarce if more than half is reserved, and for <see cref="ScarcityPeriod"/> after a rejection. Then
/// clients slower than <see cref="MinBytesPerSecond"/> are disconnected after <see cref="Grace"/>.</item>
/// </list>
/// Health checks, metrics and cluster routes reserve nothing, so they always respond. Thread-safe.
/// </summary>
internal sealed class MemoryLimiter : IDisposable
{
    /// <summary>The step for reservations of unknown size, in bytes.</summary>
    public const int StepBytes = 64 * 1024;

    /// <summary>The maximum length of a small body, in bytes.</summary>
    public const int SmallBodyBytes = 64 * 1024;

    /// <summary>The minimum transfer rate while memory is scarce.</summary>
    public const int MinBytesPerSecond = 16 * 1024;

    public const int MaxWaiting = 100_000;

    /// <summary>The period over which the transfer rate is measured.</summary>
    public static readonly TimeSpan Grace = TimeSpan.FromSeconds(10);

    /// <summary>How long memory counts as scarce after a rejection.</summary>
    public static readonly TimeSpan ScarcityPeriod = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly long[] _reserved = new long[3]; // bytes by MemoryUse; guarded by _lock
    private readonly HashSet<MemoryLease> _rateEnforced = []; // guarded by _lock
    private readonly LinkedList<Waiting> _waiting = new(); // FIFO; guarded by _lock
    private readonly ITimer _timer;
    private long? _rejectedAt; // timestamp of the last rejection; guarded by _lock
    private bool _isTimerRunning; // guarded by _lock

    public MemoryLimiter(long maxBytes, TimeProvider time)
    {
        MaxBytes = maxBytes;
        Time = time;
        _timer = time.CreateTimer(
            static limiter => ((MemoryLimiter)limiter!).DisconnectSlow(),
            this,
            Timeout.InfiniteTimeSpan,
            Timeout.InfiniteTimeSpan
        );
    }

    /// <summary>The limit in bytes.</summary>
    public long MaxBytes { get; }

    /// <summary>The clock.</summary>
    public TimeProvider Time { get; }

    /// <summary>The reserved bytes.</summary>
    public long ReservedBytes
    {
        get
        {
            lock (_lock)
            {
                return Total;
            }
        }
    }

    private long Total => _reserved[0] + _reserved[1] + _reserved[2];

    /// <summary>Creates an empty lease.</summary>
    public MemoryLease Open(MemoryUse use) => new(this, use, Time.GetTimestamp());

    /// <summary>Creates an empty lease for a request's body, whose length can be unknown.</summary>
    public MemoryLease OpenForBody(long? length) =>
        Open(length > SmallBodyBytes ? MemoryUse.LargeBody : MemoryUse.SmallBody);

    /// <inheritdoc/>
    public void Dispose() => _timer.Dispose();

    /// <summary>Implements <see cref="MemoryLease.TryAcquire"/>.</summary>
    internal bool TryAcquire(MemoryLease lease, long bytes)
    {
        lock (_lock)
        {
            bool isReserved = TryReserve(lease, bytes);
            _rejectedAt = isReserved ? _rejectedAt : Time.GetTimestamp();
            return isReserved;
        }
    }

    /// <summary>Implements <see cref="MemoryLease.AcquireAsync"/>.</summary>
    internal ValueTask<bool> AcquireAsync(MemoryLease lease, long bytes, CancellationToken cancellationToken)
    {
        Waiting waiting;
        lock (_lock)
        {
            if (lease.Held > 0)
            {
                throw new InvalidOperationException("A lease that holds memory cannot wait for more.");
            }

            if (TryReserve(lease, bytes))
            {
                return ValueTask.FromResult(true);
            }

            _rejectedAt = Time.GetTimestamp();
            if (!CouldEverFit(lease.Use, bytes) || _waiting.Count == MaxWaiting)
            {
                return ValueTask.FromResult(false);
            }

            waiting = new Waiting(lease, bytes);
            _waiting.AddLast(waiting);
        }

        return AwaitAsync(waiting, cancellationToken);
    }

    /// <summary>Releases some bytes, or all of them if the lease <paramref name="ends"/>.</summary>
    internal void Release(MemoryLease lease, long bytes, bool ends)
    {
        List<Waiting>? served = null;
        lock (_lock)
        {
            bytes = ends ? lease.Held : bytes;
            Debug.Assert(bytes <= lease.Held, "A lease releases more than it holds.");
            lease.Held -= bytes;
            _reserved[(int)lease.Use] -= bytes;
            if (ends)
            {
                _rateEnforced.Remove(lease);
            }

            while (_waiting.First is { Value: var first } && TryReserve(first.Lease, first.Bytes))
            {
                _waiting.RemoveFirst();
                (served ??= []).Add(first);
            }
        }

        served?.ForEach(static waiting => waiting.Served.SetResult());
    }

    /// <summary>Starts or stops the enforcement of the minimum rate.</summary>
    internal void SetRateEnforced(MemoryLease lease, bool isEnforced)
    {
        lock (_lock)
        {
            // Earlier delays were not the client's.
            lease.BeginWindow(Time.GetTimestamp());
            _ = isEnforced ? _rateEnforced.Add(lease) : _rateEnforced.Remove(lease);
            StartTimer(isEnforced && !_isTimerRunning);
        }
    }

    private async ValueTask<bool> AwaitAsync(Waiting waiting, CancellationToken cancellationToken)
    {
        try
        {
            await waiting.Served.Task.WaitAsync(cancellationToken);
            return true;
        }
        catch (OperationCanceledException)
        {
            lock (_lock)
            {
                _waiting.Remove(waiting);
            }

            // Memory that was reserved just now is released with the lease.
            throw;
        }
    }

    private bool TryReserve(MemoryLease lease, long bytes)
    {
        // A body of unknown length counts as small until it is too long.
        MemoryUse use =
            lease.Use == MemoryUse.SmallBody && lease.Held + bytes > SmallBodyBytes ? MemoryUse.LargeBody : lease.Use;
        bool isAlone = Total == 0;
        _reserved[(int)lease.Use] -= lease.Held;
        bool fits = Fits(use, lease.Held + bytes, isAlone);
        if (fits)
        {
            lease.Use = use;
            lease.Held += bytes;
        }

        _reserved[(int)lease.Use] += lease.Held;
        return fits;
    }

    private bool Fits(MemoryUse use, long bytes, bool isAlone)
    {
        if (isAlone)
        {
            return true;
        }

        long maxShare = MaxBytes - (MaxBytes / 4);
        (long small, long large, long responses) = (_reserved[0], _reserved[1], _reserved[2]);
        bool exceedsShare =
            Total + bytes > MaxBytes
            || (use != MemoryUse.Response && small + large + bytes > maxShare)
            || (use != MemoryUse.SmallBody && large + responses + bytes > maxShare);
        return !exceedsShare && (use == MemoryUse.SmallBody || _reserved[(int)use] + bytes <= MaxBytes / 2);
    }

    private bool CouldEverFit(MemoryUse use, long bytes) =>
        bytes <= (use == MemoryUse.SmallBody ? MaxBytes - (MaxBytes / 4) : MaxBytes / 2);

    private void StartTimer(bool isNeeded)
    {
        if (isNeeded)
        {
            _isTimerRunning = true;
            _timer.Change(CheckInterval, Timeout.InfiniteTimeSpan);
        }
    }

    private void DisconnectSlow()
    {
        List<MemoryLease>? slow = null;
        lock (_lock)
        {
            if (Total > MaxBytes / 2 || (_rejectedAt is { } at && Time.GetElapsedTime(at) < ScarcityPeriod))
            {
                long now = Time.GetTimestamp();
                slow = [.. _rateEnforced.Where(lease => lease.IsSlow(Time, now))];
                slow.ForEach(lease => _rateEnforced.Remove(lease));
            }

            _isTimerRunning = false;
            StartTimer(_rateEnforced.Count > 0);
        }

        slow?.ForEach(static lease => lease.Cancel());
    }

    private sealed record Waiting(MemoryLease Lease, long Bytes)
    {
        public TaskCompletionSource Served { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
