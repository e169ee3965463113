using System.Diagnostics;

namespace Diststore.Server.Limits;

/// <summary>The purpose of reserved memory.</summary>
internal enum MemoryUse
{
    /// <summary>A request's body of up to <see cref="MemoryLimiter.SmallBodyBytes"/>.</summary>
    SmallBody = 0,

    /// <summary>A request's body that is longer than <see cref="MemoryLimiter.SmallBodyBytes"/>.</summary>
    LargeBody = 1,

    /// <summary>A response, or a page of a listing that will be sent as a response.</summary>
    Response = 2,
}

/// <summary>
/// Limits the memory that this process holds for its clients (<c>Limits:MaxBytesInFlight</c>). Requests reserve memory
/// for bodies and responses with <see cref="Open"/> and <see cref="MemoryLease.TryAcquire"/>.
/// <list type="bullet">
/// <item>Large request bodies can use half of the limit. Responses can use half too. Both kinds together can use three
/// quarters, so a quarter stays free for small bodies.</item>
/// <item>All request bodies together can use three quarters, so a quarter stays free for responses.</item>
/// <item>If nothing is reserved, any size fits. So a value that exceeds these shares can still be served while no other
/// request holds memory.</item>
/// <item>A lease that holds memory never waits for more, so there are no deadlocks. A request that gets no memory fails
/// with <c>ApiProblem.Busy</c>. Only reads (see <c>MemoryWait</c>) and streams can wait, and only while they hold no
/// memory.</item>
/// <item>Memory is scarce if more than half is reserved, and for <see cref="ScarcityPeriod"/> after a reservation did
/// not fit. While memory is scarce, a client is disconnected if it was slower than <see cref="MinBytesPerSecond"/>
/// during <see cref="RateWindow"/>.</item>
/// </list>
/// Health checks, metrics and cluster routes reserve nothing, so they always respond. Thread-safe.
/// </summary>
internal sealed class MemoryLimiter : IDisposable
{
    /// <summary>The amount by which a reservation grows if its final size is unknown, in bytes.</summary>
    public const int StepBytes = 64 * 1024;

    /// <summary>The maximum length of a small body, in bytes.</summary>
    public const int SmallBodyBytes = 64 * 1024;

    /// <summary>The minimum transfer rate while memory is scarce.</summary>
    public const int MinBytesPerSecond = 16 * 1024;

    /// <summary>The maximum number of leases that wait for memory.</summary>
    public const int MaxWaiting = 100_000;

    /// <summary>
    /// The minimum time over which a client's transfer rate is measured. No client counts as too slow before this time
    /// has passed.
    /// </summary>
    public static readonly TimeSpan RateWindow = TimeSpan.FromSeconds(10);

    /// <summary>The time for which memory counts as scarce after a reservation did not fit.</summary>
    public static readonly TimeSpan ScarcityPeriod = TimeSpan.FromSeconds(5);

    private static readonly TimeSpan CheckInterval = TimeSpan.FromSeconds(1);

    private readonly Lock _lock = new();
    private readonly long[] _reservedByUse = new long[3]; // bytes, indexed by MemoryUse; guarded by _lock
    private readonly HashSet<MemoryLease> _leasesWithMinimumRate = []; // guarded by _lock
    private readonly LinkedList<Waiter> _waiting = new(); // FIFO; guarded by _lock
    private readonly ITimer _timer;
    private long? _lastRejectedAt; // timestamp at which a reservation last did not fit; guarded by _lock
    private bool _isTimerRunning; // guarded by _lock

