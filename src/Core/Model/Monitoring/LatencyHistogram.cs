namespace Diststore.Core.Model.Monitoring;

/// <summary>Latencies of 1 µs to an hour in buckets that grow by 9 %. Their counts decay. Not thread-safe.</summary>
public sealed class LatencyHistogram
{
    private const int BucketsPerDoubling = 8;
    private const int Doublings = 32;

    // Below this weight, the last latency was recorded too long ago.
    private const double MinWeight = 0.01;

    private readonly double[] _buckets = new double[Doublings * BucketsPerDoubling];

    /// <summary>Adds the latency of a sample.</summary>
    public void Add(TimeSpan latency, double weight)
    {
        int bucket = (int)(Math.Log2(Math.Max(1, latency.TotalMicroseconds)) * BucketsPerDoubling);
        _buckets[Math.Min(bucket, _buckets.Length - 1)] += weight;
    }

    /// <summary>Multiplies all counts.</summary>
    public void Decay(double factor)
    {
        foreach (ref double bucket in _buckets.AsSpan())
        {
            bucket *= factor;
        }
    }

    /// <summary>Returns a percentile in seconds; null if there are no recent latencies.</summary>
    /// <param name="part">The part of the latencies that are lower, 0 to 1.</param>
    public double? Percentile(double part)
    {
        double total = _buckets.Sum();
        if (total < MinWeight)
        {
            return null;
        }

        int bucket = 0;
        for (
            double below = _buckets[0];
            below < total * part && bucket < _buckets.Length - 1;
            below += _buckets[bucket]
        )
        {
            bucket++;
        }

        return Math.Pow(2, (bucket + 0.5) / BucketsPerDoubling) / 1e6;
    }
}
