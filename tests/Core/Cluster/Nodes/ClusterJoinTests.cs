using Diststore.Cluster.Nodes;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Core.Tests.Cluster.Nodes;

/// <summary>Nodes that join with the store of another cluster.</summary>
public sealed class ClusterJoinTests
{
    private static readonly Guid Former = Guid.NewGuid(),
        Joined = Guid.NewGuid();

    [Theory]
    [InlineData("nothing", true)]
    [InlineData("deleted", true)]
    [InlineData("a key", false)]
    [InlineData("a key that is pending", false)]
    public async Task A_node_joins_another_cluster_only_without_data(string holds, bool joins)
    {
        var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        await FillAsync(store, holds);
        (Node node, FakePair pair) = Make(store);
        pair.View = new MasterView(2, Guid.NewGuid(), pair.Primary, null, OtherInSync: false, ClusterIdentity: Joined);

        string? problem = await node.JoinAsync();

        Assert.Equal(joins, problem is null);
        if (joins)
        {
            Assert.Equal(StoreState.Empty, store.State);
            Assert.Empty((await store.ScanAsync(new KeyScan(null, 10, 1000, Tombstones: true))).Entries);
            node.Start();
            await Eventually.TrueAsync(() => store.State.ClusterIdentity == Joined);
        }
        else
        {
            Assert.Contains("the primary of this cluster is p", problem, StringComparison.Ordinal);
            Assert.Equal(Former, store.State.ClusterIdentity);
        }

        await node.StopAsync();
    }

    [Fact]
    public async Task A_single_node_keeps_its_data_in_a_cluster_without_a_view()
    {
        var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        await FillAsync(store, "a key");
        StoreState before = store.State;
        (Node node, _) = Make(store);

        Assert.Null(await node.JoinAsync());
        Assert.Equal(before, store.State);
        await node.StopAsync();
    }

    [Fact]
    public async Task An_operator_who_must_choose_between_two_clusters_sees_the_keys_on_disk()
    {
        var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        await FillAsync(store, "a key");
        (Node node, _) = Make(store);
        PingReply reply = await node.Calls.Peer.PingAsync(write: false);
        PingReply other = reply with { Id = reply.Id with { Name = "z" }, ClusterIdentity = Joined };

        ClusterIdentity.Find([reply, other], out string? conflict);

        Assert.StartsWith(
            $"{OneNode.Name} (1 key on disk, log up to 9-1) and z (1 key",
            conflict,
            StringComparison.Ordinal
        );
        await node.StopAsync();
    }

    [Fact]
    public async Task A_running_node_stops_if_the_registry_belongs_to_another_cluster()
    {
        var store = new MemoryStore(Guid.NewGuid(), TimeProvider.System);
        (Node node, FakePair pair) = Make(store);
        pair.View = new MasterView(2, Guid.NewGuid(), pair.Primary, null, OtherInSync: false, ClusterIdentity: Joined);
        var ended = new TaskCompletionSource<Exception>(TaskCreationOptions.RunContinuationsAsynchronously);
        node.Failed += ended.SetResult;
        node.Start();
        await Eventually.TrueAsync(() => store.State.ClusterIdentity == Joined);

        MasterView other = pair.View with { Epoch = 9, ClusterIdentity = Former };
        await node.Calls.Peer.AnnounceAsync(other);
        Assert.Equal(2, node.KnownView!.Epoch);
        Assert.False(ended.Task.IsCompleted);

        pair.View = other;
        Assert.Contains(
            "another cluster",
            (await ended.Task.WaitAsync(TimeSpan.FromSeconds(20))).Message,
            StringComparison.Ordinal
        );
        await node.StopAsync();
    }

    private static (Node Node, FakePair Pair) Make(IStore store)
    {
        var pair = new FakePair();
        var node = new NodeBuilder(store, pair).Build();
        return (node, pair);
    }

    private static async Task FillAsync(MemoryStore store, string holds)
    {
        var self = new MasterId(OneNode.Name, store.Id, Guid.NewGuid());
        await store.AdoptAsync(
            new MasterView(9, Guid.NewGuid(), self, null, OtherInSync: false, ClusterIdentity: Former),
            asPrimary: true
        );
        if (holds == "nothing")
        {
            return;
        }

        var first = new Batch(
            LogPosition.Zero,
            [new Entry("a", [1], null, new LogPosition(9, 1))],
            DateTimeOffset.UtcNow
        );
        await store.AppendAsync(9, first);
        if (holds != "a key that is pending")
        {
            await store.ApplyAsync(first.Last);
        }

        if (holds == "deleted")
        {
            var second = new Batch(
                first.Last,
                [new Entry("a", null, null, new LogPosition(9, 2))],
                DateTimeOffset.UtcNow
            );
            await store.AppendAsync(9, second);
            await store.ApplyAsync(second.Last);
        }
    }
}
