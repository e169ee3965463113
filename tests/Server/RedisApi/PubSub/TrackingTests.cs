using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.PubSub;

/// <summary>CLIENT TRACKING: which invalidations a client gets, and when.</summary>
[Trait("Category", "long")]
public sealed class TrackingTests
{
    // The tracker's clock stands still. Otherwise it would tell the clients to drop all keys if the machine stalls.
    private readonly TestTime _time = new() { HasSystemTimers = true };
    private volatile bool _isCutOff;
    private volatile bool _hasPosition; // the tracker has had a reply

    [Fact]
    public async Task A_key_that_was_read_is_invalidated_once_whoever_changes_it_and_when_it_expires()
    {
        TimeSpan timeToLive = TimeSpan.FromMilliseconds(500);
        var nodeTime = new TestTime { HasSystemTimers = true };
        await using RedisTestServer server = await StartAsync(nodeTime);
        using Wire client = await TrackAsync(server);
        await server.Node.WriteAsync(new Write("redis/1/e", "1"u8.ToArray(), null) { TimeToLive = timeToLive });
        await client.SendAsync("MGET a b", "SELECT 1", "MULTI", "HGET c f", "EXEC");

        foreach (string key in (string[])["unread", "a", "a", "redis/1/c"])
        {
            await server.Node.WriteAsync(new Write(key, [1], null));
        }

        Assert.Equal([">[invalidate [a]]", ">[invalidate [c]]"], await client.ReadAsync(2));

        // The write of e came before those, so only its expiry can invalidate it now.
        Assert.Equal("1", await client.AskAsync("GET e"));
        nodeTime.Advance(timeToLive);
        Assert.Equal(">[invalidate [e]]", await client.ReadAsync());
        Assert.Equal("_", await client.AskAsync("GET e"));
    }

    [Fact]
    public async Task The_invalidation_of_a_write_of_this_process_follows_the_replies_at_once()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await TrackAsync(server);
        _isCutOff = true;

