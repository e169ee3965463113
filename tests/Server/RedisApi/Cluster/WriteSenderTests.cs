using System.Collections.Concurrent;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Writes;
using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.RedisApi.Cluster;

/// <summary>The work of a sender after the primary's answer. The clocks move only if a test moves them.</summary>
public sealed class WriteSenderTests : IAsyncLifetime
{
    private const int MaxRecordBytes = 100_000;
    private const string Publish = "EVAL return(redis.call('publish','channel','text')) 0";

    private readonly TestTime _time = new();
    private readonly TestTime _nodeTime = new() { HasSystemTimers = true };
    private readonly ConcurrentQueue<CommandRequest> _writes = new();
    private readonly ConcurrentQueue<Task<Reply<MessageReply>>> _drains = new();
    private Task<WriteResult>? _nextResult;
    private RedisTestServer _server = null!;
    private FakeWaitingClient _client = null!;

    public async ValueTask InitializeAsync()
    {
        _server = await RedisTestServer.StartAsync(
            settings: static usual =>
                usual with
                {
                    ShortIdempotencyMaxBytes = MaxRecordBytes,
                    LargeLimits = CommandLimits.Large(Eventually.Timeout, bytes: 128 << 20),
                },
            nodeTime: _nodeTime
        );
        var store = new SlowStore(_server.Node)
        {
            OnWrite = request =>
            {
                _writes.Enqueue(request);
                return Interlocked.Exchange(ref _nextResult, null) ?? _server.Node.WriteAsync(request).AsTask();
            },
            OnExchange = request =>
            {
                Task<Reply<MessageReply>> reply = CallBrokerAsync(request);
                _drains.Enqueue(reply);
                return reply;
            },
        };
        _client = new FakeWaitingClient(RedisTestServer.ServicesOn(store, _time));
        await SendAsync("SET first 1");
    }

    public async ValueTask DisposeAsync() => await _server.DisposeAsync();

    [Fact]
    public async Task A_long_reply_leaves_the_full_records_and_a_late_duplicate_pops_nothing()
    {
        await SendAsync($"RPUSH jobs short {new string('x', MaxRecordBytes)} last");
        await SendAsync("LPOP jobs");
        await SendAsync("LPOP jobs");
        CommandRequest pop = _writes.Last();
        long records = _server.Stored.State.ShortIdempotency.Count;
        Assert.True(_server.Stored.State.ShortIdempotencySize > MaxRecordBytes);

        await Eventually.TrueAsync(() =>
        {
            _time.FireAll(WaitTimes.CheckPeriod); // the time for which confirmations are collected
            return _server.Stored.State.ShortIdempotencyBytes < 1000;
        });

        Assert.Equal([pop.IdempotencyToken!.Key], _writes.SelectMany(static write => write.Confirmed ?? []));
        Assert.Equal(records, _server.Stored.State.ShortIdempotency.Count);
        Assert.True((await _server.Node.WriteAsync(pop)).IsReplay);
        Assert.Equal("$4 last", await SendAsync("LPOP jobs"));
    }

    [Fact]
    public async Task Only_the_client_that_has_published_waits_until_the_subscribers_have_the_message()
    {
        var poll = new MessageRequest(MessageRequestKind.Poll, Guid.NewGuid(), IsUrgent: true);
        Reply<MessageReply> opened = await CallBrokerAsync(poll);
        var earlier = new TaskCompletionSource<WriteResult>();
        _nextResult = earlier.Task;
        _ = SendAsync("SET earlier 1");
        await Eventually.TrueAsync(() => _nextResult is null);
        Task<string> publisher = SendAsync(Publish);
        Task<string> other = SendAsync("SET other 1");
        earlier.SetResult(await _server.Node.WriteAsync(_writes.Last()));

        Assert.Equal("+OK", await other);
        Assert.Equal(2, _writes.Last().Pipelines.Length);
        await Eventually.TrueAsync(() => !_drains.IsEmpty || publisher.IsCompleted);
        Assert.Equal("+OK", await SendAsync("SET later 1"));
        poll = poll with { Timeline = opened.Value!.Timeline, Position = opened.Value!.Position };
        Reply<MessageReply> fetched = await CallBrokerAsync(poll);
        Assert.Single(fetched.Value!.Messages!);
        Assert.False(publisher.IsCompleted || _drains.Single().IsCompleted);

        _ = CallBrokerAsync(poll with { Position = fetched.Value!.Position });
        Assert.Equal(":0", await publisher);
    }

    [Fact]
    public async Task Without_subscribers_a_script_that_publishes_needs_no_further_call()
    {
        Assert.Equal(":0", await SendAsync(Publish));
        Assert.Empty(_drains);
    }

    [Fact]
    public async Task A_command_that_is_too_large_for_the_nodes_is_not_repeated()
    {
        _nextResult = Task.FromResult(new WriteResult(WriteOutcome.TooLarge, Version: default, Node: "", "too large"));
        Assert.Equal("ERR too large", await SendAsync("SET key 1"));
    }

    [Fact]
    public async Task A_large_command_travels_once_although_the_sender_has_no_recent_position()
    {
        int transfers = 0;
        var store = new SlowStore(_server.Node)
        {
            BeforeWrite = (request, _) =>
            {
                transfers += request is CommandRequest { IsLarge: true } ? 1 : 0;
                return Task.CompletedTask;
            },
        };
        var client = new FakeWaitingClient(RedisTestServer.ServicesOn(store, _time));

        Assert.Equal(":2", await client.AskAsync("INCR first", isLarge: true));
        Assert.Equal(1, transfers);
    }

    private Task<Reply<MessageReply>> CallBrokerAsync(MessageRequest request) =>
        _server.Node.CallBrokerAsync(request).AsTask();

    private Task<string> SendAsync(string command) => _client.AskAsync(command);
}
