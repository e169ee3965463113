using System.Collections.Concurrent;
using System.Diagnostics;
using System.IO.Pipelines;
using System.Text;
using Diststore.Cli.Invocation;
using Diststore.Cli.Redis;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Xunit.Abstractions;

namespace Diststore.Client.Tests.Cli;

/// <summary><c>import --follow</c> between a real Redis and a node.</summary>
[Trait("Category", "long")]
public sealed class RedisFollowTests(ITestOutputHelper output) : IAsyncLifetime, IDisposable
{
    private const int ChangesPerRound = 100;
    private const int Names = 300; // of each type, in each of two databases
    private static readonly TimeSpan RoundTime = TimeSpan.FromMilliseconds(100);

    private readonly Pipe _input = new();
    private readonly Messages _messages = new();
    private readonly Random _random = new(1);
    private RealRedis _redis = null!;
    private DiststoreTestNode _node = null!;

    public async Task InitializeAsync()
    {
        Skip.If(RealRedis.Missing is not null, RealRedis.Missing);
        _redis = await RealRedis.StartAsync("--enable-debug-command", "yes");
        _node = await DiststoreTestNode.StartWithRedisAsync();
    }

    public Task DisposeAsync() => _node?.DisposeAsync().AsTask() ?? Task.CompletedTask;

    public void Dispose()
    {
        _redis?.Dispose();
        _messages.Dispose();
    }

    [SkippableTheory]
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

    [SkippableTheory]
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

    [SkippableFact]
    public async Task Finish_names_a_key_that_has_become_too_large_and_no_two_names_count_as_one()
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        Task<CliRun> import = await BeginFollowingAsync(_node.RedisPort);

        await source.SendAsync("MSET 7 a 7.0 b", $"SETRANGE large {5 << 20} x");
        await TypeAsync("finish");

        CliRun run = await import;
        Assert.Equal((ExitCode.Negative, "2\t0\t1\n"), (run.Code, run.Output));
        Assert.Contains("database 0: large", run.Error, StringComparison.Ordinal);
    }

    [SkippableFact]
    public async Task A_source_that_restarts_empty_does_not_empty_the_target()
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        await source.AskAsync("SET a 1");
        Task<CliRun> import = await BeginFollowingAsync(_node.RedisPort);

        await source.WriteAsync(Wire.Encode("DEBUG CRASH-AND-RECOVER"));

        CliRun run = await import.WaitAsync(Eventually.Timeout);
        Assert.Contains("has restarted", run.Error, StringComparison.Ordinal);
        using Wire target = await Wire.ConnectAsync(_node.RedisPort);
        Assert.Equal("1", await target.AskAsync("GET a"));
    }

    [SkippableFact]
    public async Task A_stream_that_is_replaced_during_its_copy_is_copied_again()
    {
        using RealRedis other = await RealRedis.StartAsync();
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        using Wire target = await Wire.ConnectAsync(other.Port);
        Task<CliRun> import = await BeginFollowingAsync(other.Port);

        // The copy stops after it has read the entries, and before it reads the last id.
        await target.AskAsync("CLIENT PAUSE 60000 WRITE");
        await source.SendAsync(["MULTI", .. Enumerable.Repeat("XADD stream * job old", 500), "EXEC"]);
        await Eventually.TrueAsync(async () =>
            (await source.AskAsync("INFO commandstats")).Contains("cmdstat_xrange", StringComparison.Ordinal)
        );
        await source.SendAsync("DEL stream", "XADD stream 1-1 job new");
        await target.AskAsync("CLIENT UNPAUSE");
        await TypeAsync("compare");

        CliRun run = await import;
        Assert.Equal((ExitCode.Success, "1\t0\t0\n"), (run.Code, run.Output));
        Assert.Matches("cmdstat_xsetid:.*failed_calls=1", await target.AskAsync("INFO commandstats"));
    }

    [SkippableTheory]
    [InlineData(60, 60)]
    [InlineData(70, null)]
    public async Task Beyond_64_MiB_of_changed_names_all_keys_count_as_changed(int written, int? collected)
    {
        using Wire source = await Wire.ConnectAsync(_redis.Port);
        Assert.Equal(
            "+OK",
            await source.AskAsync($"CONFIG SET client-output-buffer-limit {Wire.Quote("pubsub 0 0 0")}")
        );
        await using RedisServer server = await RedisServer.ConnectAsync(
            RedisAddress.Parse($"redis://127.0.0.1:{_redis.Port}", "source"),
            "source",
            new DiststoreClientOptions { Timeout = Eventually.Timeout, AttemptTimeout = Eventually.Timeout },
            subscribes: true,
            CancellationToken.None
        );
        var changes = new ChangedNames(server);
        changes.Subscribe();
        Assert.Null(await changes.TakeAsync());

        string mebibyte = new('k', 1 << 20);
        for (int i = 0; i < written; i++)
        {
            await source.AskAsync($"SET {i}{mebibyte} 1");
        }

        Assert.Equal(collected, (await changes.TakeAsync())?.Length);
        await source.AskAsync("SET later 1");
        Assert.Equal(["later"u8.ToArray()], await changes.TakeAsync());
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

    private Task<CliRun> FollowAsync(int from, int to) =>
        new Surroundings { Input = _input.Reader.AsStream(), Error = _messages }.RunAsync(
            "import",
            $"redis://127.0.0.1:{from}",
            "--to",
            $"redis://127.0.0.1:{to}",
            "--follow"
        );

    private async Task<Task<CliRun>> BeginFollowingAsync(int to)
    {
        Task<CliRun> import = FollowAsync(_redis.Port, to);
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