        Assert.Equal(["_", "+OK", "1"], await client.SendAsync("GET a", "SET a 1", "GET a"));
        Assert.Equal(">[invalidate [a]]", await client.ReadAsync());
    }

    [Fact]
    public async Task Invalidations_do_not_wait_for_the_end_of_a_long_pipeline()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await TrackAsync(server),
            other = await server.ConnectAsync();
        string[] keys = [.. Enumerable.Range(0, 500).Select(static i => $"k{i}")];
        await client.SendAsync($"SET v {new string('v', 1000)}", $"MGET {string.Join(' ', keys)}");
        const int Reads = 100_000; // far more replies than the buffers of the system hold

        Task writing = client.WriteAsync(string.Concat(Enumerable.Repeat(Wire.Encode("GET v"), Reads)));
        await other.AskAsync($"MSET {string.Join(" 1 ", keys)} 1");
        int replies = 0;
        for (int left = keys.Length; left > 0; )
        {
            string? next = await client.ReadAsync();
            (left, replies) = next![0] == '>' ? (left - 1, replies) : (left, replies + 1);
        }

        Assert.InRange(replies, 0, Reads / 2);
        await Task.WhenAll(writing, client.ReadAsync(Reads - replies));
    }

    [Fact]
    public async Task The_keys_of_a_script_are_tracked()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await TrackAsync(server);

        Assert.Equal("_", await client.AskAsync("EVAL return(redis.call('get',KEYS[1])) 1 a"));
        await server.RunElsewhereAsync("SET a 1");

        Assert.Equal(">[invalidate [a]]", await client.ReadAsync());
    }

    [Fact]
    public async Task A_key_that_a_script_changes_without_declaring_it_is_invalidated_at_once()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await TrackAsync(server);
        await client.AskAsync("GET a");
        _isCutOff = true;

        Assert.Equal(":1", await client.AskAsync("EVAL return(redis.call('incr','a')) 0"));
        Assert.Equal(">[invalidate [a]]", await client.ReadAsync());
    }

    [Fact]
    public async Task A_client_drops_all_keys_while_the_process_cannot_learn_of_changes()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await TrackAsync(server);
        _isCutOff = true;
        _time.Advance(TimeSpan.FromSeconds(2));

        for (int i = 0; i < 2; i++)
        {
            Assert.Equal(("_", ">[invalidate _]"), (await client.AskAsync("GET a"), await client.ReadAsync()));
        }
    }

    [Fact]
    public async Task A_broadcast_is_redirected_to_a_subscriber_of_RESP2()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync(),
            subscriber = await server.ConnectAsync();
        string id = (await subscriber.SendAsync("CLIENT ID", "SUBSCRIBE __redis__:invalidate"))[0][1..];

        string[] replies = await client.SendAsync(
            "CLIENT TRACKING ON",
            "CLIENT TRACKING ON REDIRECT 999",
            $"CLIENT TRACKING ON BCAST PREFIX a: REDIRECT {id}",
            "CLIENT GETREDIR",
            "MSET b:1 1 a:1 1"
        );

        Assert.Equal(["-ERR", "-ERR", "+OK", $":{id}", "+OK"], replies.Select(static reply => reply.Split(' ')[0]));
        await Eventually.TrueAsync(async () => await subscriber.ReadAsync() == "[message __redis__:invalidate [a:1]]");

        // Without its subscriber, the client would keep old values.
        subscriber.Dispose();
        await Eventually.TrueAsync(async () =>
            await server.Node.WriteAsync(new Write("a:2", [1], null)) is { } && !await IsOpenAsync(client)
        );
    }

    [Fact]
    public async Task Invalidations_are_redirected_to_an_idle_connection_of_RESP3()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        using Wire target = await server.ConnectAsync();
        string track = $"CLIENT TRACKING ON REDIRECT {(await target.AskAsync("CLIENT ID"))[1..]}";
        Assert.StartsWith("-ERR", (await client.SendAsync("SET first 1", track))[1], StringComparison.Ordinal);
        await target.AskAsync("HELLO 3");

        Assert.Equal(["+OK", "$-1", "+OK"], await client.SendAsync(track, "GET a", "SET a 1"));

        Assert.Equal(">[invalidate [a]]", await target.ReadAsync());
        Assert.StartsWith("-ERR", await target.AskAsync("HELLO 2"), StringComparison.Ordinal);

        // Without its target, the client would keep old values.
        Assert.Equal("+RESET", await target.AskAsync("RESET"));
        await client.WriteAsync(Wire.Encode("GET b") + Wire.Encode("SET b 1"));
        await Eventually.TrueAsync(async () => await client.ReadAsync() is null);
        Assert.Equal("+PONG", await target.AskAsync("PING"));
    }

    [Fact]
    public async Task A_client_cannot_redirect_to_the_connection_of_another_access_token()
    {
        RedisServices services = new FakeCluster().RedisServices;
        var client = new FakeListener(services);
        var target = new FakeListener(services);
        services.Sessions[target.Session.Id] = target.Session;
        await target.AskAsync("AUTH other token");

        string reply = await client.AskAsync($"CLIENT TRACKING ON REDIRECT {target.Session.Id}");

        Assert.StartsWith("-ERR The client ID", reply, StringComparison.Ordinal);
    }

    private static async Task<bool> IsOpenAsync(Wire client)
    {
        try
        {
            return await client.AskAsync("PING") == "+PONG";
        }
        catch (IOException)
        {
            return false;
        }
    }

    private Task<RedisTestServer> StartAsync(TimeProvider? nodeTime = null) =>
        RedisTestServer.StartAsync(portTime: _time, nodeTime: nodeTime, store: node => new SlowStore(node)
        {
            OnPoll = async request =>
            {
                _hasPosition = request.Since is not null;
                GatewayInvalidationReply? reply = await node.GetInvalidationsAsync(request);
                return _isCutOff ? null : reply;
            },
        });

    // The first write elects the masters. Tracking begins after its invalidation.
    private async Task<Wire> TrackAsync(RedisTestServer server)
    {
        Wire client = await server.ConnectAsync(usesLocalCache: true);
        Assert.Equal("+OK", (await client.SendAsync("SET first 1", "HELLO 3", "CLIENT TRACKING ON"))[^1]);
        await Eventually.TrueAsync(() => _hasPosition);
        return client;
    }
}
