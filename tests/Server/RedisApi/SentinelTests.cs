using Diststore.Core.Model;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>The answers and events for clients of Redis Sentinel.</summary>
public sealed class SentinelTests
{
    private const string AskMaster = "SENTINEL get-master-addr-by-name jobs";

    private static readonly Uri Own = new("redis://10.0.0.1:6379");

    private static readonly RedisLocations AtSecond = new(
        HasView: true,
        Primary: "redis://10.0.0.2:6380",
        Others: ["redis://10.0.0.2:6380", "redis://third.test:6379"]
    );

    private SlowStore _store = null!;

    [Fact]
    public async Task The_first_query_elects_and_a_node_without_an_address_names_that_of_the_connection()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        Assert.Null(server.Node.KnownView);

        Assert.Equal($"[127.0.0.1 {server.Port}]", await client.AskAsync(AskMaster));

        Assert.NotNull(server.Node.KnownView);
    }

    [Theory]
    [InlineData(2, "", false)]
    [InlineData(3, "%", true)]
    public async Task Both_ports_name_the_primary_and_the_other_nodes(int protocol, string map, bool usesLocalCache)
    {
        await using RedisTestServer server = await StartAsync(AtSecond);
        using Wire client = await server.ConnectAsync(usesLocalCache);
        await client.AskAsync($"HELLO {protocol}");

        Assert.Equal(
            [
                "[10.0.0.2 6380]",
                $"{map}[name jobs ip 10.0.0.2 port 6380 flags master num-other-sentinels 2]",
                $"[{map}[name mymaster ip 10.0.0.2 port 6380 flags master num-other-sentinels 2]]",
                $"[{map}[name 10.0.0.2:6380 ip 10.0.0.2 port 6380 flags sentinel num-other-sentinels 2] "
                    + $"{map}[name third.test:6379 ip third.test port 6379 flags sentinel num-other-sentinels 2]]",
                "[]",
                "[]",
                "[master :0 []]",
            ],
            await client.SendAsync(
                AskMaster,
                "SENTINEL master jobs",
                "SENTINEL masters",
                "SENTINEL sentinels jobs",
                "SENTINEL replicas jobs",
                "SENTINEL slaves jobs",
                "ROLE"
            )
        );
        Assert.StartsWith(
            "-ERR unknown subcommand",
            await client.AskAsync("SENTINEL failover jobs"),
            StringComparison.Ordinal
        );
        Assert.All(await client.SendAsync("SENTINEL master", "SENTINEL masters jobs"), static reply =>
            Assert.StartsWith("-ERR wrong number of arguments", reply, StringComparison.Ordinal)
        );
    }

    [Theory]
    [InlineData("redis://10.0.0.1:6379", "[10.0.0.1 6379]", false)]
    [InlineData("redis://127.0.0.1:6381", "[127.1.2.3 6382]", true)]
    public async Task Only_a_node_on_loopback_names_a_loopback_address(string own, string master, bool listsOther)
    {
        const string Local = "redis://127.1.2.3:6382";
        await using RedisTestServer server = await StartAsync(AtSecond with { Primary = Local, Others = [Local] }, own);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(master, await client.AskAsync(AskMaster));
        Assert.Equal(listsOther, await client.AskAsync("SENTINEL sentinels jobs") != "[]");
    }

    [Theory]
    [InlineData("HELLO 3", "sentinel")]
    [InlineData("CLIENT ID", "standalone")]
    [InlineData("CONFIG GET databases", "standalone")]
    public async Task Only_a_connection_that_begins_with_SENTINEL_is_in_that_mode(string first, string mode)
    {
        await using RedisTestServer server = await StartAsync(AtSecond);
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(first, "SENTINEL masters", "INFO server");

        Assert.Contains($"redis_mode:{mode}\r\n", replies[^1], StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("redisinsight-common-658a47c1-----", "-ERR add this server to RedisInsight as a database")]
    [InlineData("shop", "[[name mymaster ")]
    public async Task Only_RedisInsight_finds_no_Sentinel(string name, string reply)
    {
        await using RedisTestServer server = await StartAsync(AtSecond);
        using Wire client = await server.ConnectAsync();

        // RedisInsight sends these commands when a user adds a database.
        string[] replies = await client.SendAsync(
            $"client setname {name}",
            "info",
            "hello",
            "info",
            "sentinel masters"
        );

        Assert.StartsWith(reply, replies[^1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_subscriber_of_events_needs_no_primary_and_outlasts_the_other_subscribers()
    {
        var brokerSessionEnds = new TaskCompletionSource<Reply<MessageReply>>();
        int requests = 0;
        await using RedisTestServer server = await StartAsync(AtSecond, onExchange: _ =>
            Interlocked.Increment(ref requests) == 1
                ? Task.FromResult<Reply<MessageReply>>(new MessageReply(Messages: []))
                : brokerSessionEnds.Task
        );
        using Wire switches = await server.ConnectAsync();
        using Wire states = await server.ConnectAsync();
        using Wire mixed = await server.ConnectAsync();
        Assert.Equal("[subscribe +switch-master :1]", await switches.AskAsync("SUBSCRIBE +switch-master"));
        Assert.Equal("[psubscribe [-+]sdown :1]", await states.AskAsync("PSUBSCRIBE [-+]sdown"));
        Assert.Equal(0, requests);
        await mixed.SendAsync(AskMaster, "SUBSCRIBE +switch-master", "SUBSCRIBE news");

        brokerSessionEnds.SetResult(new Refusal(RefusalCode.Gone, "gap"));
        Assert.Null(await mixed.ReadAsync());
        _store.Locations = AtSecond with { Primary = null };

        Assert.Equal(
            [
                "[message +switch-master mymaster 10.0.0.2 6380 10.0.0.1 6379]",
                "[message +switch-master jobs 10.0.0.2 6380 10.0.0.1 6379]",
            ],
            await switches.ReadAsync(2)
        );
        Assert.Equal("[pmessage [-+]sdown -sdown master mymaster 10.0.0.1 6379]", await states.ReadAsync());
    }

    [Fact]
    public async Task Events_are_sent_for_the_default_name_and_at_most_16_others()
    {
        await using RedisTestServer server = await StartAsync(AtSecond);
        using Wire client = await server.ConnectAsync();
        await client.SendAsync(Enumerable.Range(0, 100).Select(static i => $"SENTINEL master name-{i}"));
        await client.SendAsync("SUBSCRIBE +switch-master", "SUBSCRIBE -sdown");

        _store.Locations = AtSecond with { Primary = null };

        string[] events = await client.ReadAsync(18);
        Assert.Equal(17, events.Count(static text => text.Contains("+switch-master", StringComparison.Ordinal)));
    }

    [Fact]
    public async Task The_names_of_one_token_neither_displace_nor_reach_those_of_another()
    {
        string[] tokens = [TestConfiguration.Line("reader", "read", "r"), TestConfiguration.Line("shop", "write", "s")];
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            options => options.UseTokens(tokens),
            store: node => _store = new SlowStore(node) { Locations = AtSecond },
            announced: Own
        );
        using Wire greedy = await server.ConnectAsync();
        using Wire shop = await server.ConnectAsync();
        string[] queries = [.. Enumerable.Range(0, 100).Select(static i => $"SENTINEL master name-{i}")];
        await greedy.SendAsync(["AUTH r", .. queries]);
        await shop.SendAsync("AUTH s", AskMaster, "SUBSCRIBE +switch-master", "SUBSCRIBE -sdown");
        await greedy.SendAsync(queries);

        _store.Locations = AtSecond with { Primary = null };

        Assert.Equal(
            [
                "[message +switch-master mymaster 10.0.0.2 6380 10.0.0.1 6379]",
                "[message +switch-master jobs 10.0.0.2 6380 10.0.0.1 6379]",
                "[message -sdown master mymaster 10.0.0.1 6379]",
            ],
            await shop.ReadAsync(3)
        );
    }

    [Fact]
    public async Task A_name_cannot_put_an_address_into_an_event()
    {
        await using RedisTestServer server = await StartAsync(AtSecond);
        using Wire client = await server.ConnectAsync();
        string forged = Wire.Quote("mymaster 10.0.0.2 6380 thief.test 6379");
        await client.SendAsync($"SENTINEL master {forged}", AskMaster, "SUBSCRIBE +switch-master");

        _store.Locations = AtSecond with { Primary = null };

        Assert.Equal(
            [
                "[message +switch-master mymaster 10.0.0.2 6380 10.0.0.1 6379]",
                "[message +switch-master jobs 10.0.0.2 6380 10.0.0.1 6379]",
            ],
            await client.ReadAsync(2)
        );
    }

    [Fact]
    public async Task A_node_without_a_primary_names_none_and_disconnects_the_clients_of_one_port_once()
    {
        await using RedisTestServer server = await StartAsync(AtSecond);
        using Wire client = await server.ConnectAsync();
        using Wire cacheClient = await server.ConnectAsync(usesLocalCache: true);
        using Wire subscriber = await server.ConnectAsync();
        await Task.WhenAll(client.AskAsync("PING"), cacheClient.AskAsync("PING"));
        await subscriber.SendAsync("SUBSCRIBE +sdown", "SUBSCRIBE -sdown");

        _store.IsIsolated = true;

        Assert.Null(await client.ReadAsync());
        Assert.Equal("[message +sdown master mymaster 10.0.0.2 6380]", await subscriber.ReadAsync());
        using Wire later = await server.ConnectAsync();
        Assert.Equal(
            ["*-1", "[]"],
            await later.SendAsync("SENTINEL get-master-addr-by-name mymaster", "SENTINEL masters")
        );
        Assert.StartsWith("-LOADING ", await later.AskAsync("SENTINEL master mymaster"), StringComparison.Ordinal);

        // The event proves that the node has looked again.
        _store.Locations = AtSecond with { Primary = null };
        Assert.Equal("[message +sdown master mymaster 10.0.0.1 6379]", await subscriber.ReadAsync());
        _store.IsIsolated = false;
        Assert.Equal("[message -sdown master mymaster 10.0.0.1 6379]", await subscriber.ReadAsync());
        Assert.Equal("+PONG", await later.AskAsync("PING"));
        Assert.Equal("+PONG", await cacheClient.AskAsync("PING"));
    }

    [Fact]
    public async Task Any_token_may_ask_and_subscribe_but_none_may_publish_an_event()
    {
        string[] tokens =
        [
            TestConfiguration.Line("shop", "read", "s") + " shop/",
            TestConfiguration.Line("root", "admin", "a"),
        ];
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            options => options.UseTokens(tokens),
            announced: Own
        );
        using Wire client = await server.ConnectAsync();

        Assert.StartsWith("-NOAUTH ", await client.AskAsync(AskMaster), StringComparison.Ordinal);
        await client.AskAsync("AUTH a");
        Assert.All(
            await client.SendAsync(
                "PUBLISH +switch-master x",
                "PUBLISH +odown x",
                "PUBLISH -odown x",
                "EVAL return(redis.call('publish','+sdown','x')) 0"
            ),
            static reply => Assert.Contains("reserved", reply, StringComparison.Ordinal)
        );
        Assert.Equal(
            ["+OK", "[10.0.0.1 6379]", "[subscribe +switch-master :1]"],
            await client.SendAsync("AUTH s", AskMaster, "SUBSCRIBE +switch-master")
        );
    }

    [Fact]
    public async Task A_gateway_names_itself_while_it_reaches_a_primary()
    {
        var gateway = new FakeCluster();
        gateway.RedisServices.Announcer.StartOnce(new Uri("redis://[fd00::1]:6379"));
        var client = new FakeListener(gateway.RedisServices);
        Assert.Equal("*2 $7 fd00::1 $4 6379", await client.AskAsync(AskMaster));

        gateway.IsIsolated = true;

        Assert.Equal("_", await client.AskAsync(AskMaster));
    }

    private Task<RedisTestServer> StartAsync(
        RedisLocations locations,
        string? own = null,
        Func<MessageRequest, Task<Reply<MessageReply>>>? onExchange = null
    ) =>
        RedisTestServer.StartAsync(
            store: node =>
            {
                _store = new SlowStore(node) { Locations = locations, OnExchange = onExchange };
                return _store;
            },
            announced: own is null ? Own : new Uri(own)
        );
}
