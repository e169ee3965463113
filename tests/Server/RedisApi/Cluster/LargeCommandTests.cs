using System.Text;
using System.Text.RegularExpressions;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Writes;
using Diststore.Redis;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.Logging;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>Commands that exceed the normal limits, and the clients beside them.</summary>
[Trait("Category", "long")]
public sealed class LargeCommandTests
{
    private const int MiB = 1 << 20;
    private const string Stopped = "-ERR the command was stopped and has changed nothing: ";

    // Writes so many values of 1 MiB, and counts its runs.
    private const string Fill =
        "local v = ('x'):rep(1024):rep(1024) for i = 1, ARGV[1] do redis.call('set', 'k' .. i, v) end "
        + "return redis.call('incr', 'runs')";

    private static readonly WriteResult BehindLargeWrite = new(
        WriteOutcome.Busy,
        Version: default,
        Node: "",
        IsBehindLargeWrite: true
    );

    private readonly LargeGate _gate = new();

    [Fact]
    public async Task A_command_over_a_limit_runs_again_once_and_in_its_place_in_the_pipeline()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("INCR runs", FillOf(20), "INCR runs", "STRLEN k20");

        Assert.Equal([":1", ":2", ":3", $":{MiB}"], replies);
        Assert.Equal(1, _gate.LargeRuns);
    }

    [Fact]
    public async Task A_script_that_changes_many_short_keys_runs_again_as_a_large_command()
    {
        await using RedisTestServer server = await StartAsync(nodeTime: new TestTime { HasSystemTimers = true });
        using Wire client = await server.ConnectAsync();
        int keys = CommandLimits.Normal.WrittenEntries;

        Assert.Equal($":{keys - 10}", await client.AskAsync(SetKeys(keys - 10))); // the script is stored too
        Assert.Equal(0, _gate.LargeRuns);
        Assert.Equal($":{keys + 1}", await client.AskAsync(SetKeys(keys + 1)));
        Assert.Equal(1, _gate.LargeRuns);

        static string SetKeys(int count) => Eval($"for i = 1, {count} do redis.call('set', i, 1) end return {count}");
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2)]
    public async Task A_script_with_many_constants_is_loaded_as_a_large_command(int refusals)
    {
        await using RedisTestServer server = await StartAsync(
            nodeTime: new TestTime { HasSystemTimers = true },
            store: BehindAnotherLargeCommand(refusals)
        );
        using Wire client = await server.ConnectAsync();
        int count = CommandLimits.Normal.LuaTableKeys + 100;
        string script = string.Concat(Enumerable.Range(1, count).Select(static i => $"last='{i}';"));

        string digest = await client.AskAsync($"SCRIPT LOAD {Wire.Quote($"local last;{script}return last")}");

        Assert.Equal(1, _gate.LargeRuns);
        Assert.Equal($"{count}", await client.AskAsync($"EVALSHA {digest} 0"));
    }

    [Fact]
    public async Task It_also_runs_again_if_the_answer_that_named_the_limit_is_lost()
    {
        var lost = new LostWrite(new TestTime(), static _ => true) { HasRun = true };
        lost.LetFencePass();
        await using RedisTestServer server = await StartAsync(store: lost.StoreOf);
        using Wire client = await server.ConnectAsync();
        string copies = "for i = 1, 20 do redis.call('copy', 'v', 'v' .. i) end return redis.call('incr', 'runs')";
        await server.Node.WriteAsync(new Write("v", new byte[MiB]));

        Assert.Equal([":1", ":2"], await client.SendAsync("INCR runs", Eval(copies)));
    }

    [Theory]
    [InlineData("XREAD BLOCK 0 STREAMS s 0")]
    [InlineData("XREADGROUP GROUP g worker BLOCK 0 STREAMS s >")]
    public async Task A_blocking_read_returns_an_entry_that_only_a_large_command_could_add(string read)
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        using Wire worker = await server.ConnectAsync();
        string fields = string.Join(' ', Enumerable.Range(1, 5).Select(i => $"f{i} {new string('x', 3_500_000)}"));
        await client.AskAsync("XGROUP CREATE s g 0 MKSTREAM");
        Task<string> reading = worker.AskAsync(read);

        Assert.Equal("1-0", await client.AskAsync($"XADD s 1 {fields}"));

        Assert.Equal($"[[s [[1-0 [{fields}]]]]]", await reading);
    }

    [Fact]
    public async Task The_pop_of_a_long_job_is_a_large_command_and_each_worker_gets_one_job()
    {
        await using RedisTestServer server = await StartAsync(maxValueBytes: 16 * MiB);
        using Wire first = await server.ConnectAsync();
        using Wire second = await server.ConnectAsync();
        string[] jobs = [new('a', 16 * MiB), new('b', 9 * MiB)];
        await first.SendAsync(jobs.Select(static job => $"RPUSH jobs {job}"));
        Assert.Equal(0, _gate.LargeRuns);

        string[] replies = await Task.WhenAll(first.AskAsync("BLPOP jobs 0"), second.AskAsync("BLPOP jobs 0"));

        Assert.Equal(jobs.Select(static job => $"[jobs {job}]"), replies.Order(StringComparer.Ordinal));
        Assert.Equal(2, _gate.LargeRuns);
        await Task.WhenAll(first.AskAsync("BLPOP jobs 0.01"), second.AskAsync("BLPOP jobs 0.01"));
        await Eventually.TrueAsync(async () => await server.UnackedPopsAsync() is []);
        Assert.Empty(await server.KeysAsync());
    }

    [Fact]
    public async Task A_pop_does_not_time_out_while_its_long_job_waits_for_another_large_command()
    {
        // The clock stands still, because any attempt that is delayed ends with the timeout of its pop.
        await using RedisTestServer server = await StartAsync(
            store: BehindAnotherLargeCommand(refusals: 2),
            portTime: new TestTime { HasSystemTimers = true },
            maxValueBytes: 16 * MiB
        );
        using Wire worker = await server.ConnectAsync();
        string job = new('a', 9 * MiB);
        await worker.AskAsync($"RPUSH jobs {job}");

        string reply = await worker.AskAsync("BLPOP jobs 0.001");

        Assert.Equal($"[jobs {job}]".Length, reply.Length);
        Assert.Equal(1, _gate.LargeRuns);
    }

    [Fact]
    public async Task A_script_that_only_reads_a_long_value_is_no_large_command()
    {
        await using RedisTestServer server = await StartAsync(maxValueBytes: 16 * MiB);
        using Wire client = await server.ConnectAsync();
        await client.AskAsync($"SET long {new string('a', 9 * MiB)}");

        Assert.Equal($":{9 * MiB}", await client.AskAsync(Eval("return #redis.call('GET', 'long')")));
        Assert.Equal(0, _gate.LargeRuns);
    }

    [Fact]
    public async Task Beyond_the_large_limits_the_error_names_the_setting_and_nothing_has_changed()
    {
        await using RedisTestServer server = await StartAsync(maxBytes: 24 * MiB);
        using Wire client = await server.ConnectAsync();

        Assert.Equal($"{Stopped}it writes more than 24 MiB (Redis:MaxCommandBytes)", await client.AskAsync(FillOf(25)));
        Assert.Empty(await server.KeysAsync());
    }

    [Fact]
    public async Task An_endless_script_gets_a_second_attempt()
    {
        await using RedisTestServer server = await StartAsync(maxTime: TimeSpan.FromMilliseconds(300));
        using Wire client = await server.ConnectAsync();

        Assert.Equal(
            $"{Stopped}it runs for more than 300 ms (Redis:MaxCommandTime)",
            await client.AskAsync(Eval("redis.call('set', 'a', 1) while true do end"))
        );
        Assert.Empty(await server.KeysAsync());
        Assert.Equal(":1", await client.AskAsync("SLOWLOG LEN"));
    }

    [Theory]
    [InlineData("EVAL", "redis.call('set', KEYS[1], 1) while true do pcall(function() while true do end end) end")]
    [InlineData("EVAL_RO", "while true do redis.call('get', KEYS[1]) end")]
    public async Task A_running_script_is_listed_and_killed(string name, string script)
    {
        await using RedisTestServer server = await StartAsync(maxTime: TimeSpan.FromMinutes(1));
        using Wire client = await server.ConnectAsync();
        using Wire admin = await server.ConnectAsync();
        Assert.StartsWith("-NOTBUSY", await admin.AskAsync("SCRIPT KILL"));

        Task<string> running = client.AskAsync($"{name} {Wire.Quote(script)} 1 report");
        await Eventually.TrueAsync(
            async () =>
                Regex.IsMatch(await ReadSlowAsync(), $"\"name\":\"{name}\",\"key\":\"report\",[^}}]*\"running\":true"),
            static () => "the script is not listed"
        );

        // A kill between the two attempts of the script finds none.
        await Eventually.TrueAsync("the kill has got OK", async () => await admin.AskAsync("SCRIPT KILL") == "+OK");

        Assert.Equal($"{Stopped}an admin has sent SCRIPT KILL", await running);
        Assert.Empty(await server.KeysAsync());
        Assert.Matches(
            $"\"name\":\"{name}\",\"key\":\"report\",\"token\":null,\"client\":\"127.0.0.1:[^}}]*\"running\":false",
            await ReadSlowAsync()
        );

        async Task<string> ReadSlowAsync() =>
            Encoding.UTF8.GetString(
                (await server.Node.QueryAsync(CommandRequest.Of(new ReadSlow()))).Value![0].Results[0].Reply!
            );
    }

    [Theory]
    [InlineData("local t = {} for i = 100000, 1, -1 do t[i] = i end return #t", ":100000")]
    [InlineData("local t = {} for i = 1, 20000 do t['name' .. i] = i end return t.name20000", ":20000")]
    [InlineData("return #cjson.encode(cjson.decode('[' .. ('{},'):rep(1e3):rep(1500) .. '1]'))", ":4500003")]
    [InlineData("local t = {} for i = 1, 131073 do t[-i] = i end", $"{Stopped}a table has more than 131072 keys")]
    public async Task A_script_without_a_call_can_become_large(string script, string expected)
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.Equal(expected, await client.AskAsync(Eval(script)));
        Assert.Equal(1, _gate.LargeRuns);
    }

    [Fact]
    public async Task Commands_and_transactions_with_many_keys_or_bytes_are_large_at_once()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        string[] keys = [.. Enumerable.Range(0, Command.MaxKeys + 1).Select(static i => $"k{i}")];
        string value = new('x', 3 * MiB);

        Assert.Equal(
            "+OK",
            await client.AskAsync($"MSET {string.Join(' ', keys.Select(static key => $"{key} {key}"))}")
        );
        Assert.Equal($"[{string.Join(' ', keys)}]", await client.AskAsync($"MGET {string.Join(' ', keys)}"));
        Assert.Equal($":{keys.Length}", await client.AskAsync($"DEL {string.Join(' ', keys)}"));
        string[] replies = await client.SendAsync(
            "MULTI",
            $"SET a {value}",
            $"SET b {value}",
            $"SET c {value}",
            "EXEC"
        );
        Assert.Equal("[+OK +OK +OK]", replies[^1]);
        Assert.Equal(3, _gate.LargeRuns);

        Assert.Contains(
            "at most 10000 keys",
            await client.AskAsync($"WATCH {string.Join(' ', keys)}"),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "at most 10000 keys",
            await client.AskAsync($"BLPOP {string.Join(' ', keys)} 1"),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "too long",
            await client.AskAsync($"XREAD BLOCK 1 STREAMS a b c {value} {value} {value}"),
            StringComparison.Ordinal
        );
        Assert.Contains(
            "at most 1000000 keys",
            await client.AskAsync($"DEL{string.Concat(Enumerable.Repeat(" k", Command.MaxLargeKeys + 1))}"),
            StringComparison.Ordinal
        );
    }

    [Fact]
    public async Task A_query_with_a_long_reply_gets_a_second_attempt_that_holds_up_no_write()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        string value = new('x', MiB);
        await client.AskAsync($"HSET h f {value}");

        string reply = await client.AskAsync($"HMGET h{string.Concat(Enumerable.Repeat(" f", 17))}");

        Assert.True(reply == $"[{string.Join(' ', Enumerable.Repeat(value, 17))}]", reply[..50]);
        Assert.Equal(0, _gate.LargeRuns);
    }

    [Fact]
    public async Task During_a_large_write_reads_go_on_and_writes_wait_beyond_the_failover_timeout()
    {
        var portTime = new TestTime { Runs = true };
        int probes = 0;
        await using RedisTestServer server = await StartAsync(portTime: portTime, store: node => new SlowStore(node)
        {
            BeforeWrite = (request, _) =>
                Task.FromResult(Interlocked.Add(ref probes, request is CommandRequest { Pipelines: [] } ? 1 : 0)),
        });
        using Wire large = await server.ConnectAsync();
        using Wire other = await server.ConnectAsync();
        using Wire worker = await server.ConnectAsync();
        await other.AskAsync("SET a 1");
        _gate.Close();
        Task<string> filling = large.AskAsync(FillOf(20));
        await Eventually.TrueAsync(() => _gate.LargeRuns == 1);

        Task<string> script = worker.AskAsync(Eval("return redis.call('incr', 'runs')"));
        Assert.Equal("1", await other.AskAsync("GET a"));
        Assert.Equal(WriteOutcome.Busy, (await server.Node.WriteAsync(new Write("b", [1]))).Outcome);
        Task<string> write = other.AskAsync("SET a 2");
        for (int i = 0; i < 2; i++)
        {
            int before = Volatile.Read(ref probes);
            await Eventually.TrueAsync(() => Volatile.Read(ref probes) > before + 2);
            portTime.Advance(0.6 * RedisTestServer.Times.FailoverTimeout);
        }

        Assert.False(script.IsCompleted || write.IsCompleted);
        _gate.Open();
        Assert.Equal([":1", ":2", "+OK"], [await filling, await script, await write]);
    }

    [Fact]
    public async Task The_deadline_of_a_pop_counts_only_the_time_between_large_writes()
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartAsync(maxTime: TimeSpan.FromHours(1), nodeTime: time);
        await server.RunElsewhereAsync("RPUSH jobs a");
        await server.RunElsewhereAsync("BLPOP jobs 0", attemptId: "0/lost");
        var large = new CommandRequest(
            [
                [TestCommands.Parse("INCR n")],
            ],
            IsLarge: true
        );

        // Large writes of 5 s take turns with pauses of 6 s.
        for (int round = 1; (await server.UnackedPopsAsync()).Length > 0; round++)
        {
            Assert.InRange(round, 1, 10);
            _gate.Close();
            Task<WriteResult> writing = server.Node.WriteAsync(large).AsTask();
            await Eventually.TrueAsync(() => _gate.LargeRuns == round);
            await PassAsync(seconds: 5);
            _gate.Open();
            Assert.True((await writing).IsAcknowledged);
            await PassAsync(seconds: 6);
        }

        Assert.InRange(_gate.LargeRuns, 2, 10);

        // The ping passes through the node's scheduler, behind the work of its timers.
        async Task PassAsync(int seconds)
        {
            for (int second = 0; second < seconds; second++)
            {
                time.AdvanceSeconds(1);
                await server.Node.Calls.Peer.PingAsync(write: false);
            }
        }
    }

    [Fact]
    public async Task A_large_write_is_done_although_its_client_has_gone()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire other = await server.ConnectAsync();
        _gate.Close();
        using (Wire large = await server.ConnectAsync())
        {
            await large.WriteAsync(Wire.Encode(FillOf(20)));
            await Eventually.TrueAsync(() => _gate.LargeRuns == 1);
        }

        _gate.Open();
        await Eventually.TrueAsync(async () => await other.AskAsync("GET runs") == "1");
    }

    [Fact]
    public async Task A_command_that_waited_for_another_large_one_is_tried_as_a_normal_one_again()
    {
        await using RedisTestServer server = await StartAsync(store: node => new SlowStore(node)
        {
            // The other client's large command has done the work meanwhile.
            OnWrite = async request =>
            {
                if (!request.IsLarge)
                {
                    return await node.WriteAsync(request);
                }

                await node.WriteAsync(new Write("done", [1]));
                return BehindLargeWrite;
            },
        });
        using Wire client = await server.ConnectAsync();

        string reply = await client.AskAsync(
            $"{Eval($"if redis.call('exists', 'done') == 1 then return 0 end {Fill}")} 20"
        );

        Assert.Equal(":0", reply);
    }

    [Theory]
    [InlineData(20, 1)]
    [InlineData(30, 10)]
    public async Task Large_writes_pause_as_long_as_the_last_one_took_and_longer_after_a_limit(
        int mebibytes,
        int factor
    )
    {
        var time = new TestTime();
        await using RedisTestServer server = await StartAsync(maxBytes: 24 * MiB, nodeTime: time);
        var large = new CommandRequest(
            [
                [TestCommands.Parse("INCR n")],
            ],
            IsLarge: true
        );
        byte[] value = new byte[MiB];
        await server.Node.WriteAsync(new Write("v", value));
        Command[] copies = [.. Enumerable.Range(0, mebibytes).Select(static i => TestCommands.Parse($"COPY v v{i}"))];
        Command transaction = TestCommands.Parse("PERSIST v") with
        {
            Keys = [],
            QueuedCommands = copies,
            Versions = [],
        };
        _gate.Close();
        Task<WriteResult> first = server
            .Node.WriteAsync(
                large with
                {
                    Pipelines =
                    [
                        [transaction],
                    ],
                }
            )
            .AsTask();
        await Eventually.TrueAsync(() => _gate.LargeRuns == 1);
        time.Advance(TimeSpan.FromMilliseconds(100));
        _gate.Open();
        Assert.Equal(factor > 1, (await first).Pipelines![0].Results[0].IsOverLimit);

        time.Advance(TimeSpan.FromMilliseconds((100 * factor) - 1));
        Assert.Equal(RefusalText.LargeMustWait, (await server.Node.WriteAsync(large)).Detail);
        Assert.True((await server.Node.WriteAsync(new Write("normal", [1]))).IsAcknowledged);
        time.Advance(TimeSpan.FromMilliseconds(1));
        Assert.True((await server.Node.WriteAsync(large)).IsAcknowledged);
    }

    [Fact]
    public async Task A_script_that_changes_many_undeclared_keys_invalidates_all_tracked_keys_before_its_reply()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("HELLO 3", "CLIENT TRACKING ON", "GET other");

        await client.WriteAsync(Wire.Encode(Eval("for i = 0, 10000 do redis.call('set', 'k' .. i, 1) end return 7")));

        Assert.Equal([":7", ">[invalidate _]"], (await client.ReadAsync(2)).Order(StringComparer.Ordinal));
    }

    [Fact]
    public async Task A_script_sees_its_own_changes_on_each_page_of_a_scan()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync($"MSET {string.Join(' ', Enumerable.Range(1000, 2500).Select(static i => $"k{i} v"))}");

        string reply = await client.AskAsync(
            Eval(
                "local before = #redis.call('keys', 'k*') "
                    + "for i = 1000, 3499, 5 do redis.call('del', 'k' .. i) end "
                    + "redis.call('mset', 'j', 1, 'k', 1, 'k2000x', 1, 'kz', 1, 'l', 1) "
                    + "return {before, #redis.call('keys', 'k*'), #redis.call('keys', '*'), #redis.call('keys', 'm*')}"
            )
        );

        Assert.Equal("[:2500 :2003 :2005 :0]", reply);
    }

    private static string Eval(string script) => $"EVAL {Wire.Quote(script)} 0";

    private static string FillOf(int mebibytes) => $"{Eval(Fill)} {mebibytes}";

    // Refuses the first large writes, as the primary does while it runs another one.
    private static Func<Node, IDiststore> BehindAnotherLargeCommand(int refusals) =>
        node => new SlowStore(node)
        {
            OnWrite = async request =>
                request.IsLarge && Interlocked.Decrement(ref refusals) >= 0
                    ? BehindLargeWrite
                    : await node.WriteAsync(request),
        };

    private Task<RedisTestServer> StartAsync(
        TimeSpan? maxTime = null,
        long maxBytes = 128 * MiB,
        TimeProvider? nodeTime = null,
        Func<Node, IDiststore>? store = null,
        TimeProvider? portTime = null,
        int maxValueBytes = 4 * MiB
    ) =>
        RedisTestServer.StartAsync(
            options => options.Limits.MaxValueBytes = new(maxValueBytes),
            settings: usual =>
                usual with
                {
                    LargeLimits = CommandLimits.Large(maxTime ?? Eventually.Timeout, maxBytes),
                },
            services: usual => usual with { Commands = _gate },
            nodeTime: nodeTime,
            store: store,
            portTime: portTime
        );

    // Counts the large writes, and holds them back while it is closed.
    private sealed class LargeGate : ICommandEngine
    {
        private readonly CommandEngine _engine = new();
        private volatile TaskCompletionSource? _closed;
        private volatile int _largeRuns;

        public int LargeRuns => _largeRuns;

        public void Close() => _closed = new TaskCompletionSource();

        public void Open() => _closed?.TrySetResult();

        public bool IsValid(Command command) => _engine.IsValid(command);

        public byte[]? Resume(DeferredTask task, KeySpace keys, ILogger logger) => _engine.Resume(task, keys, logger);

        public CommandResult Execute(Command command, KeySpace keys)
        {
            if (keys.Limits.IsLarge && !command.IsQuery)
            {
                _largeRuns++;
                _closed?.Task.Wait(Eventually.Timeout);
            }

            return _engine.Execute(command, keys);
        }
    }
}
