using System.Collections.Concurrent;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.PubSub;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.PubSub;

/// <summary>
/// The setting of keyspace events, and their way to subscribers. The comparison checks each command's.
/// </summary>
[Trait("Category", "long")]
public sealed class KeyEventTests
{
    private const string Set = "CONFIG SET notify-keyspace-events";
    private const string Get = "CONFIG GET notify-keyspace-events";

    [Theory]
    [InlineData("KEA", "AKE")]
    [InlineData("Elg", "glE")]
    [InlineData("", "")]
    public async Task The_setting_is_returned_as_Redis_does(string value, string expected)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            $"{Set} Kx",
            $"{Set} {value}",
            $"{Set} Km",
            "CONFIG SET timeout 1",
            Get
        );

        Assert.Equal(["+OK", "+OK"], replies[..2]);
        Assert.All(replies[2..4], static reply =>
            Assert.StartsWith("-ERR CONFIG SET failed", reply, StringComparison.Ordinal)
        );
        Assert.Equal($"[notify-keyspace-events {expected}]", replies[4]);
    }

    [Fact]
    public async Task The_setting_survives_a_flush_and_a_restart()
    {
        MemoryStore stored;
        await using (RedisTestServer first = await RedisTestServer.StartAsync(allowsFlush: true))
        {
            using Wire wire = await first.ConnectAsync();
            Assert.Equal(["+OK", "+OK"], await wire.SendAsync($"{Set} KA", "FLUSHALL"));
            stored = first.Stored;
        }

        await stored.ForgetViewAsync(stored.State.HighestEpoch, Guid.NewGuid()); // the registry was in memory

        await using RedisTestServer server = await RedisTestServer.StartAsync(disk: _ => stored);
        using Wire client = await server.ConnectAsync();

        using Wire subscriber = await SubscribeAsync(server);
        await client.AskAsync("SET a 1");

        Assert.Equal("[notify-keyspace-events AK]", await client.AskAsync(Get));
        Assert.Equal(["0 a set"], await TakeEventsAsync(client, subscriber));
    }

    [Fact]
    public async Task The_flags_select_classes_and_channels_and_the_channel_names_the_database()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(allowsFlush: true);
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await SubscribeAsync(server);

        await client.SendAsync("SET off 1", $"{Set} A", "SET no-channel 1", $"{Set} Kl", "SET other-class 1");
        await client.SendAsync("SELECT 3", "LPUSH \u00ff 1", $"{Set} Eg", "DEL \u00ff", "SET a 1", "FLUSHALL");

        Assert.Equal(["3 \u00ff lpush", "__keyevent@3__:del \u00ff"], await TakeEventsAsync(client, subscriber));
    }

    [Fact]
    public async Task Writes_of_HTTP_clients_expiry_and_eviction_have_events()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                DataMaxBytes = 100_000,
                EvictableDatabases = [1],
            }
        );
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await SubscribeAsync(server);
        await client.AskAsync($"{Set} KA");

        await server.Node.WriteAsync(new Write("a", [1]));
        await server.Node.WriteAsync(new Write("a", Value: null));
        await server.Node.WriteAsync(new Write("a", Value: null));
        await server.Node.WriteAsync(new Write("b", [1], TimeToLive: TimeSpan.FromMilliseconds(1)));
        Assert.Equal(["0 a set", "0 a del", "0 b set", "0 b expired"], (await subscriber.ReadAsync(4)).Select(Shorten));

        await client.SendAsync("SELECT 1", "SETRANGE c 95000 x");
        Assert.Equal(["1 c setrange", "1 c evicted"], (await subscriber.ReadAsync(2)).Select(Shorten));
    }

    [Fact]
    public async Task A_command_that_is_undone_emits_only_the_expiry_of_its_keys()
    {
        var time = new TestTime { HasSystemTimers = true };
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            nodeTime: time,
            portTime: AwakeTime.Clock
        );
        using Wire client = await server.ConnectAsync();
        await client.SendAsync($"{Set} KA", "SET old 1 EX 100");
        using Wire subscriber = await SubscribeAsync(server);
        time.JumpWall(TimeSpan.FromSeconds(101));

        string script =
            "redis.call('set', 'a', 1) redis.call('get', 'old') for i = 1, 20 do redis.call('setrange', i, 1e6, 1) end";
        Assert.Contains(
            "changed nothing",
            await client.AskAsync($"EVAL {Wire.Quote(script)} 0"),
            StringComparison.Ordinal
        );

        Assert.Equal("0 old expired", Shorten((await subscriber.ReadAsync())!));
        Assert.Empty(await TakeEventsAsync(client, subscriber));
    }

    [Fact]
    public async Task A_command_that_replaces_an_expired_key_emits_the_expiry_first()
    {
        var time = new TestTime { HasSystemTimers = true };
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            nodeTime: time,
            portTime: AwakeTime.Clock
        );
        using Wire client = await server.ConnectAsync();
        await client.SendAsync($"{Set} KA", "SADD source 1", "SET old 1 EX 100");
        using Wire subscriber = await SubscribeAsync(server);
        time.JumpWall(TimeSpan.FromSeconds(101));

        await client.AskAsync("SUNIONSTORE old source");

        Assert.Equal(["0 old expired", "0 old sunionstore"], await TakeEventsAsync(client, subscriber));
    }

    [Fact]
    public async Task A_repeated_request_emits_nothing_twice()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: static node => new SlowStore(node)
        {
            OnWrite = async request =>
            {
                await node.WriteAsync(request);
                return await node.WriteAsync(request.As(Attempt.Fence));
            },
        });
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await SubscribeAsync(server);

        Assert.Equal(["+OK", ":1"], await client.SendAsync($"{Set} KA", "INCR a"));

        Assert.Equal(["0 a incrby"], await TakeEventsAsync(client, subscriber));
    }

    [Fact]
    public async Task A_requeued_pop_emits_its_push()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("RPUSH jobs a b", $"{Set} KA");
        using Wire subscriber = await SubscribeAsync(server);

        await server.RunElsewhereAsync("BRPOP jobs 0", attemptId: "0/lost");
        await server.RedisServices.Pops.AckOrRequeueAsync("0/lost", isDelivered: Task.FromResult(false), age: default);

        Assert.Equal(["0 jobs rpop", "0 jobs rpush"], await TakeEventsAsync(client, subscriber));
    }

    [Fact]
    public async Task Too_many_events_disconnect_only_their_subscribers()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await SubscribeAsync(server);
        using Wire other = await server.ConnectAsync();
        await other.SendAsync($"{Set} KA", "PSUBSCRIBE news*");

        // Few events with long keys are enough, and keep the script within its time.
        string script = "local key = ('k'):rep(1000) for i = 1, 5000 do redis.call('incr', key) end return 1";
        Assert.Equal(":1", await client.AskAsync($"EVAL {Wire.Quote(script)} 0"));

        Assert.Null(await subscriber.ReadAsync());
        Assert.Equal(":1", await client.AskAsync("PUBLISH news 1"));
        Assert.Equal("[pmessage news* news 1]", await other.ReadAsync());
    }

    [Fact]
    public async Task Only_patterns_that_can_match_events_answer_for_their_matching_time()
    {
        const int Count = 3000;
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await SubscribeAsync(server);
        using Wire other = await SubscribeToManyAsync("news");

        string flood = $"EVAL {Wire.Quote($"for i = 1, {Count} do redis.call('incr', 'a') end")} 0";

        await client.SendAsync($"{Set} KEA", flood);
        await subscriber.ReadAsync(2 * Count);
        Assert.Equal("[pong ]", await other.AskAsync("PING"));

        using Wire wildcards = await SubscribeToManyAsync("*news");
        await client.AskAsync(flood);
        Assert.Null(await wildcards.ReadAsync());
        Assert.Equal("[pong ]", await other.AskAsync("PING"));

        async Task<Wire> SubscribeToManyAsync(string prefix)
        {
            Wire wire = await server.ConnectAsync();
            IEnumerable<string> patterns = Enumerable.Range(0, Count / 2).Select(number => $"{prefix}{number}*");
            await wire.WriteAsync(Wire.Encode($"PSUBSCRIBE {string.Join(' ', patterns)}"));
            await wire.ReadAsync(Count / 2);
            return wire;
        }
    }

    [Fact]
    public void Events_add_only_to_the_lag_of_their_subscribers()
    {
        var pushes = new PushMessages();
        List<bool> closed = [];
        foreach (bool getsEvents in (bool[])[false, true])
        {
            var mailbox = new Mailbox(id: 0, PrefixSet.All, group: default!, disconnect: null!, forceDisconnect: () =>
                closed.Add(getsEvents)
            )
            {
                GetsEvents = getsEvents,
            };
            pushes.Add(mailbox);
            mailbox.TryAdd(pushes.Create([], isTailCounted: false));
        }

        pushes.Create(new byte[PushMessages.MaxBytes], isTailCounted: false, isEvent: true);
        Assert.Equal([true], closed);

        pushes.Create(new byte[PushMessages.MaxBytes], isTailCounted: false);
        Assert.Equal([true, false], closed);
    }

    [Fact]
    public async Task Events_travel_to_a_process_only_while_it_has_a_subscriber_for_them()
    {
        var portTime = new TestTime { Runs = true };
        var arrived = new ConcurrentQueue<Message>();
        bool wantsEvents = false;
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: portTime,
            store: node => new SlowStore(node)
            {
                OnExchange = async request =>
                {
                    if (request.Kind == MessageRequestKind.Poll)
                    {
                        Volatile.Write(ref wantsEvents, request.WantsEvents);
                    }

                    Reply<MessageReply> reply = await node.CallBrokerAsync(request);
                    Array.ForEach(reply.Value?.Messages ?? [], arrived.Enqueue);
                    return reply;
                },
            }
        );
        using Wire client = await server.ConnectAsync();
        using Wire subscriber = await server.ConnectAsync();
        await subscriber.SendAsync($"{Set} KA", "SUBSCRIBE end");
        Assert.Equal(0, await CountEventsOfWriteAsync());

        await subscriber.AskAsync("SUBSCRIBE __keyspace@0__:other");
        Assert.Equal(1, await CountEventsOfWriteAsync());

        await subscriber.AskAsync("UNSUBSCRIBE __keyspace@0__:other");
        await Eventually.TrueAsync(() =>
        {
            portTime.Advance(TimeSpan.FromMilliseconds(50));
            return !Volatile.Read(ref wantsEvents);
        });
        Assert.Equal(0, await CountEventsOfWriteAsync());

        async Task<int> CountEventsOfWriteAsync()
        {
            arrived.Clear();
            await client.AskAsync("INCR a");
            Assert.Empty(await TakeEventsAsync(client, subscriber));
            return arrived.Count(static message => message.IsEvent);
        }
    }

    [Fact]
    public async Task A_token_with_a_prefix_gets_no_events_and_only_a_writer_of_all_keys_turns_them_on()
    {
        string[] tokens =
        [
            TestConfiguration.Line("reader", "read", "r"),
            TestConfiguration.Line("limited", "write", "l") + " _",
            TestConfiguration.Line("writer", "write", "w"),
        ];
        await using RedisTestServer server = await RedisTestServer.StartAsync(options => options.UseTokens(tokens));
        using Wire client = await server.ConnectAsync();
        using Wire reader = await server.ConnectAsync();
        using Wire limited = await server.ConnectAsync();

        Assert.StartsWith(
            "-NOPERM",
            (await reader.SendAsync("AUTH r", $"{Set} KA", "PSUBSCRIBE _*"))[1],
            StringComparison.Ordinal
        );
        Assert.StartsWith(
            "-NOPERM",
            (await limited.SendAsync("AUTH l", $"{Set} KA", "PSUBSCRIBE _*"))[1],
            StringComparison.Ordinal
        );
        await client.SendAsync("AUTH w", $"{Set} KA", "SET secret 1", "PUBLISH _end 1");

        Assert.Equal("[pmessage _* __keyspace@0__:secret set]", await reader.ReadAsync());
        Assert.Equal("[pmessage _* _end 1]", await limited.ReadAsync());
    }

    private static async Task<Wire> SubscribeAsync(RedisTestServer server)
    {
        Wire subscriber = await server.ConnectAsync();
        await subscriber.SendAsync("PSUBSCRIBE __key*", "SUBSCRIBE end");
        return subscriber;
    }

    // A message arrives after all earlier events.
    private static async Task<List<string>> TakeEventsAsync(Wire client, Wire subscriber)
    {
        await client.AskAsync("PUBLISH end 1");
        List<string> events = [];
        while ((await subscriber.ReadAsync(1))[0] is var push && push != "[message end 1]")
        {
            events.Add(Shorten(push));
        }

        return events;
    }

    // Returns "DATABASE KEY NAME" for the channel of a key, and otherwise the channel and the payload.
    private static string Shorten(string push)
    {
        string message = push["[pmessage __key* ".Length..^1];
        const string KeyChannel = "__keyspace@";
        return message.StartsWith(KeyChannel, StringComparison.Ordinal)
            ? message[KeyChannel.Length..].Replace("__:", " ", StringComparison.Ordinal)
            : message;
    }
}
