using Diststore.Core.Model.Writes;
using Diststore.Tests.Common.Redis;

namespace Diststore.Redis.Tests;

/// <summary>Expiries that are far away.</summary>
public sealed class ExpiryTests
{
    [Theory]
    [InlineData("SET a new EX 253402300800")]
    [InlineData("SET a new PX 253402300800000")]
    [InlineData("SET a new EXAT 253402300800")]
    [InlineData("SET a new PXAT 253402300800000")]
    [InlineData("SETEX a 253402300800 new")]
    [InlineData("PSETEX a 253402300800000 new")]
    [InlineData("GETEX a EX 253402300800")]
    [InlineData("EXPIRE a 253402300800")]
    [InlineData("PEXPIRE a 253402300800000")]
    [InlineData("EXPIREAT a 253402300800")]
    [InlineData("PEXPIREAT a 253402300800000")]
    [InlineData("EVAL return(redis.call('expire',KEYS[1],'253402300800')) 1 a")]
    public async Task An_expiry_after_the_year_9999_is_refused(string command)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("SET a old", command, "GET a", "TTL a", "EXPIRE a 3153600000");

        Assert.StartsWith("-ERR invalid expire time", replies[1], StringComparison.Ordinal);
        Assert.Equal(["old", ":-1", ":1"], replies[2..]);
    }

    [Theory]
    [InlineData(32_503_680_000_000)] // the year 3000
    [InlineData(253_402_300_799_999)]
    public async Task An_expiry_may_be_as_late_as_the_year_9999(long time)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.SendAsync($"SET a 1 PXAT {time}", "RPUSH list 1 2", $"PEXPIREAT list {time}");

        Assert.Equal(
            ["1", $":{time}", "[list 1]", $":{time}", ":1"],
            await client.SendAsync("GET a", "PEXPIRETIME a", "BLPOP list 0", "PEXPIRETIME list", "EXPIRE a 99999999999")
        );
    }

    [Fact]
    public async Task A_later_time_that_an_HTTP_client_has_set_is_kept()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        await server.Node.WriteAsync(new Write("a", [1], ExpiresAt: DateTimeOffset.FromUnixTimeSeconds(99999999999)));
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", ":99999999999"], await client.SendAsync("SET a new KEEPTTL", "EXPIRETIME a"));
    }
}
