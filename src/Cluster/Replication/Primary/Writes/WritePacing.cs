using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;

namespace Diststore.Cluster.Replication.Primary.Writes;

/// <summary>
/// Decides when the next batch begins. It has neither a clock nor tasks: each <c>now</c> is the time since the role
/// began, and the <see cref="WriteScheduler"/> does the waiting. Node scheduler only.
/// </summary>
/// <remarks>
/// Three pauses hold back all work after a batch, see <see cref="NextHold"/>: a reservation, the wait for a second
/// attempt, and the pause for the disk. Three delay only the queue, see <see cref="Next"/>: the pause of slow writes,
/// the commit delay, and the pause for pings. The seventh follows a large command, see <see cref="MayAdmitLarge"/>.
/// </remarks>
internal sealed class WritePacing
{
    /// <summary>
    /// The longest <em>reservation</em>: a time in which no batch begins, so that the client of a starved transaction
    /// can watch and read its keys again. Otherwise it might never succeed on a busy key, because reads do not show the
    /// batch in flight. A reservation locks no key, and the transaction still checks its versions.
    /// </summary>
    public static readonly TimeSpan MaxReservation = TimeSpan.FromMilliseconds(25);

    // After a reservation, none begins for this multiple of its length. So reservations take at most a tenth of the
    // time.
    private const int GapFactorOfReservations = 9;

    // The pause after a large command is this many times longer if it has exceeded a limit, because its client will
    // probably repeat it, and it will fail again.
    private const int LargePauseFactorAtLimit = 10;

    // A timer cannot wait for less.
    private static readonly TimeSpan MinPause = TimeSpan.FromMilliseconds(1);

    // Limits the pauses that clients notice, and those that follow a time in which the process stood still.
    private static readonly TimeSpan MaxPause = TimeSpan.FromSeconds(1);

    // After this much evaluation without a wait for the disk, the loop pauses, so that the node can answer pings.
    private static readonly TimeSpan MaxEvaluationTime = TimeSpan.FromMilliseconds(10);

    // After a command has exceeded a limit, the loop waits this long for it to return as a large command. Workers often
    // send the same script, and without the wait each of them would first run into the limit too.
    private static readonly TimeSpan SecondAttemptDelay = TimeSpan.FromMilliseconds(50);

    // Batches may use the free space at the rate that would fill it in this time. So the less room is left, the longer
    // the pauses get, and the compaction catches up. It also limits the debt.
    private static readonly TimeSpan TimeToFill = TimeSpan.FromSeconds(10);

    private Guid? _reservedFor; // null between reservations
    private TimeSpan _reservedAt;
    private TimeSpan _nextReservationAt;
    private TimeSpan _hold; // the fixed pause that is still to come
    private TimeSpan _diskTime; // that no pause has paid for yet, because it is below MinPause
    private TimeSpan _debtEndsAt;
    private TimeSpan _evaluationTime; // since the loop last waited
    private TimeSpan _slowPauseEndsAt;
    private bool _areSlowWritesPaused; // at the time when the last batch was taken
    private TimeSpan _largePauseEndsAt;

    /// <summary>Returns the pause of large commands after one that has taken so long.</summary>
    public static TimeSpan PauseAfterLarge(TimeSpan time, bool isOverLimit) =>
        isOverLimit ? LargePauseFactorAtLimit * time : time;

    /// <summary>Returns false in the pause after a large command.</summary>
    public bool MayAdmitLarge(TimeSpan now) => now >= _largePauseEndsAt;

    /// <inheritdoc cref="DiskRoom.HasDebt"/>
    public bool HasDebt(TimeSpan now) => now < _debtEndsAt;

    /// <summary>Counts the time of an evaluation.</summary>
    public void OnEvaluated(in EvaluationFacts facts, TimeSpan now)
    {
        if (facts.HasBatch)
        {
            _evaluationTime = TimeSpan.Zero; // the loop now waits for the disk
        }
        else if (!facts.UsedCommandThread)
        {
            _evaluationTime += facts.Time;
        }

        // Slow writes pause for as long as an evaluation has delayed others, so they get at most half of the time. A
        // batch that began during a pause causes no further one. Otherwise steady load would starve the slow writes.
        // A quick batch, such as a step of a deferred task, must not end a longer pause.
        if (facts is { UsedCommandThread: true, HasDelayedOthers: true } && !_areSlowWritesPaused)
        {
            _slowPauseEndsAt = _slowPauseEndsAt.AtLeast(now + facts.Time.AtMost(MaxPause));
        }
    }

    /// <summary>Begins the pauses after a batch whose writes have their replies.</summary>
    public void OnBatch(in BatchFacts facts, TimeSpan now)
    {
        if (facts.Starved is not null && now >= _nextReservationAt)
        {
            _reservedFor = facts.Starved;
            _reservedAt = now;
        }

        if (facts.LargePause is { } largePause)
        {
            _largePauseEndsAt = now + largePause;
        }

        _hold = facts.NeedsSecondAttempt ? SecondAttemptDelay : TimeSpan.Zero;
        _hold += TakeDiskPause(facts.DiskShare, now);
    }

    /// <summary>Returns true if a reservation has waited for this write, which then goes first.</summary>
    public bool OnArrived(WaitingWrite write, TimeSpan now)
    {
        bool isAwaited = _reservedFor is not null && write.ReservationId == _reservedFor && !write.IsSlow;
        if (isAwaited)
        {
            EndReservation(now);
        }

        return isAwaited;
    }

