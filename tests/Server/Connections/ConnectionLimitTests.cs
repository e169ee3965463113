using System.IO.Pipelines;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Connections;
using Microsoft.Extensions.Logging.Abstractions;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Tests.Connections;

/// <summary>Replacement and timeouts of connections.</summary>
public sealed class ConnectionLimitTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly TestTime _time = new();

    [Fact]
    public async Task A_connection_counts_until_the_last_response_is_read_or_times_out()
    {
        using var limit = NewLimit(10);
        await using var connection = new Connection();
        Task served = limit.ServeAsync(connection, static _ => Task.CompletedTask);
        Assert.True(connection.HasCompletedOutput);
        _time.AdvanceSeconds((int)ClientAccount.MaxStall.TotalSeconds - 1);
        Assert.Equal((1, false), (limit.Count, connection.ConnectionClosed.IsCancellationRequested));
        _time.AdvanceSeconds(1);
        await served.WaitAsync(Deadline);
        Assert.Equal(0, limit.Count);
    }

    [Fact]
    public async Task A_connection_whose_client_reads_nothing_can_be_replaced()
    {
        using var limit = NewLimit(1);
        await using var unread = new Connection();
        Task served = limit.ServeAsync(unread, connection =>
        {
            TrackedConnection tracked = connection.Features.Get<TrackedConnection>()!;
            Assert.True(limit.TryEstablish(tracked));
            Assert.True(tracked.TryBeginRequest());
            tracked.Account.Sending.BeginWait();
            return unread.Flush.Task;
        });
        _time.AdvanceSeconds((int)ClientAccount.StallThreshold.TotalSeconds - 1);
        Assert.False(await TryEnterAsync(limit));
        _time.AdvanceSeconds(1);
        Assert.True(await TryEnterAsync(limit));
        Assert.True(unread.ConnectionClosed.WaitHandle.WaitOne(Deadline));
        unread.Flush.SetResult(new FlushResult(isCanceled: false, isCompleted: true));
        await served.WaitAsync(Deadline);
    }

    [Fact]
    public async Task A_connection_whose_body_is_late_can_be_replaced()
    {
        using var limit = NewLimit(1);
        await using var slow = new Connection();
        TrackedConnection tracked = null!;
        Task served = limit.ServeAsync(slow, connection =>
        {
            tracked = connection.Features.Get<TrackedConnection>()!;
            Assert.True(limit.TryEstablish(tracked));
            Assert.True(tracked.TryBeginRequest());
            return slow.Flush.Task;
        });
        int timeout = (int)ClientAccount.StallThreshold.TotalSeconds;

        // Few bytes are not enough to keep the connection.
        for (int second = 0; second < timeout; second++)
        {
            Assert.False(await TryEnterAsync(limit));
            tracked.Account.Receiving.BeginWait();
            _time.AdvanceSeconds(1);
            tracked.Account.Receiving.EndWait();
        }

        Assert.True(await TryEnterAsync(limit));
        Assert.True(slow.ConnectionClosed.WaitHandle.WaitOne(Deadline));
        slow.Flush.SetResult(default);
        await served.WaitAsync(Deadline);
    }

    [Fact]
    public async Task An_idle_connection_is_replaced_before_a_stalled_one()
    {
        var budget = new MemoryBudget(1 << 20, _time);
        using var limit = new ConnectionLimit(2, budget, _time, NullLogger.Instance);
        await using var stalled = new Connection();
        await using var idle = new Connection();
        Task served = limit.ServeAsync(stalled, _ => stalled.Flush.Task);
        TrackedConnection tracked = stalled.Features.Get<TrackedConnection>()!;
        Assert.True(limit.TryEstablish(tracked));
        Assert.True(tracked.TryBeginRequest() && tracked.Account.TryReserve(100_000));
        tracked.Account.Sending.BeginWait();
        _time.AdvanceSeconds(10);
        Task replaced = limit.ServeAsync(idle, static _ => Task.CompletedTask);
        Assert.True(limit.TryEstablish(idle.Features.Get<TrackedConnection>()!));
        Assert.True(await TryEnterAsync(limit));
        Assert.False(tracked.Account.HasEnded);

        stalled.Abort(new ConnectionAbortedException());
        stalled.Flush.SetResult(default);
        await Task.WhenAll(served, replaced).WaitAsync(Deadline);
        Assert.Equal(0, budget.ReservedBytes);
    }

    [Fact]
    public async Task A_connection_is_idle_when_its_last_request_has_ended()
    {
        using var limit = NewLimit(1);
        await using var connection = new Connection();
        Task served = limit.ServeAsync(connection, _ => connection.Flush.Task);
        TrackedConnection tracked = connection.Features.Get<TrackedConnection>()!;
        Assert.True(limit.TryEstablish(tracked));
        Assert.True(tracked.TryBeginRequest() && tracked.TryBeginRequest());
        tracked.EndRequest();
        Assert.False(await TryEnterAsync(limit));
        tracked.EndRequest();
        Assert.True(await TryEnterAsync(limit));
        Assert.False(tracked.TryBeginRequest());
        connection.Flush.SetResult(default);
        await served.WaitAsync(Deadline);
    }

    [Fact]
    public async Task New_connections_displace_only_each_other()
    {
        using var limit = NewLimit(1);
        TrackedConnection idle = Open(limit);
        Assert.True(limit.TryEstablish(idle));
        _time.AdvanceSeconds(3600);

        TrackedConnection[] strangers = [.. Enumerable.Range(0, 100).Select(_ => Open(limit))];

        Assert.False(limit.TryEstablish(strangers.First(static stranger => stranger.Account.HasEnded)));
        Assert.False(idle.Account.HasEnded);
        Assert.Equal(ConnectionLimit.SpareConnections, strangers.Count(static stranger => !stranger.Account.HasEnded));
        Assert.True(await TryEnterAsync(limit));
        Assert.True(idle.Account.HasEnded);
    }

    [Fact]
    public void New_connections_share_an_eighth_of_the_memory()
    {
        using var limit = new ConnectionLimit(1000, new MemoryBudget(64 << 20, _time), _time, NullLogger.Instance);
        for (int i = 0; i < 100; i++)
        {
            Open(limit).AsNew.Charge(256 * 1024);
        }

        Assert.InRange(limit.Count, 30, 32);
    }

    [Fact]
    public async Task Clients_can_read_their_last_responses_when_the_host_stops()
    {
        using var limit = NewLimit(3);
        await using var connection = new Connection();
        Task served = limit.ServeAsync(connection, _ => connection.Flush.Task);
        limit.OnStopping();
        _time.AdvanceSeconds((int)ConnectionLimit.StopTimeout.TotalSeconds - 1);
        Assert.False(connection.ConnectionClosed.IsCancellationRequested);
        _time.AdvanceSeconds(1);
        Assert.True(connection.ConnectionClosed.WaitHandle.WaitOne(Deadline));
        connection.Flush.SetResult(default);
        await served.WaitAsync(Deadline);
    }

    private static TrackedConnection Open(ConnectionLimit limit)
    {
        var connection = new Connection();
        _ = limit.ServeAsync(connection, _ => connection.Flush.Task);
        return connection.Features.Get<TrackedConnection>()!;
    }

    private static async Task<bool> TryEnterAsync(ConnectionLimit limit)
    {
        bool isServed = false;
        await using var connection = new Connection();
        await limit
            .ServeAsync(connection, connection =>
            {
                isServed = limit.TryEstablish(connection.Features.Get<TrackedConnection>()!);
                connection.Abort(new ConnectionAbortedException());
                return Task.CompletedTask;
            })
            .WaitAsync(Deadline);
        return isServed;
    }

    private ConnectionLimit NewLimit(int max) => new(max, new MemoryBudget(1 << 20, _time), _time, NullLogger.Instance);

    // Stays open after its last request until it is aborted, like a connection whose client reads nothing.
    private sealed class Connection : DefaultConnectionContext
    {
        private readonly Pipe _output = new();

        private readonly CancellationTokenSource _closed = new();

        public Connection() =>
            (Transport, ConnectionClosed) = (new Pipes(new Pipe().Reader, _output.Writer), _closed.Token);

        public TaskCompletionSource<FlushResult> Flush { get; } =
            new(TaskCreationOptions.RunContinuationsAsynchronously);

        public bool HasCompletedOutput => _output.Reader.TryRead(out ReadResult read) && read.IsCompleted;

        public override void Abort(ConnectionAbortedException abortReason) => _ = _closed.CancelAsync();

        private sealed record Pipes(PipeReader Input, PipeWriter Output) : IDuplexPipe;
    }
}
