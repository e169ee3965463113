using System.Collections.Concurrent;
using System.Text;
using Diststore.Cluster.Context;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Writes;
using Diststore.Server.Calls;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Redis;

namespace Diststore.Server.Tests.Calls;

/// <summary>
/// The writes of HTTP clients at a real node. The clock of their waits moves only if a test moves it.
/// </summary>
public sealed class TransactionSenderTests : IAsyncLifetime
{
    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly CancellationTokenSource _stopping = new();
    private readonly ConcurrentQueue<CommandRequest> _requests = new();
    private RedisTestServer _server = null!;
    private SlowStore _store = null!;
    private ClusterCalls _cluster = null!;
    private TransactionSender _sender = null!;

    public ValueTask InitializeAsync() => ValueTask.CompletedTask;

    public async ValueTask DisposeAsync()
    {
        await _stopping.CancelAsync();
        _time.Advance(_cluster.Times.MaxStopTime);
        await _server.DisposeAsync();
        _stopping.Dispose();
    }

    [Theory]
    [InlineData(true, false)]
    [InlineData(false, false)]
    [InlineData(true, true)]
    [InlineData(false, true)]
    public async Task A_write_whose_answer_is_lost_is_done_once(bool hasRun, bool hasOwnKey)
    {
        await StartAsync();
        Task<CommandRequest> lost = LoseNextAnswer(hasRun);

        WriteResult result = await SendAsync(Increment("n"), hasOwnKey);
        await _server.Node.WriteAsync(await lost);

        Assert.Equal((WriteOutcome.Created, 1), (result.Outcome, result.Results![0].Number));
        Assert.Equal(hasRun && hasOwnKey, result.IsReplay);
        Entry entry = (await _server.Node.GetAsync("n")).Entry!;
        Assert.Equal(("1", result.Version), (Encoding.ASCII.GetString(entry.Value!), entry.Version));
    }

