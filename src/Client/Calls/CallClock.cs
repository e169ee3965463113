namespace Diststore.Client;

/// <summary>Measures the time since the start of a call.</summary>
/// <param name="time">The clock.</param>
/// <param name="includesSleep">
/// True to include the time during which the machine was suspended. The monotonic clock stops during that time, but the
/// cluster's time goes on. It may forget the call's idempotency key, so the call must not be retried after its timeout.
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
