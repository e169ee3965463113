using Diststore.Cluster.Context;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>Evictable databases, from which the primary evicts keys. Here these are the databases 1 and 3.</summary>
public sealed class EvictableDatabaseTests
{
    private const int QuotaBytes = 1_000_000;

    private static readonly int[] Evictable = [1, 3];

    [Fact]
    public async Task Pipelined_writes_of_ten_times_the_quota_get_no_OOM_and_other_databases_keep_their_keys()
    {
        const int Writers = 4;
        const int KeysPerWriter = 1250;
        const int OlderKeys = 9000; // more than two steps read
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        await SendAllAsync(client, ["SET a 0", "SELECT 13", .. Sets("older", OlderKeys, valueBytes: 1)]);

        async Task WriteAsync(int writer)
        {
            using Wire wire = await server.ConnectAsync();
            await SendAllAsync(wire, [$"SELECT {Evictable[writer % 2]}", .. Sets($"{writer}-", KeysPerWriter, 2000)]);
        }

        await Task.WhenAll(Enumerable.Range(0, Writers).Select(WriteAsync));

        KeyTotals totals = await TotalsAfterEvictionAsync(server, client);
        Assert.Equal((1, OlderKeys), (totals.Counts.KeysOf(0), totals.Counts.KeysOf(13)));
        Assert.Equal(Writers * KeysPerWriter, totals.EvictedKeys + Evictable.Sum(totals.Counts.KeysOf));
        Assert.InRange(totals.LiveBytes, 0.88 * QuotaBytes, 0.9 * QuotaBytes);
    }

    [Fact]
    public async Task The_keys_that_were_written_longest_ago_go_first()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        await SendAllAsync(client, ["SELECT 1", .. Sets("k", count: 8, valueBytes: 100_000)]);
        await SendAllAsync(client, ["APPEND k0 x"]); // in a pipeline of its own: one pipeline writes each key only once
        Assert.Equal(0, (await TotalsAfterEvictionAsync(server, client)).EvictedKeys);

        await SendAllAsync(client, Sets("new", count: 2, valueBytes: 100_000));

        await TotalsAfterEvictionAsync(server, client);
        Assert.Equal("[k0 k3 k4 k5 k6 k7 new0 new1]", await client.AskAsync("KEYS *"));
    }

    [Theory]
    [InlineData(6)] // many fit into one step
    [InlineData(150)]
    public async Task Paged_collections_are_evicted_only_as_far_as_needed(int elements)
    {
        const int ElementBytes = 1000;
        int listBytes = elements * ElementBytes;
        int lists = 3 * QuotaBytes / listBytes;
        string values = string.Join(' ', Enumerable.Repeat(new string('x', ElementBytes), elements));
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();

        await SendAllAsync(client, ["SELECT 1", .. Enumerable.Range(0, lists).Select(i => $"RPUSH {i} {values}")]);

        long left = (await TotalsAfterEvictionAsync(server, client)).Counts.KeysOf(1);
        Assert.InRange(left * listBytes, 0.74 * QuotaBytes, 0.9 * QuotaBytes);
        Assert.Equal([":0", $":{elements}"], await client.SendAsync("LLEN 0", $"LLEN {lists - 1}"));
    }

    [Fact]
    public async Task A_store_that_other_databases_fill_evicts_all_evictable_keys_and_then_refuses_writes()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        await SendAllAsync(client, ["SELECT 1", .. Sets("k", count: 5, valueBytes: 100_000), "SELECT 2"]);
        foreach (string command in Sets("k", count: 10, valueBytes: 100_000))
        {
            Assert.Equal("+OK", await client.AskAsync(command));
        }

        string[] replies = await client.SendAsync("SET a 1", "DBSIZE", "SELECT 1", "SET a 1", "DBSIZE");

        Assert.Equal(["-OOM", ":10", "+OK", "-OOM", ":0"], replies.Select(static reply => reply.Split(' ')[0]));
    }

    [Fact]
    public async Task Eviction_continues_from_the_progress_in_the_log_and_starts_again_if_that_has_missed_keys()
    {
        await using RedisTestServer server = await StartAsync();
        using Wire client = await server.ConnectAsync();
        WriteResult missed = await server.Node.WriteAsync(new Write("redis/1/missed", new byte[100_000]));
        byte[] progress = IntegerValue.Format(missed.Version.Sequence);
        await server.Node.WriteAsync(new Write(SystemKeys.EvictedThrough(Evictable), progress));
        await server.Node.WriteAsync(new Write("redis/1/later", new byte[100_000]));

        await server.Node.WriteAsync(new Write("a", new byte[700_000]));
        await TotalsAfterEvictionAsync(server, client);
        Assert.Equal(["a", "redis/1/missed"], await server.KeysAsync());

        await server.Node.WriteAsync(new Write("b", new byte[100_000]));
        await TotalsAfterEvictionAsync(server, client);
        Assert.Equal(["a", "b"], await server.KeysAsync());
    }

    [Fact]
    public async Task Eviction_follows_a_change_of_the_quota_and_of_the_databases()
    {
        var settings = new NodeSettings { Name = "" };
        var configuration = new FakeNodeConfiguration(settings);
        await using RedisTestServer server = await RedisTestServer.StartAsync(services: usual =>
            usual with
            {
                Configuration = configuration,
            }
        );
        using Wire client = await server.ConnectAsync();
        foreach (string key in (string[])["redis/3/old", "redis/1/old", "redis/1/new", "redis/3/new"])
        {
            await server.Node.WriteAsync(new Write(key, new byte[100_000]));
        }

        Assert.Equal(["redis/1/new", "redis/3/new", "redis/3/old"], await KeysAfterAsync(400_000, [1]));

        // The oldest key lies before the progress that the former databases have made.
        Assert.Equal(["redis/1/new", "redis/3/new"], await KeysAfterAsync(300_000, [1, 3]));
        Assert.Equal(["redis/1/new", "redis/3/new"], await KeysAfterAsync(100_000, []));

        async Task<string[]> KeysAfterAsync(long quota, int[] databases)
        {
            configuration.Settings = settings with { DataMaxBytes = quota, EvictableDatabases = databases };
            await client.AskAsync("DEL absent"); // wakes the write loop
            await TotalsAfterEvictionAsync(server, client);
            return await server.KeysAsync();
        }
    }

    private static Task<RedisTestServer> StartAsync() =>
        RedisTestServer.StartAsync(settings: static usual =>
            usual with
            {
                DataMaxBytes = QuotaBytes,
                EvictableDatabases = Evictable,
            }
        );

    private static IEnumerable<string> Sets(string prefix, int count, int valueBytes) =>
        Enumerable.Range(0, count).Select(number => $"SET {prefix}{number} {new string('x', valueBytes)}");

    private static async Task SendAllAsync(Wire client, IEnumerable<string> commands) =>
        Assert.DoesNotContain(await client.SendAsync(commands), static reply => reply[0] == '-');

    // A write waits for the eviction that earlier writes have caused.
    private static async Task<KeyTotals> TotalsAfterEvictionAsync(RedisTestServer server, Wire client)
    {
        Assert.Equal(":0", await client.AskAsync("DEL absent"));
        return (await server.Node.ListAsync(ListQuery.OfTotals)).Value!.Totals!;
    }
}
