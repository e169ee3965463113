using Diststore.Cluster.Context;
using Diststore.Core.Model.Commands;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Builder;

namespace Diststore.Server.Tests.Calls;

/// <summary>
/// A node in memory with large commands and a history of <c>config/</c>, and a client of each protocol.
/// </summary>
internal sealed class BothPorts(RedisTestServer server, WebApplication app, Wire redis) : IAsyncDisposable
{
    public RedisTestServer Server => server;

    public Wire Redis => redis;

    public HttpClient Http { get; } = new() { BaseAddress = new Uri(app.Urls.First()) };

    public static async Task<BothPorts> StartAsync(Func<HostServices, HostServices>? services = null)
    {
        RedisTestServer server = await RedisTestServer.StartAsync(
            settings: static usual =>
                usual with
                {
                    HistoryKeys = new("config/"),
                    LargeLimits = CommandLimits.Large(Eventually.Timeout, bytes: 128 << 20),
                },
            services: services
        );
        WebApplication app = DiststoreTestNode.BuildPorts(server.Node, AwakeTime.Clock, hasRedisPort: false);
        await app.StartAsync();
        return new BothPorts(server, app, await server.ConnectAsync());
    }

    /// <summary>Stores zeros of that length under each key.</summary>
    public async Task StoreAsync(IEnumerable<string> keys, int bytes)
    {
        foreach (string key in keys)
        {
            Assert.Equal($":{bytes}", await redis.AskAsync($"SETRANGE {key} {bytes - 1} \0"));
        }
    }

    /// <summary>Sends a transaction, and returns the status and the body of the response.</summary>
    public async Task<(int Status, string Body)> TransactAsync(
        IEnumerable<object> conditions,
        IEnumerable<object> operations,
        string? idempotencyKey = null
    )
    {
        using var request = new HttpRequestMessage(HttpMethod.Post, "/v1/transaction");
        request.Content = JsonContent.Create(new { conditions, operations });
        await request.Content.LoadIntoBufferAsync();
        if (idempotencyKey is not null)
        {
            request.Headers.Add("Idempotency-Key", idempotencyKey);
        }

        using HttpResponseMessage response = await Http.SendAsync(request);
        return ((int)response.StatusCode, await response.Content.ReadAsStringAsync());
    }

    public async ValueTask DisposeAsync()
    {
        Http.Dispose();
        redis.Dispose();
        await app.DisposeAsync();
        await server.DisposeAsync();
    }
}
