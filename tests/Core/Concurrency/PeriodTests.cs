using CsCheck;
using Diststore.Cluster.Context;

namespace Diststore.Core.Tests.Concurrency;

public sealed class PeriodTests
{
    private static readonly TimeSpan Quarter = TimeSpan.FromMilliseconds(250);

    [Theory]
    [InlineData(1000, 250)] // on time
    [InlineData(1001, 249)]
    [InlineData(1125, 125)]
    [InlineData(1126, 374)] // the last round took long, so one multiple is skipped
    [InlineData(1249, 251)] // the timer was early: this is the round of 1250
    public void Waits_for_the_next_multiple_but_at_least_half_a_period(int now, int expected) =>
        Assert.Equal(
            TimeSpan.FromMilliseconds(expected),
            NodeContext.TimeToNextPeriod(TimeSpan.FromMilliseconds(now), Quarter)
        );

    [Fact]
    public void Long_periods_end_together_with_the_short_ones_that_divide_them() =>
        Gen.Int[0, 1_000_000]
            .Sample(static now =>
            {
                var time = TimeSpan.FromMilliseconds(now);
                TimeSpan next = time + NodeContext.TimeToNextPeriod(time, 4 * Quarter);
                return next.Ticks % Quarter.Ticks == 0 && next - time <= 6 * Quarter && next > time;
            });
}
