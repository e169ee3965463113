using System.Globalization;
using System.Net;
using System.Net.Sockets;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Writes;
using Diststore.RedisApi.Cluster;
using Diststore.RedisApi.Sessions;
using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>Commands wait for a primary, and what ends that wait. Tests move the port's clock forward.</summary>
public sealed class WaitingTests : IAsyncLifetime
{
    private static readonly TimeSpan FailoverTimeout = RedisTestServer.Times.FailoverTimeout;

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private Func<CommandRequest, CancellationToken, Task> _beforeWrite = static (_, _) => Task.CompletedTask;
    private Func<CommandRequest, Task<WriteResult>>? _write;
    private RedisTestServer _server = null!;
    private SlowStore _store = null!;
    private int _attempts; // writes with commands
    private int _probes;

    private OutageMonitor Writes => _server.RedisServices.Writes.Calls.Outages;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(portTime: _time, store: node =>
            _store = new SlowStore(node)
            {
                BeforeWrite = (request, cancellation) => BeforeWriteAsync((CommandRequest)request, cancellation),
                OnWrite = request => _write?.Invoke(request) ?? node.WriteAsync(request).AsTask(),
            }
        );
        await AskAsync("SET k 1");
    }

    public async ValueTask DisposeAsync()
    {
        _store.WriteRefusal = null;
        _store.RefusesReads = false;
        await _server.DisposeAsync();
    }

    [Theory]
    [InlineData("INCR k", ":2")]
    [InlineData("EVAL return(7) 0", ":7")]
    [InlineData("SCRIPT LOAD return(1)", "930269f31393d0be681588b6ab08dccee7d6bb67")]
    [InlineData("PUBLISH channel 1", ":0")]
    [InlineData("GET k", "1")]
    [InlineData("TTL k", ":-1")]
    public async Task A_command_waits_until_a_primary_is_back(string command, string expected)
    {
        _store.WriteRefusal = SlowStore.NoMaster;
        _store.RefusesReads = true;
        Task<string> reply = AskAsync(command);
        await Eventually.TrueAsync(() => (Writes.Reason ?? _server.RedisServices.Cluster.Reads.Reason) is not null);

        _time.Advance(FailoverTimeout - WaitTimes.RetryPause);
        Assert.Equal("+PONG", await AskAsync("PING"));
        Assert.False(reply.IsCompleted);
        _store.WriteRefusal = null;
        _store.RefusesReads = false;

        Assert.Equal(expected, await reply);
    }

    [Fact]
    public async Task After_the_timeout_writes_fail_at_once_until_a_primary_is_back_and_reads_go_on()
    {
        Task<string> first = await BeginOutageAsync(SlowStore.NoMaster);
        _time.Advance(FailoverTimeout);
        Assert.Equal("-LOADING nothing was done: no master", await first);
        int attempts = _attempts;

        Assert.Equal("-LOADING nothing was done: no master", await AskAsync("INCR k"));
        Assert.StartsWith("-LOADING", await AskAsync("BLPOP list 0.01"), StringComparison.Ordinal);
        Assert.Equal("1", await AskAsync("GET k"));
        Assert.Equal(attempts, _attempts);

        _store.WriteRefusal = null;
        await Writes.Recovery.WaitAsync(Eventually.Timeout);
        Assert.Equal(":2", await AskAsync("INCR k"));
    }

    [Fact]
    public async Task An_outage_that_ends_without_a_client_leaves_no_timeout_behind()
    {
        Task<string> first = await BeginOutageAsync(SlowStore.NoMaster);
        _store.WriteRefusal = null;
        await first;

        _time.Advance(2 * FailoverTimeout);

        Assert.Equal(":3", await AskAsync("INCR k"));
    }

    [Fact]
    public async Task A_process_that_was_idle_for_the_whole_outage_does_not_wait_again()
    {
        using Wire idle = await _server.ConnectAsync();
        await idle.AskAsync("PING");
        _store.TimeWithoutPrimary = FailoverTimeout;
        _store.WriteRefusal = SlowStore.NoMaster;
        Assert.Null(await idle.ReadAsync()); // a node disconnects its clients once, when it notices the loss

        Assert.Equal("-LOADING nothing was done: no master", await AskAsync("INCR k"));
    }

    [Fact]
    public async Task A_busy_primary_ends_no_wait_before_twice_the_time_of_a_large_command()
    {
        var busy = new WriteResult(WriteOutcome.Busy, Version: default, Node: "", RefusalText.LargeWriteRuns);
        Task<string> first = await BeginOutageAsync(busy);
        for (int i = 0; i < 4; i++)
        {
            await TwoProbesAsync();
            Assert.False(first.IsCompleted);
            _time.Advance(RedisTestServer.Times.MaxWait / 4);
        }

        Assert.Equal($"-LOADING nothing was done: {RefusalText.LargeWriteRuns}", await first);
    }

    [Fact]
    public async Task During_an_outage_only_probes_are_sent()
    {
        Task<string> first = await BeginOutageAsync(SlowStore.NoMaster);
        int attempts = _attempts;
        Task<string>[] others = [.. Enumerable.Range(0, 100).Select(_ => AskAsync("INCR k"))];
        await Eventually.TrueAsync(() => _server.RedisServices.Sessions.Values.Count(IsWaiting) == 101);
        await TwoProbesAsync();
        Assert.Equal(attempts, _attempts);

        _store.WriteRefusal = null;

        Assert.Equal(101, (await Task.WhenAll([first, .. others])).Distinct().Count());

        static bool IsWaiting(Session session) => session.LastCommand is not null;
    }

    [Fact, Trait("Category", "long")]
    public async Task A_blocking_command_returns_nil_on_time()
    {
        _ = await BeginOutageAsync(SlowStore.NoMaster);
        Task<string> pop = AskAsync("BLPOP list 0.001");
        long began = _time.GetTimestamp();

        await Eventually.TrueAsync(() =>
        {
            _time.Advance(TimeSpan.FromMilliseconds(4));
            return pop.IsCompleted;
        });

        Assert.Equal("*-1", await pop);
        Assert.InRange(_time.GetElapsedTime(began), TimeSpan.Zero, TimeSpan.FromSeconds(2.5));
    }

    [Fact, Trait("Category", "long")]
    public async Task A_write_that_hangs_gets_UNKNOWN_at_the_timeout_and_fails_a_later_transaction()
    {
        _beforeWrite = static (_, _) => new TaskCompletionSource().Task;
        using Wire client = await _server.ConnectAsync();
        Task<string[]> replies = client.SendAsync("INCR k", "WATCH k", "MULTI", "INCR k", "EXEC");
        await Eventually.TrueAsync(() => _attempts > 2);

        _time.Advance(WaitTimes.DisconnectCheckDelay);
        await Eventually.TrueAsync(() => !Writes.Recovery.IsCompleted);
        _time.Advance(FailoverTimeout);

        Assert.Equal(
            ["-UNKNOWN", "-LOADING", "+OK", "+QUEUED", "*-1"],
            (await replies).Select(static reply => reply.Split(' ')[0])
        );
    }

    [Fact]
    public async Task A_write_to_a_silent_primary_is_cancelled_soon_after_its_client_has_gone()
    {
        _store.RefusesReads = true;
        var cancelled = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _beforeWrite = (_, cancellation) =>
        {
            cancellation.Register(() => cancelled.TrySetResult());
            return cancelled.Task;
        };
        using (Wire client = await _server.ConnectAsync())
        {
            await client.WriteAsync(Wire.Encode("SET k 2"));
            await Eventually.TrueAsync(() => _attempts > 2);
        }

        _time.Advance(WaitTimes.DisconnectCheckDelay);

        await cancelled.Task.WaitAsync(Eventually.Timeout);
    }

    [Theory]
    [InlineData(0)]
    [InlineData(2000)] // the connection stops reading, and so does not see the close
    public async Task The_waiting_writes_of_a_closed_connection_never_run(int laterCommands)
    {
        _ = await BeginOutageAsync(SlowStore.NoMaster);
        using var socket = new TcpClient();
        await socket.ConnectAsync(IPAddress.Loopback, _server.Port);
        using var old = new Wire(socket);
        long id = long.Parse((await old.AskAsync("CLIENT ID"))[1..], CultureInfo.InvariantCulture);
        Session waiting = _server.RedisServices.Sessions[id];
        await old.WriteAsync(Wire.Encode("SET old 1"));
        await Eventually.TrueAsync(() => waiting.LastCommand?.Name == "set");
        await old.WriteAsync(string.Concat(Enumerable.Repeat(Wire.Encode("SET old 2"), laterCommands)));

        socket.Client.Shutdown(SocketShutdown.Send);
        await Eventually.TrueAsync(waiting.HasLeft);
        Assert.True(laterCommands == 0 || !waiting.Peer.Gone.IsCancellationRequested);
        _time.Advance(WaitTimes.DisconnectCheckDelay);
        _store.WriteRefusal = null;

        await Eventually.TrueAsync(() => !_server.RedisServices.Sessions.ContainsKey(waiting.Id));
        Assert.Equal(":0", await AskAsync("EXISTS old"));
    }

    [Theory]
    [InlineData("a large command", true)]
    [InlineData("a large command", false)]
    [InlineData("a slow disk", true)]
    public async Task The_writes_of_a_closed_connection_wait_for_a_live_primary_and_stay_before_newer_ones(
        string cause,
        bool isNewerWriteLate
    )
    {
        const int Pushes = 100;
        var mayWrite = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        if (cause == "a slow disk")
        {
            _beforeWrite = (_, cancellation) => mayWrite.Task.WaitAsync(cancellation);
        }
        else
        {
            _store.WriteRefusal = new WriteResult(WriteOutcome.Busy, default, Node: "", RefusalText.LargeWriteRuns);
        }

        using var socket = new TcpClient();
        await socket.ConnectAsync(IPAddress.Loopback, _server.Port);
        using var old = new Wire(socket);
        string pushes = string.Concat(Enumerable.Repeat(Wire.Encode("RPUSH l a"), Pushes));

        // WAIT ends a pipeline, so the last write is sent only after the wait.
        await old.WriteAsync(pushes + Wire.Encode("WAIT 0 0") + Wire.Encode("SET k old"));
        socket.Client.Shutdown(SocketShutdown.Send);
        await Eventually.TrueAsync(() => _attempts > 2);
        Task<string>? newer = isNewerWriteLate ? null : AskAsync("SET k new");
        _time.Advance(2 * WaitTimes.DisconnectCheckDelay);
        ClientGroup group = _server.RedisServices.Sessions.Values.First().Group;
        await Eventually.TrueAsync(() => !_server.RedisServices.Writes.Calls.Abandoned.Of(group).IsCompleted);
        newer ??= AskAsync("SET k new");
        _store.WriteRefusal = null;
        mayWrite.SetResult();

        Assert.Equal(Enumerable.Range(1, Pushes).Select(static length => $":{length}"), await old.ReadAsync(Pushes));
        Assert.Equal("+OK", (await old.ReadAsync(2))[1]);
        Assert.Equal("+OK", await newer);
        Assert.Equal("new", await AskAsync("GET k"));
    }

    [Fact]
    public async Task A_half_closed_client_that_reads_nothing_does_not_stop_the_writes_of_its_group()
    {
        await AskAsync("SETRANGE big 1000000 x");
        int attempts = _attempts;
        var mayWrite = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _beforeWrite = (_, cancellation) => mayWrite.Task.WaitAsync(cancellation);
        using var socket = new TcpClient();
        await socket.ConnectAsync(IPAddress.Loopback, _server.Port);
        using var old = new Wire(socket);
        await old.WriteAsync(Wire.Encode("SET k old") + string.Concat(Enumerable.Repeat(Wire.Encode("GET big"), 40)));
        socket.Client.Shutdown(SocketShutdown.Send);
        await Eventually.TrueAsync(() => _attempts > attempts);
        _time.Advance(2 * WaitTimes.DisconnectCheckDelay);
        ClientGroup group = _server.RedisServices.Sessions.Values.First().Group;
        await Eventually.TrueAsync(() => !_server.RedisServices.Writes.Calls.Abandoned.Of(group).IsCompleted);
        mayWrite.SetResult();

        Assert.Equal("+OK", await AskAsync("SET k new"));
        Assert.Equal("new", await AskAsync("GET k"));
    }

    [Fact]
    public async Task The_write_in_doubt_of_a_closed_connection_is_fenced_before_the_next_write_of_its_group()
    {
        var lateReply = new TaskCompletionSource<WriteResult>(TaskCreationOptions.RunContinuationsAsynchronously);
        CommandRequest? late = null;
        _write = request => (late ??= request) == request ? lateReply.Task : _server.Node.WriteAsync(request).AsTask();
        using Wire next = await _server.ConnectAsync();
        await next.AskAsync("PING");
        ClientGroup group = _server.RedisServices.Sessions.Values.First().Group;
        using (Wire old = await _server.ConnectAsync())
        {
            await old.WriteAsync(Wire.Encode("SET k old"));
            await Eventually.TrueAsync(() => late is not null);
            _time.Advance(WaitTimes.DisconnectCheckDelay);
        }

        await Eventually.TrueAsync(() => !_server.RedisServices.Writes.Calls.Abandoned.Of(group).IsCompleted);
        Task<string> writing = next.AskAsync("SET k new");
        await TwoProbesAsync();
        Assert.False(writing.IsCompleted);
        lateReply.SetResult(SlowStore.Unknown);
        Assert.Equal("+OK", await writing);
        await _server.Node.WriteAsync(late!);

        Assert.Equal("new", await next.AskAsync("GET k"));
    }

    [Fact]
    public async Task The_write_of_a_client_that_closes_at_once_takes_effect_and_holds_up_no_neighbor()
    {
        var mayWrite = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _beforeWrite = (request, _) => request.ListKeys() is ["k"] ? mayWrite.Task : Task.CompletedTask;
        var closed = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        using (Wire hasty = await _server.ConnectAsync())
        {
            await hasty.WriteAsync(Wire.Encode("INCR k"));
            await Eventually.TrueAsync(() => _attempts > 2);
            _server.RedisServices.Sessions[_server.RedisServices.LastSessionId].Peer.Gone.Register(closed.SetResult);
        }

        await closed.Task.WaitAsync(Eventually.Timeout);
        Assert.Equal("+OK", await AskAsync("SET neighbor 1"));
        mayWrite.SetResult();
        await Eventually.TrueAsync(async () => await AskAsync("GET k") == "2");
    }

    // Returns the reply to a write that waits.
    private async Task<Task<string>> BeginOutageAsync(WriteResult refusal)
    {
        _store.WriteRefusal = refusal;
        Task<string> reply = AskAsync("INCR k");
        await Eventually.TrueAsync(() => Writes.Reason is not null);
        return reply;
    }

    private Task TwoProbesAsync()
    {
        int before = Volatile.Read(ref _probes);
        return Eventually.TrueAsync(() => Volatile.Read(ref _probes) > before + 2);
    }

    private Task BeforeWriteAsync(CommandRequest request, CancellationToken cancellation)
    {
        Interlocked.Increment(ref request.Pipelines is [] ? ref _probes : ref _attempts);
        return _beforeWrite(request, cancellation);
    }

    // Sends a command on a new connection.
    private async Task<string> AskAsync(string command)
    {
        using Wire client = await _server.ConnectAsync();
        return await client.AskAsync(command);
    }
}
