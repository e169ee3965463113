using Diststore.Core.Model;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Model;

/// <summary>The arithmetic of timestamps and ages.</summary>
public sealed class FreshnessTimestampTests
{
    private readonly TestTime _time = new();

    [Theory]
    [InlineData(0, 0, 0)]
    [InlineData(0, 5, 5)]
    [InlineData(3, 0, 3)]
    [InlineData(3, 5, 8)]
    public void An_age_in_a_response_counts_from_the_request(int told, int since, int age)
    {
        FreshnessTimestamp freshAsOf = FreshnessTimestamp.Now(_time).Minus(TimeSpan.FromSeconds(told), _time);
        _time.Advance(TimeSpan.FromSeconds(since));
        Assert.Equal(TimeSpan.FromSeconds(age), freshAsOf.Age(_time));
    }

    [Fact]
    public void Never_and_always_stay_what_they_are()
    {
        _time.Advance(TimeSpan.FromHours(1));
        Assert.Equal(
            (TimeSpan.MaxValue, TimeSpan.Zero),
            (FreshnessTimestamp.Never.Age(_time), FreshnessTimestamp.Always.Age(_time))
        );
        Assert.Equal(FreshnessTimestamp.Never, FreshnessTimestamp.Never.Minus(TimeSpan.FromSeconds(1), _time));
        Assert.Equal(FreshnessTimestamp.Always, FreshnessTimestamp.Always.Minus(TimeSpan.FromSeconds(1), _time));
        Assert.Equal(FreshnessTimestamp.Never, FreshnessTimestamp.Now(_time).Minus(TimeSpan.MaxValue, _time));
    }

    [Fact]
    public void The_default_is_never() => Assert.Equal(FreshnessTimestamp.Never, default);

    [Theory]
    [InlineData(150)]
    [InlineData(300)]
    [InlineData(29_000)]
    public void An_age_beyond_the_range_of_the_clock_makes_nothing_fresher(int years)
    {
        // Its timestamps are nanoseconds, as on Linux: they hold 292 years.
        TimeProvider time = TimeProvider.System;
        TimeSpan told = TimeSpan.FromDays(365 * years);
        Assert.InRange(FreshnessTimestamp.Now(time).Minus(told, time).Age(time), told, TimeSpan.MaxValue);
    }

    [Fact]
    public void The_later_timestamp_is_fresher()
    {
        FreshnessTimestamp before = FreshnessTimestamp.Now(_time);
        _time.Advance(TimeSpan.FromTicks(1));
        FreshnessTimestamp now = FreshnessTimestamp.Now(_time);
        Assert.Equal(now, FreshnessTimestamp.Later(before, now));
        Assert.Equal(now, FreshnessTimestamp.Later(now, before));
        Assert.Equal(now, FreshnessTimestamp.Later(now, FreshnessTimestamp.Never));
        Assert.Equal(FreshnessTimestamp.Always, FreshnessTimestamp.Later(now, FreshnessTimestamp.Always));

        FreshnessTimestamp[] ascending = [FreshnessTimestamp.Never, before, now, FreshnessTimestamp.Always];
        for (int i = 0; i < ascending.Length; i++)
        {
            Assert.All(ascending[..i], earlier => Assert.True(ascending[i].IsLaterThan(earlier)));
            Assert.All(ascending[i..], later => Assert.False(ascending[i].IsLaterThan(later)));
        }
    }

    [Fact]
    public void A_sum_of_ages_never_overflows()
    {
        TimeSpan second = TimeSpan.FromSeconds(1);
        Assert.Equal(2 * second, FreshnessTimestamp.AddAges(second, second));
        Assert.Equal(TimeSpan.MaxValue, FreshnessTimestamp.AddAges(TimeSpan.MaxValue, second));
        Assert.Equal(TimeSpan.MaxValue, FreshnessTimestamp.AddAges(TimeSpan.MaxValue - second, 2 * second));
    }
}