    [Theory]
    [InlineData(WriteOutcome.NotFound, false)]
    [InlineData(WriteOutcome.NotFound, true)]
    [InlineData(WriteOutcome.ConditionFailed, false)]
    [InlineData(WriteOutcome.ConditionFailed, true)]
    public async Task After_a_refused_repetition_the_late_first_attempt_does_nothing(
        WriteOutcome refusal,
        bool hasOwnKey
    )
    {
        await StartAsync();
        Task<CommandRequest> lost = LoseNextAnswer(hasRun: false);
        Condition? condition = refusal == WriteOutcome.ConditionFailed ? Condition.Exists : null;

        WriteResult result = await SendAsync(new Write("key", Value: null, Condition: condition), hasOwnKey);
        await SendAsync(Put("key", "later"));
        await _server.Node.WriteAsync(await lost);

        Assert.Equal(refusal, result.Outcome);
        Assert.Equal("later", await ReadAsync("key"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_new_timeline_leaves_the_outcome_unknown(bool hasOwnKey)
    {
        await StartAsync();
        _store.OnTransactions = async request =>
            request.IsRepeat
                ? await _server.Node.WriteAsync(request.WithPosition(new CommittedPosition(Guid.NewGuid(), 1)))
                : SlowStore.Unknown;

        Assert.Equal(WriteOutcome.Unknown, (await SendAsync(Increment("n"), hasOwnKey)).Outcome);
        Assert.Null(await ReadAsync("n"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task After_a_hang_up_only_the_same_client_waits_and_its_second_write_stays(bool hasOwnKey)
    {
        await StartAsync();
        var thaw = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<CommandRequest> frozen = HoldNextRequest(thaw.Task);
        using var hangUp = new CancellationTokenSource();
        Task first = _sender.SendAsync(Transaction.Of(Put("key", "first")), "client", hangUp.Token, TokenIf(hasOwnKey));
        await frozen;
        _time.Advance(WaitTimes.MinClientTimeout);
        await hangUp.CancelAsync();

        Task<WriteResult> second = SendAsync(Put("key", "second"));
        WriteResult other = await _sender.SendAsync(Transaction.Of(Put("other", "1")), "another client", default);
        Assert.True(other.IsAcknowledged);
        Assert.False(second.IsCompleted);
        thaw.SetResult();
        await Task.WhenAll(first, second);

        Assert.Equal("second", await ReadAsync("key"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_write_whose_client_hangs_up_at_once_does_not_overwrite_the_next_one(bool hasOwnKey)
    {
        await StartAsync();
        var thaw = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<CommandRequest> lost = LoseNextAnswer(hasRun: false, until: thaw.Task);
        using var hangUp = new CancellationTokenSource();
        Task first = _sender.SendAsync(Transaction.Of(Put("key", "old")), "client", hangUp.Token, TokenIf(hasOwnKey));
        await lost;
        await hangUp.CancelAsync();

        Task<WriteResult> second = SendAsync(Put("key", "new"));
        Assert.True((await SendAsync(Put("other", "1"))).IsAcknowledged);
        Assert.False(second.IsCompleted);
        thaw.SetResult();
        await Task.WhenAll(first, second);
        await _server.Node.WriteAsync(await lost);

        Assert.Equal("new", await ReadAsync("key"));
    }

    [Fact]
    public async Task A_write_waits_for_a_delayed_one_of_its_key_although_no_hang_up_is_known()
    {
        await StartAsync();
        var time = new TestTime();
        _sender = SenderOn(new(_store, RedisTestServer.Times, time, default));
        await SendAsync(Put("key", "first"));
        var thaw = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<CommandRequest> frozen = HoldNextRequest(thaw.Task);

        // Outside of the test's synchronization context, a timer has had its effect when it returns.
        Task<WriteResult> old = await Task.Run(() => Task.FromResult(SendAsync(Put("key", "old"), hasOwnKey: true)));
        await frozen;
        await Task.Run(() => time.AdvanceAndFire(WaitTimes.MinClientTimeout));
        Task<WriteResult> next = SendAsync(Put("key", "new"));
        await SendAsync(Put("other", "1"));
        thaw.SetResult();
        await Task.WhenAll(old, next);

        Assert.Equal("new", await ReadAsync("key"));
    }

    [Fact]
    public async Task A_shared_request_is_cancelled_only_when_all_its_clients_have_given_up()
    {
        await StartAsync();
        var time = new TestTime();
        var arrived = new TaskCompletionSource<CancellationToken>();
        var thaw = new TaskCompletionSource();
        var store = new SlowStore(_server.Node)
        {
            BeforeWrite = (_, cancellation) =>
            {
                arrived.TrySetResult(cancellation);
                return thaw.Task;
            },
        };
        var writes = new WriteCalls(new(store, RedisTestServer.Times, time, default), Random.Shared);
        using var patient = new CancellationTokenSource();
        var clients = new WaitingClients(
            writes.BeginWrite(new CancellableClient(new CancellationToken(canceled: true))),
            writes.BeginWrite(new CancellableClient(patient.Token))
        );
        Task sending = writes.SendOnceAsync(new CommandRequest([], writes.NewToken()), clients);
        CancellationToken request = await arrived.Task;

        time.Advance(WaitTimes.DisconnectCheckDelay);
        Assert.False(clients.HasGivenUp(isDelayed: true));
        Assert.False(request.IsCancellationRequested);
        await patient.CancelAsync();
        Assert.False(clients.HasGivenUp(isDelayed: true));
        Assert.True(request.IsCancellationRequested);

        thaw.SetResult();
        await sending;
    }

    [Fact]
    public async Task Large_writes_are_sent_in_their_order_and_not_all_at_once()
    {
        await StartAsync();
        var thaw = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        _store.OnTransactions = async request =>
        {
            await (request.SizeBytes > Write.LargeWriteBytes ? thaw.Task : Task.CompletedTask);
            return await _server.Node.WriteAsync(request);
        };
        byte[] value = new byte[4_000_000];

        Task<WriteResult>[] writes = [.. Enumerable.Range(0, 20).Select(i => SendAsync(new Write($"{i}", value)))];
        await SendAsync(Put("small", "1"));
        Assert.Equal(["0", "1", "2", "3", "small"], _requests.SelectMany(static request => request.ListKeys()));
        thaw.SetResult();

        Assert.All(await Task.WhenAll(writes), static result => Assert.True(result.IsAcknowledged));
    }

    [Fact]
    public async Task After_an_unknown_outcome_the_next_write_of_the_client_waits_for_the_fence()
    {
        await StartAsync();
        var mayFence = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        CommandRequest? lost = null;
        _store.OnTransactions = async request =>
        {
            lost ??= request;
            if (request.IsRepeat)
            {
                _time.Advance(_cluster.Times.MaxWait);
                await mayFence.Task;
            }

            return request == lost ? SlowStore.Unknown : await _server.Node.WriteAsync(request);
        };
        Assert.Equal(WriteOutcome.Unknown, (await SendAsync(Put("key", "first"))).Outcome);

        Task<WriteResult> second = SendAsync(Put("key", "second"));
        await _sender.SendAsync(Transaction.Of(Put("other", "1")), "another client", default);
        Assert.False(second.IsCompleted);
        mayFence.SetResult();
        await second;
        await _server.Node.WriteAsync(lost!);

        Assert.Equal("second", await ReadAsync("key"));
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task The_writes_of_a_shared_request_do_not_touch_each_other(bool isAnswerLost)
    {
        await StartAsync();
        _server.Stored.RecentSpace = DiskSpace.Low;
        await Eventually.TrueAsync(async () => (await SendAsync(Put("new", "1"))).Outcome == WriteOutcome.OverQuota);
        using var hangUp = new CancellationTokenSource();
        Transaction[] writes =
        [
            Transaction.Of(Put("first", "2") with { Condition = Condition.Absent }),
            Transaction.Of(Put("grows", "1")),
            Transaction.Of(Put("first", "too large for the limit of the sender")),
            Transaction.Of(Increment("first")),
            Transaction.Of(Increment("first")),
            Transaction.Of(new Write("missing", Value: null)),
        ];
        Task<WriteResult>[] sending = await SendInOneRequestAsync(
            () => [.. writes.Select((write, i) => _sender.SendAsync(write, i, i == 5 ? hangUp.Token : default))],
            async request =>
            {
                await hangUp.CancelAsync();
                WriteResult result = await _server.Node.WriteAsync(request);
                return isAnswerLost ? SlowStore.Unknown : result;
            }
        );

        WriteResult[] results = await Task.WhenAll(sending[..5]);
        Assert.Equal(
            [
                WriteOutcome.ConditionFailed,
                WriteOutcome.OverQuota,
                WriteOutcome.TooLarge,
                WriteOutcome.Replaced,
                WriteOutcome.Replaced,
            ],
            results.Select(static result => result.Outcome)
        );
        Assert.Contains("disk", results[1].Detail, StringComparison.Ordinal);
        Assert.Equal([2, 3], results[3..].Select(static result => result.Results![0].Number));
        Assert.Equal(results[3].Version.Sequence + 1, results[4].Version.Sequence);
    }

    [Fact]
    public async Task A_large_write_goes_alone()
    {
        await StartAsync();
        Write[] writes = [Put("a", "1"), new("large", new byte[Write.LargeWriteBytes]), Put("b", "1")];
        Task<CommandRequest> held = HoldNextRequest(Eventually.TrueAsync(() => _requests.Count >= 3));

        await Task.WhenAll(writes.Select(write => SendAsync(write)));

        await held;
        Assert.All(_requests, static request => Assert.Single(request.ListTransactions()));
    }

    [Fact]
    public async Task Scarce_records_are_kept_for_fences_and_plain_writes_go_on_without_one()
    {
        await StartAsync(static usual => usual with { ShortIdempotencyMaxBytes = 8000 });
        var thaw = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<CommandRequest> lost = LoseNextAnswer(hasRun: false, until: thaw.Task);
        Task<WriteResult> inDoubt = SendAsync(Increment("n"));
        await lost;

        for (int i = 0; i < 200; i++)
        {
            Assert.True((await SendAsync(Put("key", "1"))).IsAcknowledged);
        }

        Assert.Null(_requests.Last().IdempotencyToken);
        thaw.SetResult();
        Assert.Equal(1, (await inDoubt).Results![0].Number);

        // Without a record, a lost answer cannot be recovered, and the write must not be sent again.
        _store.OnTransactions = async request =>
        {
            WriteResult result = await _server.Node.WriteAsync(request);
            return request.IdempotencyToken is null ? SlowStore.Unknown : result;
        };
        Assert.Equal(WriteOutcome.Unknown, (await SendAsync(Increment("n"))).Outcome);
        Assert.Equal("2", await ReadAsync("n"));
    }

    [Fact]
    public async Task A_fence_needs_no_room_among_the_records_and_carries_no_value()
    {
        await StartAsync(static usual => usual with { ShortIdempotencyMaxBytes = 8000 });
        WriteResult filling;
        do
        {
            IdempotencyToken token = TokenIf(hasOwnKey: true)! with { Lifetime = IdempotencyToken.MaxShortLifetime };
            filling = await _sender.SendAsync(Transaction.Of(Put("key", "1")), "another client", default, token);
        } while (filling.IsAcknowledged);
        _ = LoseNextAnswer(hasRun: true);

        WriteResult result = await SendAsync(new Write("large", new byte[1 << 20]));

        Assert.Equal(WriteOutcome.Created, result.Outcome);
        Assert.InRange(_requests.Single(static request => request.IsRepeat).SizeBytes, 1, 1000);
    }

    [Fact]
    public async Task A_stop_does_not_fail_a_write_while_the_primary_answers()
    {
        await StartAsync();
        await _stopping.CancelAsync();
        _time.Advance(WaitTimes.Drain);
        _ = LoseNextAnswer(hasRun: false);

        Assert.Equal(1, (await SendAsync(Increment("n"))).Results![0].Number);
    }

    [Fact]
    public async Task Five_thousand_writes_wait_through_an_outage_without_being_sent_again_and_again()
    {
        const int Writes = 5000;
        await StartAsync();
        await BeginOutageAsync();
        _requests.Clear();

        Task<WriteResult>[] writes = [.. Enumerable.Range(0, Writes).Select(_ => SendAsync(Increment("n")))];
        _time.Advance(TimeSpan.FromSeconds(10));
        await Eventually.TrueAsync(() => _requests.Count >= 3);
        Assert.All(_requests, static probe => Assert.Empty(probe.ListTransactions()));
        _store.WriteRefusal = null;

        IEnumerable<long> numbers = (await Task.WhenAll(writes)).Select(static result =>
            result.Results![0].Number!.Value
        );
        Assert.Equal(Enumerable.Range(1, Writes), numbers.Select(static number => (int)number).Order());
    }

    [Theory]
    [InlineData(false, false)]
    [InlineData(false, true)]
    [InlineData(true, false)]
    public async Task The_wait_ends_after_the_failover_timeout_or_a_stop(bool stops, bool hasOwnKey)
    {
        await StartAsync();
        await BeginOutageAsync();
        Task<WriteResult> write = SendAsync(Increment("n"), hasOwnKey);

        if (stops)
        {
            await _stopping.CancelAsync();
        }

        _time.Advance(stops ? WaitTimes.Drain : _cluster.Times.FailoverTimeout);

        Assert.Equal(WriteOutcome.Unavailable, (await write).Outcome);
        Assert.Equal(WriteOutcome.Unavailable, (await SendAsync(Increment("n"), hasOwnKey)).Outcome);
        Assert.Null(await ReadAsync("n"));
    }

    [Fact]
    public async Task A_read_waits_through_an_outage_unless_it_asks_only_for_a_copy()
    {
        await StartAsync();
        _store.RefusesReads = true;
        var client = new CancellableClient(CancellationToken.None);
        var strong = new ReadOptions(IsStrong: true);

        Task<MultiGetResult> read = _cluster.ReadManyAsync(new(["first"], strong), client).AsTask();
        await Eventually.TrueAsync(() => _cluster.Reads.Reason is not null);
        ReadResult cached = await _cluster.GetAsync("first", strong with { OnlyIfCached = true }, client);
        Assert.False(read.IsCompleted);
        _store.RefusesReads = false;

        Assert.NotEqual(ReadOutcome.Unavailable, cached.Outcome);
        Assert.NotNull((await read).Entries[0]);
    }

    [Theory]
    [InlineData("p/", 100, "first p pp r redis/1/k rest", false)]
    [InlineData("p", 3, "first pp r redis/1/k rest", true)]
    [InlineData("r", 100, "first p p/1 p/2 pp redis/1/k", false)]
    [InlineData("", 100, "", false)]
    public async Task A_delete_by_prefix_takes_the_matching_keys_up_to_its_limit(
        string prefix,
        int limit,
        string left,
        bool hasMore
    )
    {
        await StartAsync();
        string[] keys = ["first", "p", "p/1", "p/2", "pp", "r", "redis/1/k", "rest"];
        await Task.WhenAll(keys.Select(key => SendAsync(Put(key, "1"))));

        PrefixDeleteResult result = await DeleteAsync(prefix, limit);

        string[] remaining = await ListAsync();
        Assert.Equal(left, string.Join(' ', remaining));
        Assert.Equal((keys.Length - remaining.Length, hasMore), (result.Deleted, result.HasMore));
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_delete_by_prefix_through_a_failover_counts_exactly_and_spares_later_keys(bool hasRun)
    {
        const int Keys = (2 * ListQuery.MaxLimit) + 7;
        await StartAsync();
        await Task.WhenAll(Enumerable.Range(0, Keys).Select(number => SendAsync(Put($"p/{number:0000}", "1"))));
        Task<CommandRequest> lost = LoseNextAnswer(hasRun);

        PrefixDeleteResult result = await DeleteAsync("p/", limit: 10_000);
        await SendAsync(Put("p/0000", "later"));
        await _server.Node.WriteAsync(await lost);

        Assert.Equal((WriteOutcome.Done, Keys, false), (result.Result.Outcome, result.Deleted, result.HasMore));
        Assert.Equal(["first", "p/0000"], await ListAsync());
    }

    [Fact]
    public async Task A_delete_by_prefix_spares_later_writes_and_goes_on_without_its_client()
    {
        const int Keys = ListQuery.MaxLimit + 7;
        await StartAsync();
        await Task.WhenAll(Enumerable.Range(0, Keys).Select(number => SendAsync(Put($"p/{number:0000}", "1"))));
        using var clientGone = new CancellationTokenSource();
        string[] later = ["p/0005", "p/1003", "p/z"];
        var writing = new Lazy<Task>(async () =>
        {
            await _server.Node.WriteAsync(new Transaction([.. later.Select(key => Put(key, "later"))], []));
            await clientGone.CancelAsync();
        });
        _store.OnWrite = async request =>
        {
            await writing.Value;
            return await _server.Node.WriteAsync(request);
        };

        PrefixDeleteResult result = await DeleteAsync("p/", limit: 10_000, clientGone.Token);

        string[] remaining = await ListAsync();
        Assert.Equal(["first", .. later], remaining);
        Assert.Equal((WriteOutcome.Done, Keys - 2, false), (result.Result.Outcome, result.Deleted, result.HasMore));
    }

    [Fact]
    public async Task A_delete_by_prefix_that_fails_midway_does_not_say_that_nothing_was_done()
    {
        await StartAsync();
        await Task.WhenAll(Enumerable.Range(0, 1300).Select(number => SendAsync(Put($"p/{number:0000}", "1"))));
        _store.OnWrite = async request =>
            request.Pipelines is [[DeletePage { Deletion.After: "" }]]
                ? await _server.Node.WriteAsync(request)
                : SlowStore.NoMaster with
                {
                    Outcome = WriteOutcome.OverQuota,
                };

        PrefixDeleteResult result = await DeleteAsync("p/", limit: 1300);

        Assert.Equal(
            (WriteOutcome.Unknown, DeletePage.MaxLimit, true),
            (result.Result.Outcome, result.Deleted, result.HasMore)
        );
    }

    private static Write Put(string key, string value) => new(key, Encoding.ASCII.GetBytes(value));

    private static Write Increment(string key) => new(key, Value: null, Kind: WriteKind.Add, Increment: 1);

    private static TransactionSender SenderOn(ClusterCalls cluster, int maxValueBytes = int.MaxValue) =>
        new(cluster, new WriteSender(cluster, Random.Shared, maxValueBytes));

    private static IdempotencyToken? TokenIf(bool hasOwnKey)
    {
        byte[] hash = [.. Guid.NewGuid().ToByteArray(), .. new byte[16]];
        return hasOwnKey ? new(SystemKeys.IdempotencyRecord(hash), Fingerprint: hash) : null;
    }

    // The first write gives the sender a position.
    private async Task StartAsync(Func<NodeSettings, NodeSettings>? settings = null)
    {
        _server = await RedisTestServer.StartAsync(settings: settings);
        _store = new SlowStore(_server.Node)
        {
            BeforeWrite = (request, _) =>
            {
                _requests.Enqueue(request);
                return Task.CompletedTask;
            },
        };
        _cluster = new ClusterCalls(
            _store,
            RedisTestServer.Times with
            {
                MaxStopTime = 10 * WaitTimes.Drain,
            },
            _time,
            _stopping.Token
        );
        _sender = SenderOn(_cluster);
        Assert.True((await SendAsync(Put("first", "1"))).IsAcknowledged);
        _requests.Clear();
    }

    private Task<WriteResult> SendAsync(Write write, bool hasOwnKey = false) =>
        _sender.SendAsync(Transaction.Of(write), "client", default, TokenIf(hasOwnKey)).WaitAsync(Eventually.Timeout);

    private Task<PrefixDeleteResult> DeleteAsync(string prefix, int limit, CancellationToken clientGone = default) =>
        new PrefixDeleter(_cluster, new WriteSender(_cluster, Random.Shared, int.MaxValue))
            .DeleteAsync(prefix, limit, "client", clientGone)
            .WaitAsync(Eventually.Timeout, CancellationToken.None);

    private async Task<string[]> ListAsync()
    {
        Reply<ListResult> page = await _server.Node.ListAsync(new ListQuery("", After: null, ListQuery.MaxLimit));
        return [.. page.Value!.Keys.Select(static listed => listed.Key)];
    }

    private async Task<string?> ReadAsync(string key) =>
        (await _server.Node.GetAsync(key)).Entry?.Value is { } value ? Encoding.ASCII.GetString(value) : null;

    // Returns when a probe has failed. A write of another client waits meanwhile.
    private async Task BeginOutageAsync()
    {
        _store.WriteRefusal = SlowStore.NoMaster;
        _ = _sender.SendAsync(Transaction.Of(Put("other", "1")), "another client", default);
        await Eventually.TrueAsync(() => _requests.Count >= 3);
    }

    private Task<CommandRequest> LoseNextAnswer(bool hasRun, Task? until = null) =>
        ReplaceNextAnswer(async request =>
        {
            if (hasRun)
            {
                await _server.Node.WriteAsync(request);
            }

            await (until ?? Task.CompletedTask);
            return SlowStore.Unknown;
        });

    private Task<CommandRequest> HoldNextRequest(Task until) =>
        ReplaceNextAnswer(async request =>
        {
            await until;
            return await _server.Node.WriteAsync(request);
        });

    // The task returns the request when it arrives.
    private Task<CommandRequest> ReplaceNextAnswer(Func<CommandRequest, Task<WriteResult>> answer)
    {
        var next = new TaskCompletionSource<CommandRequest>(TaskCreationOptions.RunContinuationsAsynchronously);
        _store.OnTransactions = request =>
            next.TrySetResult(request) ? answer(request) : _server.Node.WriteAsync(request).AsTask();
        return next.Task;
    }

    // Writes share a request if they arrive while another one is under way, and no timer ends the collection.
    private async Task<Task<WriteResult>[]> SendInOneRequestAsync(
        Func<Task<WriteResult>[]> send,
        Func<CommandRequest, Task<WriteResult>> answer
    )
    {
        _sender = SenderOn(
            new(_store, RedisTestServer.Times, new TestTime(), default),
            maxValueBytes: IntegerValue.MaxBytes
        );
        await SendAsync(new Write("missing", Value: null));
        var collected = new TaskCompletionSource(TaskCreationOptions.RunContinuationsAsynchronously);
        Task<CommandRequest> held = HoldNextRequest(collected.Task);
        _ = SendAsync(new Write("missing", Value: null));
        await held;
        Task<CommandRequest> shared = ReplaceNextAnswer(answer);
        Task<WriteResult>[] sending = send();
        collected.SetResult();
        Assert.Equal(sending.Length, (await shared).ListTransactions().Length);
        return sending;
    }
}
