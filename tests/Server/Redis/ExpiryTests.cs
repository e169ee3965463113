using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.Redis;

/// <summary>Expiries that are far away.</summary>
public sealed class ExpiryTests
{
    [Theory]
    [InlineData("SET a new EX 3153600001")]
    [InlineData("SET a new PX 3153600000001")]
    [InlineData("SET a new EXAT 99999999999")]
    [InlineData("SET a new PXAT 99999999999000")]
    [InlineData("SETEX a 3153600001 new")]
    [InlineData("PSETEX a 3153600000001 new")]
    [InlineData("GETEX a EX 3153600001")]
    [InlineData("EXPIRE a 3153600001")]
    [InlineData("PEXPIRE a 3153600000001")]
    [InlineData("EXPIREAT a 99999999999")]
    [InlineData("PEXPIREAT a 99999999999000")]
    [InlineData("EVAL return(redis.call('expire',KEYS[1],'3153600001')) 1 a")]
    public async Task An_expiry_beyond_100_years_is_refused(string command)
    {
        await using TestServer server = await TestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("SET a old", command, "GET a", "TTL a", "EXPIRE a 3153600000");

        Assert.StartsWith("-ERR invalid expire time", replies[1], StringComparison.Ordinal);
        Assert.Equal(["old", ":-1", ":1"], replies[2..]);
    }

    [Fact]
    public async Task A_later_time_that_an_HTTP_client_has_set_is_kept()
    {
        await using TestServer server = await TestServer.StartAsync();
        await server.Node.WriteAsync(new Write("a", [1], ExpiresAt: DateTimeOffset.FromUnixTimeSeconds(99999999999)));
        using Wire client = await server.ConnectAsync();

        Assert.Equal(["+OK", ":99999999999"], await client.SendAsync("SET a new KEEPTTL", "EXPIRETIME a"));
    }
}
