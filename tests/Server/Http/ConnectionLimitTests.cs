using System.IO.Pipelines;
using Diststore.Server.Connections;
using Diststore.Server.Limits;
using Diststore.Tests.Common;
using Microsoft.AspNetCore.Connections;
using Microsoft.AspNetCore.Http;
using Microsoft.Extensions.Logging.Abstractions;
using ReadResult = System.IO.Pipelines.ReadResult;

namespace Diststore.Server.Tests.Http;

/// <summary>Replacement and timeouts of connections.</summary>
public sealed class ConnectionLimitTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);

    private readonly TestTime _time = new();

    [Fact]
    public async Task A_connection_counts_until_the_last_response_is_read_or_times_out()
    {
        using var limit = new ConnectionLimit(10, _time, NullLogger.Instance);
        await using var connection = new Connection();
        Task served = limit.ServeAsync(connection, static _ => Task.CompletedTask);
        Assert.True(connection.HasCompletedOutput);
        _time.AdvanceSeconds((int)ClientProgress.ReadTimeout.TotalSeconds - 1);
        Assert.Equal((1, false), (limit.Count, connection.ConnectionClosed.IsCancellationRequested));
        _time.AdvanceSeconds(1);
        await served.WaitAsync(Deadline);
        Assert.Equal(0, limit.Count);
    }

    [Fact]
    public async Task A_connection_whose_client_reads_nothing_can_be_replaced()
    {
        using var limit = new ConnectionLimit(1, _time, NullLogger.Instance);
        await using var unread = new Connection();
        Task served = limit.ServeAsync(unread, connection =>
        {
            TrackedConnection tracked = connection.Features.Get<TrackedConnection>()!;
            tracked.IsAuthenticated = true;
            Assert.True(tracked.TryBeginRequest());
            return tracked.Progress.WaitForReaderAsync(new ValueTask<FlushResult>(unread.Flush.Task)).AsTask();
        });
        _time.AdvanceSeconds((int)ClientProgress.StallThreshold.TotalSeconds - 1);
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
        using var limit = new ConnectionLimit(1, _time, NullLogger.Instance);
        await using var slow = new Connection();
        TrackedConnection tracked = null!;
        Task served = limit.ServeAsync(slow, connection =>
        {
            tracked = connection.Features.Get<TrackedConnection>()!;
            tracked.IsAuthenticated = true;
            Assert.True(tracked.TryBeginRequest());
            return slow.Flush.Task;
        });
        int timeout = (int)ClientProgress.StallThreshold.TotalSeconds;
        tracked.Progress.BeginWaitingForBody();
        _time.AdvanceSeconds(timeout - 1);

        // Early bytes count only up to now.
        tracked.Progress.OnBodyReceived(100 * MemoryLimiter.MinBytesPerSecond);
        for (int second = 0; second < 3 * timeout; second++)
        {
            Assert.False(await TryEnterAsync(limit));
            _time.AdvanceSeconds(1);
            tracked.Progress.OnBodyReceived(MemoryLimiter.MinBytesPerSecond);
        }

        // Few bytes are not enough to keep the connection.
        for (int second = 0; second < timeout; second++)
        {
            Assert.False(await TryEnterAsync(limit));
            _time.AdvanceSeconds(1);
            tracked.Progress.OnBodyReceived(100);
        }

        _time.AdvanceSeconds(1);
        Assert.True(await TryEnterAsync(limit));
        Assert.True(slow.ConnectionClosed.WaitHandle.WaitOne(Deadline));
        slow.Flush.SetResult(default);
        await served.WaitAsync(Deadline);
    }

    [Fact]
    public async Task An_HTTP_2_connection_can_be_replaced_when_all_its_requests_stall()
    {
        using var limit = new ConnectionLimit(1, _time, NullLogger.Instance);
        await using var connection = new Connection();
        Task served = limit.ServeAsync(connection, _ => connection.Flush.Task);
        TrackedConnection tracked = connection.Features.Get<TrackedConnection>()!;
        (tracked.IsAuthenticated, tracked.Http2) = (true, new Http2Requests(new HttpScheduler(), _time));
        ClientProgress[] clients = [await BeginAsync(), await BeginAsync()];
        clients[0].BeginWaitingForBody();
        _time.AdvanceSeconds((int)ClientProgress.StallThreshold.TotalSeconds);
        Assert.False(await TryEnterAsync(limit));
        clients[1].BeginWaitingForBody();
        Assert.False(await TryEnterAsync(limit));
        _time.AdvanceSeconds((int)ClientProgress.StallThreshold.TotalSeconds);
        Assert.True(await TryEnterAsync(limit));
        connection.Flush.SetResult(default);
        await served.WaitAsync(Deadline);

        // Begins a request that lasts as long as the connection.
        async Task<ClientProgress> BeginAsync()
        {
            var begun = new TaskCompletionSource<ClientProgress>(TaskCreationOptions.RunContinuationsAsynchronously);
            _ = tracked.Http2.ServeAsync(new DefaultHttpContext(), context =>
            {
                Assert.True(tracked.TryBeginRequest());
                begun.SetResult(context.Features.Get<ClientProgress>()!);
                return connection.Flush.Task;
            });
            return await begun.Task.WaitAsync(Deadline);
        }
    }

    [Fact]
    public async Task A_connection_is_idle_when_its_last_request_has_ended()
    {
        using var limit = new ConnectionLimit(1, _time, NullLogger.Instance);
        await using var connection = new Connection();
        Task served = limit.ServeAsync(connection, _ => connection.Flush.Task);
        TrackedConnection tracked = connection.Features.Get<TrackedConnection>()!;
        tracked.IsAuthenticated = true;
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
    public async Task Connections_without_a_valid_token_are_replaced_first()
    {
        using var limit = new ConnectionLimit(3, _time, NullLogger.Instance);
        await using Connection idle = new(),
            busy = new(),
            unknown = new();
        Task[] served =
        [
            .. new[] { idle, busy, unknown }.Select(one =>
            {
                _time.AdvanceSeconds(1);
                return limit.ServeAsync(one, connection =>
                {
                    TrackedConnection tracked = connection.Features.Get<TrackedConnection>()!;
                    tracked.IsAuthenticated = one != unknown;
                    Assert.True(one == idle || tracked.TryBeginRequest());
                    return one.Flush.Task;
                });
            }),
        ];
        Assert.True(await TryEnterAsync(limit));
        Assert.Equal(
            [false, false, true],
            new[] { idle, busy, unknown }.Select(static one => one.ConnectionClosed.IsCancellationRequested)
        );
        Assert.True(await TryEnterAsync(limit));
        foreach (Connection one in new[] { idle, busy, unknown })
        {
            one.Abort(new ConnectionAbortedException());
            one.Flush.SetResult(default);
        }

        await Task.WhenAll(served).WaitAsync(Deadline);
    }

    [Fact]
    public async Task Clients_can_read_their_last_responses_when_the_host_stops()
    {
        using var limit = new ConnectionLimit(3, _time, NullLogger.Instance);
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

    private static async Task<bool> TryEnterAsync(ConnectionLimit limit)
    {
        bool isServed = false;
        await using var connection = new Connection();
        await limit
            .ServeAsync(connection, connection =>
            {
                isServed = true;
                connection.Abort(new ConnectionAbortedException());
                return Task.CompletedTask;
            })
            .WaitAsync(Deadline);
        return isServed;
    }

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
