using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>SELECT inside a transaction.</summary>
public sealed class SelectTests
{
    [Fact]
    public async Task StackExchange_Redis_can_select_its_database_behind_a_script()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync("MULTI", "EVAL return(7) 0", "SELECT 0", "INCR n", "EXEC");

        Assert.Equal(["+OK", "+QUEUED", "+QUEUED", "+QUEUED", "[:7 +OK :1]"], replies);
    }

    [Fact]
    public async Task It_applies_to_the_rest_of_the_transaction_and_to_later_commands()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            "MULTI",
            "SET a 1",
            "SELECT 2",
            "SELECT 16",
            "SET b 1",
            "EXEC",
            "SET c 1"
        );

        Assert.Equal("[+OK +OK -ERR DB index is out of range +OK]", replies[^2]);
        Assert.Equal(["a", "redis/2/b", "redis/2/c"], await server.KeysAsync());
    }

    [Theory]
    [InlineData("PING", "PING", "DISCARD")]
    [InlineData("PING", "NOSUCH", "EXEC")]
    [InlineData("DEL a", "PING", "EXEC")]
    [InlineData("DEL a", "EVAL return(7) 0", "EXEC")]
    public async Task It_has_no_effect_if_the_transaction_does_not_run(string before, string inside, string end)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();

        await client.SendAsync("SET a 1", "WATCH a", before, "MULTI", "SELECT 2", inside, end, "SET b 1");

        Assert.Contains("b", await server.KeysAsync());
    }
}
