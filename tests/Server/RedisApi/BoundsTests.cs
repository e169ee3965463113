using Diststore.Core.Model.Writes;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>The largest commands and replies, and clients that do not read or stop halfway.</summary>
public sealed class BoundsTests
{
    private const int MiB = 1 << 20;

    private static readonly string Largest = new('x', 4 * MiB);

    [Fact, Trait("Category", "long")]
    public async Task A_value_of_the_largest_size_works_and_a_larger_result_is_never_built()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            $"SET a {Largest}",
            "COPY a b",
            "GET a",
            "GET b",
            $"GETSET a {Largest}",
            "STRLEN b",
            "EXISTS a b a",
            "MGET a b a b a",
            "APPEND a x",
            "SETRANGE c 9999999999 x",
            $"SET c {Largest}x",
            $"MSET c {Largest} d {Largest}",
            $"MGET{string.Concat(Enumerable.Repeat(" k", 10_001))}",
            $"DEL{string.Concat(Enumerable.Repeat(" k", 10_001))}"
        );

        Assert.Equal(["+OK", ":1", Largest, Largest, Largest, $":{4 * MiB}", ":3"], replies[..7]);
        Assert.All(replies[7..], static reply => Assert.StartsWith("-ERR ", reply, StringComparison.Ordinal));
        Assert.Equal(["a", "b"], await server.KeysAsync());
    }

    [Fact]
    public async Task The_work_of_LCS_is_bounded()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync($"MSET a {Largest[..1000]} b {Largest[..5000]}");

        Assert.Equal(":1000", await client.AskAsync("LCS a a LEN"));
        Assert.StartsWith("-ERR ", await client.AskAsync("LCS a b"), StringComparison.Ordinal);
    }

    [Fact]
    public async Task A_transaction_may_change_one_value_many_times()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync([
            "MULTI",
            $"SET a {Largest[..50_000]}",
            .. Enumerable.Repeat("APPEND a x", 100),
            "EXEC",
        ]);

        Assert.EndsWith(" :50100]", replies[^1], StringComparison.Ordinal);
    }

    [Fact]
    public async Task Without_large_commands_a_transaction_that_has_8_MiB_or_writes_more_than_16_MiB_does_nothing()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        Assert.EndsWith(
            "large commands are turned off",
            (await client.SendAsync("MULTI", $"SET a {Largest}", $"SET b {Largest}", "EXEC"))[^1],
            StringComparison.Ordinal
        );
        string[] replies = await client.SendAsync(
            "SET a 0",
            "MULTI",
            "SET a 1",
            $"SETRANGE b {3 * MiB} x",
            "COPY b c",
            "COPY b d",
            "COPY b e",
            "COPY b f",
            "COPY b g",
            "EXEC",
            "GET a"
        );

        Assert.StartsWith("-EXECABORT", replies[^2], StringComparison.Ordinal);
        Assert.Equal("0", replies[^1]);
        Assert.Equal(["a"], await server.KeysAsync());
    }

    [Fact]
    public async Task What_does_not_fit_into_a_batch_becomes_the_next_pipeline()
    {
        var done = new List<int>();
        await using RedisTestServer server = await RedisTestServer.StartAsync(store: node => new SlowStore(node)
        {
            OnWrite = async request =>
            {
                WriteResult result = await node.WriteAsync(request);
                done.Add(result.Pipelines![0].Results.Length);
                return result;
            },
        });
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            Enumerable.Range(0, 10).SelectMany(static i => new[] { $"SETRANGE {i} {(2 * MiB) - 1} x", "INCR n" })
        );

        Assert.Equal(Enumerable.Range(1, 10).SelectMany(static i => new[] { $":{2 * MiB}", $":{i}" }), replies);
        Assert.InRange(done.Max(), 2, 4);
    }

    [Fact, Trait("Category", "long")]
    public async Task Clients_that_do_not_read_or_send_half_commands_stay_within_the_memory_limit()
    {
        const long Limit = 16 * MiB;
        await using RedisTestServer server = await RedisTestServer.StartAsync(static options =>
            options.Limits.MaxClientMemory = new(Limit)
        );
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync($"SET large {new string('x', MiB)}", "SET small 1");
        Wire[] hostile = await Task.WhenAll(
            Enumerable.Range(0, 40).Select(_ => server.ConnectAsync(usesLocalCache: true))
        );
        string reads = string.Concat(Enumerable.Repeat(Wire.Encode("GET large"), 100)),
            half = Wire.Encode($"SET a {Largest}")[..MiB];
        await Task.WhenAll(hostile.Select((one, i) => one.WriteAsync(i % 2 == 0 ? reads : half)));

        await Eventually.TrueAsync(() => memory.ReservedBytes > Limit / 2, () => $"{memory.ReservedBytes} bytes");
        Assert.Equal(["1", ":2"], await client.SendAsync("GET small", "INCR small"));
        Assert.InRange(memory.ReservedBytes, 0, Limit);

        Array.ForEach(hostile, static one => one.Dispose());
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0, () => $"{memory.ReservedBytes} bytes");
    }

    [Fact, Trait("Category", "long")]
    public async Task The_replies_of_a_client_that_reads_late_are_complete_and_in_order()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        string padding = new('x', 2000);
        Task writing = client.WriteAsync(
            string.Concat(Enumerable.Range(0, 10_000).Select(i => Wire.Encode($"ECHO {i}{padding}")))
        );

        // The buffers of the system are full, and further replies and commands wait in the node.
        MemoryBudget memory = server.Services.GetRequiredService<MemoryBudget>();
        await Eventually.TrueAsync(() => memory.ReservedBytes > MiB * 0.9, () => $"{memory.ReservedBytes} bytes");

        for (int i = 0; i < 10_000; i++)
        {
            Assert.Equal($"{i}{padding}", await client.ReadAsync());
        }

        await writing;
    }

    [Fact]
    public async Task At_the_limit_of_connections_the_idle_one_gives_way()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(static options =>
            options.Limits.MaxConnections = 1
        );
        using Wire idle = await server.ConnectAsync();
        await idle.AskAsync("PING");
        await Eventually.TrueAsync(() => server.Services.GetRequiredService<ConnectionLimit>().CountBusy() == 0);
        using Wire next = await server.ConnectAsync();

        Assert.Equal("+PONG", await next.AskAsync("PING"));
        Assert.Null(await idle.ReadAsync());
    }
}
