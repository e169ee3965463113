using Diststore.Core.Model.Commands;
using Diststore.Redis.Commands;
using Diststore.Server.Connections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>Blocking commands: which waiter is woken, and what a connection does meanwhile.</summary>
[Trait("Category", "long")]
public sealed class BlockingTests
{
    // The clock stands still, so no waiter is served by the retry of each second.
    private readonly TestTime _time = new() { HasSystemTimers = true };
    private volatile bool _arePollsLost;
    private int _attempts;

    [Theory]
    [InlineData("BLPOP none k 0", "RPUSH k a b", "[k a]")]
    [InlineData("BRPOP k k 0", "RPUSH k a b", "[k b]")]
    [InlineData("BLMPOP 0 2 none k RIGHT COUNT 5", "RPUSH k a b", "[k [b a]]")]
    [InlineData("BLMOVE k other LEFT RIGHT 0", "RPUSH k a b", "a")]
    [InlineData("BRPOPLPUSH k other 0", "RPUSH k a b", "b")]
    [InlineData("BZPOPMIN none k 0", "ZADD k 1 a 2 b", "[k a 1]")]
    [InlineData("BZPOPMAX k 0", "ZADD k 1 a 2 b", "[k b 2]")]
    [InlineData("BZMPOP 0 1 k MIN COUNT 2", "ZADD k 1 a 2 b", "[k [[a 1] [b 2]]]")]
    public async Task A_write_of_another_process_wakes_a_waiter(string command, string write, string expected)
    {
        await using RedisTestServer server = await StartAsync();
        using Wire worker = await BlockAsync(server, command);

        await server.RunElsewhereAsync(write);

        Assert.Equal(expected, await worker.ReadAsync());
    }

    [Fact]
    public async Task Nothing_blocks_in_a_transaction_or_a_script_and_a_timeout_ends_the_wait()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("MULTI", "BLPOP k 0", "BRPOPLPUSH k l 0", "BZPOPMIN k 0", "EXEC");

