namespace Diststore.Server.Limits;

/// <summary>
/// Memory that a request or a stream has reserved in the <see cref="MemoryLimiter"/>. Disposing of the lease releases
/// all of its memory. A lease also measures how fast its client sends or reads, in <i>windows</i> of time, so that the
/// limiter can disconnect a slow client when memory is scarce. Not thread-safe.
/// </summary>
internal sealed class MemoryLease(MemoryLimiter memory, MemoryUse use) : IDisposable
{
    private CancellationTokenSource? _tooSlow;
    private long _transferredBytes; // written by the user of the lease, read by the limiter's timer
    private long _windowStart; // guarded by the limiter's lock
    private long _transferredBeforeWindow; // guarded by the limiter's lock

    /// <summary>The purpose of the memory. Guarded by the limiter's lock.</summary>
    internal MemoryUse Use { get; set; } = use;

    /// <summary>The reserved bytes. Guarded by the limiter's lock.</summary>
    internal long HeldBytes { get; set; }

    /// <summary>Adds <paramref name="bytes"/> to the reservation. Returns false if they do not fit.</summary>
    public bool TryAcquire(long bytes) => memory.TryAcquire(this, bytes);

    /// <summary>
    /// Raises the reservation to a total of <paramref name="totalBytes"/>, unless the lease holds that much already.
    /// Returns false if the additional bytes do not fit.
    /// </summary>
    public bool TryGrowTo(long totalBytes) =>
        totalBytes <= HeldBytes || memory.TryAcquire(this, totalBytes - HeldBytes);

    /// <summary>
    /// Waits in a queue until the bytes fit, then reserves them. Returns false after <paramref name="timeout"/>.
    /// Returns false at once if the queue is full, or if the bytes could never fit, because they exceed the part of the
    /// limit that this lease's <see cref="Use"/> may take.
    /// </summary>
    /// <exception cref="InvalidOperationException">The lease already holds memory. Waiting could deadlock.</exception>
    /// <exception cref="OperationCanceledException">The wait was cancelled.</exception>
    public async ValueTask<bool> AcquireAsync(long bytes, TimeSpan timeout, CancellationToken cancellationToken)
    {
        using var timedOut = new CancellationTokenSource(timeout, memory.Time);
        using var linked = CancellationTokenSource.CreateLinkedTokenSource(cancellationToken, timedOut.Token);
        try
        {
            return await memory.AcquireAsync(this, bytes, linked.Token);
        }
        catch (OperationCanceledException) when (!cancellationToken.IsCancellationRequested)
        {
            return false;
        }
    }

    /// <summary>Releases some of the bytes.</summary>
    public void Release(long bytes) => memory.Release(this, bytes);

    /// <summary>
    /// Requires a minimum transfer rate until <see cref="StopEnforcingRate"/>. The returned cancellation token is
    /// cancelled if the client is too slow while memory is scarce. The caller reports transferred bytes with
    /// <see cref="ReportProgress"/>. Calling this method again only returns the same cancellation token.
    /// </summary>
    public CancellationToken EnforceMinimumRate()
    {
        if (_tooSlow is null)
        {
            // _tooSlow is never disposed of, because the limiter can cancel it after the lease has ended. A
            // CancellationTokenSource without a timer leaks nothing.
            _tooSlow = new CancellationTokenSource();
            memory.SetRateEnforced(this, isEnforced: true);
        }

        return _tooSlow.Token;
    }

    /// <summary>Reports received or sent bytes.</summary>
    public void ReportProgress(long bytes) => Volatile.Write(ref _transferredBytes, _transferredBytes + bytes);

    /// <summary>Stops requiring the minimum rate that <see cref="EnforceMinimumRate"/> has demanded.</summary>
    public void StopEnforcingRate()
    {
        if (_tooSlow is not null)
        {
            memory.SetRateEnforced(this, isEnforced: false);
        }
    }

    /// <summary>
    /// Requires the minimum rate again after <see cref="StopEnforcingRate"/>. The measurement starts again.
    /// </summary>
    public void ResumeEnforcingRate()
    {
        if (_tooSlow is not null)
        {
            memory.SetRateEnforced(this, isEnforced: true);
        }
    }

    /// <inheritdoc/>
    public void Dispose() => memory.EndLease(this);

    /// <summary>Starts to measure the rate. Called under the limiter's lock.</summary>
    internal void BeginWindow(long now)
    {
        _windowStart = now;
        _transferredBeforeWindow = Volatile.Read(ref _transferredBytes);
    }

    /// <summary>
    /// Returns true if the current window has lasted at least <see cref="MemoryLimiter.RateWindow"/>, and the rate in
    /// it is below the minimum. If the window has lasted that long and the rate is sufficient, starts a new window.
    /// Called under the limiter's lock.
    /// </summary>
    internal bool IsSlow(TimeProvider time, long now)
    {
        TimeSpan window = time.GetElapsedTime(_windowStart, now);
        if (window < MemoryLimiter.RateWindow)
        {
            return false;
        }

        long transferred = Volatile.Read(ref _transferredBytes);
        double requiredBytes = window.TotalSeconds * MemoryLimiter.MinBytesPerSecond;
        if (transferred - _transferredBeforeWindow < requiredBytes)
        {
            return true;
        }

        BeginWindow(now);
        return false;
    }

    /// <summary>
    /// Cancels the token that <see cref="EnforceMinimumRate"/> returns. Called without the limiter's lock, because the
    /// token's callbacks run synchronously.
    /// </summary>
    internal void Cancel() => _tooSlow!.Cancel();
}
