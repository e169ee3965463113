namespace Diststore.Core.Concurrency;

/// <summary>
/// Delays a batch until the writers of the previous batch are back, like <c>commit_delay</c> in PostgreSQL. Otherwise
/// writers that wait for each reply would split into two halves that take turns, and each half would cost an fsync.
/// Not thread-safe.
/// </summary>
/// <remarks>
/// After each batch, this class observes whether as many writes arrive as it has answered, well within the time that
/// the batch took. It delays only while that is nearly always so. So writes that arrive at random are not delayed. A
/// lone writer is not either, because its own write ends the delay.
/// </remarks>
public sealed class CommitDelay(TimeProvider time)
{
    /// <summary>The longest delay, however slow a batch was.</summary>
    public static readonly TimeSpan MaxDelay = TimeSpan.FromMilliseconds(5);

    // The score rises by one if the writers were back in time. It must do so four times in five to stay up.
    private const int MissPenalty = 4;
    private const int MinScore = 8;
    private const int MaxScore = 16;

    private int _score;
    private int _missing; // the writes that are still expected
    private long _answeredAt;
    private TimeSpan _window; // from _answeredAt on

    /// <summary>The time for which the next batch should still wait for <see cref="OnArrived"/>; or zero.</summary>
    public TimeSpan Remaining
    {
        get
        {
            if (_missing == 0 || _score < MinScore)
            {
                return TimeSpan.Zero;
            }

            // A timer would round a fraction of a millisecond down to nothing.
            TimeSpan left = _window - time.GetElapsedTime(_answeredAt);
            return TimeSpan.FromMilliseconds(Math.Max(0, Math.Ceiling(left.TotalMilliseconds)));
        }
    }

    /// <summary>Call it just before the writes of a batch get their replies.</summary>
    /// <param name="writes">The number of writes.</param>
    /// <param name="beganAt">The timestamp at which the batch began.</param>
    public void OnAnswering(int writes, long beganAt)
    {
        if (_missing > 0)
        {
            CountMiss();
        }

        // The slowest tenth is not worth the wait.
        _missing = writes - (writes / 10);
        _answeredAt = time.GetTimestamp();
        TimeSpan window = 0.75 * time.GetElapsedTime(beganAt, _answeredAt);
        _window = window.AtMost(MaxDelay);
    }

    /// <summary>Counts a write that has arrived. Returns true if it ends the delay.</summary>
    public bool OnArrived()
    {
        if (_missing == 0)
        {
            return false;
        }

        if (time.GetElapsedTime(_answeredAt) >= _window)
        {
            CountMiss();
            return true;
        }

        _missing--;
        if (_missing == 0)
        {
            _score = Math.Min(_score + 1, MaxScore);
        }

        return _missing == 0;
    }

    private void CountMiss()
    {
        _missing = 0;
        _score = Math.Max(_score - MissPenalty, 0);
    }
}
