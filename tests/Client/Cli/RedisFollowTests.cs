using System.Collections.Concurrent;
using System.Diagnostics;
using System.IO.Pipelines;
using System.Text;
using System.Text.RegularExpressions;
using Diststore.Cli.Invocation;
using Diststore.Cli.Redis;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Client.Tests.Cli;

/// <summary><c>import --follow</c> between a real Redis and a node.</summary>
[Trait("Category", "long")]
public sealed class RedisFollowTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int ChangesPerRound = 100;
    private const int Names = 300; // of each type, in each of two databases
    private static readonly TimeSpan RoundTime = TimeSpan.FromMilliseconds(100);

    private readonly Pipe _input = new();
    private readonly Messages _messages = new();
    private readonly Random _random = new(1);
    private RealRedis _redis = null!;
    private DiststoreTestNode _node = null!;

    public async ValueTask InitializeAsync()
    {
        Needs.NothingMissing(RealRedis.Missing);
        _redis = await RealRedis.StartAsync("--enable-debug-command", "yes", "--repl-diskless-sync", "no");
        _node = await DiststoreTestNode.StartWithRedisAsync();
    }

    public async ValueTask DisposeAsync()
    {
        await (_node?.DisposeAsync() ?? ValueTask.CompletedTask);
        _redis?.Dispose();
        _messages.Dispose();
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Nothing_differs_after_a_thousand_changes_a_second(bool isWayBack)
    {
        (int from, int to) = isWayBack ? (_node.RedisPort, _redis.Port) : (_redis.Port, _node.RedisPort);
        using Wire writer = await Wire.ConnectAsync(from);
        await WriteAsync(writer, until: static round => round == 10);
        Task<CliRun> import = FollowAsync(from, to);
        await WriteAsync(writer, until: _ => import.IsCompleted || _messages.Count("following;") > 0);

        // The test's node refuses a flush.
        string[] disturbances =
        [
            "CLIENT KILL TYPE pubsub",
            "CLIENT KILL TYPE normal",
            .. isWayBack ? [] : (string[])["FLUSHDB"],
        ];
        foreach (string disturbance in disturbances)
        {
            int passes = _messages.Count("copying all keys");
            Assert.Matches(@"^(:[1-9]|\+OK)", await writer.AskAsync(disturbance));
            await WriteAsync(writer, until: _ => import.IsCompleted || _messages.Count("copying all keys") > passes);
        }

        await WriteAsync(writer, until: static round => round == 30);
        await writer.SendAsync("SELECT 0", "XADD last 1-1 a b", "XGROUP CREATE last g 0", "SELECT 9", "SET new 1");
        using Wire target = await Wire.ConnectAsync(to);
        await Eventually.TrueAsync(async () => import.IsCompleted || await target.AskAsync("EXISTS last") == ":1");
        await writer.SendAsync("SELECT 0", "XREADGROUP GROUP g ann STREAMS last >"); // Redis does not report this
        long confirmedAt = Stopwatch.GetTimestamp();
        await TypeAsync("compare");

        CliRun run = await import;
        Assert.True(
            run.Code == ExitCode.Success && run.Output.EndsWith("\t0\t0\n", StringComparison.Ordinal),
            run.Error
        );
        Assert.Equal(await DescribeAsync(from), await DescribeAsync(to));
        TimeSpan downtime = Stopwatch.GetElapsedTime(confirmedAt, _messages.TimeOf("comparing both sides"));
        output.WriteLine($"{run.Error}{downtime.TotalSeconds:0.0} s from the confirmation to the comparison");
    }

    [Theory]
    [InlineData("yes\nfinish", ExitCode.Success, "1\t0\t\n")]
    [InlineData("", ExitCode.Usage, "")]
    public async Task Only_a_word_confirms_and_the_source_needs_no_right_to_write(
        string typed,
        int code,
        string printed
    )
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        Assert.Equal(["+OK", "+OK"], await source.SendAsync("SET a 1", "ACL SETUSER default -@write -config|set"));

        await TypeAsync(typed);
        CliRun run = await FollowAsync(_redis.Port, _node.RedisPort);

        Assert.Equal((code, printed), (run.Code, run.Output));
    }

    [Fact]
    public async Task Finish_names_a_key_that_has_become_too_large_and_no_two_names_count_as_one()
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        Task<CliRun> import = await BeginFollowingAsync(_redis.Port, _node.RedisPort);

        await source.SendAsync("MSET 7 a 7.0 b", $"SETRANGE large {5 << 20} x");
        await TypeAsync("finish");

        CliRun run = await import;
        Assert.Equal((ExitCode.Negative, "2\t0\t1\n"), (run.Code, run.Output));
        Assert.Contains("database 0: large", run.Error, StringComparison.Ordinal);
    }

    [Theory]
    [InlineData("SWAPDB 0 1")]
    [InlineData("MULTI", "SWAPDB 0 1", "CONFIG RESETSTAT", "EXEC")]
    public async Task Swapped_databases_are_swapped_in_the_target(params string[] commands)
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        await source.SendAsync("MSET price old gone 1", "SELECT 1", "SET price new");
        Task<CliRun> import = await BeginFollowingAsync(_redis.Port, _node.RedisPort);

        await source.SendAsync(commands);
        await TypeAsync("finish");

        Assert.Equal(ExitCode.Success, (await import).Code);
        using Wire target = await Wire.ConnectAsync(_node.RedisPort);
        Assert.Equal(
            ["new", ":1", "+OK", "old"],
            await target.SendAsync("GET price", "DBSIZE", "SELECT 1", "GET price")
        );
    }

    [Fact]
    public async Task A_source_that_restarts_empty_does_not_empty_the_target()
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        await source.AskAsync("SET a 1");
        Task<CliRun> import = await BeginFollowingAsync(_redis.Port, _node.RedisPort);

        await source.WriteAsync(Wire.Encode("DEBUG CRASH-AND-RECOVER"));

        CliRun run = await import.WaitAsync(Eventually.Timeout);
        Assert.Contains("has restarted", run.Error, StringComparison.Ordinal);
        using Wire target = await Wire.ConnectAsync(_node.RedisPort);
        Assert.Equal("1", await target.AskAsync("GET a"));
    }

    [Fact]
    public async Task A_source_that_restarts_empty_during_a_round_destroys_nothing()
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        await AssertLossDestroysNothingAsync(source, _redis.Port, "has restarted", async () =>
        {
            await source.WriteAsync(Wire.Encode("DEBUG CRASH-AND-RECOVER"));
            Assert.Null(await source.ReadAsync());
        });
    }

    [Fact]
    public async Task A_replica_whose_master_restarts_empty_during_a_round_destroys_nothing()
    {
        using RealRedis redis = await RealRedis.StartAsync("--replicaof", "127.0.0.1", $"{_redis.Port}");
        using Wire replica = await Wire.ConnectAsync(redis.Port);
        using Wire master = await Wire.ConnectAsync(_redis.Port);
        await WaitForInfoAsync(replica, "master_link_status:up");
        await AssertLossDestroysNothingAsync(master, redis.Port, "has lost its master", async () =>
        {
            await master.WriteAsync(Wire.Encode("DEBUG CRASH-AND-RECOVER"));
            await Eventually.TrueAsync(async () => await replica.AskAsync("DBSIZE") == ":0");
            await WaitForInfoAsync(replica, "master_link_status:up");
        });
    }

    [Fact]
    public async Task A_source_that_is_empty_without_a_counted_flush_destroys_nothing()
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        await AssertLossDestroysNothingAsync(source, _redis.Port, "has lost all its keys", () =>
            source.SendAsync("MULTI", "FLUSHALL", "CONFIG RESETSTAT", "EXEC") // as a server that counts no commands
        );
    }

    [Theory]
    [InlineData("FLUSHALL")]
    [InlineData("FLUSHDB", "RPUSH queue new")]
    [InlineData("CLIENT KILL TYPE pubsub", "FLUSHALL", "SET new 1")]
    [InlineData("MULTI", "FLUSHALL", "CONFIG RESETSTAT", "SET new 1", "EXEC")]
    public async Task A_flush_of_all_keys_during_a_round_destroys_nothing(params string[] commands)
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        await AssertLossDestroysNothingAsync(source, _redis.Port, "lost all its keys", () =>
            source.SendAsync(commands)
        );
    }

    [Theory]
    [InlineData("FLUSHALL", false)]
    [InlineData("FLUSHDB", false)]
    [InlineData("FLUSHDB", true)]
    public async Task A_flush_of_a_cluster_destroys_nothing(string flush, bool isByPages)
    {
        await using RedisTestServer source = await RedisTestServer.StartAsync();
        await using RedisTestServer other = await RedisTestServer.StartAsync(
            store: _ => source.Node,
            allowsFlush: true
        );
        using Wire writer = await other.ConnectAsync();
        await AssertLossDestroysNothingAsync(writer, source.Port, "was flushed", async () =>
        {
            source.Stored.RecentFreeBytes = isByPages ? 64 << 10 : null;
            Assert.Equal(["+OK", "+OK"], await writer.SendAsync(flush, "SET new 1"));
        });
    }

    [Fact]
    public async Task The_flush_of_one_of_the_databases_of_a_cluster_is_followed()
    {
        using Wire source = await Wire.ConnectAsync(_node.RedisPort);
        using Wire target = await Wire.ConnectAsync(_redis.Port);
        await source.SendAsync("SET job 1", "SELECT 1", "FLUSHDB", "SET cached 1");
        Task<CliRun> import = await BeginFollowingAsync(_node.RedisPort, _redis.Port);

        await source.AskAsync("FLUSHDB");
        await TypeAsync("finish");

        CliRun run = await import;
        Assert.True(run.Code == ExitCode.Success, run.Error);
        Assert.Equal([":1", "+OK", ":0"], await target.SendAsync("DBSIZE", "SELECT 1", "DBSIZE"));
    }

    [Fact]
    public async Task Another_cluster_has_another_history()
    {
        await using DiststoreTestNode other = await DiststoreTestNode.StartWithRedisAsync();
        await using RedisClient first = await ConnectAsync(_node.RedisPort);
        await using RedisClient second = await ConnectAsync(other.RedisPort);

        Assert.Null((await first.ReadHistoryAsync()).FindBreakSince(first.History));
        Assert.Contains("another cluster", second.History.FindBreakSince(first.History), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_busy_source_is_awaited_and_the_delete_of_its_last_key_is_followed()
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        await source.SendAsync("SET last 1", "CONFIG SET lua-time-limit 10");
        Task<CliRun> import = await BeginFollowingAsync(_redis.Port, _node.RedisPort);

        // This is longer than the pause between two rounds.
        const string Script = "local stop = redis.call('TIME')[1] + 3 while redis.call('TIME')[1] + 0 < stop do end";
        await Eventually.TrueAsync(async () =>
        {
            string[] replies = await source.SendAsync($"EVAL {Wire.Quote(Script)} 0", "INFO errorstats");
            return replies[1].Contains("BUSY", StringComparison.Ordinal);
        });
        await source.AskAsync("DEL last");
        await TypeAsync("compare");

        CliRun run = await import;
        Assert.Equal((ExitCode.Success, "0\t0\t0\n"), (run.Code, run.Output));
    }

    [Fact]
    public async Task With_force_a_key_that_no_longer_fits_keeps_its_value_and_is_named()
    {
        Assert.SkipWhen(RealRedis.Version8 is null, "REDIS_8_SERVER names no program");
        using RealRedis redis = await RealRedis.StartProgramAsync(RealRedis.Version8);
        using Wire source = await Wire.ConnectAsync(redis.Port);
        await source.SendAsync("SET string old", "HSET hash field old");
        Task<CliRun> import = await BeginFollowingAsync(redis.Port, _node.RedisPort, "--force");

        await source.SendAsync($"SETRANGE string {5 << 20} x", "HEXPIRE hash 999 FIELDS 1 field");
        await TypeAsync("finish");

        CliRun run = await import;
        using Wire target = await Wire.ConnectAsync(_node.RedisPort);
        Assert.Equal(["old", "old"], await target.SendAsync("GET string", "HGET hash field"));
        Assert.Equal((ExitCode.Negative, "2\t2\t2\n"), (run.Code, run.Output));
        Assert.Matches("kept the former value.*expiry time:\n  database 0: hash", run.Error);
        Assert.Matches("kept the former value.*MaxValueBytes.:\n  database 0: string", run.Error);
    }

    [Theory]
    [InlineData("stream", "XADD key MAXLEN 3000 * job 1")]
    [InlineData("list", "RPUSH key job")]
    public async Task The_read_of_a_value_does_not_chase_a_faster_writer(string type, string append)
    {
        using Wire writer = await Wire.ConnectAsync(_redis.Port);
        await writer.SendAsync(Enumerable.Repeat(append, 2000));
        await using RedisClient server = await ConnectAsync(_redis.Port);
        var key = new KeyHeader(new KeyName(0, "key"u8.ToArray()), type, ExpiresAt: null);

        int count = 0;
        await foreach (ValuePart part in new ValueReader(server, key, hasStreamCounters: true).ReadAsync())
        {
            if (part.Command is "XADD" or "RPUSH")
            {
                count++;
                Assert.InRange(count, 1, 2000);
                await writer.SendAsync(append, append);
            }
        }

        Assert.Equal(2000, count);
    }

    [Fact]
    public async Task A_stream_that_is_replaced_during_its_copy_is_copied_again()
    {
        using RealRedis other = await RealRedis.StartAsync();
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        using Wire target = await Wire.ConnectAsync(other.Port);
        Task<CliRun> import = await BeginFollowingAsync(_redis.Port, other.Port);

        // The copy stops after the first piece. The new stream has more entries than the former one ever had.
        await target.AskAsync("CLIENT PAUSE 60000 WRITE");
        await source.SendAsync([
            "MULTI",
            .. Enumerable.Range(1, 1500).Select(static i => $"XADD stream {i}-0 job old"),
            "EXEC",
        ]);
        await WaitForInfoAsync(source, "cmdstat_xrange");
        await source.SendAsync(["DEL stream", .. Enumerable.Repeat("XADD stream 1001-* job new", 600)]);
        await target.AskAsync("CLIENT UNPAUSE");
        await TypeAsync("compare");

        CliRun run = await import;
        Assert.Equal((ExitCode.Success, "1\t0\t0\n"), (run.Code, run.Output));
        Assert.Matches("cmdstat_xsetid:.*failed_calls=1", await target.AskAsync("INFO commandstats"));
    }

    [Theory]
    [InlineData(60, 60)]
    [InlineData(70, null)]
    public async Task Beyond_64_MiB_of_changed_names_all_keys_count_as_changed(int written, int? collected)
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        Assert.Equal(
            "+OK",
            await source.AskAsync($"CONFIG SET client-output-buffer-limit {Wire.Quote("pubsub 0 0 0")}")
        );
        await using RedisClient server = await ConnectAsync(_redis.Port);
        var changes = new ChangedNames(server);
        changes.Subscribe();
        Assert.Null(await TakeAsync());

        string mebibyte = new('k', 1 << 20);
        for (int i = 0; i < written; i++)
        {
            await source.AskAsync($"SET {i}{mebibyte} 1");
        }

        Assert.Equal(collected, (await TakeAsync())?.Length);
        await source.AskAsync("SET later 1");
        Assert.Equal(["later"u8.ToArray()], await TakeAsync());

        async Task<byte[][]?> TakeAsync()
        {
            await server.RepeatAsync(changes.CatchUpAsync);
            return changes.Take();
        }
    }

    private static Task<RedisClient> ConnectAsync(int port) =>
        RedisClient.ConnectAsync(
            RedisAddress.Parse($"redis://127.0.0.1:{port}", "source"),
            "source",
            new DiststoreClientOptions { Timeout = Eventually.Timeout, AttemptTimeout = Eventually.Timeout },
            CancellationToken.None,
            subscribes: true
        );

    private static Task WaitForInfoAsync(Wire server, string pattern) =>
        Eventually.TrueAsync(async () => Regex.IsMatch(await server.AskAsync("INFO all"), pattern), () => pattern);

    // Holds the import in a round with changes of all keys, while the source loses its data.
    private async Task AssertLossDestroysNothingAsync(Wire master, int from, string message, Func<Task> lose)
    {
        const int Count = 3 * RedisClient.KeysPerScan;
        string setAll = $"MSET {string.Join(' ', Enumerable.Range(0, Count).Select(static i => $"key-{i} kept"))}";
        using RealRedis other = await RealRedis.StartAsync();
        using Wire target = await Wire.ConnectAsync(other.Port);
        Task<CliRun> import = await BeginFollowingAsync(from, other.Port);
        await master.SendAsync(setAll, "RPUSH queue a b");
        await WaitForInfoAsync(target, $"keys={Count + 1},");
        await target.AskAsync("CLIENT PAUSE 60000 WRITE");
        await master.AskAsync(setAll);
        await WaitForInfoAsync(target, "\nblocked_clients:1");

        await lose();
        await target.AskAsync("CLIENT UNPAUSE");
        await TypeAsync("compare");

        CliRun run = await import;
        Assert.Equal([$":{Count + 1}", "[a b]"], await target.SendAsync("DBSIZE", "LRANGE queue 0 -1"));
        Assert.True(run.Code == ExitCode.Refused && run.Error.Contains(message, StringComparison.Ordinal), run.Error);
        Assert.DoesNotContain("Repeat the command", run.Error, StringComparison.Ordinal);
    }

    // Reads every key that the test can have written.
    private static async Task<string[]> DescribeAsync(int port)
    {
        using Wire wire = await Wire.ConnectAsync(port);
        List<string> reads = ["XPENDING last g", "SELECT 9", "GET new"];
        foreach (int database in (int[])[0, 5])
        {
            reads.Add($"SELECT {database}");
            reads.AddRange(
                Enumerable
                    .Range(0, Names)
                    .SelectMany(static n =>
                        (string[])
                            [
                                $"GET string:{n}",
                                $"PEXPIRETIME string:{n}",
                                $"LRANGE list:{n} 0 -1",
                                $"HMGET hash:{n} 0 1 2",
                                $"ZRANGE zset:{n} 0 -1 WITHSCORES",
                                $"XRANGE stream:{n} - +",
                                $"EXISTS brief:{n}",
                            ]
                    )
            );
        }

        return await wire.SendAsync(reads);
    }

    private Task<CliRun> FollowAsync(int from, int to, params string[] options) =>
        new Surroundings { Input = _input.Reader.AsStream(), Error = _messages }.RunAsync([
            "import",
            $"redis://127.0.0.1:{from}",
            "--to",
            $"redis://127.0.0.1:{to}",
            "--follow",
            .. options,
        ]);

    private async Task<Task<CliRun>> BeginFollowingAsync(int from, int to, params string[] options)
    {
        Task<CliRun> import = FollowAsync(from, to, options);
        await Eventually.TrueAsync(() => import.IsCompleted || _messages.Count("following;") > 0);
        return import;
    }

    private async Task TypeAsync(string lines)
    {
        await _input.Writer.WriteAsync(Encoding.UTF8.GetBytes($"{lines}\n"));
        await _input.Writer.CompleteAsync();
    }

    // Some commands fail, such as the rename of a missing key.
    private async Task WriteAsync(Wire writer, Func<int, bool> until)
    {
        using var timer = new PeriodicTimer(RoundTime);
        for (int round = 0; !until(round); round++)
        {
            Assert.True(round * RoundTime < Eventually.Timeout, _messages.ToString());
            await writer.SendAsync([
                $"SELECT {round % 2 * 5}",
                .. Enumerable.Range(0, ChangesPerRound).Select(_ => NextChange()),
            ]);
            await timer.WaitForNextTickAsync();
        }
    }

    private string NextChange()
    {
        int n = _random.Next(Names);
        int other = _random.Next(Names);
        string[] changes =
        [
            $"SET string:{n} {other}",
            $"EXPIRE string:{n} {3600 + other}",
            $"SET brief:{n} 1 PX {1 + other}",
            $"RENAME string:{n} string:{other}",
            $"RENAME list:{n} list:{other}",
            $"RPUSH list:{n} {other}",
            $"LPOP list:{n}",
            $"HSET hash:{n} {other % 3} {other}",
            $"ZADD zset:{n} {other} {other % 5}",
            $"DEL hash:{n} stream:{other}",
            $"XADD stream:{n % 20} MAXLEN 10 * job {other}",
            $"XGROUP CREATE stream:{n % 20} g 0",
            $"XREADGROUP GROUP g worker-{other % 2} COUNT 1 STREAMS stream:{n % 20} >",
        ];
        return changes[_random.Next(changes.Length)];
    }

    private sealed class Messages : StringWriter
    {
        private readonly ConcurrentQueue<(string Line, long Timestamp)> _lines = [];

        public int Count(string part) => _lines.Count(line => line.Line.Contains(part, StringComparison.Ordinal));

        public long TimeOf(string part) =>
            _lines.First(line => line.Line.Contains(part, StringComparison.Ordinal)).Timestamp;

        public override void WriteLine(string? value) => _lines.Enqueue((value ?? "", Stopwatch.GetTimestamp()));

        public override string ToString() => string.Concat(_lines.Select(static line => $"{line.Line}\n"));
    }
}
