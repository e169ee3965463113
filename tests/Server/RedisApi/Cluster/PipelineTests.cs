using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>How commands reach the primary, and what a client learns if that fails.</summary>
public sealed class PipelineTests
{
    [Fact]
    public async Task A_pipeline_is_one_request_with_one_entry_for_each_key()
    {
        var requests = new List<WriteResult>();
        await using RedisTestServer server = await StartAsync(
            async (node, request) =>
            {
                requests.Add(await node.WriteAsync(request));
                return requests[^1];
            }
        );
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync([
            .. Enumerable.Repeat("INCR n", 100),
            "PING",
            "APPEND n x",
            "INCR n",
            "GET n",
        ]);

        Assert.Equal([":100", "+PONG", ":4", "-ERR value is not an integer or out of range", "100x"], replies[99..]);
        Assert.Equal(2, Assert.Single(requests).Version.Sequence); // the key and the idempotency record
    }

    [Theory]
    [InlineData(10, "INCR n;GET value")]
    [InlineData(5000, "INCR n;GET value")]
    [InlineData(5000, "MULTI;INCR n;GET value;EXEC")]
    [InlineData(1_000_000, "EVAL redis.call('incr','n')return(redis.call('get','value')) 0")]
    public async Task A_pipeline_whose_answer_was_lost_gets_its_replies_and_counts_once(int valueBytes, string commands)
    {
        await using RedisTestServer server = await StartAsync(
            static async (node, request) =>
                await node.WriteAsync(request) is var result && request.IsRepeat
                    ? result
                    : new WriteResult(WriteOutcome.Unknown, default, "")
        );
        await server.Node.WriteAsync(new Write("value", [.. Enumerable.Repeat((byte)'x', valueBytes)]));
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(commands.Split(';'));

        Assert.EndsWith(new string('x', valueBytes), replies[^1].TrimEnd(']'), StringComparison.Ordinal);
        Assert.Equal("1", await client.AskAsync("GET n"));
    }

    [Fact]
    public async Task An_attempt_that_arrives_after_its_fence_does_nothing()
    {
        CommandRequest? late = null;
        await using RedisTestServer server = await StartAsync(
            async (node, request) => (late ??= request) == request ? SlowStore.Unknown : await node.WriteAsync(request)
        );
        await server.Node.WriteAsync(new Write("lock", [1]));
        using Wire client = await server.ConnectAsync();
        Assert.Equal(":0", await client.AskAsync("SETNX lock mine"));
        await server.Node.WriteAsync(new Write("lock", null));

        Assert.True((await server.Node.WriteAsync(late!)).IsReplay);
        Assert.Empty(await server.KeysAsync());
    }

    [Fact]
    public async Task An_attempt_that_arrives_after_its_record_has_expired_does_nothing()
    {
        var attempts = new List<CommandRequest>();
        await using RedisTestServer server = await StartAsync(
            (node, request) =>
            {
                attempts.Add(request);
                return node.WriteAsync(request).AsTask();
            },
            forgetsAtOnce: true
        );
        using Wire client = await server.ConnectAsync();
        Assert.Equal(["+OK", ":1"], await client.SendAsync("SET k old", "INCR n"));
        CommandRequest late = attempts[0];
        await server.Node.PurgeIdempotencyRecordsAsync();
        Assert.Equal("+OK", await client.AskAsync("SET k new")); // its position has expired too, and is renewed

        Assert.Equal(WriteOutcome.PositionExpired, (await server.Node.WriteAsync(late)).Outcome);

        Assert.Equal(["new", "1"], await client.SendAsync("GET k", "GET n"));
    }

