using System.Collections.Concurrent;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.Redis;
using Diststore.RedisApi.Cluster;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>Commands that cannot write run outside the write queue. The port's clock stands still.</summary>
[Trait("Category", "long")]
public sealed class QueryTests : IAsyncLifetime
{
    private readonly TestTime _nodeTime = new() { Runs = true };
    private readonly GatedThread[] _levels;
    private readonly ConcurrentQueue<string> _calls = new(); // from the port to the node
    private readonly ConcurrentQueue<int> _pipelineCounts = new(); // of each query
    private int _slowRequests;
    private int _tooCostly; // the pipelines that the quick thread has given up
    private RedisTestServer _server = null!;

    public QueryTests() => _levels = [new(_nodeTime), new(_nodeTime)];

    public async ValueTask InitializeAsync()
    {
        int threads = 0;
        _server = await RedisTestServer.StartAsync(
            services: usual => usual with { NewQueryThread = () => _levels[threads++ % _levels.Length] },
            store: node => new SlowStore(node)
            {
                BeforeRead = () => _calls.Enqueue("read"),
                OnWrite = request =>
                {
                    _calls.Enqueue("write");
                    return node.WriteAsync(request).AsTask();
                },
                OnQuery = async request =>
                {
                    _calls.Enqueue("query");
                    Interlocked.Add(ref _slowRequests, request.ExpectedCost > TimeSpan.Zero ? 1 : 0);
                    _pipelineCounts.Enqueue(request.Pipelines.Length);
                    Reply<PipelineResult[]> result = await node.QueryAsync(request);
                    Interlocked.Add(ref _tooCostly, result.Value?.Count(static each => each.Results is []) ?? 0);
                    return result;
                },
            },
            portTime: new TestTime(),
            nodeTime: _nodeTime
        );
        await _server.RunElsewhereAsync($"ZADD z 1 {string.Join(" 1 ", Enumerable.Range(0, 2000))}");
    }

    public async ValueTask DisposeAsync()
    {
        Array.ForEach(_levels, static level => level.Open());
        await _server.DisposeAsync();
    }

    [Theory]
    [InlineData("GETBIT bits 1", ":1")]
    [InlineData("GETRANGE bits 1 1", "b")]
    [InlineData("BITCOUNT bits", ":6")]
    public async Task A_strong_read_of_a_part_does_not_fetch_the_value(string command, string reply)
    {
        await _server.RunElsewhereAsync("SET bits ab");
        using Wire strong = await _server.ConnectAsync();
        using Wire cached = await _server.ConnectAsync(usesLocalCache: true);
        _calls.Clear();

        Assert.Equal(reply, await strong.AskAsync(command));
        Assert.Equal(reply, await cached.AskAsync(command));

        Assert.Equal(["query", "read"], _calls);
    }

    [Fact]
    public async Task Slow_queries_hold_up_neither_writes_nor_the_reads_of_another_client()
    {
        _levels[0].CountsTime = true;
        _levels[1].Close();
        Task<string[]>[] slow =
        [
            .. Enumerable
                .Range(0, 6)
                .Select(_ => SendAsync($"ZUNION 100{string.Concat(Enumerable.Repeat(" z", 100))}")),
        ];
        await Eventually.TrueAsync(() => _tooCostly == slow.Length && _slowRequests >= 2 && _levels[1].Arrived > 0);
        _levels[0].CountsTime = false;

        Assert.Equal([":1", ":1"], await SendAsync("INCR n", "RPUSH l a"));
        Assert.Equal(["1", "1", "[l n z]"], await SendAsync("GET n", "ZSCORE z 7", "KEYS *"));

        Assert.DoesNotContain(slow, static query => query.IsCompleted);
        Assert.Equal(2, _slowRequests); // the others wait in this process
        _levels[1].Open();
        Assert.All(await Task.WhenAll(slow), static replies => Assert.Equal('[', replies[0][0]));
    }

