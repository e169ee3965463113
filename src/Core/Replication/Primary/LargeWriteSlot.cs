using Diststore.Core.Model.Health;

namespace Diststore.Core.Replication.Primary;

/// <summary>
/// Holds the one large command that may write at a time, and decides which other writes are refused for it. They are
/// refused and not queued, so that their senders know that nothing was done. Node scheduler only.
/// </summary>
internal sealed class LargeWriteSlot(NodeContext context)
{
    // A command that has ended at a limit will probably be repeated, and fail again.
    private const int PauseFactorAtLimit = 10;

    // The senders of pops need time for the acknowledgements that were refused.
    private static readonly TimeSpan RequeueDelay = TimeSpan.FromSeconds(10);

    private long? _endedAt; // of the last large write
    private TimeSpan _pause; // after it

    /// <summary>The large write that is next or under way; null if there is none.</summary>
    public WaitingWrite? Write { get; set; }

    /// <summary>True if unacked pops must not be requeued now.</summary>
    public bool DelaysRequeues => HasEndedWithin(RequeueDelay);

    /// <summary>Returns the reason to refuse an arriving write as busy, or null.</summary>
    public string? ReasonToRefuse(WaitingWrite write)
    {
        if (Write is not null)
        {
            return RefusalText.LargeWriteRuns;
        }

        // A repeated request may only ask for the outcome of the write that has caused the pause.
        bool mustWait = write.IsLarge && !write.Request.IsRepeat && HasEndedWithin(_pause);
        return mustWait ? RefusalText.LargeMustWait : null;
    }

    /// <summary>Frees the slot, and begins the pause in which only normal writes run.</summary>
    public void Release(long beganAt)
    {
        TimeSpan time = context.TimeSince(beganAt);
        WriteEvaluation? evaluation = Write!.Evaluation;
        _endedAt = context.Timestamp;
        _pause = evaluation is { IsOverLimit: true } ? PauseFactorAtLimit * time : time;

        // The others have only asked for a position or for an outcome.
        if (evaluation is null or { IsReplay: false, Pipelines: [_] })
        {
            context.Log.LargeWriteEnded(time, _pause);
        }

        Write = null;
    }

    private bool HasEndedWithin(TimeSpan time) => _endedAt is { } endedAt && context.TimeSince(endedAt) < time;
}
