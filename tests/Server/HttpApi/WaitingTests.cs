using System.Collections.Concurrent;
using System.Net;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;
using Microsoft.AspNetCore.Builder;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>HTTP requests wait as Redis commands do. The clock of their waits moves only if a test moves it.</summary>
public sealed class WaitingTests : IAsyncLifetime
{
    private const int MaxValueBytes = 256 * 1024;

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly ConcurrentQueue<CommandRequest> _requests = new();
    private readonly HttpClient _client = new(new SocketsHttpHandler { UseProxy = false });
    private RedisTestServer _server = null!;
    private SlowStore _store = null!;
    private WebApplication _app = null!;

    private RedisServices Redis => _app.Services.GetRequiredService<RedisServices>();

    private MemoryBudget Memory => _app.Services.GetRequiredService<MemoryBudget>();

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync();
        _store = new SlowStore(_server.Node)
        {
            BeforeWrite = (request, _) =>
            {
                _requests.Enqueue(request);
                return Task.CompletedTask;
            },
        };
        _app = DiststoreTestNode.BuildPorts(
            _server.Node,
            _time,
            static options =>
            {
                options.Limits.MaxValueBytes = new(MaxValueBytes);
                options.Limits.MaxClientMemory = new(8 * MaxValueBytes);
            },
            store: _store
        );
        await _app.StartAsync();
        _client.BaseAddress = new Uri(_app.Urls.First());
        Assert.Equal(HttpStatusCode.Created, (await PutAsync("k", "1")).StatusCode);
        _requests.Clear();
    }

    public async ValueTask DisposeAsync()
    {
        _store.WriteRefusal = null;
        _store.RefusesReads = false;
        await _app.DisposeAsync();
        await _server.DisposeAsync();
        _client.Dispose();
    }

    [Theory]
    [InlineData("")]
    [InlineData("Idempotency-Key: a")]
    public async Task A_write_waits_while_the_primary_is_busy(string header)
    {
        _store.WriteRefusal = SlowStore.NoMaster with { Outcome = WriteOutcome.Busy };
        Task<HttpResponseMessage> adding = SendAsync(HttpMethod.Post, "k?add=1", content: null, header);
        await ProbesAsync();

        // In one step, the whole timeout would pass between two answers of the primary.
        for (int half = 0; half < 2; half++)
        {
            _time.Advance(RedisTestServer.Times.FailoverTimeout / 2);
            await ProbesAsync();
        }

        _store.WriteRefusal = null;

        Assert.Equal("2", await (await adding).Content.ReadAsStringAsync());

        Task ProbesAsync()
        {
            int before = _requests.Count;
            return Eventually.TrueAsync(() => _requests.Count >= before + 3 || adding.IsCompleted);
        }
    }

    [Theory]
    [InlineData("/v1/elements/missing", HttpStatusCode.NotFound)]
    [InlineData("/v1/databases", HttpStatusCode.OK)]
    [InlineData("/v1/queues", HttpStatusCode.OK)]
    [InlineData("/v1/queues/metrics", HttpStatusCode.OK)]
    public async Task A_read_of_the_data_of_Redis_clients_waits_for_a_primary(string path, HttpStatusCode expected)
    {
        _store.RefusesReads = true;
        Task<HttpResponseMessage> reading = _client.GetAsync(path);
        await Eventually.TrueAsync(() => Redis.Cluster.Reads.Reason is not null || reading.IsCompleted);
        Assert.False(reading.IsCompleted);
        _store.RefusesReads = false;

        Assert.Equal(expected, (await reading).StatusCode);
    }

    [Fact]
    public async Task An_outage_that_a_Redis_client_has_met_also_holds_for_HTTP()
    {
        _store.WriteRefusal = SlowStore.NoMaster;
        OutageMonitor outages = Redis.Writes.Calls.Outages;
        _ = outages.ProbeAsync();
        await Eventually.TrueAsync(() => outages.Reason is not null);
        _time.Advance(RedisTestServer.Times.FailoverTimeout);

        HttpResponseMessage response = await PutAsync("k", "2").WaitAsync(Eventually.Timeout / 6);

        Assert.Equal(HttpStatusCode.ServiceUnavailable, response.StatusCode);
        Assert.All(_requests, static probe => Assert.Empty(probe.ListTransactions()));
    }

    [Fact]
    public async Task A_lost_attempt_with_a_position_cannot_overwrite_the_next_write_but_can_be_repeated()
    {
        HttpResponseMessage first = await PutAsync("k", "old", "Idempotency-Key: a", "Idempotency-Position: none");
        string position = first.Headers.GetValues("Idempotency-Position").Single();
        string[] headers = ["Idempotency-Key: a", $"Idempotency-Position: {position}"];
        var lost = new TaskCompletionSource<CommandRequest>();
        _store.OnTransactions = async request =>
            lost.TrySetResult(request) ? SlowStore.Unknown : await _server.Node.WriteAsync(request);
        Assert.Equal(HttpStatusCode.ServiceUnavailable, (await PutAsync("k", "old", headers)).StatusCode);

        await PutAsync("k", "new");
        await _server.Node.WriteAsync(await lost.Task);
        Assert.Equal("new", await _client.GetStringAsync("/v1/kv/k"));

        await PutAsync("k", "old", [.. headers, "Idempotency-Repeat: true"]);
        Assert.Equal("old", await _client.GetStringAsync("/v1/kv/k"));
    }

    [Theory]
    [InlineData("")]
    [InlineData("Transfer-Encoding: chunked")]
    public async Task A_burst_of_long_bodies_waits_for_memory_and_leaves_some_for_others(string header)
    {
        _store.WriteRefusal = SlowStore.NoMaster;
        string value = new('v', MaxValueBytes);
        List<Task<HttpResponseMessage>> puts = [];

        // Until memory is scarce, a body reserves it piece by piece. In the burst, it could overtake those that wait.
        while (Memory.ReservedBytes <= Memory.MaxBytes / 3)
        {
            long whole = Memory.ReservedBytes + MaxValueBytes - ClientAccount.FreeBytes;
            puts.Add(PutAsync($"first/{puts.Count}", value, header));
            await Eventually.TrueAsync(() => Memory.ReservedBytes >= whole);
        }

        puts.AddRange(Enumerable.Range(0, 40).Select(i => PutAsync($"{i}", value, header)));
        await Eventually.TrueAsync(() => Memory.ReservedBytes > Memory.MaxBytes / 2 && _requests.Count >= 5);

        Assert.InRange(Memory.ReservedBytes, 0, Memory.MaxBytes / 8 * 7);
        Assert.DoesNotContain(puts, static put => put.IsCompleted);
        _store.WriteRefusal = null;

        Assert.All(await Task.WhenAll(puts), static put => Assert.Equal(HttpStatusCode.Created, put.StatusCode));
    }

    private Task<HttpResponseMessage> PutAsync(string key, string value, params string[] headers) =>
        SendAsync(HttpMethod.Put, key, new ByteArrayContent(Encoding.ASCII.GetBytes(value)), headers);

    private async Task<HttpResponseMessage> SendAsync(
        HttpMethod method,
        string key,
        HttpContent? content,
        params string[] headers
    )
    {
        using var request = new HttpRequestMessage(method, $"/v1/kv/{key}") { Content = content };
        foreach (string[] header in headers.Where(static line => line != "").Select(static line => line.Split(": ")))
        {
            request.Headers.Add(header[0], header[1]);
        }

        return await _client.SendAsync(request);
    }
}
