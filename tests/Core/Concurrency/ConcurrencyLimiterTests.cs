using Diststore.Cluster.Nodes.Writes;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;

namespace Diststore.Core.Tests.Concurrency;

public sealed class ConcurrencyLimiterTests
{
    [Fact]
    public void A_large_command_does_not_count_against_the_forwarded_writes()
    {
        var request = new CommandRequest([
            [new ResumeTask(TaskKind.DropTree, "id")],
        ]);

        Assert.Equal(request.SizeBytes, WriteForwardingLimiter.BytesOf(request));
        Assert.Equal(0, WriteForwardingLimiter.BytesOf(request with { IsLarge = true }));
    }

    private static readonly TimeSpan Timeout = TimeSpan.FromSeconds(30);

    [Fact]
    public async Task Excess_callers_wait_in_order()
    {
        var limiter = Make(2, maxWaiting: 2);
        Assert.True(await Take(limiter));
        Assert.True(await Take(limiter));
        Task<bool> third = Take(limiter);
        Task<bool> fourth = Take(limiter);
        Assert.False(await Take(limiter)); // the queue is full

        limiter.Release();
        Assert.True(await third);
        Assert.False(fourth.IsCompleted);

        limiter.Release();
        Assert.True(await fourth);
        Assert.False(Take(limiter).IsCompleted); // two callers run, and the queue has room again
    }

    [Fact]
    public async Task The_sum_of_weights_is_limited_and_a_light_caller_does_not_overtake()
    {
        var limiter = Make(10, maxWaiting: 10);
        Assert.True(await Take(limiter, 6));
        Task<bool> heavy = Take(limiter, 5);
        Task<bool> light = Take(limiter, 1);
        Assert.False(heavy.IsCompleted);
        Assert.False(light.IsCompleted);

        limiter.Release(6);
        Assert.True(await heavy);
        Assert.True(await light);
        Assert.True(await Take(limiter, 4));
        Assert.False(Take(limiter, 1).IsCompleted);
    }

    [Fact]
    public async Task A_caller_above_the_limit_runs_alone()
    {
        var limiter = Make(10, maxWaiting: 10);
        Assert.True(await Take(limiter, 50));
        Task<bool> light = Take(limiter, 1);
        Assert.False(light.IsCompleted);

        limiter.Release(50);
        Assert.True(await light);
        Task<bool> heavy = Take(limiter, 50);
        Assert.False(heavy.IsCompleted);
        limiter.Release(1);
        Assert.True(await heavy);
    }

    [Fact]
    public async Task After_a_timeout_the_next_caller_can_fit()
    {
        var limiter = new ConcurrencyLimiter(10, 10, TimeSpan.FromMilliseconds(50), TimeProvider.System);
        Assert.True(await Take(limiter, 6));
        Task<bool> heavy = Take(limiter, 5);
        Assert.False(await heavy);
        Assert.True(await Take(limiter, 4));
        Assert.False(await Take(limiter, 1));
    }

    [Fact]
    public async Task A_race_of_timeout_and_release_neither_loses_nor_doubles_capacity()
    {
        const int Most = 3;
        TimeProvider time = TimeProvider.System;
        var limiter = new ConcurrencyLimiter(
            Most,
            50,
            TimeSpan.FromMilliseconds(2),
            time,
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        int underWay = 0,
            most = 0,
            refused = 0;
        await Task.WhenAll(
                Enumerable
                    .Range(0, 40)
                    .Select(_ =>
                        Task.Run(async () =>
                        {
                            for (int i = 0; i < 50; i++)
                            {
                                if (!await limiter.AcquireAsync())
                                {
                                    Interlocked.Increment(ref refused);
                                    continue;
                                }

                                int now = Interlocked.Increment(ref underWay);
                                InterlockedMax(ref most, now);
                                await Task.Delay(TimeSpan.FromMilliseconds(1), time); // runs for a moment
                                Interlocked.Decrement(ref underWay);
                                limiter.Release();
                            }
                        })
                    )
            )
            .WaitAsync(TimeSpan.FromSeconds(120));
        Assert.Equal(Most, most);
        Assert.True(refused > 0);
        Assert.True(await Take(limiter, 1));
        Assert.True(await Take(limiter, Most - 1));
        Assert.False(await Take(limiter, 1));
    }

    private static void InterlockedMax(ref int most, int value)
    {
        int before;
        while (
            value > (before = Volatile.Read(ref most)) && Interlocked.CompareExchange(ref most, value, before) != before
        ) { }
    }

    private static ConcurrencyLimiter Make(long maxUnderWay, int maxWaiting) =>
        new(maxUnderWay, maxWaiting, Timeout, TimeProvider.System);

    private static Task<bool> Take(ConcurrencyLimiter limiter, long weight = 1) =>
        limiter.AcquireAsync(weight).AsTask();
}
