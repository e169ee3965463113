using CsCheck;
using Diststore.Server.Limits;
using Diststore.Tests.Common;

namespace Diststore.Server.Tests.Http;

public sealed class MemoryLimiterTests : IDisposable
{
    private const long Max = 64 * MemoryLimiter.StepBytes;
    private const long Quarter = Max / 4;

    private readonly TestTime _time = new();
    private readonly MemoryLimiter _memory;

    public MemoryLimiterTests() => _memory = new MemoryLimiter(Max, _time);

    public void Dispose() => _memory.Dispose();

    [Fact]
    public void The_timer_runs_only_while_a_rate_is_enforced()
    {
        Assert.Equal(0, _time.TimersSet);
        using MemoryLease body = _memory.OpenForBody(null);
        using MemoryLease other = _memory.OpenForBody(null);
        _ = (body.EnforceMinimumRate(), other.EnforceMinimumRate());
        Assert.Equal(1, _time.TimersSet);
        body.StopEnforcingRate();
        _time.AdvanceSeconds(3);
        Assert.Equal(1, _time.TimersSet);
        other.StopEnforcingRate();
        _time.AdvanceSeconds(1);
        Assert.Equal(0, _time.TimersSet);
    }

    [Fact]
    public void Large_bodies_get_half_and_leave_a_quarter_for_small_ones_and_for_responses()
    {
        using MemoryLease large = _memory.Open(MemoryUse.LargeBody);
        Assert.True(large.TryAcquire(2 * Quarter));
        Assert.False(large.TryAcquire(1));
        MemoryLease[] small = [.. Enumerable.Range(0, 17).Select(_ => _memory.OpenForBody(null))];
        Assert.All(small[..16], one => Assert.True(one.TryAcquire(MemoryLimiter.SmallBodyBytes)));
        Assert.False(small[16].TryAcquire(1));
        using MemoryLease answer = _memory.Open(MemoryUse.Response);
        Assert.True(answer.TryAcquire(Quarter));
        Assert.False(answer.TryAcquire(1));
        Assert.Equal(Max, _memory.ReservedBytes);
        Array.ForEach(small, one => one.Dispose());
        Assert.Equal(3 * Quarter, _memory.ReservedBytes);
    }

    [Fact]
    public void Responses_and_large_bodies_leave_a_quarter_for_small_bodies()
    {
        using MemoryLease answer = _memory.Open(MemoryUse.Response);
        Assert.True(answer.TryAcquire(2 * Quarter));
        using MemoryLease large = _memory.Open(MemoryUse.LargeBody);
        Assert.True(large.TryAcquire(Quarter));
        Assert.False(large.TryAcquire(1));
        using MemoryLease small = _memory.OpenForBody(100);
        Assert.True(small.TryAcquire(100));
    }

    [Fact]
    public void A_body_of_unknown_length_counts_as_small_at_first()
    {
        using MemoryLease large = _memory.OpenForBody(2 * Quarter);
        Assert.True(large.TryAcquire(2 * Quarter));
        using MemoryLease unknown = _memory.OpenForBody(null);
        Assert.True(unknown.TryAcquire(MemoryLimiter.StepBytes));
        Assert.False(unknown.TryAcquire(MemoryLimiter.StepBytes));
        Assert.Equal((2 * Quarter) + MemoryLimiter.StepBytes, _memory.ReservedBytes);
        large.Dispose();
        Assert.True(unknown.TryAcquire(MemoryLimiter.StepBytes));
        unknown.Dispose();
        unknown.Dispose();
        Assert.Equal(0, _memory.ReservedBytes);
    }

