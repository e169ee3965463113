using Diststore.Core.Model.Monitoring;
using Diststore.Server.Connections;

namespace Diststore.Server.Tests.Connections;

/// <summary>The parts of <see cref="RequestStats"/>: samples, windows and limits.</summary>
public sealed class MonitoringTests
{
    [Fact, Trait("Category", "long")]
    public void A_million_keys_stay_within_the_limit_and_the_frequent_one_is_found()
    {
        var keys = new FrequentKeys(RequestStats.MaxKeys);
        for (int i = 0; i < 1_000_000; i++)
        {
            keys.Add($"key-{i}", 1);
            if (i % 100 == 0)
            {
                keys.Add("hot", 1);
            }
        }

        Assert.Equal(RequestStats.MaxKeys, keys.Items.Count);
        FrequentKeys.Item top = keys.Items.MaxBy(static item => item.Requests);
        Assert.Equal("hot", top.Key);
        Assert.InRange(top.Requests, 8_000, 10_000);
    }

    [Fact]
    public void Samples_stand_for_all_requests_also_of_a_client_that_repeats_a_pattern()
    {
        const int Requests = 1_000_000;
        var rate = new SampleRate();
        rate.Adapt(32 * SampleRate.MaxPerSecond);
        double all = 0;
        double odd = 0;
        for (int i = 0; i < Requests; i++)
        {
            int weight = rate.NextWeight();
            all += weight;
            odd += i % 2 == 0 ? 0 : weight;
        }

        // The standard deviation is 0.6 % of all, and 0.8 % of the half.
        Assert.InRange(all, 0.95 * Requests, 1.05 * Requests);
        Assert.InRange(odd, 0.46 * Requests, 0.54 * Requests);
    }

    [Fact]
    public void Every_request_is_a_sample_while_there_are_few()
    {
        var rate = new SampleRate();
        rate.Adapt(SampleRate.MaxPerSecond);
        Assert.All(Enumerable.Range(0, 100), _ => Assert.Equal(1, rate.NextWeight()));
        for (int i = 0; i < 3 * SampleRate.MaxPerSecond; i++)
        {
            rate.OnSample();
        }

        Assert.All(Enumerable.Range(0, 100), _ => Assert.Contains(rate.NextWeight(), new[] { 0, 8 }));
    }

    [Theory]
    [InlineData(0.1)]
    [InlineData(1)]
    [InlineData(7)]
    public void A_steady_rate_is_exact_and_fades_when_it_ends(double step)
    {
        var window = new DecayingWindow(TimeSpan.FromSeconds(5));
        double count = 0;
        for (double now = 0; now < 30; now += step)
        {
            window.Advance(step);
            count = (count * window.OldCountsFactor) + (100 * step * window.NewCountsFactor);
        }

        Assert.Equal(100, count / window.Seconds, precision: 6);
        window.Advance(30);
        Assert.InRange(count * window.OldCountsFactor / window.Seconds, 0, 0.01);
    }

    [Fact]
    public void Percentiles_are_correct_within_a_bucket()
    {
        var latencies = new LatencyHistogram();
        Assert.Null(latencies.Percentile(0.99));
        for (int i = 1; i <= 1000; i++)
        {
            latencies.Add(TimeSpan.FromMilliseconds(i), 1);
        }

        Assert.InRange(latencies.Percentile(0.99)!.Value, 0.90, 1.08);
        Assert.InRange(latencies.Percentile(0.5)!.Value, 0.45, 0.55);
        latencies.Add(TimeSpan.Zero, 1);
        latencies.Add(TimeSpan.FromDays(1), 1);
        latencies.Decay(1e-9);
        Assert.Null(latencies.Percentile(0.99));
    }
}
