using Diststore.Cluster.Context;

namespace Diststore.Cluster.Replication.Primary.History;

/// <summary>
/// Notices if the cluster's time jumps, so that the next batch can record a <see cref="Core.Model.History.TimeJump"/>.
/// Before its first reading it knows only the stored time, so it misses a jump ahead while no primary ran. Node
/// scheduler only.
/// </summary>
internal sealed class TimeJumpDetector(NodeContext context)
{
    private static readonly TimeSpan Tolerance = TimeSpan.FromSeconds(2);

    // The share by which the rates of the monotonic clock and the cluster's time may differ.
    private const double MaxDrift = 0.1;

    private (DateTimeOffset Time, long Timestamp)? _last;

    /// <summary>True if no committed batch has recorded the last jump.</summary>
    public bool HasJumped { get; set; }

    /// <summary>Reads the cluster's time, and sets <see cref="HasJumped"/> if it does not follow the last one.</summary>
    public DateTimeOffset Read()
    {
        DateTimeOffset now = context.UtcNow;
        if (_last is { } last)
        {
            TimeSpan elapsed = context.TimeSince(last.Timestamp);
            HasJumped |= (now - last.Time - elapsed).Duration() > Tolerance + (MaxDrift * elapsed);
        }
        else
        {
            HasJumped |= context.State.LastTime - now > Tolerance;
        }

        _last = (now, context.Timestamp);
        return now;
    }
}