    [Fact]
    public async Task A_pipeline_whose_position_expires_after_a_lost_answer_stays_unknown_and_is_fenced()
    {
        int attempts = 0;
        await using RedisTestServer server = await StartAsync(
            async (node, request) =>
            {
                WriteResult result = await node.WriteAsync(request);
                await node.PurgeIdempotencyRecordsAsync();
                return ++attempts == 1 ? new WriteResult(WriteOutcome.Unknown, default, "") : result;
            },
            forgetsAtOnce: true
        );
        using Wire client = await server.ConnectAsync();

        Assert.StartsWith("-UNKNOWN", await client.AskAsync("INCR n"), StringComparison.Ordinal);
        Assert.Equal(2, attempts);
        Assert.Equal(":2", await client.AskAsync("INCR n"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_write_with_an_unknown_outcome_cannot_overwrite_the_next_one(bool hasPositionExpired)
    {
        var time = new TestTime { Runs = true };
        var lost = new LostWrite(time, static _ => true);
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            settings: usual => hasPositionExpired ? usual with { ShortIdempotencyRetention = TimeSpan.Zero } : usual,
            portTime: time,
            store: lost.StoreOf
        );
        using Wire client = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        Assert.StartsWith("-UNKNOWN", await client.AskAsync("SET a old"), StringComparison.Ordinal);
        Assert.Equal(":-2", await client.AskAsync("TTL a"));

        Task<string> next = client.AskAsync("SET a new");
        Assert.Equal("+OK", await other.AskAsync("SET b 1"));
        await server.Node.PurgeIdempotencyRecordsAsync();
        Assert.False(next.IsCompleted);
        lost.LetFencePass();
        Assert.Equal("+OK", await next);
        await server.Node.WriteAsync(lost.Request!);

        Assert.Equal("new", await client.AskAsync("GET a"));
    }

    [Fact]
    public async Task After_a_failure_the_waiting_commands_fail_at_once_and_later_ones_run()
    {
        int requests = 0;
        var time = new TestTime { Runs = true };
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                    ++requests == 1 ? SlowStore.RefuseForGood(time) : await node.WriteAsync(request),
            }
        );
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("SET a 1", "PUBLISH a b", "GET a", "PING", "SET b 1");

        Assert.Equal(
            ["-LOADING", "-LOADING", "-LOADING", "+PONG", "-LOADING"],
            replies.Select(static reply => reply.Split(' ')[0])
        );
        Assert.Equal(1, requests);
        Assert.Equal("+OK", await client.AskAsync("SET b 1"));
    }

    [Fact]
    public async Task A_watched_key_that_was_set_and_deleted_prevents_the_transaction()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync(),
            other = await server.ConnectAsync();
        await client.AskAsync("WATCH a");
        await other.AskAsync("SET a 1");
        await other.AskAsync("DEL a");

