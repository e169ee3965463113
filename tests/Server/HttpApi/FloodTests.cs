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

/// <summary>Clients that ask for many times the budget. The tests measure the heap, so they run alone.</summary>
[Collection(nameof(FloodTests))]
[CollectionDefinition(nameof(FloodTests), DisableParallelization = true)]
public sealed class FloodTests(ITestOutputHelper output) : IAsyncLifetime
{
    private const int BudgetBytes = 64 << 20;
    private const int ValueBytes = 1 << 20;

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly List<TcpClient> _clients = [];
    private TestServer _server = null!;
    private long _heapBefore;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync(
            static options => options.Limits.MaxClientMemory = new(BudgetBytes),
            _time
        );
        _heapBefore = GC.GetTotalMemory(forceFullCollection: true);
    }

    public async ValueTask DisposeAsync()
    {
        _clients.ForEach(static client => client.Dispose());
        await _server.DisposeAsync();
    }

    [Theory]
    [InlineData("")]
    [InlineData("Range: bytes=0-600000\r\n")]
    public async Task Slow_readers_stay_within_twice_the_budget(string headers)
    {
        for (int i = 1; i <= 100; i++)
        {
            // Only the response keeps the earlier value alive.
            _server.Store.Replicated["k"] = new Entry("k", new byte[3 * ValueBytes], null, new LogPosition(1, i));
            await AskAsync("/v1/kv/k", headers);
        }

        await AssertBoundedAsync();
        await AssertLongBodyGetsRoomAsync();
    }

    [Fact]
    public async Task Slow_senders_stay_within_twice_the_budget()
    {
        string headers = $"PUT /v1/kv/k HTTP/1.1\r\nHost: x\r\nContent-Length: {4 * ValueBytes}\r\n\r\n";
        byte[] request = Encoding.ASCII.GetBytes(headers + new string('v', 2 * ValueBytes));
        for (int i = 0; i < 100; i++)
        {
            // The server does not read a body that waits for memory, and may disconnect its sender.
            NetworkStream stream = await ConnectAsync();
            _ = Record.ExceptionAsync(() => stream.WriteAsync(request).AsTask()).AsTask();
        }

        var memory = _server.Services.GetRequiredService<MemoryBudget>();
        await Eventually.TrueAsync(() => memory.ReservedBytes > BudgetBytes / 4 * 3);

        await AssertBoundedAsync();
        await AssertLongBodyGetsRoomAsync();
    }

    [Fact, Trait("Category", "long")]
    public async Task A_thousand_slow_watchers_stay_within_twice_the_budget()
    {
        _server.Store.Changes = static query =>
        {
            var next = new LogPosition(1, query.Since.Position.Sequence + 1);
            return new Reply<ChangesResult>(new([new Entry("k", new byte[ValueBytes / 2], null, next)]), Node: "n1");
        };
        for (int i = 1; i <= 1000; i++)
        {
            await AskAsync($"/v1/changes?since=1-{i}");
        }

        await AssertBoundedAsync();
        Assert.Equal(201, await PutAsync("long", 4 * ValueBytes));
        Assert.InRange(_server.Services.GetRequiredService<ConnectionLimit>().CountBusy(), 1000, 1002);

        // A paused watcher does not read.
        Assert.InRange(_server.Store.ChangeReads.Values.Sum(), 1000, 1500);
    }

    private async Task AssertBoundedAsync()
    {
        long grown = GC.GetTotalMemory(forceFullCollection: true) - _heapBefore;
        output.WriteLine($"The heap has grown by {grown >> 20} MiB.");
        Assert.True(grown < 2 * BudgetBytes, $"the heap has grown by {grown >> 20} MiB");
        Assert.Equal(201, await PutAsync("short", 30_000));
        Assert.Equal(200, (await _server.SendAsync("GET", "/v1/kv/short")).Status);
    }

    // The clock can outrun the server, so a body may reach the end of its wait.
    private Task AssertLongBodyGetsRoomAsync()
    {
        Task<int> put = PutAsync("long", 4 * ValueBytes);
        return Eventually.TrueAsync("a long body is stored", async () =>
        {
            _time.Advance(MemoryBudget.Patience);
            int? status = put.IsCompleted ? await put : null;
            put = status == 503 ? PutAsync("long", 4 * ValueBytes) : put;
            return status == 201;
        });
    }

    private async Task<int> PutAsync(string key, int bytes) =>
        (await _server.SendAsync("PUT", $"/v1/kv/{key}", body: new string('v', bytes))).Status;

    // Reads only the first byte of the response.
    private async Task AskAsync(string target, string headers = "")
    {
        NetworkStream stream = await ConnectAsync();
        await stream.WriteAsync(Encoding.ASCII.GetBytes($"GET {target} HTTP/1.1\r\nHost: x\r\n{headers}\r\n"));
        await stream.ReadExactlyAsync(new byte[1]).AsTask().WaitAsync(Eventually.Timeout);
    }

    private async Task<NetworkStream> ConnectAsync()
    {
        var client = new TcpClient { ReceiveBufferSize = 4096 };
        _clients.Add(client);
        await client.ConnectAsync(IPAddress.Loopback, _server.Port);
        return client.GetStream();
    }
}