    public MemoryLimiter(long maxBytes, TimeProvider time)
    {
        MaxBytes = maxBytes;
        Time = time;
        _timer = time.CreateTimer(
            static limiter => ((MemoryLimiter)limiter!).DisconnectSlowClients(),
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
                return TotalReserved;
            }
        }
    }

    private long TotalReserved =>
        ReservedFor(MemoryUse.SmallBody) + ReservedFor(MemoryUse.LargeBody) + ReservedFor(MemoryUse.Response);

    private long HalfOfLimit => MaxBytes / 2;

    private long ThreeQuartersOfLimit => MaxBytes - (MaxBytes / 4);

    /// <summary>Creates an empty lease.</summary>
    public MemoryLease Open(MemoryUse use) => new(this, use);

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
            if (TryReserve(lease, bytes))
            {
                return true;
            }

            _lastRejectedAt = Time.GetTimestamp();
            return false;
        }
    }

    /// <summary>Implements <see cref="MemoryLease.AcquireAsync"/>.</summary>
    internal ValueTask<bool> AcquireAsync(MemoryLease lease, long bytes, CancellationToken cancellationToken)
    {
        Waiter waiter;
        lock (_lock)
        {
            if (lease.HeldBytes > 0)
            {
                throw new InvalidOperationException("A lease that holds memory cannot wait for more.");
            }

            if (TryAcquire(lease, bytes))
            {
                return ValueTask.FromResult(true);
            }

            if (!CouldEverFit(lease.Use, bytes) || _waiting.Count == MaxWaiting)
            {
                return ValueTask.FromResult(false);
            }

            waiter = new Waiter(lease, bytes);
            _waiting.AddLast(waiter);
        }

        return WaitInQueueAsync(waiter, cancellationToken);
    }

    /// <summary>Releases some of a lease's bytes, and gives the memory to waiting leases.</summary>
    internal void Release(MemoryLease lease, long bytes)
    {
        lock (_lock)
        {
            Debug.Assert(bytes <= lease.HeldBytes, "A lease releases more than it holds.");
            lease.HeldBytes -= bytes;
            _reservedByUse[(int)lease.Use] -= bytes;
            while (_waiting.First?.Value is { } first && TryReserve(first.Lease, first.Bytes))
            {
                _waiting.RemoveFirst();
                first.Served.SetResult(); // the waiter continues on another thread, not under this lock
            }
        }
    }

    /// <summary>
    /// Stops measuring a lease's rate, releases all of its bytes, and gives the memory to waiting leases.
    /// </summary>
    internal void EndLease(MemoryLease lease)
    {
        lock (_lock)
        {
            _leasesWithMinimumRate.Remove(lease);
            Release(lease, lease.HeldBytes);
        }
    }

    /// <summary>Starts or stops the enforcement of the minimum rate.</summary>
    internal void SetRateEnforced(MemoryLease lease, bool isEnforced)
    {
        lock (_lock)
        {
            // The rate is measured only from now on, because earlier delays were not the client's fault.
            lease.BeginWindow(Time.GetTimestamp());
            if (!isEnforced)
            {
                _leasesWithMinimumRate.Remove(lease);
                return;
            }

            _leasesWithMinimumRate.Add(lease);
            if (!_isTimerRunning)
            {
                StartTimer();
            }
        }
    }

    private async ValueTask<bool> WaitInQueueAsync(Waiter waiter, CancellationToken cancellationToken)
    {
        try
        {
            await waiter.Served.Task.WaitAsync(cancellationToken);
            return true;
        }
        catch (OperationCanceledException)
        {
            lock (_lock)
            {
                _waiting.Remove(waiter);
            }

            // Release may have reserved the memory for this waiter just before the cancellation. That memory is
            // released when the caller disposes of the lease.
            throw;
        }
    }

    private bool TryReserve(MemoryLease lease, long bytes)
    {
        // A body of unknown length counts as small until it exceeds SmallBodyBytes.
        bool becomesLarge = lease.Use == MemoryUse.SmallBody && lease.HeldBytes + bytes > SmallBodyBytes;
        MemoryUse use = becomesLarge ? MemoryUse.LargeBody : lease.Use;
        bool isAlone = TotalReserved == 0;

        // Subtract the bytes that the lease already holds, so that Fits can check the held and the additional bytes as
        // one amount. Afterwards HeldBytes is added again, under the lease's new Use if the body has become large.
        _reservedByUse[(int)lease.Use] -= lease.HeldBytes;
        bool fits = isAlone || Fits(use, lease.HeldBytes + bytes);
        if (fits)
        {
            lease.Use = use;
            lease.HeldBytes += bytes;
        }

        _reservedByUse[(int)lease.Use] += lease.HeldBytes;
        return fits;
    }

    private long ReservedFor(MemoryUse use) => _reservedByUse[(int)use];

    private bool Fits(MemoryUse use, long bytes)
    {
        if (TotalReserved + bytes > MaxBytes)
        {
            return false;
        }

        long small = ReservedFor(MemoryUse.SmallBody);
        long large = ReservedFor(MemoryUse.LargeBody);
        long responses = ReservedFor(MemoryUse.Response);
        bool leavesRoomForResponses = small + large + bytes <= ThreeQuartersOfLimit;
        bool leavesRoomForSmallBodies = large + responses + bytes <= ThreeQuartersOfLimit;
        bool fitsIntoHalf = ReservedFor(use) + bytes <= HalfOfLimit;
        return use switch
        {
            MemoryUse.SmallBody => leavesRoomForResponses,
            MemoryUse.LargeBody => fitsIntoHalf && leavesRoomForResponses && leavesRoomForSmallBodies,
            _ => fitsIntoHalf && leavesRoomForSmallBodies,
        };
    }

    private bool CouldEverFit(MemoryUse use, long bytes)
    {
        long share = use == MemoryUse.SmallBody ? ThreeQuartersOfLimit : HalfOfLimit;
        return bytes <= share;
    }

    private bool IsScarce()
    {
        if (TotalReserved > HalfOfLimit)
        {
            return true;
        }

        return _lastRejectedAt is { } rejectedAt && Time.GetElapsedTime(rejectedAt) < ScarcityPeriod;
    }

    private void StartTimer()
    {
        _isTimerRunning = true;
        _timer.Change(CheckInterval, Timeout.InfiniteTimeSpan);
    }

    private void DisconnectSlowClients()
    {
        List<MemoryLease> slow = [];
        lock (_lock)
        {
            if (IsScarce())
            {
                long now = Time.GetTimestamp();
                slow.AddRange(_leasesWithMinimumRate.Where(lease => lease.IsSlow(Time, now)));
                _leasesWithMinimumRate.ExceptWith(slow);
            }

            _isTimerRunning = false;
            if (_leasesWithMinimumRate.Count > 0)
            {
                StartTimer();
            }
        }

        slow.ForEach(static lease => lease.Cancel());
    }

    private sealed record Waiter(MemoryLease Lease, long Bytes)
    {
        public TaskCompletionSource Served { get; } = new(TaskCreationOptions.RunContinuationsAsynchronously);
    }
}
