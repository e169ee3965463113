namespace Diststore.Client;

/// <summary>Measures the time since the start of a call.</summary>
/// <param name="time">The clock.</param>
/// <param name="includesSleep">
/// True to include the time during which the machine was suspended. The monotonic clock stops during that time, but the
/// cluster may still forget a short-lived idempotency key.
/// </param>
internal readonly struct CallClock(TimeProvider time, bool includesSleep)
{
    private readonly long _timestamp = time.GetTimestamp();
    private readonly DateTimeOffset _startedAt = time.GetUtcNow();

    public TimeSpan Elapsed
    {
        get
        {
            TimeSpan elapsed = time.GetElapsedTime(_timestamp);
            TimeSpan byWallClock = includesSleep ? time.GetUtcNow() - _startedAt : TimeSpan.Zero;
            return byWallClock > elapsed ? byWallClock : elapsed;
        }
    }
}
