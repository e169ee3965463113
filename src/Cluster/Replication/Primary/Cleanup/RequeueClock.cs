using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Health;

namespace Diststore.Cluster.Replication.Primary.Cleanup;

/// <summary>
/// Decides which unacked pops are due. The last part of each deadline counts only the time in which this primary
/// accepts writes, because only then can a process acknowledge a pop. Node scheduler only.
/// </summary>
internal sealed class RequeueClock(
    NodeContext context,
    LargeCommandSlot largeCommands,
    Func<PrimaryProblems> getProblems
)
{
    /// <summary>The length of that last part.</summary>
    public static readonly TimeSpan LastPart = TimeSpan.FromSeconds(10);

    private const PrimaryProblems LimitsOfSomeWrites =
        PrimaryProblems.QuotaReached | PrimaryProblems.DiskLow | PrimaryProblems.IdempotencyFull;

    // A longer time between two readings was a pause of this process, or a wait for the write loop.
    private static readonly TimeSpan MaxStep = 2 * ExpirySweep.Period;

    // The cluster's time at some values of _acceptingTime, the oldest first.
    private readonly Queue<(TimeSpan AcceptingTime, DateTimeOffset Now)> _checkpoints = new();
    private TimeSpan _acceptingTime;
    private TimeSpan _lastCheckpoint = -MaxStep;
    private long _readAt = context.Timestamp;
    private TimeSpan _largeCommandTime; // at the last reading
    private DateTimeOffset? _dueThrough;

    /// <summary>Returns the time through which unacked pops are due; null if none is. Call it once a second.</summary>
    public DateTimeOffset? Read()
    {
        TimeSpan largeCommandTime = largeCommands.TotalTime;
        TimeSpan step = context.TimeSince(_readAt) - (largeCommandTime - _largeCommandTime);
        _readAt = context.Timestamp;
        _largeCommandTime = largeCommandTime;
        if ((getProblems() & ~LimitsOfSomeWrites) == PrimaryProblems.None)
        {
            _acceptingTime += step.AtMost(MaxStep);
        }

        DateTimeOffset now = context.UtcNow;
        if (_acceptingTime - _lastCheckpoint >= ExpirySweep.Period / 2)
        {
            _lastCheckpoint = _acceptingTime;
            _checkpoints.Enqueue((_acceptingTime, now));
        }

        while (_checkpoints.TryPeek(out var oldest) && _acceptingTime - oldest.AcceptingTime >= LastPart)
        {
            _dueThrough = _checkpoints.Dequeue().Now + LastPart;
        }

        return _dueThrough > now ? now : _dueThrough;
    }
}
