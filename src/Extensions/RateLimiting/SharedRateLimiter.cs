using System.Threading.RateLimiting;
using Diststore.Client;

namespace Diststore.Extensions.RateLimiting;

/// <summary>A limiter that takes permits from a key in blocks. Thread-safe.</summary>
/// <remarks>A write that takes permits has a condition on the version, so that no permit is taken twice.</remarks>
internal sealed class SharedRateLimiter(
    DiststoreClient client, string key, SharedLimit limit, DiststoreRateLimitOptions options, ClusterStatus cluster, TimeProvider time) : RateLimiter
{
    // An instance takes about as many permits as it needs in this time, so it writes about ten times a second.
    private static readonly TimeSpan BlockTime = TimeSpan.FromMilliseconds(100);

    // Blocks are at most this part of the available permits. Otherwise other instances would get none.
    private const int MaxBlockPart = 10;

    private readonly Lock _lock = new();

    // Guarded by _lock.
    private long _permits;
    private DateTimeOffset _permitsEnd;
    private int _missing; // The key has fewer permits than this until _missingUntil.
    private long _missingUntil;
    private SharedPermits? _ownPermits;
    private Task<bool>? _taking;
    private int _waiting;
    private long _succeeded;
    private long _failed;
    private long _used = time.GetTimestamp();

    // Only touched by the task that takes a block.
    private (SharedPermits Permits, EntryVersion Version)? _written;
    private (EntryVersion? Version, long Since) _seen;
    private long _block = 1;
    private long _taken;

    public override TimeSpan? IdleDuration
    {
        get
        {
            lock (_lock)
            {
                // .NET discards an idle limiter. The permits that it has taken would be lost, and a new one would have all of its own again.
                bool isNeeded = _waiting > 0
                    || (_permits > 0 && time.GetUtcNow() < _permitsEnd)
                    || (_ownPermits is not null && limit.Replenish(_ownPermits, OwnTime).Available < limit.Permits);
                return isNeeded ? null : time.GetElapsedTime(_used);
            }
        }
    }

    // The time for permits that are not shared. It is never set back.
    private DateTimeOffset OwnTime => DateTimeOffset.UnixEpoch + time.GetElapsedTime(0);

    public override RateLimiterStatistics GetStatistics()
    {
        lock (_lock)
        {
            return new RateLimiterStatistics
            {
                CurrentAvailablePermits = time.GetUtcNow() < _permitsEnd ? _permits : 0,
                CurrentQueuedCount = _waiting,
                TotalSuccessfulLeases = _succeeded,
                TotalFailedLeases = _failed,
            };
        }
    }

    /// <summary>Uses only permits that this instance has already taken. If there are too few, it takes more in the background.</summary>
    protected override RateLimitLease AttemptAcquireCore(int permitCount)
    {
        CheckCount(permitCount);
        lock (_lock)
        {
            return TryDecide(permitCount, isLate: false, isAway: false) ?? SharedRateLimitLease.Refused(null);
        }
    }

    protected override async ValueTask<RateLimitLease> AcquireAsyncCore(int permitCount, CancellationToken cancellationToken)
    {
        CheckCount(permitCount);
        lock (_lock)
        {
            _waiting += permitCount;
        }

        long started = time.GetTimestamp();
        bool isAway = false;
        try
        {
            for (; ; )
            {
                Task<bool> taking;
                lock (_lock)
                {
                    if (TryDecide(permitCount, time.GetElapsedTime(started) >= options.Timeout, isAway) is { } lease)
                    {
                        return lease;
                    }

                    taking = _taking!;
                }

                isAway = !await taking.WaitAsync(cancellationToken).ConfigureAwait(false);
            }
        }
        finally
        {
            lock (_lock)
            {
                _waiting -= permitCount;
            }
        }
    }

    private void CheckCount(int permitCount) => ArgumentOutOfRangeException.ThrowIfGreaterThan(permitCount, limit.Permits);

    /// <summary>Returns the result, or null if it depends on the block that is being taken. Called under the lock.</summary>
    private SharedRateLimitLease? TryDecide(int permitCount, bool isLate, bool isAway)
    {
        if (TryUse(permitCount) is { } used)
        {
            return used;
        }

        // A request for no permits asks whether there are any.
        int needed = Math.Max(1, permitCount);
        long now = time.GetTimestamp();
        bool isMissing = needed >= _missing && now < _missingUntil;
        isAway |= cluster.IsAway;
        // If it is late, the cluster responds, but other requests and instances were faster.
        if (isMissing || (isLate && !isAway))
        {
            _failed++;
            return SharedRateLimitLease.Refused(isMissing ? time.GetElapsedTime(now, _missingUntil) : null);
        }

        if (_taking is null && (!isAway || cluster.TryBeginRetry()))
        {
            _taking = Task.Run(() => TakeBlockAsync(needed));
        }

        return isAway ? DecideAlone(permitCount) : null;
    }

    private SharedRateLimitLease? TryUse(int permitCount)
    {
        _used = time.GetTimestamp();
        if (_permits == 0 || _permits < permitCount || time.GetUtcNow() >= _permitsEnd)
        {
            return null;
        }

        _permits -= permitCount;
        _succeeded++;
        return SharedRateLimitLease.Acquired;
    }

    private SharedRateLimitLease DecideAlone(int permitCount)
    {
        DateTimeOffset now = OwnTime;
        _ownPermits = limit.Replenish(_ownPermits, now);
        bool isAllowed = options.WithoutCluster switch
        {
            RateLimitFallback.Allow => true,
            RateLimitFallback.Deny => false,
            _ => _ownPermits.Available >= permitCount,
        };
        if (!isAllowed)
        {
            _failed++;
            return SharedRateLimitLease.Refused(limit.GetWait(_ownPermits, now));
        }

        _ownPermits = _ownPermits with { Available = Math.Max(0, _ownPermits.Available - permitCount) };
        _succeeded++;
        return SharedRateLimitLease.Acquired;
    }

    /// <summary>Takes permits if the key has as many as a request needs. Returns false if the cluster does not respond.</summary>
    private async Task<bool> TakeBlockAsync(int needed)
    {
        using var deadline = new CancellationTokenSource(options.Timeout, time);
        bool responds = false;
        try
        {
            while (!await TryTakeBlockAsync(needed, deadline.Token).ConfigureAwait(false))
            {
                // Another instance has changed the key, so the cluster responds.
                responds = true;
            }

            responds = true;
        }
        catch (Exception e) when (e is DiststoreException or OperationCanceledException or ObjectDisposedException)
        {
            // The client has logged the reason. The permits of a write with an unknown outcome are lost.
            _written = null;
        }
        finally
        {
            cluster.IsAway = !responds;
            lock (_lock)
            {
                _taking = null;
            }
        }

        return responds;
    }

    private async Task<bool> TryTakeBlockAsync(int needed, CancellationToken cancellation)
    {
        (SharedPermits? stored, EntryVersion? version) = _written ?? await ReadAsync(cancellation).ConfigureAwait(false);
        _written = null;
        DateTimeOffset now = time.GetUtcNow();
        SharedPermits permits = limit.Replenish(stored, now);
        if (version != _seen.Version)
        {
            _seen = (version, time.GetTimestamp());
        }
        else if (permits.Since > now && time.GetElapsedTime(_seen.Since) >= limit.Period)
        {
            // A clock was set back. No instance has added permits for a whole period, so they are due.
            permits = limit.Replenish(permits with { Since = now - limit.Period }, now);
        }

        int waiting;
        lock (_lock)
        {
            waiting = _waiting;
            if (permits.Available < needed)
            {
                // Reads the key again after that: its entry can have expired.
                long wait = (long)(limit.GetWait(permits, now).TotalSeconds * time.TimestampFrequency);
                (_missing, _missingUntil) = (needed, time.GetTimestamp() + wait);
                return true;
            }
        }

        _block = time.GetElapsedTime(_taken) < BlockTime ? _block * 2 : Math.Max(1, _block / 2);
        _block = Math.Clamp(permits.Available / MaxBlockPart, 1, _block);
        long block = Math.Min(permits.Available, Math.Max(_block, Math.Max(waiting, needed)));
        block -= block % needed; // The rest would be too few for a request like this one.
        permits = permits with { Available = permits.Available - block };
        WriteResult written = await client.PutAsync(key, permits.ToString(), new PutOptions
        {
            Condition = version is null ? WriteCondition.IfAbsent : WriteCondition.IfVersion(version.Value),
            Expiry = limit.Expiry,
            Timeout = options.Timeout,
        }, cancellation).ConfigureAwait(false);
        if (!written.IsApplied)
        {
            return false;
        }

        _taken = time.GetTimestamp();
        _written = (permits, written.Version!.Value);
        DateTimeOffset end = limit.GetEnd(permits, now);
        lock (_lock)
        {
            // Permits of a window are never used in the next one.
            bool areKept = limit.IsWindow ? end == _permitsEnd : now < _permitsEnd;
            _permits = (areKept ? _permits : 0) + block;
            _permitsEnd = end;
        }

        return true;
    }

    private async Task<(SharedPermits? Permits, EntryVersion? Version)> ReadAsync(CancellationToken cancellation)
    {
        DiststoreEntry? entry = await client.GetAsync(key, ReadOptions.Strong with { Timeout = options.Timeout }, cancellation).ConfigureAwait(false);
        return entry is null ? (null, null) : (SharedPermits.Of(entry), entry.Version);
    }
}
