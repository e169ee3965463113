namespace Diststore.Core.Model;

/// <summary>
/// The cluster's time, by which entries expire. It is an anchor plus this process's monotonic time, so neither a wrong
/// wall clock nor a jump changes it. Each node takes its anchor from the primary's replies to its polls, and keeps it
/// when it becomes the primary. There only <c>ClockVote</c> moves it. Thread-safe, but only the node's scheduler sets
/// it.
/// </summary>
internal sealed class ClusterClock(TimeProvider time)
{
    private volatile Anchor? _anchor;

    /// <summary>
    /// Says which clocks leave the time open, or is null. While it is open, <see cref="Now"/> is only a lower bound.
    /// </summary>
    public string? Doubt => _anchor?.Doubt;

    /// <summary>The time, if it comes from a primary and is not in <see cref="Doubt"/>; otherwise null.</summary>
    public DateTimeOffset? Certain => _anchor is { Doubt: null } ? Now : null;

    /// <summary>
    /// The time. On other nodes than the primary it is a lower bound, so a failover expires no entry early.
    /// </summary>
    public DateTimeOffset Now =>
        _anchor is { } anchor ? anchor.Time + time.GetElapsedTime(anchor.Timestamp) : time.GetUtcNow();

    /// <summary>
    /// An upper bound of the primary's time, unless that is set forward; <see langword="null"/> without an anchor.
    /// </summary>
    public DateTimeOffset? UpperBound => Now + _anchor?.MaxLag;

    /// <summary>
    /// Sets the time at a timestamp. The primary's time may be up to <paramref name="maxLag"/> later.
    /// </summary>
    public void Set(DateTimeOffset then, long timestamp, TimeSpan maxLag = default, string? doubt = null) =>
        _anchor = new Anchor(then, timestamp, maxLag, doubt);

    /// <summary>Follows this machine's wall clock, until the next <see cref="Set"/>.</summary>
    public void UseWallClock() => _anchor = null;

    private sealed record Anchor(DateTimeOffset Time, long Timestamp, TimeSpan MaxLag, string? Doubt);
}
