using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Costs;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Holds the one large command that may write at a time. Meanwhile other writes are refused and not queued, so that
/// their senders know that nothing was done. Node scheduler only.
/// </summary>
internal sealed class LargeCommandSlot(NodeContext context)
{
    private long? _beganAt; // of the large command under way
    private TimeSpan _finishedTime; // of all earlier ones

    /// <summary>The large command that is next or under way; null if there is none.</summary>
    public WaitingWrite? Write { get; set; }

    /// <summary>True if an admin has ended the last large command. The next one then need not wait.</summary>
    public bool IsKilled { get; set; }

    /// <summary>The time of all large commands so far, in which other writes were refused.</summary>
    public TimeSpan TotalTime => _beganAt is { } beganAt ? _finishedTime + context.TimeSince(beganAt) : _finishedTime;

    /// <summary>Frees the slot if its command has not begun, and returns that command.</summary>
    public WaitingWrite? TakeIfWaiting()
    {
        if (_beganAt is not null)
        {
            return null;
        }

        WaitingWrite? waiting = Write;
        Write = null;
        return waiting;
    }

    /// <summary>Notes that the loop begins <see cref="Write"/>.</summary>
    public void Begin() => _beganAt = context.Timestamp;

    /// <summary>
    /// Frees the slot if its command has begun, and returns the pause in which only normal writes may run. Otherwise
    /// returns null.
    /// </summary>
    public TimeSpan? ReleaseIfBegun()
    {
        if (_beganAt is not { } beganAt)
        {
            return null;
        }

        TimeSpan time = context.TimeSince(beganAt);
        _finishedTime += time;
        _beganAt = null;
        WriteEvaluation? evaluation = Write!.Evaluation;
        TimeSpan pause = IsKilled ? TimeSpan.Zero : WritePacing.PauseAfterLarge(time, evaluation?.IsOverLimit == true);

        // Do not log a request that has only asked for a position, or for the outcome of an earlier attempt.
        if (evaluation is null or { IsReplay: false, Pipelines: [_] })
        {
            context.Log.LargeWriteEnded(time, CostlyCommands.Describe(Write.Request.Commands.First()), pause);
        }

        Write = null;
        return pause;
    }
}
