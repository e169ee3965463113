using Diststore.Contracts;
using Diststore.Core.Model.Protocol;
using Orleans.Serialization.Invocation;

namespace Diststore.Grains.Tests;

/// <summary>A thread that only ends calls must not keep an object for each of them.</summary>
public sealed class CallPoolsTests
{
    public CallPoolsTests() => CallPools.Limit();

    [Fact]
    public void The_sources_of_calls_are_limited() =>
        AssertLimited(ResponseCompletionSourcePool.Get<PingReply>, ResponseCompletionSourcePool.Return);

    [Fact]
    public void The_sources_of_filtered_calls_are_limited() =>
        AssertLimited(ResponseCompletionSourcePool.Get, ResponseCompletionSourcePool.Return);

    [Fact]
    public void The_responses_are_limited() => AssertLimited(ResponsePool.Get<PingReply>, ResponsePool.Return);

    private static void AssertLimited<T>(Func<T> get, Action<T> giveBack)
        where T : class
    {
        T[] first = TakeMany();
        Array.ForEach(first, giveBack);

        Assert.Equal(CallPools.MaxSize, TakeMany().Intersect(first).Count());

        T[] TakeMany() => [.. Enumerable.Range(0, 10 * CallPools.MaxSize).Select(_ => get())];
    }
}
