using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>While a flush goes by pages, no command finds the keys that it has not reached yet.</summary>
public sealed class PendingFlushTests : IAsyncLifetime
{
    private RedisTestServer _server = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(pageBytes: 256);
        using Wire client = await _server.ConnectAsync();
        string members = string.Join(' ', Enumerable.Range(0, 300));
        await client.SendAsync(
            "SET other 0",
            "SELECT 1",
            "SET stock 100",
            "SET session alice EX 1800",
            "HSET hash a 1",
            $"SADD set {members}"
        );
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task Reads_find_only_the_later_writes(bool usesLocalCache)
    {
        (string Command, string Reply)[] reads =
        [
            ("EXISTS stock session hash set new", ":1"),
            ("GET stock", "$-1"),
            ("MGET stock new", "[$-1 1]"),
            ("STRLEN stock", ":0"),
            ("TTL session", ":-2"),
            ("TYPE hash", "+none"),
            ("HGET hash a", "$-1"),
            ("HGETALL hash", "[]"),
            ("SCARD set", ":0"),
            ("SMEMBERS set", "[]"),
            ("SCAN 0", "[0 [new]]"),
            ("KEYS *", "[new]"),
            ("RANDOMKEY", "new"),
            ("DBSIZE", ":1"),
            ($"EVAL_RO {Wire.Quote("return redis.call('exists', 'stock')")} 0", ":0"),
            ($"EVAL {Wire.Quote("return {redis.call('dbsize'), redis.call('keys', '*')}")} 0", "[:1 [new]]"),
        ];
        using Wire client = await ConnectAsync(usesLocalCache);
        await _server.Node.WriteAsync(new HeldFlush("redis/1/").Request);
        await client.AskAsync("SET new 1");

        List<(string, string)> replies = [];
        foreach ((string command, _) in reads)
        {
            replies.Add((command, await client.AskAsync(command)));
        }

        Assert.Equal(reads, replies);
        Assert.Equal(["+OK", "0", ":1"], await client.SendAsync("SELECT 0", "GET other", "DBSIZE"));
    }

    [Fact]
    public async Task A_watched_key_can_be_written()
    {
        using Wire client = await ConnectAsync();
        await client.AskAsync("WATCH stock");
        await _server.Node.WriteAsync(new HeldFlush("redis/1/").Request);

        string[] aborted = await client.SendAsync("MULTI", "INCR stock", "EXEC");
        string[] repeated = await client.SendAsync("WATCH stock", "MULTI", "INCR stock", "EXEC");

        Assert.Equal("*-1", aborted[^1]);
        Assert.Equal("[:1]", repeated[^1]);
    }

    [Fact]
    public async Task A_tracking_client_drops_its_keys_when_the_flush_begins()
    {
        using Wire client = await ConnectAsync();
        await client.SendAsync("HELLO 3", "CLIENT TRACKING ON", "GET session");

        await _server.Node.WriteAsync(new HeldFlush("redis/1/").Request);

        Assert.Equal(">[invalidate _]", await client.ReadAsync());
    }

    private async Task<Wire> ConnectAsync(bool usesLocalCache = false)
    {
        Wire client = await _server.ConnectAsync(usesLocalCache);
        await client.AskAsync("SELECT 1");
        return client;
    }
}
