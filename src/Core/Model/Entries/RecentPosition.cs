using Diststore.Core.Model.Writes;

namespace Diststore.Core.Model.Entries;

/// <summary>
/// Keeps the committed position from the primary's last reply. The process uses that position as the
/// <see cref="IdempotencyToken.Position"/> of its next requests. Thread-safe.
/// </summary>
/// <remarks>
/// Any position from before a request is safe. But if the position is old, idempotency records after that position may
/// expire while the request is still repeated. The primary then answers the repetition with "position expired", and the
/// outcome of a lost attempt stays unknown. So an old position is dropped. Dropping it costs the next request one more
/// round trip: the primary refuses a request without a position, and sends a new position with the refusal.
/// </remarks>
public sealed class RecentPosition(TimeProvider time)
{
    /// <summary>The age at which a position is dropped.</summary>
    internal static readonly TimeSpan MaxAge = TimeSpan.FromSeconds(10);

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

    /// <summary>Keeps the committed position of a write's result, if the result has one.</summary>
    public void Update(in WriteResult result)
    {
        if (result.Committed is { } position)
        {
            _last = new Received(position, time.GetTimestamp());
        }
    }

    private sealed record Received(CommittedPosition Position, long Timestamp);
}