        Assert.Equal("[*-1 $-1 *-1]", replies[^1]);
        Assert.Equal("$-1", await client.AskAsync("EVAL return(redis.call('blpop','k',0)) 0"));
        Assert.Equal(["*-1", "-ERR timeout is negative"], await client.SendAsync("BLPOP k 0.001", "BLPOP k -1"));
        Assert.Equal("_", (await client.SendAsync("HELLO 3", "BLMOVE k l LEFT LEFT 0.001"))[1]);
    }

    [Fact]
    public async Task Waiters_are_served_in_their_order_and_only_the_first_ones_try()
    {
        const int Count = 30;
        await using RedisTestServer server = await StartAsync();
        List<Wire> workers = [];
        while (workers.Count < Count)
        {
            workers.Add(await BlockAsync(server, "BLPOP k 0"));
        }

        int attemptsBefore = _attempts;
        await server.RunElsewhereAsync("RPUSH k 0 1 2");

        for (int i = 0; i < 3; i++)
        {
            Assert.Equal($"[k {i}]", await workers[i].ReadAsync());
        }

        Assert.InRange(_attempts - attemptsBefore, 3, Count / 2);
        workers.ForEach(static worker => worker.Dispose());
    }

    [Fact]
    public async Task A_new_command_does_not_take_the_element_of_a_waiter()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire first = await BlockAsync(server, "BLPOP k 0"),
            second = await server.ConnectAsync();

        await second.WriteAsync("RPUSH k a\r\nBLPOP k 0\r\n");

        Assert.Equal("[k a]", await first.ReadAsync());
        await first.AskAsync("RPUSH k b");
        Assert.Equal([":1", "[k b]"], await second.ReadAsync(2));
    }

    [Fact]
    public async Task Waiters_for_another_type_or_source_and_waiters_that_fail_hold_up_no_other()
    {
        await using RedisTestServer server = await StartAsync();
        await server.RunElsewhereAsync("SET text 1");
        using Wire ofSet = await BlockAsync(server, "BZPOPMIN k 0"),
            movingHere = await BlockAsync(server, "BRPOPLPUSH none k 0"),
            failing = await BlockAsync(server, "BRPOPLPUSH k text 0"),
            worker = await BlockAsync(server, "BLPOP k 0");

        await server.RunElsewhereAsync("RPUSH k a");

        Assert.StartsWith("-WRONGTYPE ", await failing.ReadAsync(), StringComparison.Ordinal);
        Assert.Equal("[k a]", await worker.ReadAsync());
        await server.RunElsewhereAsync("ZADD k 1 b");
        Assert.Equal("[k b 1]", await ofSet.ReadAsync());
    }

    [Fact]
    public async Task Without_polls_a_waiter_is_woken_by_a_local_write_and_each_second()
    {
        _arePollsLost = true;
        await using RedisTestServer server = await StartAsync();
        using Wire first = await BlockAsync(server, "BLPOP k 0"),
            second = await BlockAsync(server, "BLPOP l 0"),
            client = await server.ConnectAsync();

        await client.AskAsync("RPUSH k a");
        Assert.Equal("[k a]", await first.ReadAsync());

        await server.RunElsewhereAsync("RPUSH l b");
        _time.Advance(TimeSpan.FromSeconds(1));
        Assert.Equal("[l b]", await second.ReadAsync());
    }

    [Fact]
    public async Task Earlier_replies_and_pushes_leave_during_the_wait_and_later_commands_stay_behind()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire worker = await server.ConnectAsync(),
            client = await server.ConnectAsync();
        await worker.SendAsync("HELLO 3", "SUBSCRIBE news");

        await worker.WriteAsync("INCR n\r\nBLPOP k 0\r\nINCR n\r\n");

        Assert.Equal(":1", await worker.ReadAsync());
        Assert.Equal(["1", ":1"], await client.SendAsync("GET n", "PUBLISH news a"));
        Assert.Equal(">[message news a]", await worker.ReadAsync());
        await client.AskAsync("RPUSH k b");
        Assert.Equal(["[k b]", ":2"], await worker.ReadAsync(2));
    }

    [Theory]
    [InlineData(0)]
    [InlineData(40)] // more than the buffers of the transport and of the session hold
    public async Task A_client_that_leaves_stops_waiting_and_its_later_commands_never_run(int laterCommands)
    {
        await using RedisTestServer server = await StartAsync();
        using Wire worker = await BlockAsync(server, "BRPOPLPUSH k taken 0"),
            client = await server.ConnectAsync();
        await client.AskAsync("PING");
        string later = Wire.Encode($"SET later {new string('x', 100_000)}");
        await worker.WriteAsync(string.Concat(Enumerable.Repeat(later, laterCommands))).WaitAsync(Eventually.Timeout);

        worker.Dispose();

        await Eventually.TrueAsync(() => server.Services.GetRequiredService<ConnectionLimit>().Count == 1);
        Assert.Equal(0, server.RedisServices.Waiters.Count);
        Assert.Equal([":1", ":0"], await client.SendAsync("RPUSH k a", "EXISTS taken later"));
    }

    [Fact]
    public async Task A_pop_under_way_outlasts_the_timeout()
    {
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                {
                    time.AdvanceSeconds(IsAttempt(request) ? 2 : 0);
                    return await node.WriteAsync(request);
                },
            }
        );
        using Wire client = await server.ConnectAsync();

        // This pop needs no ack, whose timers would need the clock to move.
        Assert.Equal([":1", "a"], await client.SendAsync("RPUSH k a", "BRPOPLPUSH k other 1"));
    }

    [Theory]
    [InlineData("BLPOP k 0", 2, "[k a]")]
    [InlineData("BLPOP k 0.01", int.MaxValue, "*-1")]
    public async Task A_missing_primary_is_hidden(string command, int refusals, string expected)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: _time,
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                    IsAttempt(request) && ++_attempts <= refusals
                        ? SlowStore.RefuseForGood(_time)
                        : await node.WriteAsync(request),
            }
        );
        using Wire client = await server.ConnectAsync();

        Assert.Equal([":1", expected], await client.SendAsync("RPUSH k a", command));
    }

    [Fact]
    public async Task Blocked_clients_count_like_subscribers_and_do_not_delay_a_stop()
    {
        RedisTestServer server = await RedisTestServer.StartAsync(static options => options.Limits.MaxConnections = 3);
        using Wire worker = await BlockAsync(server, "BLPOP k 0"),
            refused = await server.ConnectAsync();

        Assert.Equal("-ERR max number of clients reached", await refused.AskAsync("BLPOP k 0"));
        Assert.Equal([":1", "[l a]"], await refused.SendAsync("RPUSH l a", "BLPOP l 0"));

        await server.DisposeAsync();
        Assert.Null(await worker.ReadAsync());
        Assert.Empty(await server.UnackedPopsAsync());
    }

    internal static bool IsAttempt(CommandRequest request) =>
        request.Commands.Any(static command => command is ClientCommand { AttemptId: not null });

    private static async Task<Wire> BlockAsync(RedisTestServer server, string command)
    {
        int blockedBefore = server.RedisServices.Waiters.Count;
        Wire worker = await server.ConnectAsync();
        await worker.WriteAsync(Wire.Encode(command));
        await Eventually.TrueAsync(() => server.RedisServices.Waiters.Count > blockedBefore);
        return worker;
    }

    private Task<RedisTestServer> StartAsync() =>
        RedisTestServer.StartAsync(portTime: _time, store: node => new SlowStore(node)
        {
            OnPoll = request => _arePollsLost ? default : node.GetInvalidationsAsync(request),
            OnWrite = async request =>
            {
                Interlocked.Add(
                    ref _attempts,
                    request.Commands.Count(static command => command is ClientCommand { AttemptId: not null })
                );
                return await node.WriteAsync(request);
            },
        });
}
