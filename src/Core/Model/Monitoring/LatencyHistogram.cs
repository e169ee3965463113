namespace Diststore.Core.Model.Monitoring;

/// <summary>
/// Counts latencies from 1 µs to an hour. Each bucket is 9 % wider than the one before it. Not thread-safe.
/// </summary>
public sealed class LatencyHistogram
{
    private const int BucketsPerDoubling = 8;
    private const int Doublings = 32;

    // If the counts have decayed below this total, the histogram has no recent latencies.
    private const double MinWeight = 0.01;

    private readonly double[] _buckets = new double[Doublings * BucketsPerDoubling];

    /// <summary>Adds a measured latency, which counts <paramref name="weight"/> times.</summary>
    public void Add(TimeSpan latency, double weight)
    {
        double microseconds = Math.Max(1, latency.TotalMicroseconds);
        int bucket = (int)(Math.Log2(microseconds) * BucketsPerDoubling);
        _buckets[Math.Min(bucket, _buckets.Length - 1)] += weight;
    }

    /// <summary>Multiplies all counts by a factor, so that older latencies weigh less.</summary>
    public void Decay(double factor)
    {
        foreach (ref double bucket in _buckets.AsSpan())
        {
            bucket *= factor;
        }
    }

    /// <summary>Returns a percentile in seconds; null if there are no recent latencies.</summary>
    /// <param name="fraction">The percentile as a fraction: 0.99 for the 99th percentile.</param>
    public double? Percentile(double fraction)
    {
        double total = _buckets.Sum();
        if (total < MinWeight)
        {
            return null;
        }

        int bucket = 0;
        double cumulative = _buckets[0];
        while (cumulative < total * fraction && bucket < _buckets.Length - 1)
        {
            bucket++;
            cumulative += _buckets[bucket];
        }

        double middleOfBucket = bucket + 0.5;
        double microseconds = Math.Pow(2, middleOfBucket / BucketsPerDoubling);
        return microseconds / TimeSpan.MicrosecondsPerSecond;
    }
}
