using Diststore.Cluster.Context;
using Diststore.Cluster.Nodes;
using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Replication;

/// <summary>How long a primary remembers deletes while a learner syncs.</summary>
public sealed class TombstoneTests : IAsyncLifetime
{
    private static readonly NodeSettings Settings = new()
    {
        Name = OneNode.Name,
        TombstoneRetention = TimeSpan.FromHours(1),
        SyncRetention = TimeSpan.FromHours(6),
    };

    private readonly TestTime _time = new() { HasSystemTimers = true };
    private readonly OneNode _transport = new();
    private readonly MasterId _learner = new("b", Guid.NewGuid(), Guid.NewGuid());
    private Node _node = null!;

    public async ValueTask InitializeAsync()
    {
        var store = new MemoryStore(Guid.NewGuid(), _time);
        _node = new NodeBuilder(store, _transport) { Settings = Settings, Time = _time }.Build();
        _node.Start();
        Assert.Equal(WriteOutcome.Created, (await _node.WriteAsync(new Write("key", [1]))).Outcome);
        await _node.Calls.Peer.AnnounceAsync(
            _node.KnownView! with
            {
                Epoch = _node.KnownView.Epoch + 1,
                Other = _learner,
            }
        );
    }

    public async ValueTask DisposeAsync() => await _node.StopAsync();

    [Fact]
    public async Task A_delete_is_remembered_for_a_learner_that_syncs_from_before_it_but_not_for_ever()
    {
        MasterView view = _node.KnownView!;
        var start = new SyncStartRequest(view, _learner, Guid.Empty, LogPosition.Zero, Attempt: 1);
        Assert.Equal(new Reply<SyncKind>(SyncKind.Full), await _node.Calls.SyncSource.StartSyncAsync(start));
        KeyPage page = (
            await _node.Calls.SyncSource.ReadPageAsync(new SyncPageRequest(view, _learner, null, 0))
        ).Value!;
        Assert.Equal(WriteOutcome.Deleted, (await _node.WriteAsync(new Write("key", null))).Outcome);

        Assert.True(await ChangesAfterAsync(TimeSpan.FromHours(2), page));
        Assert.True(await ChangesAfterAsync(TimeSpan.FromHours(4.9), page));
        Assert.Null(await ChangesAfterAsync(TimeSpan.FromHours(0.2), page));

        async Task<bool?> ChangesAfterAsync(TimeSpan more, KeyPage first)
        {
            _time.Advance(more);
            await _node.CollectTombstonesAsync();
            Reply<ChangePage> reply = await _node.Calls.SyncSource.ReadSyncChangesAsync(
                new SyncChangesRequest(view, _learner, first.Applied.Sequence)
            );
            Assert.Equal(reply.Value is null, reply.Refusal?.Code == RefusalCode.Gone);
            return reply.Value?.Entries.Single().IsTombstone;
        }
    }
}
