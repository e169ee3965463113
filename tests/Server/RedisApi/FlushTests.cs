using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Commands.Keys;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>If a flush says OK, all old keys are gone. It deletes no later write.</summary>
[Trait("Category", "long")]
public sealed class FlushTests
{
    private const int Page = ListQuery.MaxLimit;

    [Theory]
    [InlineData("FLUSHDB", "redis/1/", Page + 1)]
    [InlineData("FLUSHDB ASYNC", "redis/1/", Page + 1)]
    [InlineData("FLUSHALL", "", Page + 1)]
    [InlineData("FLUSHDB", "redis/1/", 33 * Page)] // a large command
    public async Task A_flush_is_one_step(string flush, string prefix, int count)
    {
        var keysLeft = new List<long>();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            settings: static usual => usual with { LargeLimits = CommandLimits.Large(Eventually.Timeout, 128 << 20) },
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                {
                    await node.WriteAsync(new Write($"{prefix}00000", [2])); // written just before, so it must go too
                    WriteResult result = await node.WriteAsync(request);
                    keysLeft.Add((await node.ListAsync(ListQuery.OfTotals)).Value!.Totals!.Counts.Values.Sum());
                    return result;
                },
            },
            allowsFlush: true
        );
        await FillAsync(server.Node, prefix, 0, count);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK"], await client.SendAsync("SELECT 1", flush));

        Assert.Equal([0], keysLeft.Where(left => left != count));
    }

    [Fact]
    public async Task A_flush_empties_the_local_cache_of_its_process_and_deletes_expired_keys()
    {
        var time = new TestTime { HasSystemTimers = true };
        WriteResult flushed = default;
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            nodeTime: time,
            store: node => new SlowStore(node) { OnWrite = async request => flushed = await node.WriteAsync(request) }
        );
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("SELECT 1", "SET a 1", "SET expired 1 EX 100");
        time.JumpWall(TimeSpan.FromSeconds(200));

        await client.AskAsync("FLUSHDB");

        Assert.Contains("redis/1/a", flushed.Pipelines![0].Versions.Select(static version => version.Key));
        Assert.Equal(":0", await client.AskAsync("DBSIZE"));
    }

    [Theory]
    [InlineData(100 << 10)] // the number of keys shows that they are too many
    [InlineData(16 << 20)] // only their length does
    public async Task A_flush_above_the_limits_of_a_large_command_goes_by_pages_and_causes_no_long_pause(int bytes)
    {
        var large = new List<CommandResult>();
        CommandLimits limits = CommandLimits.Large(Eventually.Timeout, bytes)!;
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            settings: usual => usual with { LargeLimits = limits },
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                {
                    WriteResult result = await node.WriteAsync(request);
                    large.AddRange(request.IsLarge ? result.Pipelines![0].Results : []);
                    return result;
                },
            }
        );
        await FillAsync(server.Node, $"redis/1/{new string('x', 8000)}", 0, Page + 100);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK", ":0"], await client.SendAsync("SELECT 1", "FLUSHDB", "DBSIZE"));

        Assert.False(Assert.Single(large).IsOverLimit);
    }

    [Theory]
    [InlineData(1 << 20, 0, true)]
    [InlineData(3 << 20, 0, false)]
    [InlineData(3 << 20, 500, true)]
    public async Task A_flush_goes_by_pages_if_the_disk_has_no_room_for_one_step(
        int freeBytes,
        int keyPadding,
        bool isByPages
    )
    {
        int pages = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async request =>
            {
                pages += request.Pipelines[0][0] is ContinueFlush ? 1 : 0;
                return await node.WriteAsync(request);
            },
        });
        await FillAsync(server.Node, "redis/1/" + new string('k', keyPadding), 0, 2 * Page);
        server.Stored.RecentFreeBytes = freeBytes;
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK", ":0"], await client.SendAsync("SELECT 1", "FLUSHDB", "DBSIZE"));

        Assert.Equal(isByPages, pages > 0);
    }

    [Fact]
    public async Task A_flush_by_pages_leaves_nothing_old_and_keeps_later_writes()
    {
        Wire? other = null;
        string[]? replies = null;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async request =>
            {
                WriteResult result = await node.WriteAsync(request);
                if (request.Pipelines[0][0] is Flush)
                {
                    await node.WriteAsync(new Write("redis/1/00007", [1]));
                    await node.WriteAsync(new Write("redis/1/touched", Value: null, Kind: WriteKind.Touch));
                    replies = await other!.SendAsync("EXPIRE session 1800", "RPUSH queue new", "RENAME 00001 old");
                }

                return result;
            },
        });
        await using RedisTestServer second = await RedisTestServer.StartAsync(store: _ => server.Node);
        await FillAsync(server.Node, "redis/1/", 0, 10 * Page);
        using Wire client = await server.ConnectAsync();
        using Wire writer = other = await second.ConnectAsync();
        await writer.SendAsync("SELECT 1", "SET session alice", "SET touched 1", "RPUSH queue old");
        GoByPages(server);

        Assert.Equal(["+OK", "+OK"], await client.SendAsync("SELECT 1", "FLUSHDB"));

        Assert.Equal([":0", ":1", "-ERR no such key"], replies!);
        Assert.Equal([":2", ":1", "[new]"], await client.SendAsync("DBSIZE", "EXISTS 00007", "LRANGE queue 0 -1"));
    }

    [Fact]
    public async Task A_flush_by_pages_deletes_the_earlier_writes_of_its_batch_and_ends_without_its_client()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        await FillAsync(server.Node, "", 0, 10 * Page);
        GoByPages(server);

        Command[] pipeline =
        [
            TestCommands.Parse("SET before 1"),
            new Flush(0, PrefixSet.All),
            TestCommands.Parse("SET after 1"),
        ];
        WriteResult result = await server.Node.WriteAsync(new CommandRequest([pipeline]));
        await server.Node.WriteAsync(new CommandRequest([pipeline[result.Pipelines![0].Results.Length..]]));

        await Eventually.TrueAsync(() => server.Stored.State.Entries == 1);
        Assert.NotNull((await server.Node.GetAsync("after")).Entry);
    }

    [Fact]
    public async Task The_small_prefix_of_a_token_is_flushed_in_one_step_also_in_a_large_database()
    {
        int steps = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.UseTokens(TestConfiguration.Line("shop", "write", "s") + " redis/1/shop:"),
            store: node => new SlowStore(node)
            {
                OnWrite = request =>
                {
                    steps += request.Pipelines.Length;
                    return node.WriteAsync(request).AsTask();
                },
            }
        );
        await FillAsync(server.Node, "redis/1/other:", 0, 2 * Page);
        await FillAsync(server.Node, "redis/1/shop:", 0, 10);
        server.Stored.RecentFreeBytes = 1 << 20;
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("AUTH s", "SELECT 1", "SET shop:a 1");
        steps = 0;

        Assert.Equal("+OK", await client.AskAsync("FLUSHDB"));

        Assert.Equal(1, steps);
        Assert.Equal(2 * Page, server.Stored.State.Entries);
    }

    [Fact]
    public async Task A_long_flush_is_done_before_its_reply_and_keeps_its_connection_while_memory_is_scarce()
    {
        const int MaxBytes = 16 << 20;
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(MaxBytes),
            portTime: time,
            store: node => new SlowStore(node)
            {
                OnWrite = request =>
                {
                    time.AdvanceSeconds(request.Pipelines is [[ContinueFlush]] ? 4 : 0);
                    return node.WriteAsync(request).AsTask();
                },
            }
        );
        await FillAsync(server.Node, "redis/1/", 0, 8 * Page);
        await server.Node.WriteAsync(new Write("large", new byte[200_000]));
        GoByPages(server);
        server.Services.GetRequiredService<MemoryBudget>().Occupy(MaxBytes / 2);
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("GET large", "SELECT 1", "FLUSHDB", "INCR 07999", "SADD 07998 a");

        Assert.Equal(200_000, replies[0].Length);
        Assert.Equal(["+OK", "+OK", ":1", ":1"], replies[1..]);
        Assert.Equal(":2", await client.AskAsync("DBSIZE"));
    }

    [Theory]
    [InlineData(false, WriteOutcome.Busy)]
    [InlineData(true, WriteOutcome.Busy)]
    [InlineData(true, WriteOutcome.Unavailable)]
    public async Task A_flush_ends_although_its_client_leaves(bool isByPages, WriteOutcome refusal)
    {
        var time = new TestTime { HasSystemTimers = true };
        int refusals = 0;
        using var mayWrite = new ManualResetEventSlim();
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, store: node =>
        {
            return new SlowStore(node) { OnWrite = WriteAsync };

            async Task<WriteResult> WriteAsync(CommandRequest request)
            {
                if (mayWrite.IsSet || (isByPages && request.Pipelines is not [[ContinueFlush]]))
                {
                    return await node.WriteAsync(request);
                }

                Interlocked.Increment(ref refusals);
                return new WriteResult(refusal, default, "", "refused");
            }
        });
        await FillAsync(server.Node, "redis/1/", 0, 3 * Page);
        server.Stored.RecentFreeBytes = isByPages ? 1 << 20 : null;
        using (Wire client = await server.ConnectAsync())
        {
            await client.WriteAsync(Wire.Encode("SELECT 1") + Wire.Encode("FLUSHDB"));
            await Eventually.TrueAsync(() => Volatile.Read(ref refusals) > 0);
            time.AdvanceSeconds(1);
        }

        int before = Volatile.Read(ref refusals);
        await Eventually.TrueAsync(() =>
            Volatile.Read(ref refusals) > before + 2 || server.RedisServices.Sessions.IsEmpty
        );
        mayWrite.Set();

        await Eventually.TrueAsync(() => server.RedisServices.Sessions.IsEmpty);
        Assert.Empty(await server.KeysAsync());
    }

    [Theory]
    [InlineData("SET 00000 old", 1, "+OK")] // an earlier write of the client
    [InlineData("PING", 2, "-UNKNOWN")] // the first page of the flush
    public async Task A_pipeline_with_an_unknown_outcome_does_nothing_after_a_flush(
        string before,
        int lostRequest,
        string reply
    )
    {
        var time = new TestTime { Runs = true };
        int requests = 0;
        var lost = new LostWrite(time, _ => ++requests == lostRequest);
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, store: lost.StoreOf);
        await FillAsync(server.Node, "redis/1/", 0, Page + 1);
        GoByPages(server);
        using Wire client = await server.ConnectAsync();
        await client.SendAsync("SELECT 1", before);
        if (lost.Request is not null)
        {
            lost.LetFencePass();
        }

        Assert.Equal(reply, (await client.AskAsync("FLUSHDB")).Split(' ')[0]);
        lost.LetFencePass();
        Assert.Equal("+OK", await client.AskAsync("FLUSHDB"));
        await FillAsync(server.Node, "redis/1/", Page, 1);
        await server.Node.WriteAsync(lost.Request!);

        Assert.Equal([$"redis/1/{Page:00000}"], await server.KeysAsync());
    }

    // Stands for a database that is too large for one command.
    private static void GoByPages(RedisTestServer server) => server.Stored.RecentFreeBytes = 64 << 10;

    private static async Task FillAsync(Node node, string prefix, int first, int count)
    {
        foreach (int[] numbers in Enumerable.Range(first, count).Chunk(Transaction.MaxOperations))
        {
            Write[] writes = Array.ConvertAll(numbers, number => new Write($"{prefix}{number:00000}", "7"u8.ToArray()));
            Assert.True((await node.WriteAsync(new Transaction(writes, []))).IsAcknowledged);
        }
    }
}
