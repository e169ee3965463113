using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Contract;

/// <content>Syncs.</content>
public abstract partial class StoreContract
{
    [Fact]
    public async Task Starting_a_full_sync_resets_the_applied_position_and_drops_pending_batches()
    {
        await WriteAsync(Store, 1, Put("a", "1"));
        await AppendAsync(Store, 1, Put("a", "2"));
        await Store.PutLocalOnlyAsync(Local("l", "1"));

        Assert.True(await Store.StartSyncAsync(1, SyncKind.Full, Timeline));

        StoreState state = Store.State;
        Assert.False(state.IsFullySynced);
        Assert.Equal((LogPosition.Zero, LogPosition.Zero, Timeline), (state.Applied, state.Last, state.Timeline));
        Assert.Empty(state.Epochs.Starts);
        Assert.Null(state.Cursor);
        Assert.Equal((1L, 1L), (state.Entries, state.LocalOnlyEntries));
        Assert.Equal("1", Text(await Store.ReadAsync("a")));
    }

    [Fact]
    public async Task Appends_alignments_and_syncs_are_refused_in_a_lower_epoch()
    {
        await Store.AdoptAsync(View(5), asPrimary: false);
        StoreState before = Store.State;
        Assert.Equal(
            new AppendResult(AppendStatus.StaleEpoch, LogPosition.Zero),
            await Store.AppendAsync(4, Next(Store, 4, Put("a", "1")))
        );
        Assert.False(await Store.ReconcileLogAsync(4, EpochHistory.Empty, LogPosition.Zero));
        Assert.False(await Store.StartSyncAsync(4, SyncKind.Full, Timeline));
        Assert.False(await Store.StartSyncAsync(4, SyncKind.Changes, Timeline));
        Assert.False(await Store.WriteChangesAsync(4, Changes(5, true, 5, Applied("a", 5))));
        Assert.Equal(before, Store.State);

        await Store.StartSyncAsync(5, SyncKind.Full, Timeline);
        before = Store.State;
        Assert.Equal(PageOutcome.Refused, await Store.WritePageAsync(4, null, Page(5, more: true, Applied("a", 5))));
        Assert.Equal(before, Store.State);
        Assert.Null(await Store.ReadAsync("a"));
    }

    [Fact]
    public async Task A_page_replaces_all_entries_of_its_range()
    {
        await WriteAsync(
            Store,
            7,
            Put("a", "old"),
            Put("b", "old"),
            Put("c", "old"),
            Put("d", "old"),
            Delete("e"),
            Put("z", "old")
        );
        await Store.StartSyncAsync(7, SyncKind.Full, Timeline);

        Assert.Equal(
            PageOutcome.Written,
            await Store.WritePageAsync(7, null, Page(9, more: true, Applied("b", 1), Applied("d", 2)))
        );

        // "e" and "z" lie beyond the page. "d" has a lower version than the one it replaced.
        Assert.Equal(["b", "d", "e", "z"], (await ContentAsync(Store)).Select(entry => entry.Key));
        Assert.Equal("2", Text(await Store.ReadAsync("d")));
        Assert.Equal(new SyncCursor("d", 9), Store.State.Cursor);
        Assert.Equal(3, Store.State.Entries);

        Assert.Equal(
            PageOutcome.Written,
            await Store.WritePageAsync(7, "d", Page(12, more: false, Applied("f", 11)) with { CompactedThrough = 4 })
        );

        Assert.Equal(["b", "d", "f"], (await ContentAsync(Store)).Select(entry => entry.Key));
        Assert.Equal(new SyncCursor("f", 9), Store.State.Cursor);
        Assert.Equal((3L, 4L), (Store.State.Entries, Store.State.CompactedThrough));
        Assert.False(Store.State.IsFullySynced);
        Assert.Equal(LogPosition.Zero, Store.State.Applied);
    }

    [Fact]
    public async Task An_empty_last_page_removes_all_that_follows()
    {
        await WriteAsync(Store, 1, Put("a", "old"), Put("b", "old"));
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await Store.WritePageAsync(1, null, Page(9, more: true, Applied("a", 1)));

        Assert.Equal(PageOutcome.Written, await Store.WritePageAsync(1, "a", Page(9, more: false)));

        Assert.Equal(["a"], (await ContentAsync(Store)).Select(entry => entry.Key));
        Assert.Equal(new SyncCursor("a", 9), Store.State.Cursor);
    }

