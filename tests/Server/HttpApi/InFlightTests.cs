using System.Net;
using System.Net.Sockets;
using System.Text;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Hostile clients on a real Kestrel. Their memory must stay limited and be released.</summary>
public sealed class InFlightTests : IAsyncLifetime
{
    // More than the system's buffers for a client that reads nothing.
    private const int Unit = 4 << 20;

    private readonly TestTime _time = new();
    private readonly List<TcpClient> _clients = [];
    private TestServer _server = null!;
    private MemoryBudget _memory = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync(
            options => (options.Limits.MaxValueBytes, options.Limits.MaxClientMemory) = (new(2 * Unit), new(8 * Unit)),
            _time
        );
        _memory = _server.Services.GetRequiredService<MemoryBudget>();
    }

    public async ValueTask DisposeAsync()
    {
        _clients.ForEach(client => client.Dispose());
        await Eventually.TrueAsync(
            () => _memory.ReservedBytes == 0,
            () => $"{_memory.ReservedBytes} bytes were not given back"
        );
        string errors = _server.Log.TakeErrors();
        Assert.True(errors.Length == 0, errors);
        await _server.DisposeAsync();
    }

    [Theory, Trait("Category", "long")]
    [InlineData("PUT /v1/kv/k", "application/octet-stream")]
    [InlineData("POST /", "application/x-www-form-urlencoded")]
    [InlineData("POST /", "multipart/form-data; boundary=b")]
    public async Task Stalled_long_bodies_leave_memory_for_others_and_time_out(string request, string type)
    {
        // Each client sends half of its body and stops.
        string begin = type.StartsWith("mul", StringComparison.Ordinal)
            ? "--b\r\nContent-Disposition: form-data; name=value\r\n\r\n"
            : "value=";
        string half =
            $"{request} HTTP/1.1\r\nHost: x\r\nContent-Type: {type}\r\nContent-Length: {2 * Unit}\r\n\r\n"
            + begin
            + new string('v', Unit);
        await Task.WhenAll(Enumerable.Range(0, 12).Select(_ => SendAsync(half, waits: false)));

        // The memory does not suffice for all, so some wait.
        await Eventually.TrueAsync(() => _time.HasTimer(MemoryBudget.RoomCheckPeriod));
        Assert.InRange(_memory.ReservedBytes, Unit, 7 * Unit);

        // Short bodies, reads and routes without memory still work.
        Assert.Equal(201, (await _server.SendAsync("PUT", "/v1/kv/short", body: new string('s', 30_000))).Status);
        Assert.Equal(200, (await _server.SendAsync("GET", "/v1/kv/short")).Status);
        Assert.Equal(200, (await _server.SendAsync("GET", "/openapi/v1.json")).Status);
        Assert.DoesNotContain("k", _server.Store.Replicated.Keys);

        await EndSlowAsync();
        Assert.Equal(201, (await _server.SendAsync("PUT", "/v1/kv/long", body: new string('l', 2 * Unit))).Status);
    }

    [Fact]
    public async Task Unread_values_leave_memory_for_others_and_time_out()
    {
        _server.Store.Change(new Entry("long", new byte[(2 * Unit) - 200_000], null, new LogPosition(1, 1)));
        _server.Store.Change(new Entry("short", new byte[1000], null, new LogPosition(1, 2)));
        NetworkStream[] slow = await Task.WhenAll(
            Enumerable.Range(0, 12).Select(async _ => await SendAsync("GET /get/long HTTP/1.1\r\nHost: x\r\n\r\n"))
        );
        // A request that the server has not yet seen would take the memory that the others give back.
        await Eventually.TrueAsync(() => slow.All(static stream => stream.DataAvailable), () => "a reply is missing");
        // The memory suffices for four. Each takes less than two units.
        await Eventually.TrueAsync(() => _memory.ReservedBytes > 6 * Unit, () => $"{_memory.ReservedBytes} taken");
        Assert.InRange(_memory.ReservedBytes, 0, 8 * Unit);
        Assert.Equal(200, (await _server.SendAsync("GET", "/get/short")).Status);
        Answer refused = await _server.SendAsync("GET", "/get/long");
        Assert.Equal(503, refused.Status);
        Assert.Null(refused.Header("ETag"));
        await EndSlowAsync();
        Assert.Equal(200, (await _server.SendAsync("GET", "/get/long")).Status);
    }

    [Fact]
    public async Task Unread_pipelined_responses_time_out()
    {
        // Each value is short, but all responses exceed the buffers of the connection.
        _server.Store.Change(new Entry("k", new byte[30_000], null, new LogPosition(1, 1)));
        string many = string.Concat(Enumerable.Repeat("GET /get/k HTTP/1.1\r\nHost: x\r\n\r\n", 1000));
        await SendAsync(many, waits: false);
        await Eventually.TrueAsync(() => _memory.ReservedBytes > 0, () => "nothing waits");
        await EndSlowAsync();
    }

    [Fact]
    public async Task Disconnected_clients_release_their_memory()
    {
        _server.Store.Change(new Entry("long", new byte[2 * Unit], null, new LogPosition(1, 1)));
        for (int round = 0; round < 5; round++)
        {
            await SendAsync(
                $"PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: {2 * Unit}\r\n\r\n{new string('v', Unit / 2)}"
            );
            await SendAsync(
                "PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\n\r\n20000\r\n"
                    + new string('v', 0x10000)
            );
            await SendAsync(
                $"POST / HTTP/1.1\r\nHost: x\r\nContent-Type: application/x-www-form-urlencoded\r\nContent-Length: {Unit}\r\n\r\nvalue=vvv"
            );
            await SendAsync("GET /get/long HTTP/1.1\r\nHost: x\r\n\r\n");
            await Eventually.TrueAsync(
                () => _memory.ReservedBytes > 5 * Unit / 2,
                () => $"{_memory.ReservedBytes} taken"
            );
            // Alternate between a reset and a clean close.
            _clients.ForEach(client => client.LingerState = new LingerOption(round % 2 == 0, 0));
            _clients.ForEach(client => client.Dispose());
            _clients.Clear();
            await Eventually.TrueAsync(
                () => _memory.ReservedBytes == 0,
                () => $"{_memory.ReservedBytes} bytes were not given back"
            );
        }

        Assert.Empty(_server.Store.Replicated.Keys.Except(["long"]));
    }

    [Fact, Trait("Category", "long")]
    public async Task Pipelined_requests_are_not_buffered_without_limit()
    {
        // The first request never ends, so the server soon stops reading further ones.
        _server.Store.Changes = static _ => new Reply<ChangesResult>(new([]), Node: FakeStore.Name);
        NetworkStream stream = await SendAsync("GET /v1/changes HTTP/1.1\r\nHost: x\r\n\r\n");
        byte[] noise = new byte[64 * 1024];
        long sent = 0;
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(2));
        await Assert.ThrowsAnyAsync<OperationCanceledException>(async () =>
        {
            while (sent < 1L << 30)
            {
                await stream.WriteAsync(noise, deadline.Token);
                sent += noise.Length;
            }
        });
        // The system's buffers hold some MiB.
        Assert.InRange(sent, 0, 32L << 20);
    }

    [Theory, Trait("Category", "long")]
    [InlineData("GET /x")]
    [InlineData("GET /openapi/v1.json")]
    [InlineData("PATCH /v1/kv/short?ttl=60")]
    public async Task Connections_with_unread_responses_are_replaced(string request)
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(options => options.Limits.MaxConnections = 1, time);
        server.Store.Change(new Entry("short", [1], null, new LogPosition(1, 1)));
        await FillAsync(server, time, request);
        Assert.Equal(200, await AskUntilServedAsync(server.Port, () => time.AdvanceSeconds(1)));
    }

    [Theory]
    [InlineData("")]
    [InlineData("v")]
    public async Task Connections_with_stalled_bodies_are_replaced(string begin)
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(options => options.Limits.MaxConnections = 1, time);
        NetworkStream slow = await SendAsync(
            $"PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: 1000000\r\n\r\n{begin}",
            port: server.Port
        );
        await Eventually.TrueAsync(
            () => server.Services.GetRequiredService<ConnectionLimit>().CountBusy() == 1,
            () => "the request has not begun"
        );
        Assert.Equal(200, await AskUntilServedAsync(server.Port, () => time.AdvanceSeconds(1)));
        Assert.True(await IsClosedAsync(slow));
    }

    [Fact]
    public async Task A_connection_with_an_unread_response_is_closed_even_below_the_limit()
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(time: time);
        var limit = server.Services.GetRequiredService<ConnectionLimit>();
        await FillAsync(server, time, "GET /x");
        Assert.Equal(1, limit.Count);
        await Eventually.TrueAsync(
            () =>
            {
                time.AdvanceSeconds(1);
                return limit.Count == 0;
            },
            () => $"{limit.Count} connections are open"
        );
    }

    [Fact]
    public async Task At_the_limit_the_longest_idle_connection_is_closed_or_else_the_new_one()
    {
        var time = new TestTime();
        await using TestServer server = await TestServer.StartAsync(options => options.Limits.MaxConnections = 3, time);
        var limit = server.Services.GetRequiredService<ConnectionLimit>();
        NetworkStream[] idle = new NetworkStream[3];
        for (int i = 0; i < 3; i++)
        {
            idle[i] = await SendAsync("GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n", port: server.Port);
            await ReadToTheEndAsync(idle[i]);
        }

        // Use the first one again, so that the second one has been idle longest.
        await idle[0].WriteAsync("GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n"u8.ToArray());
        await ReadToTheEndAsync(idle[0]);
        NetworkStream fresh = await SendAsync("GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n", port: server.Port);
        await ReadToTheEndAsync(fresh);
        Assert.True(await IsClosedAsync(idle[1]));
        Assert.InRange(limit.Count, 1, 3);

        // Now all three are busy.
        foreach (NetworkStream stream in new[] { idle[0], idle[2], fresh })
        {
            await stream.WriteAsync("PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: 3\r\n\r\nv"u8.ToArray());
        }

        await Eventually.TrueAsync(() => limit.CountBusy() == 3);
        Assert.True(await IsRefusedAsync(server.Port));
        foreach (NetworkStream stream in new[] { idle[0], idle[2], fresh })
        {
            await stream.WriteAsync("vv"u8.ToArray());
        }

        Assert.Equal(
            [201, 204, 204],
            (
                await Task.WhenAll(new[] { idle[0], idle[2], fresh }.Select(static stream => ReadStatusAsync(stream)))
            ).Order()
        );

        // The connection becomes idle shortly after its response was read.
        async Task ReadToTheEndAsync(NetworkStream stream)
        {
            Assert.Equal(200, (await Answer.ReadAsync(stream)).Status);
            await Eventually.TrueAsync(() => limit.CountBusy() == 0, () => $"{limit.CountBusy()} connections are busy");
            time.AdvanceSeconds(1);
        }
    }

    // The buffers may still accept data, so the clock advances until all waits have timed out.
    private Task EndSlowAsync() =>
        Eventually.TrueAsync(
            () =>
            {
                _time.AdvanceSeconds((int)ClientAccount.MaxStall.TotalSeconds);
                return _memory.ReservedBytes == 0;
            },
            () => $"{_memory.ReservedBytes} bytes of slow clients are still held"
        );

    // Sends requests and reads nothing until the server stops reading.
    private async Task FillAsync(TestServer server, TestTime time, string request)
    {
        await SendAsync(
            string.Concat(Enumerable.Repeat($"{request} HTTP/1.1\r\nHost: x\r\n\r\n", 50_000)),
            waits: false,
            server.Port
        );
        await Eventually.TrueAsync(() => time.TimersSet > 0, () => "nothing is waited for");
    }

    // Tries until a deadline, not a number of times, because the server may still be answering buffered requests.
    private async Task<int> AskUntilServedAsync(int port, Action onRefused)
    {
        int status = 0;
        await Eventually.TrueAsync("a further connection is served", async () =>
        {
            try
            {
                status = await ReadStatusAsync(
                    await SendAsync("GET /health/live HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n", port: port)
                );
                return true;
            }
            catch (Exception exception) when (exception is SocketException or IOException)
            {
                onRefused();
                return false;
            }
        });
        return status;
    }

    private static async Task<int> ReadStatusAsync(Stream stream)
    {
        byte[] statusLine = new byte[12];
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(20));
        await stream.ReadExactlyAsync(statusLine, deadline.Token);
        return int.Parse(statusLine.AsSpan(9, 3), provider: null);
    }

    private static async Task<bool> IsClosedAsync(Stream stream)
    {
        using var deadline = new CancellationTokenSource(TimeSpan.FromSeconds(20));
        try
        {
            return await stream.ReadAsync(new byte[1], deadline.Token) == 0;
        }
        catch (IOException)
        {
            return true;
        }
    }

    // The connection can be reset while it is being opened.
    private async Task<bool> IsRefusedAsync(int port)
    {
        try
        {
            return await IsClosedAsync(
                await SendAsync("GET /health/live HTTP/1.1\r\nHost: x\r\n\r\n", waits: false, port: port)
            );
        }
        catch (SocketException)
        {
            return true;
        }
    }

    private async Task<NetworkStream> SendAsync(string request, bool waits = true, int? port = null)
    {
        var client = new TcpClient();
        _clients.Add(client);
        client.ReceiveBufferSize = 16 * 1024;
        await client.ConnectAsync(IPAddress.Loopback, port ?? _server.Port);
        NetworkStream stream = client.GetStream();
        Task sending = stream.WriteAsync(Encoding.Latin1.GetBytes(request)).AsTask();
        if (waits)
        {
            try
            {
                await sending;
            }
            catch (IOException)
            {
                // The server rejected the request before its end. The response may still be readable.
            }
        }
        else
        {
            _ = sending.ContinueWith(static task => task.Exception, TaskScheduler.Default);
        }

        return stream;
    }
}
