using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Gateway;

namespace Diststore.Server.Tests.Gateway;

/// <summary>A gateway's calls when nodes die, stop, stall or do not exist.</summary>
public sealed class ClusterDiststoreTests
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(20);
    private static readonly Write SomeWrite = new("key", [1]);

    [Fact]
    public async Task A_write_in_flight_has_an_unknown_outcome_as_soon_as_its_node_is_declared_dead()
    {
        var nodes = new FakeNodes("a");
        Task<WriteResult> write = nodes.Store.WriteAsync(SomeWrite).AsTask();
        Task<WriteResult> local = nodes.Store.PutLocalAsync("a", "key", [1], null).AsTask();
        Assert.Equal(["a.WriteAsync", "a.PutLocalAsync"], nodes.Calls);
        Assert.False(write.IsCompleted || local.IsCompleted);

        nodes.Update(2, "b");
        Assert.Equal(WriteOutcome.Unknown, (await write.WaitAsync(Deadline)).Outcome);
        Assert.Equal(WriteOutcome.Unknown, (await local.WaitAsync(Deadline)).Outcome);
        Assert.DoesNotContain("b.WriteAsync", nodes.Calls);
    }

    [Fact]
    public async Task Reads_in_flight_are_retried_when_their_node_is_declared_dead()
    {
        var nodes = new FakeNodes("a");
        nodes["b"].Answer = static (method, args) =>
            method switch
            {
                "TryGetManyAsync" => new ReadResult?[] { Found("key") },
                "GetAsync" => Found((string)args[0]!),
                "ListAsync" => new ListResult(true, [], null, default, "b"),
                _ => null,
            };
        Task<ReadResult> read = nodes.Store.GetAsync("key").AsTask();
        Task<ReadResult> strong = nodes.Store.GetAsync("key", new ReadOptions { IsStrong = true }).AsTask();
        Task<ListResult> list = nodes.Store.ListAsync(new ListQuery("", null, 1)).AsTask();
        Assert.False(read.IsCompleted || strong.IsCompleted || list.IsCompleted);

        nodes.Update(2, "b");
        Assert.Equal("b", (await read.WaitAsync(Deadline)).Node);
        Assert.Equal("b", (await strong.WaitAsync(Deadline)).Node);
        Assert.Equal("b", (await list.WaitAsync(Deadline)).Node);
    }

    [Fact]
    public async Task Reads_of_many_keys_are_retried_when_a_node_dies_or_has_no_result()
    {
        var nodes = new FakeNodes("a");
        var strong = new ReadOptions(IsStrong: true);
        nodes["b"].Answer = static (method, args) =>
            method switch
            {
                "GetManyAsync" => ((MultiGetRequest)args[0]!).Keys.Select(Found).ToArray(),
                "GetSnapshotAsync" => new SnapshotReply(SnapshotStatus.Read, [Found("x").Entry], "b"),
                _ => null,
            };
        Task<MultiGetResult> bounded = nodes.Store.ReadManyAsync(new MultiGetRequest(["x", "y"])).AsTask();
        Task<MultiGetResult> snapshot = nodes.Store.ReadManyAsync(new MultiGetRequest(["x"], strong)).AsTask();
        Assert.False(bounded.IsCompleted || snapshot.IsCompleted);
        nodes.Update(2, "b");
        Assert.Equal(["x", "y"], (await bounded.WaitAsync(Deadline)).Entries.Select(static entry => entry!.Key));
        Assert.Equal(
            (1, "b"),
            await snapshot.WaitAsync(Deadline) is var shown ? (shown.Entries.Count, shown.Read.Node) : default
        );

        nodes.Update(3, "c");
        nodes["c"].Answer = static (method, _) =>
            method == "GetManyAsync"
                ? new ReadResult[] { new(ReadOutcome.Unavailable, null, "c", "why") }
                : new SnapshotReply(SnapshotStatus.Unknown, [], "c");
        MultiGetResult unknown = await nodes.Store.ReadManyAsync(new MultiGetRequest(["x"]));
        Assert.Equal((ReadOutcome.Unavailable, "keys[0]: why"), (unknown.Read.Outcome, unknown.Read.Detail));
        Assert.Equal(
            ReadOutcome.Unavailable,
            (await nodes.Store.ReadManyAsync(new MultiGetRequest(["x"], strong))).Read.Outcome
        );
        Assert.Empty((await nodes.Store.ReadManyAsync(new MultiGetRequest([], strong))).Entries);
    }

    [Fact]
    public async Task A_node_that_restarts_is_another_incarnation()
    {
        var nodes = new FakeNodes("a");
        Task<WriteResult> write = nodes.Store.WriteAsync(SomeWrite).AsTask();
        nodes.Pool.Update(new Contracts.MemberList(2, [new Contracts.Member("a", "the next one", false)]));
        Assert.Equal(WriteOutcome.Unknown, (await write.WaitAsync(Deadline)).Outcome);
    }

    [Fact]
    public async Task Only_calls_from_before_a_lost_connection_end_when_a_silo_is_declared_dead()
    {
        var nodes = new FakeNodes("a", "b");
        Task<WriteResult> before = nodes.Store.PutLocalAsync("b", "key", [1], null).AsTask();
        nodes.Pool.OnConnectionLost();
        Task<WriteResult> after = nodes.Store.PutLocalAsync("b", "key", [1], null).AsTask();

        nodes.Update(2, "b");
        Assert.Equal(WriteOutcome.Unknown, (await before.WaitAsync(Deadline)).Outcome);
        Assert.False(after.IsCompleted);
    }

    [Fact]
    public async Task An_orderly_stop_ends_no_calls_to_other_nodes()
    {
        var nodes = new FakeNodes("a", "b");
        Task<WriteResult> there = nodes.Store.PutLocalAsync("a", "key", [1], null).AsTask();
        Task<WriteResult> elsewhere = nodes.Store.PutLocalAsync("b", "key", [1], null).AsTask();
        nodes.Update(2, "a!", "b");
        nodes.Pool.OnConnectionLost();
        Assert.False(there.IsCompleted);
        _ = nodes.Store.WriteAsync(SomeWrite).AsTask();
        _ = nodes.Store.WriteAsync(SomeWrite).AsTask();
        Assert.DoesNotContain("a.WriteAsync", nodes.Calls);

        nodes.Update(3, "b");
        Assert.Equal(WriteOutcome.Unknown, (await there.WaitAsync(Deadline)).Outcome);
        Assert.False(elsewhere.IsCompleted);
    }

    [Fact]
    public async Task An_older_list_is_ignored_until_newer_ones_stop_arriving()
    {
        var nodes = new FakeNodes("a", "b");
        nodes.Update(5, "b");
        Task<WriteResult> write = nodes.Store.WriteAsync(SomeWrite).AsTask();
        nodes.Update(4, "a", "b");
        Assert.Equal(["b"], nodes.Pool.All.Select(static node => node.Name));
        Assert.False(write.IsCompleted);

        nodes.Time.Advance(NodePool.LateReplyWindow);
        nodes.Update(1, "c");
        Assert.Equal(["c"], nodes.Pool.All.Select(static node => node.Name));
        Assert.Equal(WriteOutcome.Unknown, (await write.WaitAsync(Deadline)).Outcome);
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
                method == "GetKeysAsync" ? new KeysResult(KeysOutcome.Page, ["key"], null, "b") : Found("key");
            for (int i = 0; i < 4; i++)
            {
                Assert.Equal("b", (await nodes.Store.GetLocalAsync(null, "key")).Node);
                Assert.Equal("b", (await nodes.Store.GetKeysAsync(null, null)).Node);
                nodes.Time.Advance(NodePool.StoppedNodeEjectionTime);
            }

            Assert.Contains("a.GetLocalAsync", nodes.Calls);
        }
    }

    [Fact]
    public async Task A_local_write_is_retried_only_if_nothing_was_sent()
    {
        var nodes = new FakeNodes("a", "b");
        nodes["a"].Answer = static (_, _) => new NodeNotFoundException("gone");
        nodes["b"].Answer = static (_, _) => new WriteResult(WriteOutcome.Created, default, "b");
        Assert.Equal("b", (await nodes.Store.PutLocalAsync(null, "key", [1], null)).Node);
        nodes["b"].Answer = static (_, _) => new TimeoutException("slow");
        Assert.Equal(WriteOutcome.Unknown, (await nodes.Store.PutLocalAsync(null, "key", [1], null)).Outcome);
    }

    [Fact]
    public async Task Only_a_name_without_a_live_node_is_unknown()
    {
        var nodes = new FakeNodes("a");
        nodes["nobody"].Answer = static (_, _) => new NodeNotFoundException("nobody");
        Assert.Equal(ReadOutcome.UnknownNode, (await nodes.Store.GetLocalAsync("nobody", "key")).Outcome);
        Assert.Equal(WriteOutcome.UnknownNode, (await nodes.Store.PutLocalAsync("nobody", "key", [1], null)).Outcome);
        Assert.Equal(KeysOutcome.UnknownNode, (await nodes.Store.GetKeysAsync("nobody", null)).Outcome);
        Assert.Equal(WriteOutcome.UnknownNode, (await nodes.Store.DeleteLocalAsync("nobody", "key")).Outcome);
        Assert.Equal(RoleOutcome.UnknownNode, (await nodes.Store.StepDownAsync("nobody")).Outcome);

        nodes["a"].Answer = static (_, _) => new TimeoutException("slow");
        Assert.Equal(ReadOutcome.Unavailable, (await nodes.Store.GetLocalAsync("a", "key")).Outcome);
        Assert.Equal(WriteOutcome.Unknown, (await nodes.Store.PutLocalAsync("a", "key", [1], null)).Outcome);
        Assert.Equal(KeysOutcome.Unavailable, (await nodes.Store.GetKeysAsync("a", null)).Outcome);
        Assert.Equal(RoleOutcome.Unavailable, (await nodes.Store.StepDownAsync("a")).Outcome);

        // Without a list of members the gateway cannot know whether the node exists.
        ClusterDiststore early = new FakeNodes().Store;
        Assert.Equal(ReadOutcome.Unavailable, (await early.GetLocalAsync("a", "key")).Outcome);
        Assert.Equal(WriteOutcome.Unavailable, (await early.PutLocalAsync("a", "key", [1], null)).Outcome);
        Assert.Equal(KeysOutcome.Unavailable, (await early.GetKeysAsync("a", null)).Outcome);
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
        // Xunit's would start a thread for each of thousands of continuations.
        SynchronizationContext.SetSynchronizationContext(null);
        foreach ((string method, bool isLocal) in new[] { ("a.GetAsync", false), ("a.GetLocalAsync", true) })
        {
            var nodes = new FakeNodes("a");
            var answers = new TaskCompletionSource<ReadResult>(TaskCreationOptions.RunContinuationsAsynchronously);
            nodes["a"].Answer = (_, _) => answers.Task;
            Task<ReadResult> ReadAsync() =>
                isLocal
                    ? nodes.Store.GetLocalAsync("a", "key").AsTask()
                    : nodes.Store.GetAsync("key", new ReadOptions { IsStrong = true }).AsTask();
            Task<ReadResult>[] reads =
            [
                .. Enumerable
                    .Range(0, ClusterDiststore.MaxSingleReads + ClusterDiststore.MaxWaitingReads)
                    .Select(_ => ReadAsync()),
            ];
            Assert.Equal(ClusterDiststore.MaxSingleReads, nodes.Calls.Count());

            Task<ReadResult> refused = ReadAsync();
            Assert.True(refused.IsCompleted);
            Assert.Equal(
                (ReadOutcome.Busy, "too many reads wait already"),
                ((await refused).Outcome, (await refused).Detail)
            );
            Assert.Equal(ClusterDiststore.MaxSingleReads, nodes.Calls.Count(call => call == method));

            answers.SetResult(Found("key"));
            Assert.All(await Task.WhenAll(reads).WaitAsync(Deadline), static read =>
                Assert.Equal(ReadOutcome.Found, read.Outcome)
            );
            Assert.Equal(reads.Length, nodes.Calls.Count());
        }
    }

    [Fact]
    public async Task A_connection_that_is_lost_soon_after_a_death_ends_calls_too()
    {
        var nodes = new FakeNodes("a", "b");
        Task<WriteResult> write = nodes.Store.PutLocalAsync("b", "key", [1], null).AsTask();
        nodes.Update(2, "b");
        Assert.False(write.IsCompleted);
        nodes.Pool.OnConnectionLost();
        Assert.Equal(WriteOutcome.Unknown, (await write.WaitAsync(Deadline)).Outcome);

        nodes.Time.Advance(NodePool.CallTimeout);
        Task<WriteResult> later = nodes.Store.PutLocalAsync("b", "key", [1], null).AsTask();
        nodes.Pool.OnConnectionLost();
        Assert.False(later.IsCompleted);
    }

    [Fact]
    public async Task A_node_that_has_just_died_is_unavailable_and_not_unknown()
    {
        var nodes = new FakeNodes("a");
        nodes.Pool.All[0].EndAllCalls();
        Assert.Equal(ReadOutcome.Unavailable, (await nodes.Store.GetLocalAsync("a", "key")).Outcome);
        Assert.Equal(WriteOutcome.Unavailable, (await nodes.Store.PutLocalAsync("a", "key", [1], null)).Outcome);
        Assert.Equal(KeysOutcome.Unavailable, (await nodes.Store.GetKeysAsync("a", null)).Outcome);
        Assert.Equal(RoleOutcome.Unavailable, (await nodes.Store.StepDownAsync("a")).Outcome);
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
            await nodes.Store.ReportAsync(request);
        }

        Assert.Equal(["a.ReportAsync", "a.ReportAsync"], nodes.Calls);
        nodes["a"].Answer = static (_, _) => new EventList("a", []);
        Assert.Equal("a", (await nodes.Store.GetEventsAsync(1)).Node);
    }

    [Fact]
    public void A_later_failure_does_not_shorten_an_ejection()
    {
        var nodes = new FakeNodes("a", "b");
        nodes.Pool.Eject(nodes.Pool.All[0], isGone: true);
        nodes.Pool.Eject(nodes.Pool.All[0]);
        nodes.Time.Advance(2 * NodePool.EjectionTime);
        Assert.True(nodes.Pool.All[0].IsEjected(nodes.Time.GetTimestamp()));
        nodes.Time.Advance(NodePool.StoppedNodeEjectionTime);
        Assert.False(nodes.Pool.All[0].IsEjected(nodes.Time.GetTimestamp()));
    }

    private static ReadResult Found(string key) => new(ReadOutcome.Found, new Entry(key, [], null, default), "b");
}