    [Fact]
    public async Task An_empty_only_page_removes_everything()
    {
        await WriteAsync(Store, 1, Put("a", "old"), Delete("b"));
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);

        Assert.Equal(PageOutcome.Written, await Store.WritePageAsync(1, null, Page(0, more: false)));
        Assert.True(
            await Store.WriteChangesAsync(1, new ChangePage([], 0, true, LogPosition.Zero, EpochHistory.Empty, 0))
        );

        Assert.Empty(await ContentAsync(Store));
        Assert.True(Store.State.IsFullySynced);
        Assert.Equal(0, Store.State.Entries);
    }

    [Fact]
    public async Task A_full_sync_starts_over_after_the_primary_compacted_its_changes()
    {
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await Store.WritePageAsync(1, null, Page(9, more: true, Applied("a", 1)));

        // The changes since the ninth write no longer contain all deletes.
        Assert.Equal(
            PageOutcome.Written,
            await Store.WritePageAsync(1, "a", Page(20, more: true, Applied("b", 2)) with { CompactedThrough = 9 })
        );
        Assert.Equal(
            PageOutcome.Refused,
            await Store.WritePageAsync(1, "b", Page(20, more: false) with { CompactedThrough = 10 })
        );
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);

        Assert.Null(Store.State.Cursor);
        Assert.Equal(
            PageOutcome.Written,
            await Store.WritePageAsync(1, null, Page(20, more: false, Applied("a", 1)) with { CompactedThrough = 10 })
        );
        Assert.Equal(new SyncCursor("a", 20), Store.State.Cursor);
    }

    [Fact]
    public async Task A_full_sync_of_the_same_timeline_continues_at_the_cursor()
    {
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await Store.WritePageAsync(1, null, Page(9, more: true, Applied("a", 1)));
        Store = await ReopenTrackedAsync(Store);

        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        Assert.Equal(new SyncCursor("a", 9), Store.State.Cursor);
        Assert.False(Store.State.IsFullySynced);

        await Store.StartSyncAsync(1, SyncKind.Full, OtherTimeline);
        Assert.Null(Store.State.Cursor);
        Assert.Equal(OtherTimeline, Store.State.Timeline);
    }

    [Fact]
    public async Task Only_a_complete_page_of_changes_moves_the_applied_position()
    {
        await WriteAsync(Store, 1, Put("a", "1"), Put("b", "1"));
        await Store.StartSyncAsync(1, SyncKind.Changes, Timeline);

        Assert.True(await Store.WriteChangesAsync(1, Changes(4, false, 6, Applied("b", 3), Applied("c", 4))));

        Assert.Equal(new LogPosition(1, 2), Store.State.Applied);
        Assert.Equal([new EpochStart(1, 1)], Store.State.Epochs.Starts.AsEnumerable());
        Assert.Equal("3", Text(await Store.ReadAsync("b")));

        // Entries after the applied position are no applied changes.
        ChangePage read = await Store.ReadChangesAsync(0, int.MaxValue);
        Assert.Equal(["a"], read.Entries.Select(entry => entry.Key));
        Assert.Equal((2L, true), (read.Through, read.IsComplete));

        Store = await ReopenTrackedAsync(Store);
        Assert.Equal(new LogPosition(1, 2), Store.State.Applied);
        ChangePage last = Changes(6, true, 6, Applied("a", 6)) with { CompactedThrough = 3 };
        Assert.True(await Store.WriteChangesAsync(1, last));

        Assert.Equal((last.Applied, 3L, 3L), (Store.State.Applied, Store.State.CompactedThrough, Store.State.Entries));
        Assert.Equal(last.Epochs.Starts.AsEnumerable(), Store.State.Epochs.Starts);
        Assert.Equal(
            ["b", "c", "a"],
            (await Store.ReadChangesAsync(0, int.MaxValue)).Entries.Select(entry => entry.Key)
        );
    }

    [Fact]
    public async Task An_interrupted_sync_of_changes_continues_after_its_last_page()
    {
        await Store.AdoptAsync(View(1), asPrimary: true);
        await WriteAsync(Store, 1, Put("a", "1"), Put("b", "1"));
        await Store.StartSyncAsync(1, SyncKind.Changes, Timeline);
        Assert.Equal(new LogPosition(1, 2), Store.State.SyncPosition);

        await Store.WriteChangesAsync(
            1,
            Changes(5, false, 9, Applied("a", 5)) with
            {
                Epochs = new EpochHistory([new(1, 1), new(2, 4)]),
            }
        );

        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((new LogPosition(1, 2), new LogPosition(2, 5)), (Store.State.Applied, Store.State.SyncPosition));
        await Store.StartSyncAsync(1, SyncKind.Changes, Timeline);
        Assert.Equal(new LogPosition(2, 5), Store.State.SyncPosition);

        await Store.WriteChangesAsync(1, Changes(9, true, 9, Applied("b", 9)));
        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((new LogPosition(2, 9), null), (Store.State.SyncPosition, Store.State.SyncedThrough));
    }

    [Fact]
    public async Task The_changes_after_a_full_sync_continue_after_an_interruption()
    {
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        Assert.Equal(LogPosition.Zero, Store.State.SyncPosition);
        await Store.WritePageAsync(1, null, Page(3, more: false, Applied("a", 1)));
        await Store.WriteChangesAsync(1, Changes(5, false, 9, Applied("b", 5)));
        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((false, new LogPosition(2, 5)), (Store.State.IsFullySynced, Store.State.SyncPosition));

        Assert.True(await Store.StartSyncAsync(1, SyncKind.Changes, Timeline));
        await Store.WriteChangesAsync(1, Changes(7, false, 9, Applied("c", 7)));
        Assert.Equal((false, new LogPosition(2, 7)), (Store.State.IsFullySynced, Store.State.SyncPosition));

        Assert.True(await Store.StartSyncAsync(1, SyncKind.Full, Timeline));
        Store = await ReopenTrackedAsync(Store);
        Assert.Equal(LogPosition.Zero, Store.State.SyncPosition);
        Assert.False(await Store.StartSyncAsync(1, SyncKind.Changes, Timeline));
    }

    [Fact]
    public async Task The_log_continues_at_the_applied_position()
    {
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await Store.WritePageAsync(1, null, Page(9, more: false, Applied("a", 1)));
        await Store.WriteChangesAsync(1, Changes(9, true, 9, Applied("a", 9)));

        Batch next = await WriteAsync(Store, 3, Put("b", "1"));

        Assert.Equal(new LogPosition(3, 10), next.Last);
        Assert.Equal([new EpochStart(2, 1), new EpochStart(3, 10)], Store.State.Epochs.Starts.AsEnumerable());
        Assert.Equal(["a", "b"], (await Store.ReadChangesAsync(0, int.MaxValue)).Entries.Select(entry => entry.Key));

        // Synced entries count as held, although they came in no batch.
        var pulled = new Batch(new LogPosition(2, 4), Versioned(2, 4, Put("a", "5")).Logged(), Time.GetUtcNow());
        Assert.Equal(AppendStatus.Persisted, (await Store.AppendAsync(3, pulled)).Status);
    }

    [Fact]
    public async Task A_new_applied_position_keeps_only_batches_that_continue_it()
    {
        await WriteAsync(Store, 2, Put("a", "1"));
        await AppendAsync(Store, 2, Put("a", "2"));
        Batch continuing = await AppendAsync(Store, 2, Put("a", "3"));

        await Store.WriteChangesAsync(2, Changes(2, true, 2, Applied("a", 2)));
        Assert.Equal([continuing], Store.State.Pending);

        await Store.WriteChangesAsync(2, Changes(9, true, 9, Applied("a", 9)));
        Assert.Empty(Store.State.Pending);
        Assert.Equal(new LogPosition(2, 9), Store.State.Last);
    }

    [Theory]
    [InlineData(null)]
    [InlineData(2)]
    [InlineData(-2)]
    public async Task The_age_of_a_synced_tombstone_counts_from_the_sync(int? hoursThatPrimaryIsAhead)
    {
        Time.Advance(TimeSpan.FromHours(1));
        DateTimeOffset? readAt = hoursThatPrimaryIsAhead is { } hours ? Time.GetUtcNow().AddHours(hours) : null;
        DateTimeOffset taken = readAt ?? Time.GetUtcNow();
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        KeyPage page = Page(9, more: false, Applied("a", 1) with { Value = null }, Applied("c", 4));
        await Store.WritePageAsync(1, null, page with { ReadAt = readAt });
        ChangePage changes = Changes(9, true, 9, Applied("b", 9) with { Value = null });
        await Store.WriteChangesAsync(1, changes with { ReadAt = readAt });

        await Store.CollectTombstonesAsync(taken, long.MaxValue);
        Assert.Equal(3, (await ContentAsync(Store)).Length);
        await Store.CollectTombstonesAsync(taken.AddTicks(1), long.MaxValue);
        Assert.Equal(["c"], (await ContentAsync(Store)).Select(entry => entry.Key));
    }

    [Fact]
    public async Task Tombstones_after_the_applied_position_are_not_collected()
    {
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await Store.WritePageAsync(1, null, Page(9, more: false, Applied("a", 5) with { Value = null }));

        await Store.CollectTombstonesAsync(DateTimeOffset.MaxValue, long.MaxValue);

        Assert.Single(await ContentAsync(Store));
        Assert.Equal(0, Store.State.CompactedThrough);
    }

    [Fact]
    public async Task Two_timelines_with_the_same_sequences_do_not_hide_each_others_changes()
    {
        await WriteAsync(Store, 7, Put("x", "old"), Put("y", "old"));
        await Store.StartSyncAsync(7, SyncKind.Full, Timeline);

        // The new "a" and "b" exist beside the old "x" and "y", all with the sequences 1 and 2.
        await Store.WritePageAsync(7, null, Page(2, more: true, Applied("a", 1), Applied("b", 2)));
        await Store.WritePageAsync(7, "b", Page(2, more: false));
        await Store.WriteChangesAsync(7, Changes(2, true, 2));

        Assert.Equal(["a", "b"], (await Store.ReadChangesAsync(0, int.MaxValue)).Entries.Select(entry => entry.Key));
        Assert.Equal(["a", "b"], (await ContentAsync(Store)).Select(entry => entry.Key));
    }

    [Fact]
    public async Task A_partly_synced_store_that_starts_a_timeline_reuses_no_sequence()
    {
        await Store.StartSyncAsync(3, SyncKind.Full, Timeline);
        await Store.WritePageAsync(3, null, Page(9, more: true, Applied("a", 8), Applied("b", 2)));

        StoreState state = await Store.AdoptAsync(View(4, OtherTimeline), asPrimary: true);

        Assert.True(state.IsFullySynced);
        Assert.Null(state.Cursor);
        Assert.Equal((new LogPosition(4, 9), 9L), (state.Applied, state.CompactedThrough));
        Assert.True(state.Epochs.Contains(state.Applied, state.Applied));
        Assert.Equal(new LogPosition(4, 10), (await WriteAsync(Store, 4, Put("c", "1"))).Last);
    }

    [Fact]
    public async Task A_store_that_starts_a_timeline_during_a_sync_of_changes_reuses_no_sequence()
    {
        await WriteAsync(Store, 2, Put("a", "1"));
        await Store.StartSyncAsync(3, SyncKind.Changes, Timeline);
        await Store.WriteChangesAsync(3, Changes(5, false, 9, Applied("b", 5)));

        StoreState state = await Store.AdoptAsync(View(4, OtherTimeline), asPrimary: true);

        Assert.Equal((new LogPosition(4, 6), 6L, null), (state.Applied, state.CompactedThrough, state.SyncedThrough));
    }

    /// <summary>An entry of epoch 2, whose value is its sequence.</summary>
    private protected static Entry Applied(string key, long sequence) =>
        Local(key, $"{sequence}") with
        {
            Version = new LogPosition(2, sequence),
        };

    private protected static KeyPage Page(long applied, bool more, params Entry[] entries) =>
        new([.. entries], more, new LogPosition(2, applied), 0);

    private protected static ChangePage Changes(long through, bool isWhole, long applied, params Entry[] entries) =>
        new([.. entries], through, isWhole, new LogPosition(2, applied), new EpochHistory([new EpochStart(2, 1)]), 0);
}
