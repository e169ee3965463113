using Diststore.Cluster.Paxos;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;

namespace Diststore.Core.Tests.Cluster.Paxos;

/// <summary>Calls to a voter that is down.</summary>
public sealed class VoterCallsTests
{
    private const int CallFailedEvent = 204;

    [Fact]
    public async Task The_reason_for_a_failed_call_is_logged_once_in_each_outage()
    {
        using var log = new TestLog();
        var world = new World();
        var context = new VoterContext("a", ["a"], world, world, new TestTime(), new Random(1), log);
        var calls = new VoterCalls(context, new Voter(context, state: null));

        Assert.Null(await calls.DescribeAsync("b", Guid.Empty));
        Assert.Null(await calls.DescribeAsync("b", Guid.Empty));
        Assert.Equal(["A call to the voter at b has failed: b is down"], log.AllOf(CallFailedEvent));

        calls.EndOutage("b");
        Assert.Null(await calls.DescribeAsync("b", Guid.Empty));
        Assert.Equal(2, log.AllOf(CallFailedEvent).Length);
    }

    private sealed class World : IVoterStorage, IVoterTransport
    {
        public Task SaveAsync(VoterState state) => Task.CompletedTask;

        public IVoter At(string address) => throw new IOException($"{address} is down");
    }
}
