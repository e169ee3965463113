namespace Diststore.Client;

/// <summary>Measures the time since the start of a call.</summary>
/// <param name="time">The clock.</param>
/// <param name="includesSleep">
/// True to include the time during which the machine was suspended. The monotonic clock stops during a suspension, so
/// the wall clock is read too. This matters for a call with <see cref="Call.HasShortLivedIdempotencyKey"/>: the cluster
/// may forget the idempotency key once the call's timeout has passed in real time, and a later retry could apply the
/// write again.
/// </param>
internal readonly struct CallClock(TimeProvider time, bool includesSleep)
{
    private readonly long _startTimestamp = time.GetTimestamp();
    private readonly DateTimeOffset _startWallTime = time.GetUtcNow();

    public TimeSpan Elapsed
    {
        get
        {
            TimeSpan elapsed = time.GetElapsedTime(_startTimestamp);
            TimeSpan byWallClock = includesSleep ? time.GetUtcNow() - _startWallTime : TimeSpan.Zero;
            return byWallClock > elapsed ? byWallClock : elapsed;
        }
    }
}
