using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>The health checks of clients, while the process has lost the primary.</summary>
public sealed class LostPrimaryTests
{
    private readonly FakeCluster _cluster = new();

    [Fact]
    public async Task A_pause_before_the_first_ping_does_not_count_as_a_lost_primary()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: time);

        time.Advance(TimeSpan.FromSeconds(5));

        Assert.Equal(TimeSpan.Zero, server.Node.TimeWithoutPrimary);
    }

    [Fact]
    public async Task They_pass_until_the_failover_timeout()
    {
        var client = new FakeListener(_cluster.RedisServices);
        _cluster.TimeWithoutPrimary = RedisTestServer.Times.FailoverTimeout - WaitTimes.RetryPause;
        Assert.Equal("+PONG", await client.AskAsync("PING"));
        Assert.Contains("loading:0", await client.AskAsync("INFO persistence"), StringComparison.Ordinal);

        _cluster.TimeWithoutPrimary = RedisTestServer.Times.FailoverTimeout;

        Assert.StartsWith("-LOADING ", await client.AskAsync("PING"), StringComparison.Ordinal);
        Assert.Contains("loading:1", await client.AskAsync("INFO persistence"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData(2, "*2 $4 pong $0")]
    [InlineData(3, "+PONG")]
    public async Task Only_a_subscriber_gets_the_usual_reply_to_PING(int protocol, string usual)
    {
        var client = new FakeListener(_cluster.RedisServices);
        await client.AskAsync($"HELLO {protocol}");
        await client.AskAsync("SUBSCRIBE channel");
        _cluster.IsIsolated = true;
        Assert.Equal(usual, await client.AskAsync("PING"));

        await client.AskAsync("UNSUBSCRIBE");

        Assert.StartsWith("-LOADING ", await client.AskAsync("PING"), StringComparison.Ordinal);
        Assert.Contains("loading:1", await client.AskAsync("INFO"), StringComparison.Ordinal);
    }
}
