namespace Diststore.Core.Model.Monitoring;

/// <summary>
/// A time window in which older counts weigh less (exponential decay). The average age of a count is the same as in a
/// plain window of that length. Counts need no timestamps: after each <see cref="Advance"/>, the caller multiplies its
/// earlier counts by <see cref="OldCountsFactor"/>, and the counts of that step by <see cref="NewCountsFactor"/>. Not
/// thread-safe.
/// </summary>
public sealed class DecayingWindow(TimeSpan length)
{
    private readonly double _averageAgeSeconds = length.TotalSeconds / 2;
    private double _weightedSeconds; // all past time, decayed like the counts

    /// <summary>
    /// The divisor, in seconds, that turns a sum of counts into a rate. It is at least 1. Otherwise a process that has
    /// just started would report huge rates.
    /// </summary>
    public double Seconds => Math.Max(1, _weightedSeconds);

    /// <summary>The factor for all counts from before the last step.</summary>
    public double OldCountsFactor { get; private set; } = 1;

    /// <summary>The factor for counts that are spread over the last step.</summary>
    public double NewCountsFactor { get; private set; } = 1;

    /// <summary>Advances the window by one step, and computes the factors for that step.</summary>
    public void Advance(double seconds)
    {
        OldCountsFactor = Math.Exp(-seconds / _averageAgeSeconds);
        // The average of the weight e^(-age / average age) over all ages from 0 to the length of the step.
        NewCountsFactor = seconds > 0 ? _averageAgeSeconds * (1 - OldCountsFactor) / seconds : 1;
        _weightedSeconds = (_weightedSeconds * OldCountsFactor) + (seconds * NewCountsFactor);
    }
}
