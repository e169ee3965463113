using Diststore.Cluster.Nodes;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Reads;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>Operations in flight while the view changes.</summary>
public sealed class ViewChangeTests : IAsyncLifetime
{
    private readonly NodeScheduler _scheduler = new();
    private readonly OneNode _transport = new();
    private readonly FailingStore _store = new();
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        _node = new NodeBuilder(_store, _transport) { Scheduler = _scheduler }.Build();
        _node.Start();
        Assert.Equal(WriteOutcome.Created, (await _node.WriteAsync(new Write("first", [1]))).Outcome);
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task A_view_of_another_timeline_is_not_adopted_before_the_node_has_started()
    {
        var store = new FailingStore();
        var transport = new OneNode();
        Node Make() => transport.Node = new NodeBuilder(store, transport).Build();
        Node first = Make();
        first.Start();
        Assert.Equal(WriteOutcome.Created, (await first.WriteAsync(new Write("key", [1]))).Outcome);
        MasterView remembered = store.State.View!;
        await first.StopAsync();

        Node second = Make();
        await second.Calls.Peer.AnnounceAsync(
            remembered with
            {
                Epoch = remembered.Epoch + 1,
                Timeline = Guid.NewGuid(),
            }
        );

        Assert.Equal(remembered, store.State.View);
        Assert.NotNull(second.NotReadyReason);
        await second.StopAsync();
    }

    /// <summary>Otherwise it could replace a later write of the same client.</summary>
    [Fact]
    public async Task A_write_whose_client_has_gone_is_not_sent_to_the_primary()
    {
        using var gone = new CancellationTokenSource();
        await gone.CancelAsync();

        WriteResult result = await _node.WriteAsync(new Write("late", [1]), gone.Token);

        Assert.Equal(WriteOutcome.Unavailable, result.Outcome);
        Assert.Equal(ReadOutcome.NotFound, (await _node.GetAsync("late", new ReadOptions(IsStrong: true))).Outcome);
    }

    /// <summary>No later write must be needed to continue the waiting one.</summary>
    [Fact]
    public async Task A_waiting_write_is_ordered_in_the_next_view()
    {
        using var queued = new ManualResetEventSlim();
        Task blocked = Task.Factory.StartNew(queued.Wait, CancellationToken.None, TaskCreationOptions.None, _scheduler);

        ValueTask<WriteResult> write = _node.WriteAsync(new Write("second", [2]));
        Task announced = _node.Calls.Peer.AnnounceAsync(_node.KnownView! with { Epoch = _node.KnownView!.Epoch + 1 });
        queued.Set();
        await blocked;
        await announced;

        Assert.Equal(WriteOutcome.Created, (await write).Outcome);
    }

    /// <summary>
    /// Writes of a batch that turns out too large wait for the next one, which a former primary never orders.
    /// </summary>
    [Fact]
    public async Task Writes_beyond_a_full_batch_are_answered_when_the_role_ends_during_its_reads()
    {
        string[] keys = ["a", "b", "c"];
        foreach (string key in keys)
        {
            await _node.WriteAsync(new Write(key, new byte[600_000]));
        }

        TaskCompletionSource first = _store.HeaderGate = new TaskCompletionSource(
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        MasterView view = _node.KnownView!;
        int reads = _store.Reads.Headers;
        Task<WriteReply> WriteAsync(Write write) =>
            _node.Calls.Primary.WriteAsync(new ForwardedWrite(view.Epoch, write.AsRequest()));
        Task<WriteReply> earlier = WriteAsync(new Write("first", [2]));
        await Eventually.TrueAsync(() => _store.Reads.Headers == reads + 1);
        Task<WriteReply>[] touches =
        [
            .. keys.Select(key =>
                WriteAsync(new Write(key, null, TimeToLive: TimeSpan.FromHours(1), Kind: WriteKind.Touch))
            ),
        ];
        TaskCompletionSource second = _store.HeaderGate = new TaskCompletionSource(
            TaskCreationOptions.RunContinuationsAsynchronously
        );
        first.SetResult();
        await earlier;
        await Eventually.TrueAsync(() => _store.Reads.Headers == reads + 2);

        var successor = new MasterId("b", Guid.NewGuid(), Guid.NewGuid());
        await _node.Calls.Peer.AnnounceAsync(view with { Epoch = view.Epoch + 1, Primary = successor });
        second.SetResult();

        WriteReply[] replies = await Task.WhenAll(touches).WaitAsync(TimeSpan.FromSeconds(20));
        Assert.All(replies, static reply => Assert.Equal(WriteOutcome.NotPrimary, reply.Outcome));
    }
}
