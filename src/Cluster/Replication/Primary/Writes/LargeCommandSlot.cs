using Diststore.Cluster.Context;
using Diststore.Cluster.Replication.Primary.Costs;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Holds the one large command that may write at a time, and decides which other writes are refused for it. They are
/// refused and not queued, so that their senders know that nothing was done. Node scheduler only.
/// </summary>
internal sealed class LargeCommandSlot(NodeContext context)
{
    // The pause is this many times longer after a command that has exceeded a limit, because its client will probably
    // repeat it, and it will fail again.
    private const int PauseFactorAtLimit = 10;

    private long? _beganAt; // of the large command under way
    private TimeSpan _finishedTime; // of all earlier ones
    private long? _endedAt; // of the last large command
    private TimeSpan _pause; // after it

    /// <summary>The large command that is next or under way; null if there is none.</summary>
    public WaitingWrite? Write { get; set; }

    /// <summary>True if an admin has ended the last large command. The next one then need not wait.</summary>
    public bool IsKilled { get; set; }

    /// <summary>The time of all large commands so far, in which other writes were refused.</summary>
    public TimeSpan TotalTime => _beganAt is { } beganAt ? _finishedTime + context.TimeSince(beganAt) : _finishedTime;

    /// <summary>
    /// Returns whether a write must wait for the pause after the last large one. A repeated request need not, because
    /// it may only ask for the outcome of the write that has caused the pause.
    /// </summary>
    public bool MustWait(WaitingWrite write) =>
        write.IsLarge && !write.Request.IsRepeat && _endedAt is { } endedAt && context.TimeSince(endedAt) < _pause;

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

    /// <summary>Frees the slot, and begins the pause in which only normal writes run.</summary>
    public void ReleaseIfBegun()
    {
        if (_beganAt is not { } beganAt)
        {
            return;
        }

        TimeSpan time = context.TimeSince(beganAt);
        _finishedTime += time;
        _beganAt = null;
        WriteEvaluation? evaluation = Write!.Evaluation;
        _endedAt = context.Timestamp;
        _pause = evaluation switch
        {
            _ when IsKilled => TimeSpan.Zero,
            { IsOverLimit: true } => PauseFactorAtLimit * time,
            _ => time,
        };

        // Do not log a request that has only asked for a position, or for the outcome of an earlier attempt.
        if (evaluation is null or { IsReplay: false, Pipelines: [_] })
        {
            context.Log.LargeWriteEnded(time, CostlyCommands.Describe(Write.Request.Commands.First()), _pause);
        }

        Write = null;
    }
}
