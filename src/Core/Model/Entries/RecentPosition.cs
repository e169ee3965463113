namespace Diststore.Core.Model.Entries;

/// <summary>Keeps a committed position for the next idempotency tokens of a process. Thread-safe.</summary>
/// <remarks>
/// Any earlier position is safe. But with an old one, the primary could refuse a request after its first attempt was
/// lost, and the outcome would stay unknown. A request without a position only costs one more round trip.
/// </remarks>
public sealed class RecentPosition(TimeProvider time)
{
    // Short-lived records outlast the longest lifetime of their requests by more than this.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

    private volatile Received? _last;

    /// <summary>The position in the last reply of the primary; null if there is no recent one.</summary>
    public CommittedPosition? Value =>
        _last is { } last && time.GetElapsedTime(last.Timestamp) < MaxAge ? last.Position : null;

    /// <summary>Keeps the position of a result, if it has one.</summary>
    public void Update(in WriteResult result)
    {
        if (result.Committed is { } position)
        {
            _last = new Received(position, time.GetTimestamp());
        }
    }

    private sealed record Received(CommittedPosition Position, long Timestamp);
}
