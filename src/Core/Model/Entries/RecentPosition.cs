namespace Diststore.Core.Model.Entries;

/// <summary>Keeps a committed position for the next idempotency tokens of a process. Thread-safe.</summary>
/// <remarks>
/// Any earlier position is safe. But with an old one, the primary could refuse a request after its first attempt was
/// lost, and the outcome would stay unknown. A request without a position only costs one more round trip.
/// </remarks>
public sealed class RecentPosition(TimeProvider time)
{
    // Must be less than the margin by which short-lived records outlive their requests, see NodeSettings.
    private static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

    private volatile Received? _last;

    /// <summary>The position in the last reply of the primary; null if there is no recent one.</summary>
    public CommittedPosition? Value
    {
        get
        {
            Received? last = _last;
            if (last is null || time.GetElapsedTime(last.Timestamp) >= MaxAge)
            {
                return null;
            }

            return last.Position;
        }
    }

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
