using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;
using Diststore.Tests.Common.Http;
using Microsoft.Extensions.Logging;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>A learner with a fake primary.</summary>
public sealed class LearnerTests
{
    private static readonly Guid Timeline = Guid.NewGuid();

    [Fact]
    public async Task A_restarted_sync_continues_after_the_last_page()
    {
        var time = new TestTime();
        var store = new MemoryStore(Guid.NewGuid(), time);
        await store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await store.WritePageAsync(1, null, new KeyPage([At("a", 1)], HasMore: false, new LogPosition(1, 1), 0));
        await store.WriteChangesAsync(1, Changes(1, 1));
        var transport = new FakePair();
        var node = new NodeBuilder(store, transport).Build();
        transport.View = new MasterView(2, Timeline, transport.Primary, node.Id, OtherInSync: false);
        transport.OnStart = _ => SyncKind.Changes;
        transport.OnChanges = request =>
            request.Since == 1
                ? Changes(5, 9, At("b", 5))
                // The page interrupts the sync. The learner continues under the next view.
                : Refusal.NotPrimary(transport.View = transport.View with { Epoch = 3 });
        node.Start();

        await Eventually.TrueAsync(() => transport.Starts.Count >= 2);
        transport.View = transport.View with { Epoch = 4, Other = null }; // it is let go: its stop waits for that
        await node.StopAsync();

        Assert.Equal(
            [new LogPosition(1, 1), new LogPosition(1, 5)],
            transport.Starts.Take(2).Select(start => start.SyncedThrough)
        );
        Assert.Equal(new LogPosition(1, 1), store.State.Applied);
    }

    [Fact]
    public async Task A_learner_reports_how_far_its_sync_is()
    {
        var transport = new FakePair();
        var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        await store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await store.WritePageAsync(1, null, new KeyPage([At("a", 1)], HasMore: false, new LogPosition(1, 1), 0));
        await store.WriteChangesAsync(1, Changes(1, 1));
        var node = new NodeBuilder(store, transport).Build();
        transport.View = new MasterView(2, Timeline, transport.Primary, node.Id, OtherInSync: false);
        transport.OnStart = _ => SyncKind.Changes;

        // The learner gets one page and repeats its request for the next one.
        transport.OnChanges = request => request.Since == 1 ? Changes(5, 9, At("b", 5)) : throw new TimeoutException();
        var applied = new LogPosition(1, 9);
        transport.OnPing = _ => new PingReply(
            transport.Primary,
            transport.View,
            2,
            applied,
            applied,
            2,
            true,
            null,
            NodeRole.Primary
        );
        node.Start();

        // It has 1 change, and the primary has 4 more at most.
        await Eventually.TrueAsync(() => node.SyncProgress is { Done: > 0 });
        Assert.Equal(0.2, node.SyncProgress!.Done);
        Assert.NotNull(node.SyncProgress.SecondsLeft);
        transport.View = transport.View with { Epoch = 3, Other = null };
        await node.StopAsync();
        Assert.Null(node.SyncProgress);
    }

    [Fact]
    public async Task A_secondary_refuses_a_task_of_a_newer_version_and_syncs_when_the_task_is_done()
    {
        var transport = new FakePair();
        var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        await store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await store.WriteChangesAsync(1, Changes(1, 1));
        var log = new TestLog();
        using ILoggerFactory loggers = LoggerFactory.Create(logging => logging.AddProvider(log));
        var node = new NodeBuilder(store, transport) { Log = loggers.CreateLogger<Node>() }.Build();
        MasterView view = transport.View = new MasterView(2, Timeline, transport.Primary, node.Id, OtherInSync: true);
        node.Start();
        var start = new LogPosition(1, 1);
        var notice = new ReplicateRequest(view, node.Id, Batch: null, start);
        await Eventually.TrueAsync("the node is the secondary", async () =>
            (await node.Calls.Replica.ReplicateAsync(notice)).Persisted == start
        );
        Entry task = At(SystemKeys.OfTask((TaskKind)9, "1"), 2);

        var batch = new Batch(start, [task], DateTimeOffset.UnixEpoch);
        ReplicateReply reply = await node.Calls.Replica.ReplicateAsync(notice with { Batch = batch });

        Assert.Equal(new ReplicateReply(Persisted: null, view), reply);
        Assert.Equal(1, CountRefusals());

        // The primary has dropped the node, which becomes the learner.
        transport.OnStart = _ => SyncKind.Changes;
        transport.OnChanges = _ => Changes(2, 2, task);
        transport.View = view with { Epoch = 3, OtherInSync = false };
        await node.Calls.Replica.ReplicateAsync(notice with { View = transport.View });
        await Eventually.TrueAsync(() => CountRefusals() == 2);
        Assert.Equal(start, store.State.Last);

        transport.OnChanges = _ => Changes(3, 3, At(task.Key, 3) with { Value = null });
        await Eventually.TrueAsync(() => store.State.Applied.Sequence == 3);
        transport.View = view with { Epoch = 4, Other = null, OtherInSync = false };
        await node.StopAsync();

        int CountRefusals() =>
            log.AllOf(eventId: 27)
                .Count(static line => line.Contains("a deferred task of kind 9", StringComparison.Ordinal));
    }

    [Theory]
    [InlineData(true, 250, 0, false, 0.25, 30.0)] // 250 of 1,000 keys in 10 s
    [InlineData(false, 10, 4970, false, 0.25, 30.0)] // 10 changes, and 30 more at most
    [InlineData(true, 0, 0, false, 0, null)]
    [InlineData(true, 1200, 0, false, 1, 0.0)]
    [InlineData(true, 10, 0, true, 1, 0.0)]
    public void The_rest_of_a_sync_is_estimated(
        bool isFull,
        long entries,
        long through,
        bool isComplete,
        double done,
        double? left
    )
    {
        var progress = new SyncProgress(isFull, entries, through, TimeSpan.FromSeconds(10), isComplete);
        Assert.Equal(new SyncEstimate(done, left), progress.Estimate(primaryKeys: 1000, primarySequence: 5000));
    }

    private static Entry At(string key, long sequence) => new(key, [1], null, new LogPosition(1, sequence));

    private static ChangePage Changes(long through, long applied, params Entry[] entries) =>
        new(
            [.. entries],
            through,
            through == applied,
            new LogPosition(1, applied),
            new EpochHistory([new EpochStart(1, 1)]),
            0
        );
}
