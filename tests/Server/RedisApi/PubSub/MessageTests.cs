using Diststore.Core.Model;
using Diststore.Core.Model.Protocol;
using Diststore.RedisApi.PubSub;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi.PubSub;

/// <summary>PUBLISH and SUBSCRIBE in one process, and what happens if its broker session fails.</summary>
[Trait("Category", "long")]
public sealed class MessageTests
{
    [Fact]
    public async Task A_subscriber_of_RESP2_gets_the_messages_of_its_channels_and_patterns()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire subscriber = await server.ConnectAsync(),
            publisher = await server.ConnectAsync();

        string[] subscribed = await subscriber.SendAsync("SUBSCRIBE a", "PSUBSCRIBE a*", "PING", "GET a");
        string[] published = await publisher.SendAsync(
            "PUBLISH a 1",
            "PUBLISH b 2",
            "PUBLISH ab 3",
            "PUBSUB NUMSUB a b",
            "PUBSUB CHANNELS",
            "PUBSUB NUMPAT"
        );
        await subscriber.WriteAsync(
            Wire.Encode("UNSUBSCRIBE")
                + Wire.Encode("PUNSUBSCRIBE a*")
                + Wire.Encode("UNSUBSCRIBE")
                + Wire.Encode("GET a")
        );

        Assert.Equal(["[subscribe a :1]", "[psubscribe a* :2]", "[pong ]"], subscribed[..3]);
        Assert.StartsWith("-ERR Can't execute 'get'", subscribed[3], StringComparison.Ordinal);
        Assert.Equal([":2", ":0", ":1", "[a :1 b :0]", "[a]", ":1"], published);
        Assert.Equal(
            [
                "[message a 1]",
                "[pmessage a* a 1]",
                "[pmessage a* ab 3]",
                "[unsubscribe a :1]",
                "[punsubscribe a* :0]",
                "[unsubscribe $-1 :0]",
                "$-1",
            ],
            await subscriber.ReadAsync(7)
        );
    }

    [Fact]
    public async Task A_subscriber_of_RESP3_can_send_any_command_until_RESET_ends_its_subscriptions()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync("HELLO 3");

        Assert.Equal(
            [">[subscribe a :1]", "+OK", ":1"],
            await client.SendAsync("SUBSCRIBE a", "SET k 1", "PUBLISH a 1")
        );
        Assert.Equal(">[message a 1]", await client.ReadAsync());
        Assert.Equal(["+RESET", ":0"], await client.SendAsync("RESET", "PUBLISH a 2"));
    }

    [Fact]
    public async Task Shard_channels_are_apart_from_channels_and_patterns()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire subscriber = await server.ConnectAsync();
        using Wire publisher = await server.ConnectAsync();

        string[] subscribed = await subscriber.SendAsync("PSUBSCRIBE *", "SSUBSCRIBE a", "SUBSCRIBE b");
        string[] published = await publisher.SendAsync(
            "SPUBLISH a 1",
            "SPUBLISH b 2",
            "PUBSUB SHARDNUMSUB a b",
            "PUBSUB NUMSUB a",
            "PUBSUB SHARDCHANNELS"
        );

        Assert.Equal(["[psubscribe * :1]", "[ssubscribe a :1]", "[subscribe b :2]"], subscribed);
        Assert.Equal([":1", ":0", "[a :1 b :0]", "[a :0]", "[a]"], published);
        Assert.Equal("[smessage a 1]", await subscriber.ReadAsync());
        Assert.Equal("[pong ]", (await subscriber.SendAsync("PUNSUBSCRIBE", "UNSUBSCRIBE", "PING"))[^1]);
        Assert.Equal(["[sunsubscribe a :0]", "+PONG"], await subscriber.SendAsync("SUNSUBSCRIBE", "PING"));
    }

    [Fact]
    public async Task A_transaction_publishes_only_if_it_runs()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire subscriber = await server.ConnectAsync();
        using Wire publisher = await server.ConnectAsync();
        await subscriber.SendAsync("SUBSCRIBE a", "SSUBSCRIBE a");

        string[] prevented = await publisher.SendAsync("WATCH k", "SET k 1", "MULTI", "PUBLISH a never", "EXEC");
        string[] done = await publisher.SendAsync("MULTI", "PUBLISH a 1", "SPUBLISH a 2", "EXEC");
        await publisher.AskAsync("EVAL redis.call('publish','a','3') 0");

        Assert.Equal("*-1", prevented[^1]);
        Assert.Equal("[:1 :1]", done[^1]);
        Assert.Equal(["[message a 1]", "[smessage a 2]", "[message a 3]"], await subscriber.ReadAsync(3));
    }

    [Fact]
    public async Task CLIENT_REPLY_suppresses_replies_but_no_pushes()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync("HELLO 3");
        string[] skipped = ["CLIENT REPLY SKIP", "INCR n", "INCR n"];
        string[] silent = ["CLIENT REPLY OFF", "SUBSCRIBE a", "GET n", "KEYS *", "NOSUCH", "INCR n", "CLIENT REPLY ON"];

        await client.WriteAsync(string.Concat(skipped.Concat(silent).Append("GET n").Select(Wire.Encode)));

        Assert.Equal([":2", ">[subscribe a :1]", "+OK", "3"], await client.ReadAsync(4));
    }

    [Fact]
    public async Task A_poll_whose_reply_is_lost_gets_the_same_messages_and_none_arrives_twice()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: static node => new SlowStore(node)
        {
            OnExchange = async request =>
            {
                _ = request.Kind == MessageRequestKind.Poll ? await node.CallBrokerAsync(request) : null;
                return await node.CallBrokerAsync(request);
            },
        });
        using Wire subscriber = await server.ConnectAsync(),
            publisher = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE a");

        for (int i = 0; i < 3; i++)
        {
            Assert.Equal(
                (":1", $"[message a {i}]"),
                (await publisher.AskAsync($"PUBLISH a {i}"), await subscriber.ReadAsync())
            );
        }
    }

    [Fact]
    public async Task A_process_that_does_not_poll_holds_up_no_publisher_for_long_and_then_catches_up()
    {
        var resumed = new TaskCompletionSource();
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnExchange = async request =>
            {
                await (
                    request is { Kind: MessageRequestKind.Poll, IsUrgent: false } ? resumed.Task : Task.CompletedTask
                );
                return await node.CallBrokerAsync(request);
            },
        });
        using Wire subscriber = await server.ConnectAsync(),
            publisher = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE a");

        Assert.Equal(":0", await publisher.AskAsync("PUBLISH a late"));
        resumed.SetResult();

        Assert.Equal("[message a late]", await subscriber.ReadAsync());
    }

    [Fact]
    public async Task A_gap_disconnects_the_subscribers_and_the_next_one_begins_anew()
    {
        var gap = new TaskCompletionSource<Reply<MessageReply>>();
        int polls = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnExchange = async request =>
            {
                bool isFirstPoll = !request.IsUrgent && Interlocked.Increment(ref polls) == 1;
                return isFirstPoll ? await gap.Task : await node.CallBrokerAsync(request);
            },
        });
        using Wire subscriber = await server.ConnectAsync();
        using Wire next = await server.ConnectAsync();
        using Wire publisher = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE a");

        gap.SetResult(new Refusal(RefusalCode.Gone, "gap"));

        Assert.Null(await subscriber.ReadAsync());
        Assert.Equal("[subscribe a :1]", await next.AskAsync("SUBSCRIBE a"));
        Assert.Equal(":1", await publisher.AskAsync("PUBLISH a 1"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_message_whose_answer_is_lost_arrives_once_and_gets_its_count(bool hasRun)
    {
        var lost = new LostWrite(new TestTime(), static _ => true) { HasRun = hasRun };
        lost.LetFencePass();
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: lost.StoreOf);
        using Wire subscriber = await server.ConnectAsync();
        using Wire publisher = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE a");

        Assert.Equal([":0", ":1"], await publisher.SendAsync("PUBLISH other 1", "PUBLISH a 1"));
        await server.Node.WriteAsync(lost.Request!);
        await publisher.AskAsync("PUBLISH a 2");

        Assert.Equal(["[message a 1]", "[message a 2]"], await subscriber.ReadAsync(2));
    }

    [Fact]
    public async Task A_full_store_takes_messages()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                DataMaxBytes = 1000,
            }
        );
        using Wire subscriber = await server.ConnectAsync();
        using Wire publisher = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE a");
        await publisher.AskAsync($"SET full {new string('x', 1000)}");

        Assert.StartsWith("-OOM", await publisher.AskAsync("SET more 1"), StringComparison.Ordinal);
        Assert.Equal(":1", await publisher.AskAsync("PUBLISH a 1"));
    }

    [Fact]
    public async Task Behind_16_MiB_of_unconfirmed_messages_only_PUBLISH_waits()
    {
        // The clock of the node stands still, so the session stays open. This port does not wait for it.
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            nodeTime: new TestTime { HasSystemTimers = true },
            store: static node => new SlowStore(node)
            {
                OnExchange = static _ => Task.FromResult<Reply<MessageReply>>(new MessageReply()),
            }
        );
        using Wire publisher = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        var poll = new MessageRequest(MessageRequestKind.Poll, Guid.NewGuid(), IsUrgent: true);
        await server.Node.CallBrokerAsync(poll);
        await publisher.SendAsync(Enumerable.Repeat($"PUBLISH a {new string('x', 4 << 20)}", 4));

        Task<string[]> waiting = publisher.SendAsync("INCR n", "PUBLISH a 1", "INCR n");
        await Eventually.TrueAsync(async () => await other.AskAsync("GET n") == "1");
        Assert.Equal(":0", await other.AskAsync("EVAL return(redis.call('publish','a','2')) 0"));
        Assert.Equal("1", await other.AskAsync("GET n"));

        await server.Node.CallBrokerAsync(poll with { Kind = MessageRequestKind.Leave });
        Assert.Equal([":1", ":0", ":2"], await waiting);
    }

    [Fact]
    public async Task Beyond_4096_sessions_a_process_gets_its_messages_but_no_publisher_waits_for_it()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            nodeTime: new TestTime { HasSystemTimers = true }
        );
        MessageRequest[] polls =
        [
            .. Enumerable
                .Range(0, 4097)
                .Select(static _ => new MessageRequest(MessageRequestKind.Poll, Guid.NewGuid(), IsUrgent: true)),
        ];
        MessageReply opened = null!;
        foreach (MessageRequest poll in polls)
        {
            opened = (await server.Node.CallBrokerAsync(poll)).Value!;
        }

        foreach (MessageRequest poll in polls[..^1])
        {
            await server.Node.CallBrokerAsync(poll with { Kind = MessageRequestKind.Leave });
        }

        using Wire publisher = await server.ConnectAsync();
        Assert.Equal(":0", await publisher.AskAsync("PUBLISH a 1"));
        MessageRequest last = polls[^1] with { Timeline = opened.Timeline, Position = opened.Position };
        Assert.Single((await server.Node.CallBrokerAsync(last)).Value!.Messages!);
    }

    [Fact]
    public async Task A_subscriber_that_does_not_read_is_disconnected_at_its_bound_and_others_get_all()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        using Wire stuck = await server.ConnectAsync(),
            reader = await server.ConnectAsync(),
            publisher = await server.ConnectAsync();
        await Task.WhenAll(stuck.AskAsync("SUBSCRIBE a"), reader.AskAsync("SUBSCRIBE a"));
        string payload = new('x', 1 << 18);

        // The buffers of the system take some of it.
        int sent = 0;
        for (string receivers = ":2"; receivers == ":2" && sent < 3 * Mailbox.MaxLagBytes; sent += payload.Length)
        {
            receivers = await publisher.AskAsync($"PUBLISH a {payload}");
            Assert.Equal($"[message a {payload}]", await reader.ReadAsync());
            Assert.InRange(memory.ReservedBytes, 0, 4 << 20);
        }

        Assert.InRange(sent, Mailbox.MaxLagBytes, 2 * Mailbox.MaxLagBytes);
    }

    [Fact]
    public async Task The_subscribers_of_many_channels_are_counted()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire subscriber = await server.ConnectAsync();
        using Wire client = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE 130");
        int[] channels = [.. Enumerable.Range(0, 200)];

        string counts = await client.AskAsync($"PUBSUB NUMSUB {string.Join(' ', channels)}");

        Assert.Equal($"[{string.Join(' ', channels.Select(static i => i == 130 ? "130 :1" : $"{i} :0"))}]", counts);
    }

    [Fact]
    public async Task At_the_limit_of_connections_a_subscriber_stays()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(static options =>
            options.Limits.MaxConnections = 2
        );
        using Wire subscriber = await server.ConnectAsync();
        await subscriber.AskAsync("SUBSCRIBE a");
        using Wire idle = await server.ConnectAsync();
        await idle.AskAsync("PING");
        await Eventually.TrueAsync(() => server.Services.GetRequiredService<ConnectionLimit>().CountBusy() == 1);
        using Wire publisher = await server.ConnectAsync();

        Assert.Equal((":1", "[message a 1]"), (await publisher.AskAsync("PUBLISH a 1"), await subscriber.ReadAsync()));
    }

    [Fact]
    public async Task A_subscriber_with_costly_patterns_is_disconnected_instead_of_all()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire costly = await server.ConnectAsync(),
            other = await server.ConnectAsync(),
            publisher = await server.ConnectAsync();
        string channel = new('c', 100);
        await costly.SendAsync(
            Enumerable.Range(0, 1000).Select(static i => $"PSUBSCRIBE *[{new string('Q', 240)}{i}]~")
        );
        await other.AskAsync($"SUBSCRIBE {channel}");

        await publisher.SendAsync(Enumerable.Repeat($"PUBLISH {channel} 1", 1000));

        Assert.Null(await costly.ReadAsync());
        Assert.Equal($"[message {channel} 1]", (await other.ReadAsync(1000))[^1]);
    }

    [Fact]
    public async Task Patterns_have_a_limit_and_a_closed_connection_frees_its_share()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire greedy = await server.ConnectAsync(),
            other = await server.ConnectAsync();

        int patterns = 0;
        string? reply;
        do
        {
            await greedy.WriteAsync(Wire.Encode($"PSUBSCRIBE {patterns++}*"));
            reply = await greedy.ReadAsync();
        } while (reply == $"[psubscribe {patterns - 1}* :{patterns}]" && patterns < 5000);

        Assert.Null(reply);

        await Eventually.TrueAsync(async () => await other.AskAsync("PUBSUB NUMPAT") == ":0");
    }
}
