using System.Collections.Concurrent;
using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Cluster.Replication;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Strong reads at the primary: what they wait for, and what ends them.</summary>
public sealed class StrongReadTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);
    private static readonly ReadOptions Strong = new(IsStrong: true);

    private readonly FailingStore _store = new();
    private readonly TestTime _time = new();
    private readonly FakePair _pair = new();
    private readonly ConcurrentQueue<TaskCompletionSource<MasterReply>> _asked = new();
    private readonly Guid _timeline = Guid.NewGuid();
    private Node _node = null!;
    private volatile bool _isHeld; // the tests give the answers of the secondary

    public async ValueTask InitializeAsync()
    {
        var entry = new Entry("key", [1], null, new LogPosition(1, 1));
        await _store.StartSyncAsync(1, SyncKind.Full, _timeline);
        await _store.WritePageAsync(1, null, new KeyPage([entry], HasMore: false, entry.Version, 0));
        await _store.WriteChangesAsync(
            1,
            new ChangePage([], 1, IsComplete: true, entry.Version, new EpochHistory([new EpochStart(1, 1)]), 0)
        );

        _node = CreateNode();
        _pair.OnPing = _ => new PingReply(_pair.Primary, null, 0, default, default, 0, false, null, NodeRole.Cache)
        {
            Details = new NodeDetails(Clock: _time.GetUtcNow()),
        };
        _pair.OnConfirm = _ =>
        {
            if (!_isHeld)
            {
                return Task.FromResult(new MasterReply(true, null));
            }

            var reply = new TaskCompletionSource<MasterReply>(TaskCreationOptions.RunContinuationsAsynchronously);
            _asked.Enqueue(reply);
            return reply.Task;
        };
    }

    // The node needs no stop: it does nothing while its clock stands still.
    public ValueTask DisposeAsync() => ValueTask.CompletedTask;

    [Fact]
    public async Task Under_the_read_lease_a_read_does_not_wait()
    {
        await StartAsync(withSecondary: true);
        _time.Advance(ReadLease.Duration - TimeSpan.FromTicks(1));

        Task<ReadResult> found = _node.GetAsync("key", Strong).AsTask();
        Task<ReadResult> missing = _node.GetAsync("none", Strong).AsTask();
        Task<MultiGetResult> many = _node.ReadManyAsync(new MultiGetRequest(["key", "none"], Strong)).AsTask();
        Task<Reply<Entry?[]>> ofGateway = _node.ReadSnapshotAsync(new MultiGetRequest(["key", "none"]));

        Assert.True(found.IsCompleted && missing.IsCompleted && many.IsCompleted && ofGateway.IsCompleted);
        Assert.Equal(["key", null], (await ofGateway).Value!.Select(static entry => entry?.Key));
        Assert.Equal((ReadOutcome.Found, ReadOutcome.NotFound), ((await found).Outcome, (await missing).Outcome));
        Assert.Equal(["key", null], (await many).Entries.Select(static entry => entry?.Key));
    }

    [Fact]
    public async Task Reads_renew_the_read_lease_once_and_it_counts_from_the_request()
    {
        await StartAsync(withSecondary: true);
        _time.Advance(ReadLease.Duration / 2);
        await _node.GetAsync("key", Strong);
        await _node.GetAsync("key", Strong);
        TaskCompletionSource<MasterReply> renewal = await AskedAsync();
        Assert.Empty(_asked);

        // The first read lease has ended, so this read waits for the renewal. The late reply must not answer it.
        _time.Advance(ReadLease.Duration);
        Task<ReadResult> read = _node.GetAsync("key", Strong).AsTask();
        renewal.SetResult(new MasterReply(true, null));
        TaskCompletionSource<MasterReply> next = await AskedAsync();

        Assert.False(read.IsCompleted);
        next.SetResult(new MasterReply(true, null));
        Assert.Equal(ReadOutcome.Found, (await read.WaitAsync(Deadline)).Outcome);
    }

    [Fact]
    public async Task The_read_lease_ends_with_the_view()
    {
        await StartAsync(withSecondary: true);

        await _node.Calls.Peer.AnnounceAsync(_pair.View! with { Epoch = 3 });

        Assert.False(_node.GetAsync("key", Strong).AsTask().IsCompleted);
    }

    [Fact]
    public async Task The_refusal_of_a_write_does_not_rest_on_the_read_lease()
    {
        await StartAsync(withSecondary: true);

        Task<WriteResult> write = _node.WriteAsync(new Write("key", [2], Condition: Condition.Absent)).AsTask();
        TaskCompletionSource<MasterReply> asked = await AskedAsync();

        Assert.False(write.IsCompleted);
        asked.SetResult(new MasterReply(true, null));
        Assert.Equal(WriteOutcome.ConditionFailed, (await write.WaitAsync(Deadline)).Outcome);
    }

    [Theory]
    [InlineData(true)]
    [InlineData(false)]
    public async Task A_new_primary_waits_for_a_read_lease_that_it_may_have_granted(bool hasRestarted)
    {
        var asSecondary = new MasterView(2, _timeline, _pair.Primary, _node.Id, OtherInSync: true);
        if (hasRestarted)
        {
            await _store.AdoptAsync(asSecondary, asPrimary: false);
            _node = CreateNode();
        }
        else
        {
            _time.Advance(TimeSpan.FromMinutes(1));
            Assert.True(
                (await _node.Calls.Replica.ConfirmEpochAsync(new ConfirmRequest(asSecondary, _node.Id))).Granted
            );
        }

        await _node.Calls.Peer.AnnounceAsync(new MasterView(3, _timeline, _node.Id, Other: null, OtherInSync: false));
        await Eventually.TrueAsync(() => _node.Role == NodeRole.Primary);
        Task<WriteResult> write = _node.WriteAsync(new Write("key", [2])).AsTask();
        Task<Reply<Guid>> backup = _node.Calls.Admin.StartOwnBackupAsync();

        Assert.False(await AnswersAsPrimaryAsync());
        Assert.False(write.IsCompleted);
        await _time.FireAsync(ReadLease.DurationAtReplica + TimeSpan.FromMilliseconds(1));
        Assert.True((await write.WaitAsync(Deadline)).IsAcknowledged);
        Assert.NotEqual(Guid.Empty, (await backup.WaitAsync(Deadline)).Value);
    }

    [Fact]
    public async Task A_read_ends_with_the_node()
    {
        await StartAsync(withSecondary: true);
        _time.Advance(ReadLease.Duration);
        Task<ReadResult> read = _node.GetAsync("key", Strong).AsTask();
        await AskedAsync();

        _store.FailsReads = true;
        await _node.GetAsync("other");

        Assert.Equal(ReadOutcome.Unavailable, (await read.WaitAsync(Deadline)).Outcome);
    }

    [Fact]
    public async Task A_read_ends_when_its_caller_gives_up()
    {
        await StartAsync(withSecondary: true);
        _time.Advance(ReadLease.Duration);
        using var gone = new CancellationTokenSource();
        Task<ReadResult> read = _node.GetAsync("key", Strong, gone.Token).AsTask();
        await AskedAsync();

        await gone.CancelAsync();

        await Assert.ThrowsAnyAsync<OperationCanceledException>(() => read.WaitAsync(Deadline));
    }

    /// <summary>From then on its store can be behind or ahead of the new primary's.</summary>
    [Fact]
    public async Task A_node_that_loses_its_role_during_a_read_does_not_answer_it()
    {
        await StartAsync(withSecondary: false);
        var newer = new Entry("key", [2], null, new LogPosition(3, 2));
        _pair.OnFetch = _ => new FetchReply(FetchStatus.Found, newer, CompleteThrough: newer.Version);
        _store.BeforeTryRead = () =>
        {
            _pair.View = new MasterView(3, _timeline, _pair.Primary, _node.Id, OtherInSync: false);
            _ = _node.Calls.Peer.AnnounceAsync(_pair.View);
            Assert.True(SpinWait.SpinUntil(() => _node.Role == NodeRole.Learner, Deadline));
        };

        ReadResult read = await _node.GetAsync("key", Strong).AsTask().WaitAsync(Deadline);

        Assert.Equal(newer.Version, read.Entry?.Version);
    }

    // Calls time out only after the tests.
    private Node CreateNode() =>
        new(
            new NodeSettings
            {
                Name = OneNode.Name,
                ReplyTimeout = TimeSpan.FromHours(1),
                MaxStaleness = TimeSpan.FromHours(1),
            },
            _store,
            _pair,
            new NodeScheduler(),
            _time,
            new Random(1),
            NullLogger<Node>.Instance
        );

    private async Task<bool> AnswersAsPrimaryAsync()
    {
        FetchReply?[] replies = await _node.Calls.Peer.FetchAsync([
            new FetchRequest("key", TimeSpan.Zero, IsStrong: true),
        ]);
        return replies[0]!.Status == FetchStatus.Found;
    }

    private async Task StartAsync(bool withSecondary)
    {
        _pair.View = new MasterView(
            2,
            _timeline,
            _node.Id,
            withSecondary ? _pair.Primary : null,
            OtherInSync: withSecondary
        );
        _node.Start();

        // The primary then has a read lease, and its data is fresh enough for an hour.
        await Eventually.TrueAsync(AnswersAsPrimaryAsync);
        _isHeld = true;
    }

    private async Task<TaskCompletionSource<MasterReply>> AskedAsync()
    {
        TaskCompletionSource<MasterReply>? asked = null;
        await Eventually.TrueAsync(() => _asked.TryDequeue(out asked));
        return asked!;
    }
}
