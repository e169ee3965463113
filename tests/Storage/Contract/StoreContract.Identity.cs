using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;

namespace Diststore.Storage.Tests.Contract;

/// <content>The cluster that a store belongs to.</content>
public abstract partial class StoreContract
{
    private static readonly Guid Cluster = new("33333333-0000-0000-0000-000000000003");

    [Fact]
    public async Task A_store_takes_the_identity_of_the_cluster_with_the_view_and_keeps_it()
    {
        var view = new MasterView(3, Timeline, A, B, OtherInSync: true, ClusterIdentity: Cluster);
        await Store.AdoptAsync(view, asPrimary: false);
        Assert.Equal(Cluster, Store.State.ClusterIdentity);

        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((Cluster, view), (Store.State.ClusterIdentity, Store.State.View));
    }

    [Fact]
    public async Task An_empty_store_without_its_view_is_like_a_new_one_but_for_its_local_only_entries()
    {
        await Store.PutLocalOnlyAsync(new Entry("here", [1, 2], null, LogPosition.Zero));
        await Store.AdoptAsync(
            new MasterView(7, Timeline, A, null, OtherInSync: false, ClusterIdentity: Cluster),
            asPrimary: false
        );
        await Store.ForgetViewAsync(epoch: 6, Guid.Empty); // a higher one was seen
        Assert.Equal(7, Store.State.View!.Epoch);

        await Store.ForgetViewAsync(epoch: 7, Guid.Empty);
        Store = await ReopenTrackedAsync(Store);
        Assert.Equal(StoreState.Empty with { LocalOnlyEntries = 1, LocalBytes = 6 }, Store.State);
    }

    [Fact]
    public async Task A_store_with_entries_keeps_them_when_it_begins_a_cluster()
    {
        await WriteAsync(Store, 1, Put("a", "1"));
        await Store.AdoptAsync(
            new MasterView(7, Timeline, A, B, OtherInSync: true, ClusterIdentity: OtherTimeline),
            asPrimary: true
        );
        await Store.ForgetViewAsync(epoch: 7, Cluster);
        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((null, Cluster, 1007L), (Store.State.View, Store.State.ClusterIdentity, Store.State.HighestEpoch));
        Assert.Equal("1", Text(await Store.ReadAsync("a")));
    }
}