    [Theory]
    [InlineData(false, "PING")]
    [InlineData(true, "PING")]
    [InlineData(false, "INCR n")]
    public async Task A_long_read_of_a_small_value_runs_only_on_a_query_thread(bool usesLocalCache, string before)
    {
        await SendAsync($"SADD s {new string('x', 100)}");
        _levels[0].Close();
        using Wire client = await _server.ConnectAsync(usesLocalCache);

        Task<string[]> replies = client.SendAsync(before, $"SRANDMEMBER s -{long.MaxValue}");
        await Eventually.TrueAsync(() => _levels[0].Arrived > 0 || replies.IsCompleted);

        Assert.False(replies.IsCompleted);
        _levels[0].Open();
        Assert.StartsWith("-ERR the command was stopped", (await replies)[1], StringComparison.Ordinal);
    }

    [Fact]
    public void The_work_of_a_pattern_makes_a_command_read_its_clock()
    {
        var engine = new CommandEngine();
        var time = new TestTime();
        var keys = new KeySpace([], now: default, time, seed: 1)
        {
            Store = new MemoryStore(Guid.Empty, time).OpenSnapshot(),
        };
        Execute($"SADD ids {string.Join(' ', Enumerable.Range(0, 3000).Select(static _ => Guid.NewGuid()))}");
        Tick();

        Assert.Equal("*2 $1 0 *0", Execute("SSCAN ids 0 COUNT 100000 MATCH Z*"));
        Assert.EndsWith(
            "it takes more than 1 s",
            Execute($"SSCAN ids 0 COUNT 100000 MATCH *[{new string('Z', 253)}]"),
            StringComparison.Ordinal
        );

        // Only a reading moves the clock.
        void Tick()
        {
            time.Advance(TimeSpan.FromMilliseconds(2));
            time.OnceRead = Tick;
        }

        string Execute(string command)
        {
            keys.BeginCommand(Command.MaxBytes);
            return engine.Run(TestCommands.Parse(command), keys).Text();
        }
    }

    [Theory]
    [InlineData("EXISTS text", ":1")]
    [InlineData("TYPE text", "+string")]
    [InlineData("STRLEN text", ":1000000")]
    [InlineData("TTL text", ":-1")]
    [InlineData("LLEN list", ":3000")]
    [InlineData("ZCARD z", ":2000")]
    public async Task The_header_answers_in_one_call(string command, string expected)
    {
        await _server.Node.WriteAsync(new Write("text", new byte[1_000_000]));
        await _server.RunElsewhereAsync($"RPUSH list {string.Join(' ', Enumerable.Range(0, 3000))}");

        Assert.Equal([expected], await SendAsync(command));
        Assert.Equal(["query"], _calls);
    }

    [Fact]
    public async Task A_costly_read_sees_the_write_before_it_and_not_the_one_behind_it()
    {
        string[] replies = await SendAsync("ZADD z 1 a", "ZCARD z", "ZINTERCARD 2 z z", "ZADD z 1 b", "ZCARD z");

        Assert.Equal([":1", ":2001", ":2001", ":1", ":2002"], replies);
        Assert.Equal(["write", "query", "write"], _calls.Where(static call => call != "read"));
    }

    [Fact]
    public async Task A_query_sees_one_state_while_its_key_changes()
    {
        _levels[0].Close();
        Task<string[]> query = SendAsync("MULTI", "ZINTERCARD 2 z z", "KEYS *", "DBSIZE", "EXEC");
        await Eventually.TrueAsync(() => _levels[0].Arrived > 0);

        await SendAsync("ZPOPMIN z 1500", "SET new 1");
        _levels[0].Open();

        Assert.Equal("[:2000 [z] :1]", (await query)[^1]);
    }

    [Theory]
    [InlineData("ZADD other 1 a", "[+PONG :2000]")]
    [InlineData("ZADD z 2 7", "*-1")]
    public async Task A_transaction_that_cannot_write_is_a_query_and_heeds_its_watch(string write, string expected)
    {
        using Wire client = await _server.ConnectAsync();
        await client.AskAsync("WATCH z");
        await _server.RunElsewhereAsync(write);

        Assert.Equal(expected, (await client.SendAsync("MULTI", "PING", "ZCARD z", "EXEC"))[^1]);
        Assert.Equal(["query", "query"], _calls);
    }

