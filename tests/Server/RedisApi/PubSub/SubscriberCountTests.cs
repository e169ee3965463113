using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Configuration;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.PubSub;

/// <summary>Transactions, scripts and PUBSUB count the subscribers of all processes.</summary>
public sealed class SubscriberCountTests
{
    private const string Publish = "EVAL return(redis.call('publish','c','m')) 0";

    // The clock of the node stands still. Otherwise it would close the broker's sessions if the machine stalls.
    private readonly TestTime _nodeTime = new() { HasSystemTimers = true };

    [Fact]
    public async Task The_counts_follow_each_change_as_in_Redis()
    {
        Needs.NothingMissing(RealRedis.Missing);
        using RealRedis redis = await RealRedis.StartAsync();
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _nodeTime);

        Assert.Equal(await CountAsync(redis.Port), await CountAsync(server.Port));

        static async Task<List<string>> CountAsync(int port)
        {
            using Wire first = await Wire.ConnectAsync(port);
            using Wire second = await Wire.ConnectAsync(port);
            using Wire publisher = await Wire.ConnectAsync(port);
            (Wire Client, string Command)[] changes =
            [
                (first, "SUBSCRIBE c"),
                (second, "SUBSCRIBE c"),
                (first, "PSUBSCRIBE c*"),
                (second, "PSUBSCRIBE c*"),
                (second, "PSUBSCRIBE other*"),
                (second, "SSUBSCRIBE c"),
                (first, "UNSUBSCRIBE c"),
                (second, "UNSUBSCRIBE"),
                (first, "PUNSUBSCRIBE"),
                (second, "RESET"),
            ];
            List<string> replies = [];
            foreach ((Wire client, string command) in changes)
            {
                await client.WriteAsync(Wire.Encode(command));
                await Eventually.TrueAsync(async () =>
                    !(await client.ReadAsync())!.Contains("message", StringComparison.Ordinal)
                );
                replies.AddRange(await publisher.SendAsync(Publish, "MULTI", "PUBLISH c m", "SPUBLISH c m", "EXEC"));
                replies.AddRange(await publisher.SendAsync("MULTI", "PUBSUB NUMSUB c d", "PUBSUB NUMPAT", "EXEC"));
                replies.AddRange(
                    await publisher.SendAsync("PUBSUB CHANNELS", "PUBSUB CHANNELS d*", "PUBSUB SHARDCHANNELS")
                );
            }

            return replies;
        }
    }

    [Theory]
    [InlineData("PUBSUB CHANNELS", "", "*2 $5 other $5 own/c")]
    [InlineData("PUBSUB CHANNELS", "own/", "*1 $5 own/c")]
    [InlineData("PUBSUB NUMPAT", "", ":2")]
    [InlineData("PUBSUB NUMPAT", "own/", ":1")]
    [InlineData("PUBSUB NUMSUB other", "own/", "-NOPERM")]
    public async Task Another_process_sees_the_names_that_its_token_allows(string text, string prefix, string expected)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(nodeTime: _nodeTime);
        using Wire subscriber = await server.ConnectAsync();
        await subscriber.SendAsync("SUBSCRIBE own/c", "SUBSCRIBE other", "PSUBSCRIBE own/*", "PSUBSCRIBE o*");
        KeyRights rights = KeyRights.Of([new TokenRule(TokenRole.Write, prefix)]);
        Command[] pipeline = [TestCommands.Parse(text) with { Scope = new(Database: 0, rights) }];

        Reply<PipelineResult[]> answer = await server.Node.QueryAsync(new CommandRequest([pipeline]));

        string reply = Encoding.ASCII.GetString(answer.Value![0].Results[0].Reply!);
        Assert.StartsWith(expected, reply.ReplaceLineEndings(" "), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_process_reports_all_again_if_the_primary_has_missed_a_report()
    {
        const int Channels = 2500; // more than fit into one poll
        bool losesNextPoll = false;
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            nodeTime: _nodeTime,
            store: node => new SlowStore(node)
            {
                OnExchange = async request =>
                    request.IsUrgent && Interlocked.Exchange(ref losesNextPoll, false)
                        ? Refusal.Unavailable("lost")
                        : await node.CallBrokerAsync(request),
            }
        );
        using Wire subscriber = await server.ConnectAsync();
        using Wire client = await server.ConnectAsync();
        await subscriber.WriteAsync(Wire.Encode($"SUBSCRIBE c {string.Join(' ', Enumerable.Range(0, Channels))}"));
        await subscriber.ReadAsync(1 + Channels);
        Assert.Equal(1 + Channels, (await client.AskAsync("PUBSUB CHANNELS")).Split(' ').Length);

        Volatile.Write(ref losesNextPoll, true);
        await subscriber.AskAsync("UNSUBSCRIBE c");

        Assert.Equal(":0", await client.AskAsync(Publish));
        Assert.Equal(Channels, (await client.AskAsync("PUBSUB CHANNELS")).Split(' ').Length);
    }

    [Fact]
    public async Task The_subscribers_of_a_silent_process_count_again_when_it_polls_again()
    {
        var resumed = new TaskCompletionSource();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            nodeTime: _nodeTime,
            store: node => new SlowStore(node)
            {
                OnExchange = async request =>
                {
                    await (request.IsUrgent ? Task.CompletedTask : resumed.Task);
                    return await node.CallBrokerAsync(request);
                },
            }
        );
        using Wire subscriber = await server.ConnectAsync();
        using Wire client = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE c");
        Assert.Equal("[c]", await client.AskAsync("PUBSUB CHANNELS"));

        _nodeTime.Advance(TimeSpan.FromSeconds(2));
        Assert.Equal("[]", await client.AskAsync("PUBSUB CHANNELS"));

        resumed.SetResult();
        await Eventually.TrueAsync(async () => await client.AskAsync(Publish) == ":1");
    }
}
