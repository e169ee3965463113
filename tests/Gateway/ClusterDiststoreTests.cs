using Diststore.Cluster.Caching;
using Diststore.Cluster.Gateways;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Health;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Writes;
using Diststore.Gateway.Settings;

namespace Diststore.Gateway.Tests;

/// <summary>A gateway's calls when nodes die, stop, stall or do not exist.</summary>
public sealed class ClusterDiststoreTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);
    private static readonly Write SomeWrite = new("key", [1]);

    [Fact]
    public async Task A_write_in_flight_has_an_unknown_outcome_as_soon_as_its_connection_drops()
    {
        var nodes = new FakeNodes(new GatewaySettings { LocalCache = { MaxBytes = default } }, "a", "b");
        nodes.Report("a");
        Task<WriteResult> write = nodes.Store.WriteAsync(SomeWrite).AsTask();
        Task<WriteResult> local = nodes.Operators.PutLocalAsync("a", "key", [1], null).AsTask();
        Assert.Equal(["a.WriteAsync", "a.PutLocalAsync"], nodes.Calls);
        Assert.False(write.IsCompleted || local.IsCompleted);

        nodes.Report("b");
        nodes.Drop("a");
        Assert.Equal(WriteOutcome.Unknown, (await write.WaitAsync(Deadline)).Outcome);
        Assert.Equal(WriteOutcome.Unknown, (await local.WaitAsync(Deadline)).Outcome);
        Assert.DoesNotContain("b.WriteAsync", nodes.Calls);
    }

    [Fact]
    public async Task Reads_in_flight_are_retried_when_their_connection_drops()
    {
        var nodes = new FakeNodes(new GatewaySettings { LocalCache = { MaxBytes = default } }, "a", "b");
        nodes.Report("a");
        nodes["b"].Answer = static (method, args) =>
            method switch
            {
                "ReadBatchAsync" => new ReadResult?[] { Found("key") },
                "GetAsync" => Found((string)args[0]!),
                "ListAsync" => new Reply<ListResult>(new([], null, default), Node: "b"),
                _ => null,
            };
        Task<ReadResult> read = nodes.Store.GetAsync("key").AsTask();
        Task<ReadResult> strong = nodes.Store.GetAsync("key", new ReadOptions { IsStrong = true }).AsTask();
        Task<Reply<ListResult>> list = nodes.Store.ListAsync(new ListQuery("", null, 1, IsStrong: true)).AsTask();
        Assert.False(read.IsCompleted || strong.IsCompleted || list.IsCompleted);

        nodes.Report("b");
        nodes.Drop("a");
        Assert.Equal("b", (await read.WaitAsync(Deadline)).Node);
        Assert.Equal("b", (await strong.WaitAsync(Deadline)).Node);
        Assert.Equal("b", (await list.WaitAsync(Deadline)).Node);
    }

    [Fact]
    public async Task Reads_of_many_keys_are_retried_when_a_node_dies_or_has_no_result()
    {
        var nodes = new FakeNodes(new GatewaySettings { LocalCache = { MaxBytes = default } }, "a", "b");
        nodes.Report("a");
        var strong = new ReadOptions(IsStrong: true);
        nodes["b"].Answer = static (method, args) =>
            method switch
            {
                "ReadFirstAsync" => ((MultiGetRequest)args[0]!).Keys.Select(Found).ToArray(),
                "ReadSnapshotAsync" => new Reply<Entry?[]>([Found("x").Entry], Node: "b"),
                _ => null,
            };
        Task<MultiGetResult> bounded = nodes.Store.ReadManyAsync(new MultiGetRequest(["x", "y"])).AsTask();
        Task<MultiGetResult> snapshot = nodes.Store.ReadManyAsync(new MultiGetRequest(["x"], strong)).AsTask();
        Assert.False(bounded.IsCompleted || snapshot.IsCompleted);
        nodes.Report("b");
        nodes.Drop("a");
        Assert.Equal(["x", "y"], (await bounded.WaitAsync(Deadline)).Entries.Select(static entry => entry!.Key));
        Assert.Equal(
            (1, "b"),
            await snapshot.WaitAsync(Deadline) is var shown ? (shown.Entries.Count, shown.Read.Node) : default
        );

        nodes["b"].Answer = static (method, _) =>
            method == "ReadFirstAsync"
                ? new ReadResult[] { new(ReadOutcome.Unavailable, null, "c", "why") }
                : new Reply<Entry?[]>(null, Refusal.Unavailable("why"), "c");
        MultiGetResult unknown = await nodes.Store.ReadManyAsync(new MultiGetRequest(["x"]));
        Assert.Equal((ReadOutcome.Unavailable, "keys[0]: why"), (unknown.Read.Outcome, unknown.Read.Detail));
        Assert.Equal(
            ReadOutcome.Unavailable,
            (await nodes.Store.ReadManyAsync(new MultiGetRequest(["x"], strong))).Read.Outcome
        );
        Assert.Empty((await nodes.Store.ReadManyAsync(new MultiGetRequest([], strong))).Entries);
    }

    [Fact]
    public void A_node_is_used_only_after_its_start_and_preferred_only_while_it_is_healthy()
    {
        var nodes = new FakeNodes(new GatewaySettings(), "a", "b");
        string? Chosen() => nodes.Pool.Choose(nodes.Pool.Primary)?.Name;
        nodes.Report("a", static state => state with { HasStarted = false });
        Assert.Null(Chosen());

        nodes.Report("a", static state => state with { NotReadyReason = "it is alone" });
        Assert.Equal("a", Chosen());
        Assert.Equal("no connected node is ready; a: it is alone", nodes.Store.NotReadyReason);

        nodes.Report("b", static state => state with { Availability = Availability.Unreachable("cut off") });
        Assert.Equal("b", Chosen());
        Assert.True(nodes.Pool is { NotReadyReason: null, Availability.HasLostPrimary: true });

        nodes.Report("a");
        Assert.Equal("a", Chosen());
        Assert.False(nodes.Pool.Availability.HasLostPrimary);
    }

    [Fact]
    public async Task Reads_without_a_named_node_are_retried_at_another_one()
    {
        foreach (
            Exception failure in new Exception[] { new NodeNotFoundException("gone"), new TimeoutException("slow") }
        )
        {
            var nodes = new FakeNodes("a", "b");
            nodes["a"].Answer = (_, _) => failure;
            nodes["b"].Answer = static (method, _) =>
                method == "GetKeysAsync" ? new Reply<KeysResult>(new(["key"], null), Node: "b") : Found("key");
            for (int i = 0; i < 4; i++)
            {
                Assert.Equal("b", (await nodes.Operators.GetLocalAsync(null, "key")).Node);
                Assert.Equal("b", (await nodes.Operators.GetKeysAsync(null, null)).Node);
                nodes.Time.Advance(GatewayTimeouts.Ejection);
                nodes.Report("a");
                nodes.Report("b");
            }

            Assert.NotEmpty(nodes["a"].Calls);
        }
    }

    [Fact]
    public async Task A_local_write_is_retried_only_if_nothing_was_sent()
    {
        var nodes = new FakeNodes("a", "b");
        nodes["a"].Answer = static (_, _) => new NodeNotFoundException("gone");
        nodes["b"].Answer = static (_, _) => new WriteResult(WriteOutcome.Created, default, "b");
        Assert.Equal("b", (await nodes.Operators.PutLocalAsync(null, "key", [1], null)).Node);
        nodes["b"].Answer = static (_, _) => new TimeoutException("slow");
        Assert.Equal(WriteOutcome.Unknown, (await nodes.Operators.PutLocalAsync(null, "key", [1], null)).Outcome);
    }

    [Fact]
    public async Task Only_a_name_without_a_live_node_is_unknown()
    {
        var nodes = new FakeNodes("a");
        nodes["nobody"].Answer = static (_, _) => new NodeNotFoundException("nobody");
        Assert.Equal(ReadOutcome.UnknownNode, (await nodes.Operators.GetLocalAsync("nobody", "key")).Outcome);
        Assert.Equal(
            WriteOutcome.UnknownNode,
            (await nodes.Operators.PutLocalAsync("nobody", "key", [1], null)).Outcome
        );
        Assert.Equal(RefusalCode.UnknownNode, (await nodes.Operators.GetKeysAsync("nobody", null)).Refusal?.Code);
        Assert.Equal(WriteOutcome.UnknownNode, (await nodes.Operators.DeleteLocalAsync("nobody", "key")).Outcome);
        Assert.Equal(RefusalCode.UnknownNode, (await nodes.Operators.StepDownAsync("nobody")).Refusal?.Code);

        nodes["a"].Answer = static (_, _) => new TimeoutException("slow");
        Assert.Equal(ReadOutcome.Unavailable, (await nodes.Operators.GetLocalAsync("a", "key")).Outcome);
        Assert.Equal(WriteOutcome.Unknown, (await nodes.Operators.PutLocalAsync("a", "key", [1], null)).Outcome);
        Assert.Equal(RefusalCode.Unavailable, (await nodes.Operators.GetKeysAsync("a", null)).Refusal?.Code);
        Assert.NotNull((await nodes.Operators.StepDownAsync("a")).Doubt);

        // Without a list of members the gateway cannot know whether the node exists.
        OperatorCalls early = new FakeNodes().Operators;
        Assert.Equal(ReadOutcome.Unavailable, (await early.GetLocalAsync("a", "key")).Outcome);
        Assert.Equal(WriteOutcome.Unavailable, (await early.PutLocalAsync("a", "key", [1], null)).Outcome);
        Assert.Equal(RefusalCode.Unavailable, (await early.GetKeysAsync("a", null)).Refusal?.Code);
    }

    [Fact]
    public async Task A_read_is_refused_without_a_call_when_the_queue_is_full()
    {
        var nodes = new FakeNodes("a");
        var reads = new List<Task<ReadResult>>();
        for (
            int i = 0;
            i < BatchLimits.MaxConcurrentCalls + (BatchLimits.MaxRequests * BatchLimits.MaxWaitingBatches);
            i++
        )
        {
            reads.Add(nodes.Store.GetAsync($"{i}").AsTask());
        }

        int calls = nodes.Calls.Count();
        Task<ReadResult> refused = nodes.Store.GetAsync("one more").AsTask();
        Assert.True(refused.IsCompleted);
        Assert.Equal(
            (ReadOutcome.Busy, "too many reads wait already"),
            ((await refused).Outcome, (await refused).Detail)
        );
        Assert.Equal(calls, nodes.Calls.Count());
        Assert.DoesNotContain("a.GetAsync", nodes.Calls);
        Assert.All(reads, static read => Assert.False(read.IsCompleted));
    }

    [Fact]
    public async Task Single_reads_are_limited_and_refused_without_a_retry_when_the_queue_is_full()
    {
        foreach ((string method, bool isLocal) in new[] { ("a.GetAsync", false), ("a.GetLocalAsync", true) })
        {
            var nodes = new FakeNodes("a");
            var answers = new TaskCompletionSource<ReadResult>(TaskCreationOptions.RunContinuationsAsynchronously);
            nodes["a"].Answer = (_, _) => answers.Task;
            Task<ReadResult> ReadAsync() =>
                isLocal
                    ? nodes.Operators.GetLocalAsync("a", "key").AsTask()
                    : nodes.Store.GetAsync("key", new ReadOptions { IsStrong = true }).AsTask();
            Task<ReadResult>[] reads =
            [
                .. Enumerable
                    .Range(0, CallLimiters.MaxSingleReads + CallLimiters.MaxWaitingReads)
                    .Select(_ => ReadAsync()),
            ];
            Assert.Equal(CallLimiters.MaxSingleReads, nodes.Calls.Count());

            Task<ReadResult> refused = ReadAsync();
            Assert.True(refused.IsCompleted);
            Assert.Equal(
                (ReadOutcome.Busy, "too many reads wait already"),
                ((await refused).Outcome, (await refused).Detail)
            );
            Assert.Equal(CallLimiters.MaxSingleReads, nodes.Calls.Count(call => call == method));

            answers.SetResult(Found("key"));
            Assert.All(await Task.WhenAll(reads).WaitAsync(Deadline), static read =>
                Assert.Equal(ReadOutcome.Found, read.Outcome)
            );
            Assert.Equal(reads.Length, nodes.Calls.Count());
        }
    }

    [Fact]
    public async Task A_node_that_has_just_died_is_unavailable_and_not_unknown()
    {
        var nodes = new FakeNodes("a");
        nodes.Drop("a");
        Assert.Equal(ReadOutcome.Unavailable, (await nodes.Operators.GetLocalAsync("a", "key")).Outcome);
        Assert.Equal(WriteOutcome.Unavailable, (await nodes.Operators.PutLocalAsync("a", "key", [1], null)).Outcome);
        Assert.Equal(RefusalCode.Unavailable, (await nodes.Operators.GetKeysAsync("a", null)).Refusal?.Code);
        Assert.NotNull((await nodes.Operators.StepDownAsync("a")).Doubt);
        Assert.Empty(nodes.Calls);
    }

    [Fact]
    public async Task An_operators_request_stays_done_if_no_node_records_it()
    {
        var nodes = new FakeNodes("a");
        var request = new OperatorRequest(OperatorAction.StepDown, "a", "ann");
        foreach (
            Exception failure in new Exception[]
            {
                new OperatorRefusedException("unknown token"),
                new TimeoutException("slow"),
            }
        )
        {
            nodes["a"].Answer = (_, _) => Task.FromException(failure);
            Assert.False(await nodes.Operators.ReportAsync(request));
        }

        Assert.Equal(["a.ReportAsync", "a.ReportAsync"], nodes.Calls);
        nodes["a"].Answer = static (_, _) => new EventList("a", []);
        Assert.Equal("a", (await nodes.Operators.GetEventsAsync(1)).Node);
    }

    [Theory]
    [InlineData("a change")]
    [InlineData("a reset")]
    [InlineData("another timeline")]
    public async Task The_cache_drops_a_copy_before_clients_hear_of(string news)
    {
        var nodes = new FakeNodes(new GatewaySettings(), "a");
        nodes.Report("a");
        LocalCache cache = nodes.Cache.Cache!;
        var first = new InvalidationPage(Guid.NewGuid(), [], new(1, 5), IsComplete: true, RequiresReset: true, default);
        cache.Advance(cache.CurrentState, first, FreshnessTimestamp.Now(nodes.Time));
        Assert.True(cache.TryAdd(new Entry("key", [1], null, first.Through), first.Timeline, first.Through, null));
        InvalidationPage page = news switch
        {
            "a change" => first with { Changes = [new("key", new(1, 6))], Through = new(1, 6), RequiresReset = false },
            "a reset" => first with { Through = new(1, 6) },
            _ => first with { Timeline = Guid.NewGuid() },
        };
        nodes["a"].Answer = (_, _) => new GatewayInvalidationReply(page, LastInvalidation: default);

        await nodes.Store.GetInvalidationsAsync(new(default, Since: null, default, default, default));

        ReadResult read = await nodes.Store.GetAsync("key", new ReadOptions(OnlyIfCached: true));
        Assert.Equal(ReadOutcome.NotCached, read.Outcome);
    }

    [Fact]
    public async Task The_first_poll_for_a_blocking_command_leaves_the_copies_to_reads_that_accept_stale_data()
    {
        var nodes = new FakeNodes(new GatewaySettings(), "a");
        nodes.Report("a");
        LocalCache cache = nodes.Cache.Cache!;
        var first = new InvalidationPage(Guid.NewGuid(), [], new(1, 5), IsComplete: true, RequiresReset: true, default);
        cache.Advance(cache.CurrentState, first, FreshnessTimestamp.Now(nodes.Time));
        cache.TryAdd(new Entry("key", [1], null, first.Through), first.Timeline, first.Through, null);
        nodes["a"].Answer = (_, _) => new GatewayInvalidationReply(first with { Through = new(1, 6) }, default);

        // The masters die after this reply, so the cache's own polls never reach its position.
        await nodes.Store.GetInvalidationsAsync(new(default, Since: null, default, default, default));

        var stale = new ReadOptions(MaxStale: TimeSpan.FromHours(1), OnlyIfCached: true);
        Assert.Equal(ReadOutcome.Found, (await nodes.Store.GetAsync("key", stale)).Outcome);
        Assert.Equal(ReadOutcome.Found, (await nodes.Store.ReadManyAsync(new(["key"], stale))).Read.Outcome);
    }

    private static ReadResult Found(string key) => new(ReadOutcome.Found, new Entry(key, [], null, default), "b");
}