    /// <summary>Notes that a <see cref="PacingStep.Wait"/> has lasted its whole time.</summary>
    public void OnWaitedInFull(TimeSpan now) => EndReservation(now);

    /// <summary>
    /// Returns the next pause in which nothing may begin; null if those after the last batch are over.
    /// </summary>
    public PacingStep.Wait? NextHold(TimeSpan now)
    {
        if (_reservedFor is not null)
        {
            return new PacingStep.Wait(_reservedAt + MaxReservation - now, EndsOnArrival: true);
        }

        TimeSpan hold = _hold;
        _hold = TimeSpan.Zero;
        return hold > TimeSpan.Zero ? new PacingStep.Wait(hold, EndsOnArrival: false) : null;
    }

    /// <summary>Returns what to do with the waiting writes.</summary>
    public PacingStep Next(in QueueFacts queue, TimeSpan now)
    {
        TimeSpan slowPauseLeft = _slowPauseEndsAt - now;
        _areSlowWritesPaused = slowPauseLeft >= MinPause;
        if (queue.HasLargeCommand)
        {
            return new PacingStep.TakeLarge();
        }

        if (!queue.HasQuickWrites && !queue.HasSlowWrites)
        {
            _evaluationTime = TimeSpan.Zero;
            return new PacingStep.Wait(Time: null, EndsOnArrival: true);
        }

        if (_areSlowWritesPaused && !queue.HasQuickWrites)
        {
            return new PacingStep.Wait(slowPauseLeft, EndsOnArrival: true);
        }

        if (queue.CommitDelay > TimeSpan.Zero)
        {
            return new PacingStep.Wait(queue.CommitDelay, EndsOnArrival: true);
        }

        if (_evaluationTime > MaxEvaluationTime)
        {
            _evaluationTime = TimeSpan.Zero;
            return new PacingStep.Wait(MinPause, EndsOnArrival: false);
        }

        return new PacingStep.Take(WithSlow: !_areSlowWritesPaused);
    }

    // The part of a pause beyond MaxPause becomes debt. That ends by itself, in the time between the pauses.
    private TimeSpan TakeDiskPause(double share, TimeSpan now)
    {
        _diskTime += Math.Min(1, share) * TimeToFill;
        if (_diskTime < MinPause)
        {
            return TimeSpan.Zero;
        }

        TimeSpan pause = _diskTime.AtMost(MaxPause);
        TimeSpan debt = (_debtEndsAt - now).AtLeast(TimeSpan.Zero) + _diskTime - pause;
        _diskTime = TimeSpan.Zero;
        if (debt > TimeSpan.Zero)
        {
            _debtEndsAt = now + (pause + debt).AtMost(TimeToFill);
        }

        return pause;
    }

    private void EndReservation(TimeSpan now)
    {
        if (_reservedFor is not null)
        {
            _reservedFor = null;
            _nextReservationAt = now + (GapFactorOfReservations * (now - _reservedAt)).AtMost(MaxPause);
        }
    }
}

/// <summary>A decision of the <see cref="WritePacing"/>.</summary>
internal closed record PacingStep
{
    /// <summary>Takes a batch from the queue.</summary>
    /// <param name="WithSlow">True if it may have a slow write.</param>
    public sealed record Take(bool WithSlow) : PacingStep;

    /// <summary>Takes the large command.</summary>
    public sealed record TakeLarge : PacingStep;

    /// <summary>Waits, and then asks again.</summary>
    /// <param name="Time">The length of the wait; null for no limit.</param>
    /// <param name="EndsOnArrival">True if a new write, or a change of the role, ends it.</param>
    public sealed record Wait(TimeSpan? Time, bool EndsOnArrival) : PacingStep;
}

/// <summary>An evaluation that has just ended.</summary>
/// <param name="Time">Its duration.</param>
/// <param name="UsedCommandThread">True if the node's scheduler was free meanwhile.</param>
/// <param name="HasBatch">True if it has written something.</param>
/// <param name="HasDelayedOthers">True if it had several writes, or quick ones wait behind it.</param>
internal readonly record struct EvaluationFacts(
    TimeSpan Time,
    bool UsedCommandThread = false,
    bool HasBatch = false,
    bool HasDelayedOthers = false
);

/// <summary>A batch whose writes have their replies.</summary>
/// <param name="DiskShare">The share of the disk's room that it has used, see <see cref="DiskUse"/>.</param>
/// <param name="Starved">The reservation id of a transaction that was aborted again, if any.</param>
/// <param name="NeedsSecondAttempt">True if a command will return as a large one.</param>
/// <param name="LargePause">If the batch was a large command, the pause before the next one.</param>
internal readonly record struct BatchFacts(
    double DiskShare = 0,
    Guid? Starved = null,
    bool NeedsSecondAttempt = false,
    TimeSpan? LargePause = null
);

/// <summary>The writes that wait. While the primary may not order writes, none counts.</summary>
/// <param name="HasLargeCommand">True if a large command waits.</param>
/// <param name="HasQuickWrites">See <see cref="WriteQueue.HasQuickWrites"/>.</param>
/// <param name="HasSlowWrites">True if a slow write waits.</param>
/// <param name="CommitDelay">The time for which the next batch should wait for further writes.</param>
internal readonly record struct QueueFacts(
    bool HasLargeCommand = false,
    bool HasQuickWrites = false,
    bool HasSlowWrites = false,
    TimeSpan CommitDelay = default
);
