using System.Net.Sockets;
using Diststore.Server.Connections;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Connections.Features;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.RedisApi;

/// <summary>The limits of connections and of subscribers.</summary>
public sealed class ConnectionLimitTests
{
    private const string MaxClients = "-ERR max number of clients reached";
    private const int ConnectionRefused = 1040; // event ids of the log
    private const int SubscriberRefused = 1041;

    [Theory]
    [InlineData("SUBSCRIBE a")]
    [InlineData("PSUBSCRIBE a*")]
    [InlineData("CLIENT TRACKING ON")]
    public async Task Subscribers_get_half_of_the_connections(string command)
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(static options =>
            options.Limits.MaxConnections = 5
        );
        ConnectionLimit limit = server.Services.GetRequiredService<ConnectionLimit>();
        using Wire resets = await server.ConnectAsync(),
            leaves = await server.ConnectAsync();
        using Wire refused = await server.ConnectAsync();
        Assert.NotEqual(MaxClients, await ListenAsync(resets));
        Assert.NotEqual(MaxClients, await ListenAsync(leaves));

        Assert.Equal(MaxClients, await ListenAsync(refused));
        Assert.Null(await refused.ReadAsync());
        Assert.Single(server.Log.AllOf(SubscriberRefused));
        Assert.NotEqual(MaxClients, await ListenAsync(resets));

        await resets.AskAsync("RESET");
        leaves.Dispose();
        refused.Dispose();
        await Eventually.TrueAsync(() => limit.Count == 1 && limit.CountBusy() == 0);
        using Wire next = await server.ConnectAsync(),
            last = await server.ConnectAsync();
        Assert.NotEqual(MaxClients, await ListenAsync(next));
        Assert.NotEqual(MaxClients, await ListenAsync(last));

        async Task<string> ListenAsync(Wire client) => (await client.SendAsync("HELLO 3", command))[1];
    }

    [Fact]
    public async Task A_client_beyond_the_limit_gets_the_error_of_Redis_and_the_log_has_one_line()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync(
            static options => options.Limits.MaxConnections = 1,
            portTime: new TestTime()
        );
        using Wire busy = await server.ConnectAsync();
        await busy.AskAsync("SUBSCRIBE a");

        for (int i = 0; i < 2; i++)
        {
            using Wire refused = await server.ConnectAsync();
            Assert.Equal(MaxClients, await refused.ReadAsync());
            Assert.Null(await refused.ReadAsync());
        }

        Assert.Single(server.Log.AllOf(ConnectionRefused));
    }

    [Fact]
    public async Task The_system_probes_a_silent_client()
    {
        await using RedisTestServer server = await RedisTestServer.StartAsync();
        using Wire client = await server.ConnectAsync();
        await client.AskAsync("SUBSCRIBE a");

        TrackedConnection open = Assert.Single(server.Services.GetRequiredService<ConnectionLimit>().OpenConnections);
        Socket socket = open.Connection.Features.Get<IConnectionSocketFeature>()!.Socket;
        Assert.NotEqual(0, socket.GetSocketOption(SocketOptionLevel.Socket, SocketOptionName.KeepAlive));
        Assert.Equal(60, socket.GetSocketOption(SocketOptionLevel.Tcp, SocketOptionName.TcpKeepAliveTime));
    }
}
