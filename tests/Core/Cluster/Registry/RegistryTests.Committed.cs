using Diststore.Core.Model;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Views;

namespace Diststore.Core.Tests.Cluster.Registry;

/// <content>The committed position in the storage, and stores that lack acknowledged writes.</content>
public sealed partial class RegistryTests
{
    [Fact]
    public async Task The_committed_position_is_stored_every_five_seconds_and_once_after_the_last_write()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        MasterView view = _nodes.Store(a, null, inSync: false);
        for (int i = 1; i <= 120; i++)
        {
            a.Committed = new LogPosition(5, i);
            await RoundWithChecksAsync();
        }

        Assert.InRange(_nodes.Changes, 11, 13); // in a minute
        DateTimeOffset last = _time.GetUtcNow();
        int changes = _nodes.Changes;
        for (int i = 0; i < 12; i++)
        {
            await RoundWithChecksAsync();
        }

        Assert.Equal(new CommittedLog(view.Timeline, new LogPosition(5, 120), last), _nodes.Committed);
        Assert.InRange(_nodes.Changes - changes, 0, 1);
        changes = _nodes.Changes;
        for (int i = 0; i < 120; i++)
        {
            await RoundWithChecksAsync();
        }

        Assert.Equal((view, changes), (_nodes.View, _nodes.Changes)); // voters write nothing while the cluster is idle
    }

    [Fact]
    public async Task A_new_view_keeps_a_position_that_only_the_storage_knows()
    {
        FakeNode a = _nodes.Add("a", keys: 1);
        MasterView view = _nodes.Store(a, _nodes.Add("b"), inSync: true);
        _nodes.Committed = CommittedAt(view, 20);
        Assert.False((await _registry.RemoveFromInSyncAsync(view.Epoch, a.Id))!.OtherInSync);
        Assert.Equal(CommittedAt(view, 20), _nodes.Committed);
    }

    [Fact]
    public async Task A_store_without_acknowledged_writes_becomes_the_primary_only_by_force()
    {
        FakeNode older = await ReturnOlderAsync();
        MasterView view = _nodes.View!;
        Assert.Equal(
            new OlderStore("b", new LogPosition(1, 17), new LogPosition(1, 20), "a"),
            (await _registry.CheckStorageAsync()).OlderStore
        );

        RoleResult refused = await _registry.ForceElectionAsync("b", acceptsDataLoss: false);
        Assert.Equal((RefusalCode.NotAllowed, view), (refused.Refusal?.Code, _nodes.View));
        Assert.StartsWith("acknowledged writes may be lost", refused.Refusal?.Text, StringComparison.Ordinal);
        Assert.True((await _registry.ForceElectionAsync("b", acceptsDataLoss: true)).IsDone);
        Assert.Equal(older.Id, _nodes.View!.Primary);
        Assert.Null((await _registry.CheckStorageAsync()).OlderStore);
    }

    [Fact]
    public async Task An_older_store_stays_the_reason_although_its_node_misses_a_ping()
    {
        FakeNode older = await ReturnOlderAsync();
        older.Misses = 1;
        await RoundAsync();
        Assert.Equal("b", (await _registry.CheckStorageAsync()).OlderStore?.Name);
    }

    [Fact]
    public async Task An_older_store_is_not_forced_while_the_other_master_answers()
    {
        await ReturnOlderAsync();
        FakeNode a = _nodes.Add("a", keys: 20, _nodes.View!.Primary.StoreId);
        a.Timeline = _nodes.View.Timeline;
        RoleResult refused = await _registry.ForceElectionAsync("b", acceptsDataLoss: true);
        Assert.Contains("a was in sync and answers", refused.Refusal?.Text, StringComparison.Ordinal);

        await RoundAsync();
        Assert.Equal(a.Id, _nodes.View.Primary);
    }

    [Fact]
    public async Task A_role_is_not_handed_over_to_an_older_store()
    {
        FakeNode a = _nodes.Add("a", keys: 20),
            b = _nodes.Add("b", keys: 20);
        MasterView view = _nodes.Store(a, b, inSync: true);
        b.Timeline = view.Timeline;
        _nodes.Committed = CommittedAt(view, 21);
        Assert.Equal(view, await _registry.HandOverAsync(view.Epoch, a.Id, 20));
        _nodes.Committed = CommittedAt(view, 20);
        Assert.Equal(b.Id, (await _registry.HandOverAsync(view.Epoch, a.Id, 20))!.Primary);
    }

    // Both masters have stopped. Only b is back, and its log ends before the stored position.
    private async Task<FakeNode> ReturnOlderAsync()
    {
        MasterView view = _nodes.Store(_nodes.Add("a", keys: 20), _nodes.Add("b", keys: 20), inSync: true);
        _nodes.Committed = CommittedAt(view, 20);
        _nodes.Remove("a");
        FakeNode older = _nodes.Add("b", keys: 17, view.Other!.StoreId);
        older.Timeline = view.Timeline;
        for (int i = 0; i < 30; i++)
        {
            await RoundAsync();
        }

        Assert.Equal(view, _nodes.View);
        return older;
    }

    private async Task RoundWithChecksAsync()
    {
        await RoundAsync();
        await _registry.CheckStorageAsync();
    }

    private CommittedLog CommittedAt(MasterView view, long sequence) =>
        new(view.Timeline, new LogPosition(1, sequence), _time.GetUtcNow());
}