    [Theory]
    [InlineData("ZCARD z", ":0")]
    [InlineData("MULTI;KEYS *;ZCARD z;EXEC", "[[] :0]")] // on a thread
    public async Task A_key_that_a_query_has_found_expired_stays_absent_if_the_clock_goes_back(
        string query,
        string reply
    )
    {
        await SendAsync("EXPIRE z 1000");
        _nodeTime.JumpWall(TimeSpan.FromHours(1));

        Assert.Equal(reply, (await SendAsync(query.Split(';')))[^1]);

        _nodeTime.JumpWall(TimeSpan.FromHours(-1));
        Assert.True((await _server.Stored.ReadAsync("z"))!.IsTombstone);
    }

    [Theory]
    [InlineData(1, 16 + 2048)] // at the thread, and in its queue
    [InlineData(Command.MaxBytes, 16)]
    public async Task Queries_beyond_the_limits_are_refused_until_others_have_ended(int argumentBytes, int limit)
    {
        var request = new CommandRequest([
            [TestCommands.Parse($"KEYS {new string('x', argumentBytes)}")],
        ]);
        _levels[0].Close();

        // Task.Run avoids the synchronization context of xUnit, which is slow with so many continuations.
        Task<Reply<PipelineResult[]>>[] queries =
        [
            .. Enumerable.Range(0, limit + 1).Select(_ => Task.Run(() => _server.Node.QueryAsync(request).AsTask())),
        ];
        Task<Reply<PipelineResult[]>> first = await Task.WhenAny(queries).WaitAsync(Eventually.Timeout);
        _levels[0].Open();

        Assert.Contains("too many slow reads", (await first).Refusal?.Text, StringComparison.Ordinal);
        Assert.Single(await Task.WhenAll(queries), static result => result.Value is null);
        Assert.NotNull((await _server.Node.QueryAsync(request)).Value);
    }

    [Fact]
    public async Task A_costly_query_leaves_its_coalesced_request_and_the_others_get_their_replies()
    {
        _levels[0].Close();
        _levels[1].Close();
        Task<PipelineOutcome> first = QueryAsync("KEYS *");
        Task<PipelineOutcome> costly = QueryAsync($"ZUNION 100{string.Concat(Enumerable.Repeat(" z", 100))}");
        Task<PipelineOutcome>[] cheap = [.. Enumerable.Range(0, 20).Select(i => QueryAsync($"ZSCORE z {i}"))];
        _levels[0].CountsTime = true;
        _levels[0].Open();

        PipelineOutcome[] outcomes = await Task.WhenAll(cheap).WaitAsync(Eventually.Timeout);
        Assert.All(outcomes, static outcome => Assert.Equal("$1 1", outcome.Result!.Results[0].Text()));
        Assert.Contains(1 + cheap.Length, _pipelineCounts);
        Assert.False(costly.IsCompleted);

        _levels[1].Open();
        await first;
        Assert.StartsWith("*2000 ", (await costly).Result!.Results[0].Text(), StringComparison.Ordinal);

        Task<PipelineOutcome> QueryAsync(string command) =>
            _server.RedisServices.Queries.SendAsync(
                [TestCommands.Parse(command)],
                _server.RedisServices.Cluster.BeginRead(client: null)
            );
    }

    // Sends commands on a new connection.
    private async Task<string[]> SendAsync(params string[] commands)
    {
        using Wire client = await _server.ConnectAsync();
        return await client.SendAsync(commands);
    }

    // Holds its queries back while it is closed.
    private sealed class GatedThread(TestTime nodeTime) : ICommandThread
    {
        private readonly CommandThread _thread = new(AwakeTime.Clock);
        private TaskCompletionSource? _gate;

        // If false, no query exceeds its time limit, however busy the machine is.
        public bool CountsTime { get; set; }

        // Only the node's scheduler writes the counts.
        public int Arrived { get; private set; }

        public void Close() => _gate = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);

        public void Open() => _gate?.TrySetResult();

        public async Task RunAsync(Action evaluate, CommandClock clock, Func<Task>? handOver = null)
        {
            Arrived++;
            await (_gate?.Task ?? Task.CompletedTask);
            if (CountsTime)
            {
                await _thread.RunAsync(evaluate, clock);
            }
            else
            {
                nodeTime.RunInNoTime(evaluate);
            }
        }
    }
}
