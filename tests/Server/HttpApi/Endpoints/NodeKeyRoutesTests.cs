using System.Collections.Concurrent;
using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi.Endpoints;

/// <summary><c>GET /list</c> with many pages.</summary>
public sealed class NodeKeyRoutesTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private TestServer _server = null!;

    public async ValueTask InitializeAsync() =>
        _server = await TestServer.StartAsync(
            http: new() { MaxNodeListings = 2, NodeListingRetryTime = TimeSpan.FromSeconds(30) }
        );

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task All_pages_come_from_the_same_node_in_one_response()
    {
        var asked = new ConcurrentQueue<(string? Node, string? After)>();
        _server.Store.Keys = (node, after) =>
        {
            asked.Enqueue((node, after));
            return after switch
            {
                null => new Reply<KeysResult>(new(["a", "b"], "b"), Node: "n7"),
                "b" => new Reply<KeysResult>(new([], "deleted"), Node: "n7"), // contained only deleted keys
                "deleted" => new Reply<KeysResult>(new(["e"], "f"), Node: "n7"),
                _ => new Reply<KeysResult>(new(["g"], null), Node: "n7"),
            };
        };
        using HttpResponseMessage answer = await _server.Client.GetAsync("/list").WaitAsync(Deadline);
        Assert.True(answer.Headers.TransferEncodingChunked);
        Assert.Equal("text/plain", answer.Content.Headers.ContentType?.MediaType);
        Assert.Equal("n7", answer.Headers.GetValues("Diststore-Node").Single());
        Assert.Equal("a\nb\ne\ng\n", await answer.Content.ReadAsStringAsync());
        Assert.Equal([(null, null), ("n7", "b"), ("n7", "deleted"), ("n7", "f")], asked);
    }

    [Fact]
    public async Task Different_keys_have_different_lines()
    {
        string[] keys = ["a\nb", "a%0Ab", "a\rb", "a%0Db", "a%250Ab", "%", "\u00e4"];
        foreach (string key in keys)
        {
            _server.Store.Change(new Entry(key, [1], null, new LogPosition(1, 1)));
        }

        string text = await _server.Client.GetStringAsync("/list").WaitAsync(Deadline);
        string[] lines = text.Split('\n', StringSplitOptions.RemoveEmptyEntries);
        Assert.Equal(keys.Order(KeyOrder.Instance), lines.Select(Uri.UnescapeDataString));
        Assert.Contains("a%250Ab", lines);
        Assert.Contains("a%0Ab", lines);
    }

    [Theory]
    [InlineData("b/", "b.\U0010FFFF")]
    [InlineData("b\uE000", "b\uD7FF\U0010FFFF")]
    [InlineData("b\U0001F600", "b\U0001F5FF\U0010FFFF")]
    public async Task A_token_with_a_prefix_reads_only_the_pages_with_its_keys(string prefix, string start)
    {
        string[] tokens = [$"{TestConfiguration.Line("ann", "read", "one")} {Uri.EscapeDataString(prefix)}"];
        await using TestServer server = await TestServer.StartAsync(options => options.UseTokens(tokens));
        var asked = new ConcurrentQueue<string?>();
        server.Store.Keys = (_, after) =>
        {
            asked.Enqueue(after);
            if (after == start)
            {
                return new Reply<KeysResult>(new(["b", prefix, prefix + "1"], prefix + "1"), Node: "n1");
            }

            return after == prefix + "1"
                ? new Reply<KeysResult>(new([prefix + "2", "c"], "c"), Node: "n1")
                : new Reply<KeysResult>(new(["d"], null), Node: "n1");
        };
        using var request = new HttpRequestMessage(HttpMethod.Get, "/list")
        {
            Headers = { { "Authorization", "Bearer one" } },
        };
        using HttpResponseMessage answer = await server.Client.SendAsync(request).WaitAsync(Deadline);
        Assert.Equal($"{prefix}\n{prefix}1\n{prefix}2\n", await answer.Content.ReadAsStringAsync());
        Assert.Equal([start, prefix + "1"], asked);
        Assert.True(KeyOrder.Instance.Compare(start, prefix) < 0);
    }

    [Theory]
    [InlineData(RefusalCode.UnknownNode, 404)]
    [InlineData(RefusalCode.Unavailable, 503)]
    [InlineData(RefusalCode.Busy, 503)]
    public async Task Errors_before_the_first_page_have_a_status(RefusalCode outcome, int status)
    {
        _server.Store.Keys = (_, _) => new Refusal(outcome, "refused");
        foreach (string method in new[] { "GET", "HEAD" })
        {
            Answer answer = await _server.SendAsync(method, "/list?node=n1");
            Assert.Equal(status, answer.Status);
            Assert.Equal(status == 503 ? "1" : null, answer.Header("Retry-After"));
        }
    }

    [Fact]
    public async Task Later_errors_abort_the_response()
    {
        _server.Store.Keys = (_, after) =>
            after is null
                ? new Reply<KeysResult>(new([new string('k', 1000)], "k"), Node: "n1")
                : new Reply<KeysResult>(null, new Refusal(RefusalCode.Unavailable, "refused"));
        await Assert.ThrowsAsync<HttpRequestException>(() =>
            _server.Client.GetStringAsync("/list").WaitAsync(Deadline)
        );

        Answer head = await _server.SendAsync("HEAD", "/list");
        Assert.Equal((200, ""), (head.Status, head.Body));
    }

    [Fact]
    public async Task Later_pages_are_retried_while_the_node_is_busy()
    {
        int asked = 0;
        _server.Store.Keys = (_, after) =>
        {
            if (after is null)
            {
                return new Reply<KeysResult>(new(["a"], "a"), Node: "n1");
            }

            asked++;
            return asked < 4
                ? new Reply<KeysResult>(null, new Refusal(RefusalCode.Busy, "refused"), "n1")
                : new Reply<KeysResult>(new(["b"], null), Node: "n1");
        };
        Assert.Equal("a\nb\n", await _server.Client.GetStringAsync("/list").WaitAsync(Deadline));
        Assert.Equal(4, asked);
    }

    [Fact]
    public async Task Unread_listings_pause_and_further_ones_are_rejected()
    {
        int asked = 0;
        string[] page = [.. Enumerable.Range(0, 1000).Select(static i => $"{i:D1000}")];
        _server.Store.Keys = (_, _) =>
        {
            Interlocked.Increment(ref asked);
            return new Reply<KeysResult>(new(page, page[^1]), Node: "n1");
        };
        using TcpClient first = await OpenAsync();
        using TcpClient second = await OpenAsync();
        await Eventually.TrueAsync(async () => (await _server.SendAsync("HEAD", "/list")).Status == 503);

        // The sockets' buffers hold only a few pages.
        Assert.InRange(Volatile.Read(ref asked), 1, 40);
        first.Dispose();
        await Eventually.TrueAsync(async () => (await _server.SendAsync("HEAD", "/list")).Status == 200);
    }

    [Fact]
    public async Task A_listing_reserves_and_releases_its_memory()
    {
        var memory = _server.Services.GetRequiredService<MemoryBudget>();
        var held = new ConcurrentQueue<long>();
        _server.Store.Keys = (_, after) =>
        {
            held.Enqueue(memory.ReservedBytes);
            return after is null
                ? new Reply<KeysResult>(new(["a"], "a"), Node: "n1")
                : new Reply<KeysResult>(new(["b"], null), Node: "n1");
        };
        ClientAccount others = memory.Occupy(memory.MaxBytes);
        Assert.Equal(503, (await _server.SendAsync("GET", "/list")).Status);
        Assert.Empty(held);
        others.Reset();
        Assert.Equal("a\nb\n", await _server.Client.GetStringAsync("/list").WaitAsync(Deadline));
        Assert.All(held, bytes => Assert.Equal((3 << 20) - ClientAccount.FreeBytes, bytes));
        await Eventually.TrueAsync(() => memory.ReservedBytes == 0);
    }

    [Fact]
    public async Task Slow_readers_of_a_listing_are_disconnected_while_memory_is_scarce()
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(time: time);
        var memory = server.Services.GetRequiredService<MemoryBudget>();
        var connections = server.Services.GetRequiredService<ConnectionLimit>();
        string[] page = [.. Enumerable.Range(0, 1000).Select(static i => $"{i:D1000}")];
        server.Store.Keys = (_, _) => new Reply<KeysResult>(new(page, page[^1]), Node: "n1");
        using TcpClient client = await OpenAsync(server.Port);

        // The client reads nothing, so the listing stalls when the system's buffers are full.
        memory.Occupy(memory.MaxBytes - memory.ReservedBytes);
        await Eventually.TrueAsync(() =>
        {
            time.Advance(TimeSpan.FromSeconds(1)); // fires no deadline
            return memory.Occupy(0).TryReserve(1);
        });
        await Eventually.TrueAsync(() => connections.Count == 0);
    }

    private Task<TcpClient> OpenAsync() => OpenAsync(_server.Port);

    private static async Task<TcpClient> OpenAsync(int port)
    {
        var client = new TcpClient { ReceiveBufferSize = 4096 };
        await client.ConnectAsync(IPAddress.Loopback, port);
        await client.GetStream().WriteAsync(Encoding.ASCII.GetBytes("GET /list HTTP/1.1\r\nHost: x\r\n\r\n"));
        Assert.True(await client.GetStream().ReadAsync(new byte[16]) > 0);
        return client;
    }
}
