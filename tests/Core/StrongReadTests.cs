using System.Collections.Concurrent;
using Diststore.Core.Concurrency;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Nodes;
using Diststore.Core.Replication;
using Diststore.Tests.Common;
using Microsoft.Extensions.Logging.Abstractions;

namespace Diststore.Core.Tests;

/// <summary>Strong reads at the primary: what they wait for, and what ends them.</summary>
public sealed class StrongReadTests : IAsyncLifetime
{
    private static readonly TimeSpan Deadline = TimeSpan.FromSeconds(60);
    private static readonly ReadOptions Strong = new(IsStrong: true);

    private readonly FailingStore _store = new();
    private readonly FakePair _pair = new();
    private readonly ConcurrentQueue<TaskCompletionSource<MasterReply>> _asked = new();
    private readonly Guid _history = Guid.NewGuid();
    private Node _node = null!;
    private volatile bool _isHeld; // the tests give the answers of the secondary

    public async Task InitializeAsync()
    {
        var entry = new Entry("key", [1], null, new LogPosition(1, 1));
        await _store.StartSyncAsync(1, SyncKind.Full, _history);
        await _store.WritePageAsync(1, null, new KeyPage([entry], HasMore: false, entry.Version, 0));
        await _store.WriteChangesAsync(
            1,
            new ChangePage([], 1, IsComplete: true, entry.Version, new EpochHistory([new EpochStart(1, 1)]), 0)
        );

        // Calls time out only after the tests.
        _node = new Node(
            new NodeSettings
            {
                Name = OneNode.Name,
                ReplyTimeout = TimeSpan.FromHours(1),
                MaxStaleness = TimeSpan.FromHours(1),
            },
            _store,
            _pair,
            new NodeScheduler(),
            TimeProvider.System,
            new Random(1),
            NullLogger<Node>.Instance
        );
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

    // Ends the node at once, without a search for a successor.
    public async Task DisposeAsync()
    {
        _store.FailsReads = true;
        await _node.GetAsync("end");
    }

    [Fact]
    public async Task A_read_needs_a_verification_that_begins_after_it()
    {
        await StartAsync(withSecondary: true);
        Task<ReadResult> first = _node.GetAsync("key", Strong).AsTask();
        TaskCompletionSource<MasterReply> earlier = await AskedAsync();

        Task<ReadResult>[] later = [.. Enumerable.Range(0, 10).Select(_ => _node.GetAsync("key", Strong).AsTask())];
        earlier.SetResult(new MasterReply(true, null));

        Assert.Equal(ReadOutcome.Found, (await first.WaitAsync(Deadline)).Outcome);
        TaskCompletionSource<MasterReply> next = await AskedAsync();
        Assert.DoesNotContain(later, static read => read.IsCompleted);
        next.SetResult(new MasterReply(true, null));
        Assert.All(await Task.WhenAll(later).WaitAsync(Deadline), static read =>
            Assert.Equal(ReadOutcome.Found, read.Outcome)
        );
        Assert.Empty(_asked); // one verification was enough for all
    }

    [Fact]
    public async Task A_read_ends_with_the_node()
    {
        await StartAsync(withSecondary: true);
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
            _pair.View = new MasterView(3, _history, _pair.Primary, _node.Id, OtherInSync: false);
            _ = _node.AnnounceAsync(_pair.View);
            Assert.True(SpinWait.SpinUntil(() => _node.Role == NodeRole.Learner, Deadline));
        };

        ReadResult read = await _node.GetAsync("key", Strong).AsTask().WaitAsync(Deadline);

        Assert.Equal(newer.Version, read.Entry?.Version);
    }

    private async Task StartAsync(bool withSecondary)
    {
        _pair.View = new MasterView(
            2,
            _history,
            _node.Id,
            withSecondary ? _pair.Primary : null,
            OtherInSync: withSecondary
        );
        _node.Start();
        await Eventually.TrueAsync(() => _node.Role == NodeRole.Primary);

        // From now on the primary's data is fresh enough for an hour, so only strong reads need a verification.
        Assert.Equal(ReadOutcome.Found, (await _node.GetAsync("key", Strong).AsTask().WaitAsync(Deadline)).Outcome);
        _isHeld = true;
    }

    private async Task<TaskCompletionSource<MasterReply>> AskedAsync()
    {
        TaskCompletionSource<MasterReply>? asked = null;
        await Eventually.TrueAsync(() => _asked.TryDequeue(out asked));
        return asked!;
    }
}