    [Fact]
    public async Task Waiting_leases_hold_nothing_and_are_served_in_order()
    {
        using MemoryLease first = _memory.Open(MemoryUse.Response);
        Assert.True(await first.AcquireAsync(2 * Quarter, Timeout.InfiniteTimeSpan, default));
        await Assert.ThrowsAsync<InvalidOperationException>(() =>
            first.AcquireAsync(1, Timeout.InfiniteTimeSpan, default).AsTask()
        );
        using MemoryLease second = _memory.Open(MemoryUse.Response);
        using MemoryLease third = _memory.Open(MemoryUse.Response);
        using var gone = new CancellationTokenSource();
        Task<bool> two = second.AcquireAsync(2 * Quarter, Timeout.InfiniteTimeSpan, gone.Token).AsTask();
        Task<bool> three = third.AcquireAsync(1, Timeout.InfiniteTimeSpan, default).AsTask();
        first.Release(Quarter);
        Assert.False(two.IsCompleted || three.IsCompleted, "the first to wait is the first to get");
        await gone.CancelAsync();
        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => two);
        first.Dispose();
        Assert.True(await three);
        Assert.Equal(1, _memory.ReservedBytes);
        Assert.False(
            await second.AcquireAsync((2 * Quarter) + 1, Timeout.InfiniteTimeSpan, default),
            "there never is so much"
        );
    }

    [Fact]
    public async Task Any_size_fits_alone_and_blocks_others()
    {
        using MemoryLease first = _memory.Open(MemoryUse.Response);
        Assert.True(first.TryAcquire(10 * Max));
        using MemoryLease second = _memory.Open(MemoryUse.Response);
        Assert.False(second.TryAcquire(1));
        first.Dispose();
        Assert.True(await second.AcquireAsync(10 * Max, Timeout.InfiniteTimeSpan, default));
        using MemoryLease third = _memory.OpenForBody(1);
        Assert.False(third.TryAcquire(1));
    }

    [Fact]
    public async Task Waiting_for_memory_does_not_count_as_slow()
    {
        using MemoryLease first = _memory.Open(MemoryUse.Response);
        Assert.True(first.TryAcquire(2 * Quarter));
        using MemoryLease second = _memory.Open(MemoryUse.Response);
        Task<bool> waiting = second.AcquireAsync(2 * Quarter, Timeout.InfiniteTimeSpan, default).AsTask();
        using MemoryLease body = _memory.Open(MemoryUse.LargeBody);
        Assert.True(body.TryAcquire(Quarter));
        _time.AdvanceSeconds(60);
        first.Dispose();
        Assert.True(await waiting);
        second.EnforceMinimumRate();
        _time.AdvanceSeconds(9);
        Assert.False(WasTooSlow(second));
        _time.AdvanceSeconds(1);
        Assert.True(WasTooSlow(second));
    }

    [Fact]
    public void Slow_clients_are_disconnected_while_memory_is_scarce()
    {
        using MemoryLease slow = _memory.Open(MemoryUse.LargeBody);
        using MemoryLease fast = _memory.Open(MemoryUse.LargeBody);
        using MemoryLease done = _memory.Open(MemoryUse.LargeBody);
        Array.ForEach([slow, fast, done], one =>
            Assert.True(one.TryAcquire(1) && one.EnforceMinimumRate().CanBeCanceled)
        );
        done.StopEnforcingRate();
        Pass(60);
        Assert.False(WasTooSlow(slow), "there is room enough");

        using MemoryLease most = _memory.Open(MemoryUse.Response);
        Assert.True(most.TryAcquire(2 * Quarter));
        Pass(1);
        Assert.True(WasTooSlow(slow));
        Assert.False(WasTooSlow(fast) || WasTooSlow(done));

        using MemoryLease late = _memory.Open(MemoryUse.Response);
        late.EnforceMinimumRate();
        Pass(9);
        Assert.False(WasTooSlow(late), "nobody is slow within the first seconds");
        Pass(1);
        Assert.True(WasTooSlow(late));

        void Pass(int seconds)
        {
            for (int second = 0; second < seconds; second++)
            {
                fast.ReportProgress(MemoryLimiter.MinBytesPerSecond);
                _time.AdvanceSeconds(1);
            }
        }
    }

    [Fact]
    public void Slow_clients_are_disconnected_after_a_rejection()
    {
        using MemoryLease slow = _memory.Open(MemoryUse.LargeBody);
        Assert.True(slow.TryAcquire(2 * Quarter));
        slow.EnforceMinimumRate();
        _time.AdvanceSeconds(60);
        Assert.False(WasTooSlow(slow));
        using MemoryLease other = _memory.Open(MemoryUse.LargeBody);
        Assert.False(other.TryAcquire(1));
        _time.AdvanceSeconds(1);
        Assert.True(WasTooSlow(slow));
    }

    [Fact]
    public void Random_reservations_keep_the_shares_and_the_sum() =>
        Gen.Select(Gen.Int[0, 9], Gen.Int[0, 2], Gen.Int[1, 20 * MemoryLimiter.StepBytes])
            .Array[1, 100]
            .Sample(steps =>
            {
                using var memory = new MemoryLimiter(Max, _time);
                var held = new Dictionary<int, (MemoryLease Lease, long Bytes)>();
                foreach ((int who, int use, int bytes) in steps)
                {
                    if (held.Remove(who, out (MemoryLease Lease, long Bytes) one))
                    {
                        one.Lease.Dispose();
                        continue;
                    }

                    MemoryLease lease = memory.Open((MemoryUse)use);
                    held[who] = (lease, lease.TryAcquire(bytes) ? bytes : 0);
                    long Sum(params MemoryUse[] uses) =>
                        held.Values.Where(one => uses.Contains(one.Lease.Use)).Sum(one => one.Bytes);
                    Assert.Equal(
                        Sum(MemoryUse.SmallBody, MemoryUse.LargeBody, MemoryUse.Response),
                        memory.ReservedBytes
                    );
                    Assert.InRange(memory.ReservedBytes, 0, Max);
                    Assert.InRange(Sum(MemoryUse.SmallBody, MemoryUse.LargeBody), 0, 3 * Quarter);
                    Assert.InRange(Sum(MemoryUse.Response, MemoryUse.LargeBody), 0, 3 * Quarter);
                    Assert.InRange(Sum(MemoryUse.LargeBody), 0, 2 * Quarter);
                    Assert.InRange(Sum(MemoryUse.Response), 0, 2 * Quarter);
                }

                foreach ((MemoryLease lease, _) in held.Values)
                {
                    lease.Dispose();
                }

                Assert.Equal(0, memory.ReservedBytes);
            });

    // The lease enforces the rate already, so EnforceMinimumRate only returns its token.
    private static bool WasTooSlow(MemoryLease lease) => lease.EnforceMinimumRate().IsCancellationRequested;
}
