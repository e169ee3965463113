using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>If a flush says OK, all old keys are gone, and it deletes nothing afterwards.</summary>
[Trait("Category", "long")]
public sealed class FlushTests
{
    private const int Page = ListQuery.MaxLimit;
    private const int HasEnded = 1200; // event id of the log

    [Theory]
    [InlineData("FLUSHDB", "redis/1/")]
    [InlineData("FLUSHDB ASYNC", "redis/1/")]
    [InlineData("FLUSHALL", "")]
    public async Task A_flush_deletes_keys_that_are_rewritten_meanwhile(string flush, string prefix)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            store: node => new SlowStore(node)
            {
                OnWrite = async request =>
                {
                    if (request.Pipelines[0][0].AllKeys is [string first, ..])
                    {
                        await node.WriteAsync(new Write(first, [2], null));
                    }

                    return await node.WriteAsync(request);
                },
            },
            allowsFlush: true
        );
        await FillAsync(server.Node, prefix, 0, Page + 1);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK"], await client.SendAsync("SELECT 1", flush));

        Assert.Empty(await server.KeysAsync());
    }

    [Fact]
    public async Task A_flush_deletes_a_key_that_would_have_expired_without_a_later_write()
    {
        Func<Task>? onLastPage = null;
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            BeforeList = query => query.After is null ? null : onLastPage!(),
        });
        await FillAsync(server.Node, "redis/1/", 0, Page + 1);
        using Wire client = await server.ConnectAsync(),
            other = await server.ConnectAsync();
        await other.SendAsync("SELECT 1", "SET x 1 PX 500", "SET y 1 PX 500");
        onLastPage = async () =>
        {
            await other.AskAsync("PERSIST x");
            await Eventually.TrueAsync(async () => await other.AskAsync("TTL y") == ":-2");
        };

        Assert.Equal(["+OK", "+OK", ":0"], await client.SendAsync("SELECT 1", "FLUSHDB", "DBSIZE"));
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
    public async Task A_flush_ends_although_another_client_adds_keys_faster_than_it_deletes()
    {
        const int Old = 2 * Page;
        int pages = 0;
        var time = new TestTime();
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            portTime: time,
            store: node => new SlowStore(node)
            {
                BeforeList = _ => ++pages is > 1 and < 10 ? FillAsync(node, "redis/1/", pages * Old, Old) : null,
            }
        );
        await FillAsync(server.Node, "redis/1/", 0, Old);
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", "+OK"], await client.SendAsync("SELECT 1", "FLUSHDB"));

        Assert.Equal(2, pages);
        Assert.Equal($"redis/1/{2 * Old:00000}", (await server.KeysAsync())[0]);
    }

    [Fact]
    public async Task A_flush_stops_if_its_client_leaves()
    {
        var reached = new TaskCompletionSource();
        var gate = new TaskCompletionSource();
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            // Only the first delete succeeds.
            OnWrite = async request =>
                request.Pipelines[0][0].AllKeys is [] || reached.TrySetResult() || gate.Task.IsCompleted
                    ? await node.WriteAsync(request)
                    : new WriteResult(WriteOutcome.Busy, default, "", "busy"),
        });
        await FillAsync(server.Node, "redis/1/", 0, 2 * Page);
        using (Wire client = await server.ConnectAsync())
        {
            await client.WriteAsync(Wire.Encode("SELECT 1") + Wire.Encode("FLUSHDB"));
            await reached.Task.WaitAsync(Eventually.Timeout);
        }

        string reason = await server.Log.FirstAsync(HasEnded).WaitAsync(Eventually.Timeout);
        gate.SetResult();

        Assert.Contains("nothing was done", reason, StringComparison.Ordinal);
        Assert.Equal(Page, (await server.KeysAsync()).Length);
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
        await using RedisTestServer server = await RedisTestServer.StartAsync(portTime: time, store: lost.StoreOf);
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

    private static async Task FillAsync(Node node, string prefix, int first, int count)
    {
        foreach (int[] numbers in Enumerable.Range(first, count).Chunk(Transaction.MaxOperations))
        {
            Write[] writes = Array.ConvertAll(numbers, number => new Write($"{prefix}{number:00000}", "7"u8.ToArray()));
            Assert.True((await node.WriteAsync(new Transaction(writes, []))).IsAcknowledged);
        }
    }
}
