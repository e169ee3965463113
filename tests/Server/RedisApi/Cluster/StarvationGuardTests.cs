using Diststore.Cluster.Replication.Primary.Writes;
using Diststore.Core.Model.Commands;
using Diststore.RedisApi.Cluster;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>
/// A transaction that keeps being aborted gets a reservation at the primary. The node's clock stands still.
/// </summary>
public sealed class StarvationGuardTests : IAsyncLifetime
{
    private readonly TestTime _time = new();
    private RedisTestServer _server = null!;
    private Wire _watcher = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(portTime: AwakeTime.Clock, nodeTime: _time);
        _watcher = await _server.ConnectAsync();
        for (int i = 0; i <= ClientPipelines.AbortsBeforeReservation; i++)
        {
            await AbortAsync();
        }
    }

    public async ValueTask DisposeAsync()
    {
        _watcher.Dispose();
        await _server.DisposeAsync();
    }

    [Fact]
    public async Task A_starved_transaction_goes_before_the_writes_that_arrive_in_its_reservation()
    {
        await _watcher.AskAsync("WATCH k");
        Task rival = _server.RunElsewhereAsync("APPEND k -rival");

        Assert.Equal("[+OK]", await ExecAsync());

        await rival.WaitAsync(Eventually.Timeout);
        Assert.Equal("watcher-rival", await _watcher.AskAsync("GET k"));

        // The success has reset the count. A reservation would hold up the rival of the second transaction.
        await AbortAsync();
        await AbortAsync();
    }

    [Fact]
    public async Task A_reservation_runs_out_and_the_next_one_begins_only_after_nine_times_its_length()
    {
        await _time.FireAsync(WritePacing.MaxReservation);
        await AbortAsync();
        _time.Advance(8 * WritePacing.MaxReservation);
        await AbortAsync();
        await _server.RunElsewhereAsync("SET k rival").WaitAsync(Eventually.Timeout);

        _time.Advance(WritePacing.MaxReservation);
        await AbortAsync();

        await Eventually.TrueAsync(() => _time.HasTimer(WritePacing.MaxReservation));
    }

    [Fact]
    public async Task A_transaction_that_fills_its_batch_goes_before_a_write_only_once()
    {
        // The reservation is for this request, which aborts its own transaction.
        await _watcher.AskAsync("WATCH k");
        Task rival = _server.RunElsewhereAsync("SET other rival");

        string[] replies = await _watcher.SendAsync(
            "SET k own",
            "MULTI",
            "SET k 1",
            "EXEC",
            $"SETRANGE long {Command.MaxBytes - 1} x"
        );

        Assert.Equal("*-1", replies[3]);
        await rival.WaitAsync(Eventually.Timeout);
    }

    private async Task AbortAsync()
    {
        await _watcher.AskAsync("WATCH k");
        await _server.RunElsewhereAsync("SET k rival").WaitAsync(Eventually.Timeout);
        Assert.Equal("*-1", await ExecAsync());
    }

    private async Task<string> ExecAsync() => (await _watcher.SendAsync("MULTI", "SET k watcher", "EXEC"))[^1];
}
