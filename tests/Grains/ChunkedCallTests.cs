using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;
using Microsoft.Extensions.DependencyInjection;
using Orleans.Serialization;

namespace Diststore.Grains.Tests;

public sealed class ChunkedCallTests : IDisposable
{
    private readonly ServiceProvider _services = new ServiceCollection().AddSerializer().BuildServiceProvider();
    private readonly TestTime _time = new();
    private readonly TaskFactory _grain = new(new ConcurrentExclusiveSchedulerPair().ExclusiveScheduler);
    private readonly ChunkedCalls _calls;

    public ChunkedCallTests() => _calls = new ChunkedCalls(Serializer, _time);

    private Serializer Serializer => _services.GetRequiredService<Serializer>();

    public void Dispose() => _services.Dispose();

    [Theory]
    [InlineData(0, 1)]
    [InlineData(5 * ChunkedCalls.ChunkBytes / 2, 5)]
    public async Task Request_and_reply_travel_in_bounded_chunks(int bytes, int expectedExchanges)
    {
        byte[] request = new byte[bytes];
        new Random(1).NextBytes(request);
        int exchanges = 0;

        byte[] reply = await ChunkedCalls.CallAsync<byte[]>(
            Serializer,
            async chunk =>
            {
                exchanges++;
                Chunk answer = await ExchangeAsync(chunk, Task.FromResult<object>);
                Assert.InRange(Math.Max(chunk.Bytes.Length, answer.Bytes.Length), 1, ChunkedCalls.ChunkBytes);
                return answer;
            },
            request
        );

        Assert.True(request.AsSpan().SequenceEqual(reply));
        Assert.Equal(expectedExchanges, exchanges);
    }

    [Fact]
    public async Task A_slow_call_is_polled_for_longer_than_an_idle_one_is_kept()
    {
        var result = new TaskCompletionSource<object>();
        int polls = 0;

        string? reply = await ChunkedCalls.CallAsync<string?>(
            Serializer,
            async chunk =>
            {
                polls++;
                if (polls == 60)
                {
                    result.SetResult("done");
                }

                Task<Chunk> exchange = await _grain.StartNew(() => _calls.ExchangeAsync(chunk, _ => result.Task));
                _time.AdvanceSeconds(1);
                return await exchange;
            },
            "request"
        );

        Assert.Equal("done", reply);
        Assert.InRange(polls, 60, int.MaxValue);
    }

    [Fact]
    public async Task A_node_that_leaves_after_the_request_does_not_count_as_not_reached()
    {
        Task<string> call = ChunkedCalls.CallAsync<string>(
            Serializer,
            static chunk =>
                chunk.IsFirst ? Task.FromResult(new Chunk(chunk.Call, Bytes: [])) : throw new NodeNotFoundException(),
            "request"
        );

        await Assert.ThrowsAsync<IOException>(() => call);
    }

    [Fact]
    public async Task Open_calls_are_limited_and_abandoned_ones_are_forgotten()
    {
        const int Room = 2 * CallLimits.MaxMessageBytes / ChunkedCalls.ChunkBytes;
        for (int i = 0; i < Room; i++)
        {
            await BeginAsync();
        }

        await Assert.ThrowsAsync<NodeNotFoundException>(BeginAsync);
        for (int i = 0; i < 2; i++)
        {
            _time.AdvanceSeconds(10);
            await _grain.StartNew(static () => { }); // runs after the continuations of the timers
        }

        await BeginAsync();

        Task BeginAsync() =>
            ExchangeAsync(new Chunk(Guid.NewGuid(), Bytes: [], IsFirst: true), Task.FromResult<object>);
    }

    private Task<Chunk> ExchangeAsync(Chunk chunk, Func<object, Task<object>> handle) =>
        _grain.StartNew(() => _calls.ExchangeAsync(chunk, handle)).Unwrap();
}
