using Diststore.Core.Model.Entries;
using Diststore.HttpApi.Responses;
using Diststore.Server.Calls;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.AspNetCore.Builder;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.HttpApi;

/// <summary>Requests while other clients hold the whole memory budget.</summary>
public sealed class FullBudgetTests : IAsyncLifetime
{
    private const int Unit = 1 << 20;
    private const string Keys = """{"keys":["a","b"]}""";

    private readonly TestTime _time = new();
    private TestServer _server = null!;
    private MemoryBudget _memory = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await TestServer.StartAsync(
            options => (options.Limits.MaxValueBytes, options.Limits.MaxClientMemory) = (new(Unit), new(8 * Unit)),
            _time,
            addRoutes: static app => app.MapGet("/busy", RespondWhileWorkersAreBusyAsync)
        );
        _memory = _server.Services.GetRequiredService<MemoryBudget>();
        _server.Store.Change(new Entry("a", new byte[Unit], null, new LogPosition(1, 1)));
        _server.Store.Change(new Entry("b", new byte[Unit], null, new LogPosition(1, 2)));
    }

    public ValueTask DisposeAsync() => _server.DisposeAsync();

    [Theory]
    [InlineData("GET", "/get/a")]
    [InlineData("GET", "/getlocal/a")]
    [InlineData("GET", "/v1/kv/a")]
    [InlineData("GET", "/v1/kv/a", "", "If-None-Match: \"9-9\"\r\n")]
    [InlineData("GET", "/v1/kv?values=true")]
    [InlineData("POST", "/v1/read", Keys, "Content-Type: application/json\r\n")]
    public async Task Long_reads_are_busy_until_another_client_has_stalled(
        string method,
        string target,
        string body = "",
        string headers = ""
    )
    {
        _memory.Occupy(_memory.MaxBytes).Sending.BeginWait();
        Answer refused = await _server.SendAsync(method, target, headers, body);
        Assert.Equal((503, "1"), (refused.Status, refused.Header("Retry-After")));
        _time.AdvanceSeconds(2);
        Answer answer = await _server.SendAsync(method, target, headers, body);
        Assert.Equal(200, answer.Status);
        Assert.InRange(answer.Body.Length, (Unit / 2) + 1, int.MaxValue);
        await Eventually.TrueAsync(() => _memory.ReservedBytes == 0);
    }

    [Theory]
    [InlineData(true, 201)]
    [InlineData(false, 503)]
    public async Task A_long_body_waits_and_then_displaces_only_a_stalled_client(bool stalls, int status)
    {
        ClientAccount other = _memory.Occupy(_memory.MaxBytes);
        if (stalls)
        {
            other.Receiving.BeginWait(hasDeadline: false);
        }

        _time.Advance(ClientAccount.StallThreshold);
        Task<Answer> put = _server.SendAsync("PUT", "/v1/kv/long", body: new string('v', 50_000));
        await Eventually.TrueAsync(() => _time.HasTimer(MemoryBudget.RoomCheckPeriod));
        Assert.Equal(201, (await _server.SendAsync("PUT", "/v1/kv/short", body: "v")).Status);
        Assert.False(other.HasEnded);

        _time.Advance(stalls ? MemoryBudget.Patience : ClientAccount.MaxStall);
        _time.FireAll(MemoryBudget.RoomCheckPeriod);

        Answer answer = await _time.FireUntilAsync(
            WaitTimes.CheckPeriod,
            _time.FireUntilAsync(WaitTimes.RetryPause, put)
        );
        Assert.Equal((status, stalls), (answer.Status, other.HasEnded));
    }

    [Fact]
    public async Task A_committed_write_never_returns_busy()
    {
        // The connection's own bytes suffice for the request, but not for its response too.
        ClientAccount others = _memory.Occupy(_memory.MaxBytes);
        string puts = string.Join(
            ',',
            Enumerable.Range(0, 64).Select(static i => $$"""{"put":"{{i:D450}}","value":""}""")
        );
        Answer answer = await _server.SendAsync(
            "POST",
            "/v1/transaction",
            "Content-Type: application/json\r\n",
            $$"""{"operations":[{{puts}}]}"""
        );
        Assert.Equal(200, answer.Status);
        Assert.True(others.HasEnded);
        Assert.Equal(66, _server.Store.Replicated.Count);
    }

    [Theory]
    [InlineData(16_380)]
    [InlineData(ClientAccount.FreeBytes)]
    public async Task A_short_response_that_waits_for_a_worker_needs_no_memory(int bytes)
    {
        _memory.Occupy(_memory.MaxBytes);
        Answer answer = await _server.SendAsync("GET", "/busy", $"Bytes: {bytes}\r\n");
        Assert.Equal((200, bytes), (answer.Status, answer.Body.Length));
    }

    private static async Task RespondWhileWorkersAreBusyAsync(HttpContext context)
    {
        await Task.Yield(); // leaves the worker, as a read from another node does
        var scheduler = context.RequestServices.GetRequiredService<ClientScheduler>();
        var release = new TaskCompletionSource();
        for (int i = 0; i <= Environment.ProcessorCount; i++)
        {
            scheduler.Yield().OnCompleted(release.Task.Wait);
        }

        byte[] body = new byte[int.Parse(context.Request.Headers["Bytes"]!, provider: null)];
        Task sending = ResponseWriter.SendAsync(context, body, ignoresMemoryLimit: false);
        release.SetResult();
        await sending;
    }
}