        Assert.Equal("*-1", (await client.SendAsync("MULTI", "SET b 1", "EXEC"))[^1]);
        Assert.Equal("[+OK]", (await client.SendAsync("WATCH a", "MULTI", "SET b 1", "EXEC"))[^1]);
    }

    [Fact, Trait("Category", "long")]
    public async Task Both_protocols_have_one_quota_and_writes_that_store_no_more_pass()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                DataMaxBytes = 100_000,
            }
        );
        using Wire client = await server.ConnectAsync();
        Assert.Equal("+OK", await client.AskAsync($"SET cache {new string('x', 95_000)}"));
        Assert.Equal("+OK", await client.AskAsync($"SET rest {new string('x', 5000)}"));

        Assert.StartsWith("-OOM ", await client.AskAsync("SET more 1"), StringComparison.Ordinal);
        Assert.StartsWith(
            "-EXECABORT ",
            (await client.SendAsync("MULTI", "DEL cache", "INCR n", "EXEC"))[^1],
            StringComparison.Ordinal
        );
        Assert.Equal(WriteOutcome.OverQuota, (await server.Node.WriteAsync(new Write("more", [1]))).Outcome);
        Assert.Equal(WriteOutcome.OverQuota, (await server.Node.WriteAsync(new Write("rest", new byte[5001]))).Outcome);
        Assert.Equal(WriteOutcome.Replaced, (await server.Node.WriteAsync(new Write("rest", new byte[5000]))).Outcome);
        await Eventually.TrueAsync(() => !server.Node.Availability.IsWritable);
        Assert.Contains("Data:MaxBytes", server.Node.Availability.Reason, StringComparison.Ordinal);

        Assert.Equal(":1", await client.AskAsync("DEL cache"));
        Assert.Equal("+OK", await client.AskAsync("SET more 1"));
        await Eventually.TrueAsync(() => server.Node.Availability.IsWritable);
    }

    [Fact]
    public async Task After_a_slow_command_the_next_request_has_its_time_as_the_expected_cost()
    {
        var requests = new List<CommandRequest>();
        await using RedisTestServer server = await StartAsync(
            async (node, request) =>
            {
                requests.Add(request);
                WriteResult result = await node.WriteAsync(request);
                PipelineResult pipeline = result.Pipelines![0];
                CommandResult[] timed =
                [
                    .. pipeline.Results.Zip(request.Commands, static (one, command) =>
                        one with
                        {
                            Time = TimeOf(command),
                        }
                    ),
                ];
                return result with { Pipelines = [pipeline with { Results = timed }] };
            }
        );
        using Wire client = await server.ConnectAsync();

        await client.SendAsync("INCR 4", "INCR 4");
        await client.SendAsync("INCR 6", "INCR 1");
        await client.SendAsync("INCR 1");
        await client.SendAsync("INCR 1");

        Assert.Equal([0, 0, 6, 0], requests.Select(static request => request.ExpectedCost.Milliseconds));

        // The key is the time in milliseconds.
        static TimeSpan TimeOf(Command command) => TimeSpan.FromMilliseconds(command.AllKeys[0][0] - '0');
    }

    [Theory]
    [InlineData(false, "small paged paged")]
    [InlineData(true, "paged paged")]
    public async Task The_reads_of_elements_that_need_the_primary_share_a_query(bool usesLocalCache, string keys)
    {
        var reads = new List<CommandRequest>();
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnQuery = request =>
            {
                reads.Add(request);
                return node.QueryAsync(request).AsTask();
            },
        });
        using Wire client = await server.ConnectAsync(usesLocalCache);
        await client.SendAsync("RPUSH small a", $"RPUSH paged {string.Join(' ', Enumerable.Range(0, 3000))}");

        string[] replies = await client.SendAsync("LINDEX small 0", "LINDEX paged 7", "LINDEX paged -1");

        Assert.Equal(["a", "7", "2999"], replies);

        Assert.Equal(keys.Split(), reads[0].ListKeys());
        Assert.StartsWith("-ERR numkeys", await client.AskAsync("SINTERCARD 0 small"), StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("LPOP list")]
    [InlineData("EVAL return(redis.call('get','text')) 0")]
    [InlineData("MULTI;LPOP list;EXEC")]
    [InlineData("MULTI;INCR n;GET text;EXEC")]
    [InlineData("GETSET text new")]
    public async Task At_the_memory_limit_the_reply_of_a_write_is_kept(string commands)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        var client = new FakeListener(server.Services.GetRequiredService<RedisServices>());
        string value = new('x', 1000);
        await client.AskAsync($"SET text {value}");
        await client.AskAsync($"RPUSH list {value}");
        client.MaxReplyBytes = value.Length / 2;

        string reply = "";
        foreach (string command in commands.Split(';'))
        {
            reply = await client.AskAsync(command);
        }

        Assert.EndsWith(value, reply, StringComparison.Ordinal);
    }

    private static Task<RedisTestServer> StartAsync(
        Func<Node, CommandRequest, Task<WriteResult>> write,
        bool forgetsAtOnce = false
    ) =>
        RedisTestServer.StartAsync(
            settings: usual => forgetsAtOnce ? usual with { ShortIdempotencyRetention = TimeSpan.Zero } : usual,
            store: node => new SlowStore(node) { OnWrite = request => write(node, request) }
        );
}
