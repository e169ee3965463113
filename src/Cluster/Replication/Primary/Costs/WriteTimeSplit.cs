using Diststore.Cluster.Context;
using Diststore.Core.Model.Monitoring;

namespace Diststore.Cluster.Replication.Primary.Costs;

/// <summary>Splits the time of the last minute's writes into its parts. Node scheduler only.</summary>
internal sealed class WriteTimeSplit(NodeContext context)
{
    // Below this, the last write is several minutes old.
    private const double MinWrites = 0.01;

    /// <summary>The names of the parts, in the order of the members of <see cref="WriteTimes"/>.</summary>
    public static readonly string[] Parts = ["queue", "evaluation", "disk", "otherMaster"];

    private readonly DecayingWindow _window = new(TimeSpan.FromMinutes(1));
    private readonly double[] _ofWrites = new double[Parts.Length]; // seconds, summed over all writes
    private readonly double[] _ofBatches = new double[Parts.Length]; // the same over all batches, which never overlap
    private double _writes;
    private long _decayedAt = context.Timestamp;

    /// <summary>Adds a batch. <paramref name="queue"/> is the average of its writes.</summary>
    public void Add(int writes, TimeSpan queue, TimeSpan evaluation, TimeSpan disk, TimeSpan otherMaster)
    {
        Decay();
        _writes += writes;
        ReadOnlySpan<TimeSpan> times = [queue, evaluation, disk, otherMaster];
        for (int i = 0; i < times.Length; i++)
        {
            _ofWrites[i] += writes * times[i].TotalSeconds;
            _ofBatches[i] += i == 0 ? 0 : times[i].TotalSeconds;
            context.Instruments.WriteTimeSpent(Parts[i], writes * times[i].TotalSeconds);
        }
    }

    /// <summary>Returns the averages; null without recent writes.</summary>
    public WriteTimes? Read()
    {
        Decay();
        if (_writes < MinWrites)
        {
            return null;
        }

        double[] averages = Array.ConvertAll(_ofWrites, seconds => Math.Round(1000 * seconds / _writes, 2));
        return new(averages[0], averages[1], averages[2], averages[3], LargestOf(_ofWrites), LargestOf(_ofBatches));
    }

    private static string LargestOf(double[] seconds) => Parts[Array.LastIndexOf(seconds, seconds.Max())];

    private void Decay()
    {
        long now = context.Timestamp;
        _window.Advance(context.Time.GetElapsedTime(_decayedAt, now).TotalSeconds);
        _decayedAt = now;
        _writes *= _window.OldCountsFactor;
        for (int i = 0; i < Parts.Length; i++)
        {
            _ofWrites[i] *= _window.OldCountsFactor;
            _ofBatches[i] *= _window.OldCountsFactor;
        }
    }
}
