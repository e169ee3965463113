using Diststore.Core.Model.Entries;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.DependencyInjection;

namespace Diststore.Server.Tests.Http;

/// <summary>Reads that wait for memory.</summary>
public sealed class MemoryWaitTests : IAsyncLifetime
{
    private const int Unit = 1 << 20;
    private const string Keys = """{"keys":["a","b"]}""";

    private readonly TestTime _time = new();
    private TestServer _server = null!;
    private MemoryLimiter _memory = null!;

    public async Task InitializeAsync()
    {
        _server = await TestServer.StartAsync(
            options => (options.MaxValueBytes, options.MaxBytesInFlight) = (Unit, 8 * Unit),
            _time
        );
        _memory = _server.Services.GetRequiredService<MemoryLimiter>();
        _server.Store.Change(new Entry("a", new byte[Unit], null, new LogPosition(1, 1)));
        _server.Store.Change(new Entry("b", new byte[Unit], null, new LogPosition(1, 2)));
    }

    public Task DisposeAsync() => _server.DisposeAsync().AsTask();

    [Theory]
    [InlineData("GET", "/get/a")]
    [InlineData("GET", "/getlocal/a")]
    [InlineData("GET", "/v1/kv/a")]
    [InlineData("GET", "/v1/kv/a", "", "If-None-Match: \"9-9\"\r\n")]
    [InlineData("GET", "/v1/kv?values=true")]
    [InlineData("POST", "/v1/read", Keys, "Content-Type: application/json\r\n")]
    public async Task Reads_wait_for_memory_and_hold_nothing_meanwhile(
        string method,
        string target,
        string body = "",
        string headers = ""
    )
    {
        Answer before = await _server.SendAsync(method, target, headers, body);
        Assert.Equal((200, true), (before.Status, before.Body.Length > Unit / 2));

        // Timers of the first response may still be active.
        await Eventually.TrueAsync(() =>
        {
            _time.AdvanceSeconds(1);
            return _time.TimersSet == 0;
        });
        using (MemoryLease others = _memory.Open(MemoryUse.Response))
        {
            Assert.True(others.TryAcquire(4 * Unit));
            Task<Answer> waiting = _server.SendAsync(method, target, headers, body);

            // The wait for memory is the only timer here.
            await Eventually.TrueAsync(() => _time.TimersSet == 1);
            Assert.Equal(4 * Unit, _memory.ReservedBytes);

            // The response must contain a change that was made during the wait.
            _server.Store.Change(new Entry("a", [.. Enumerable.Repeat((byte)'x', Unit)], null, new LogPosition(1, 3)));
            others.Dispose();
            Answer answer = await waiting;
            Assert.Equal(200, answer.Status);
            Assert.NotEqual(before.Body, answer.Body);
            Assert.Equal(before.Body.Length, answer.Body.Length);
        }

        await Eventually.TrueAsync(() => _memory.ReservedBytes == 0);
    }

    [Theory]
    [InlineData("GET", "/get/a")]
    [InlineData("POST", "/v1/read", Keys, "Content-Type: application/json\r\n")]
    public async Task Reads_are_rejected_after_a_second(
        string method,
        string target,
        string body = "",
        string headers = ""
    )
    {
        using MemoryLease others = _memory.Open(MemoryUse.Response);
        Assert.True(others.TryAcquire(4 * Unit));
        Task<Answer> waiting = _server.SendAsync(method, target, headers, body);
        await Eventually.TrueAsync(() => _time.TimersSet == 1);
        _time.AdvanceSeconds(1);
        Answer answer = await waiting;
        Assert.Equal((503, "1"), (answer.Status, answer.Header("Retry-After")));
        Assert.Equal(4 * Unit, _memory.ReservedBytes);
    }

    [Fact]
    public async Task A_committed_write_never_returns_busy()
    {
        using MemoryLease others = _memory.Open(MemoryUse.Response);
        Assert.True(others.TryAcquire(4 * Unit));
        string puts = string.Join(
            ',',
            Enumerable.Range(0, 64).Select(static i => $$"""{"put":"{{i:D1000}}","value":""}""")
        );
        Answer answer = await _server.SendAsync(
            "POST",
            "/v1/transaction",
            "Content-Type: application/json\r\n",
            $$"""{"operations":[{{puts}}]}"""
        );
        Assert.Equal(200, answer.Status);
        Assert.Equal(66, _server.Store.Replicated.Count);
    }
}
