using System.Reflection;
using Diststore.RedisApi.Sessions;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi;

public sealed class SessionIdTests
{
    [Fact]
    public async Task Ids_beyond_32_bits_name_their_connections()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        typeof(RedisServices)
            .GetField("_lastSessionId", BindingFlags.Instance | BindingFlags.NonPublic)!
            .SetValue(server.RedisServices, int.MaxValue);
        using Wire other = await server.ConnectAsync();
        Assert.Equal(":2147483648", await other.AskAsync("CLIENT ID"));
        await other.AskAsync("HELLO 3");
        await other.WriteAsync(Wire.Encode("BLPOP queue 0"));
        await Eventually.TrueAsync(() => server.RedisServices.Waiters.Count == 1);
        using Wire client = await server.ConnectAsync();

        string[] replies = await client.SendAsync(
            "CLIENT UNBLOCK 2147483648",
            "CLIENT TRACKING ON REDIRECT 2147483648",
            "CLIENT GETREDIR",
            "CLIENT KILL ID 2147483648"
        );

        Assert.Equal([":1", "+OK", ":2147483648", ":1"], replies);
    }
}
