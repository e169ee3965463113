using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Redis.Commands;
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
    [InlineData(1 << 20, 0, 2)]
    [InlineData(2 << 20, 0, 0)]
    [InlineData(2 << 20, 500, 3)]
    public async Task A_flush_goes_by_pages_if_the_disk_has_no_room_for_one_step(
        int freeBytes,
        int keyPadding,
        int expectedPages
    )
    {
        int pages = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async request =>
            {
                pages += request.Pipelines[0][0] is DeleteKeys ? 1 : 0;
                return await node.WriteAsync(request);
            },
        });
        await FillAsync(server.Node, "redis/1/" + new string('k', keyPadding), 0, 2 * Page);
        server.Stored.RecentFreeBytes = freeBytes;
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK", ":0"], await client.SendAsync("SELECT 1", "FLUSHDB", "DBSIZE"));

        Assert.Equal(expectedPages, pages);
    }

    [Fact]
    public async Task A_flush_by_pages_spares_later_writes()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = ByPages(async request =>
            {
                if (request.ListKeys() is ["redis/1/00000", ..])
                {
                    await FillAsync(node, "redis/1/", Page - 1, 3);
                }

                return await node.WriteAsync(request);
            }),
        });
        await FillAsync(server.Node, "redis/1/", 0, Page + 1);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK"], await client.SendAsync("SELECT 1", "FLUSHDB"));

        Assert.Equal(["redis/1/00999", "redis/1/01000", "redis/1/01001"], await server.KeysAsync());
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
                BeforeList = query => query.Fields == ListFields.Keys ? Task.Run(() => time.AdvanceSeconds(2)) : null,
                OnWrite = ByPages(request => node.WriteAsync(request).AsTask()),
            }
        );
        await FillAsync(server.Node, "redis/1/", 0, 8 * Page);
        await server.Node.WriteAsync(new Write("large", new byte[200_000]));
        server.Services.GetRequiredService<MemoryBudget>().Occupy(MaxBytes / 2);
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("GET large", "SELECT 1", "FLUSHDB", "INCR 07999", "SADD 07998 a");

        Assert.Equal(200_000, replies[0].Length);
        Assert.Equal(["+OK", "+OK", ":1", ":1"], replies[1..]);
        Assert.Equal(":2", await client.AskAsync("DBSIZE"));
    }

    [Fact]
    public async Task A_flush_by_pages_passes_added_keys_without_a_write()
    {
        const int Old = 2 * Page;
        int deletes = 0;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = ByPages(async request =>
            {
                if (request.Pipelines[0][0] is DeleteKeys)
                {
                    deletes++;
                    await FillAsync(node, "redis/1/", deletes * Old, Old);
                }

                return await node.WriteAsync(request);
            }),
        });
        await FillAsync(server.Node, "redis/1/", 0, Old);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK", $":{2 * Old}"], await client.SendAsync("SELECT 1", "FLUSHDB", "DBSIZE"));

        Assert.Equal(2, deletes);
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
            return new SlowStore(node) { OnWrite = isByPages ? ByPages(WriteAsync) : WriteAsync };

            async Task<WriteResult> WriteAsync(CommandRequest request)
            {
                if (mayWrite.IsSet || (isByPages && request.ListKeys() is [] or ["redis/1/00000", ..]))
                {
                    return await node.WriteAsync(request);
                }

                Interlocked.Increment(ref refusals);
                return new WriteResult(refusal, default, "", "refused");
            }
        });
        await FillAsync(server.Node, "redis/1/", 0, 3 * Page);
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
    [InlineData("PING", 3, "-UNKNOWN")] // the second page of the flush
    public async Task A_pipeline_with_an_unknown_outcome_does_nothing_after_a_flush(
        string before,
        int lostRequest,
        string reply
    )
    {
        var time = new TestTime { Runs = true };
        int requests = 0;
        var lost = new LostWrite(time, _ => ++requests == lostRequest);
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            store: node => new SlowStore(node) { OnWrite = ByPages(lost.StoreOf(node).OnWrite!) }
        );
        await FillAsync(server.Node, "redis/1/", 0, Page + 1);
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
    private static Func<CommandRequest, Task<WriteResult>> ByPages(Func<CommandRequest, Task<WriteResult>> write) =>
        request =>
        {
            if (request.Pipelines[0][0] is not FlushStep { DeletesKeys: true })
            {
                return write(request);
            }

            var error = new CommandResult(CommandStatus.Error, "-ERR too many keys\r\n"u8.ToArray());
            return Task.FromResult(
                new WriteResult(WriteOutcome.Done, default, "") { Pipelines = [new([error], Versions: [])] }
            );
        };

    private static async Task FillAsync(Node node, string prefix, int first, int count)
    {
        foreach (int[] numbers in Enumerable.Range(first, count).Chunk(Transaction.MaxOperations))
        {
            Write[] writes = Array.ConvertAll(numbers, number => new Write($"{prefix}{number:00000}", "7"u8.ToArray()));
            Assert.True((await node.WriteAsync(new Transaction(writes, []))).IsAcknowledged);
        }
    }
}
