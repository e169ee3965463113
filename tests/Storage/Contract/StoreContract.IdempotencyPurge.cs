using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Tests.Contract;

/// <content>Purging expired idempotency records: in steps, over restarts, and during syncs.</content>
public abstract partial class StoreContract
{
    [Fact]
    public async Task A_purge_continues_after_a_restart()
    {
        await WriteRecordsAsync(ManyRecords);
        await WriteAsync(Store, 1, ExpireThrough(ManyRecords));
        Assert.True(await Store.PurgeIdempotencyRecordsAsync());
        (long left, long removed) = (Store.State.Idempotency.Count, Store.State.Idempotency.PurgedThrough);
        Assert.InRange(left, 1, ManyRecords - 1);
        Assert.InRange(removed, 1, ManyRecords - 1);

        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((left, removed), (Store.State.Idempotency.Count, Store.State.Idempotency.PurgedThrough));
        await RemoveAllVoidAsync(Store);
        Assert.Equal((0L, (long)ManyRecords), (Store.State.Idempotency.Count, Store.State.Idempotency.PurgedThrough));
        Assert.Null(Store.State.NextPurge);

        Store = await ReopenTrackedAsync(Store);
        Assert.False(await Store.PurgeIdempotencyRecordsAsync());
        Assert.Equal(ManyRecords, Store.State.Idempotency.PurgedThrough);
    }

    [Fact]
    public async Task New_records_written_between_two_steps_are_kept()
    {
        await WriteRecordsAsync(ManyRecords);
        await WriteAsync(Store, 1, ExpireThrough(ManyRecords));
        int steps = 1;
        while (await Store.PurgeIdempotencyRecordsAsync())
        {
            await WriteAsync(Store, 1, Put("between", $"{++steps}"), PutRecord(ManyRecords - steps));
        }

        Assert.InRange(steps, 3, 100);
        Assert.Equal((1L, steps - 1L), (Store.State.Entries, Store.State.Idempotency.Count));
        Assert.Equal($"{steps}", Text(await Store.ReadAsync("between")));
    }

    [Fact]
    public async Task Purging_records_keeps_the_entries_of_users()
    {
        await FillAsync(Many, tombstones: false);
        await WriteAsync(Store, 1, Delete(Numbered(0)), ExpireThrough(Many));
        Assert.False(await Store.PurgeIdempotencyRecordsAsync()); // nothing is remembered: nothing is looked at
        Assert.Equal(Many, Store.State.Idempotency.PurgedThrough);

        await WriteAsync(Store, 1, PutRecord(1), ExpireThrough(Many + 3));
        await RemoveAllVoidAsync(Store);
        Assert.Equal((Many - 1L, 0L), (Store.State.Entries, Store.State.Idempotency.Count));
        // And a tombstone, and the system key that says so.
        Assert.Equal(Many + 1, (await Store.ScanAsync(All)).Entries.Length);
    }

    [Fact]
    public async Task Scans_for_users_skip_system_keys()
    {
        await WriteRecordsAsync(HeaderScan.MaxRows + 10);
        await WriteAsync(Store, 1, Put("\u0001", "1"), ExpireThrough(1), Put("z", "2"));

        foreach (string? after in new[] { null, "\0", RecordKey(3), SystemKeys.IdempotencyExpiredThrough })
        {
            HeaderPage page = await Store.ScanHeadersAsync(new HeaderScan("", after, 10, int.MaxValue));
            Assert.Equal(
                (null, "\u0001,z"),
                (page.Next, string.Join(',', page.Headers.Select(static header => header.Key)))
            );
        }

        HeaderPage none = await Store.ScanUserHeadersAsync(new HeaderScan(RecordKey(3), null, 10, int.MaxValue));
        Assert.Equal((0, null), (none.Headers.Length, none.Next));
    }

    [Fact]
    public async Task A_full_sync_works_while_its_source_purges_records()
    {
        IStore learner = await OpenAsync();
        await WriteAsync(learner, 1, PutRecord(500), PutRecord(3), ExpireThrough(1), Put("foreign", "1"));
        await RemoveAllVoidAsync(learner);
        await WriteRecordsAsync(300);
        await WriteAsync(Store, 1, Put("a", "1"), ExpireThrough(200), PutRecord(1000));
        await learner.StartSyncAsync(1, SyncKind.Full, OtherTimeline);
        Assert.Equal(0, learner.State.Idempotency.PurgedThrough);

        string? after = null;
        KeyPage page;
        do
        {
            page = await Store.ScanAsync(All with { After = after, MaxKeys = 40 });
            Assert.Equal(PageOutcome.Written, await learner.WritePageAsync(1, after, page));
            after = page.LastKey(after);
            await Store.PurgeIdempotencyRecordsAsync();

            // The page may contain records that have expired meanwhile.
            Assert.False(await learner.PurgeIdempotencyRecordsAsync());
        } while (page.HasMore);
        await WriteAsync(Store, 1, ExpireThrough(290), PutRecord(1001));
        await RemoveAllVoidAsync(Store);
        Assert.True(
            await learner.WriteChangesAsync(
                1,
                await Store.ReadChangesAsync(learner.State.Cursor!.FirstSequence, int.MaxValue)
            )
        );

        // The learner has some that the source has purged.
        Assert.True(learner.State.Idempotency.Count > Store.State.Idempotency.Count);
        await RemoveAllVoidAsync(learner);
        Assert.Equal(await ContentAsync(Store), (await ContentAsync(learner)).AsEnumerable());
        Assert.Equal(
            (290L, 12L, 1L),
            (learner.State.Idempotency.ExpiredThrough, learner.State.Idempotency.Count, learner.State.Entries)
        );
        Assert.Equal(
            (await Store.ReadChangesAsync(0, int.MaxValue)).Entries.AsEnumerable(),
            (await learner.ReadChangesAsync(0, int.MaxValue)).Entries
        );
    }

    [Fact]
    public async Task After_a_sync_of_changes_the_learner_purges_its_own_records()
    {
        IStore learner = await OpenAsync();
        foreach (IStore store in new[] { Store, learner })
        {
            await WriteAsync(store, 1, PutRecord(1), PutRecord(2), Put("a", "1"));
        }

        await WriteAsync(Store, 1, PutRecord(3), Put("b", "1"));
        await WriteAsync(Store, 1, ExpireThrough(4), PutRecord(4));
        await RemoveAllVoidAsync(Store);
        await learner.StartSyncAsync(1, SyncKind.Changes, learner.State.Timeline);
        ChangePage page;
        long since = learner.State.Applied.Sequence;
        do
        {
            page = await Store.ReadChangesAsync(since, 1);
            since = page.Through;
            Assert.True(await learner.WriteChangesAsync(1, page));
        } while (!page.IsComplete);

        Assert.Equal(
            (3L, 4L, 2L),
            (learner.State.Idempotency.Count, learner.State.Idempotency.ExpiredThrough, learner.State.Entries)
        );
        await RemoveAllVoidAsync(learner);
        Assert.Equal(await ContentAsync(Store), (await ContentAsync(learner)).AsEnumerable());
        Assert.Equal((1L, 4L), (learner.State.Idempotency.Count, learner.State.Idempotency.PurgedThrough));
    }

    [Fact]
    public async Task A_timeline_that_starts_during_a_sync_of_changes_expires_all_records()
    {
        await WriteAsync(Store, 1, PutRecord(1), Put("a", "1"), ExpireThrough(1));
        await RemoveAllVoidAsync(Store);
        await Store.StartSyncAsync(1, SyncKind.Changes, Store.State.Timeline);
        Entry record = Applied(RecordKey(2), 5);
        Assert.True(await Store.WriteChangesAsync(1, Changes(5, false, 9, record)));

        await Store.AdoptAsync(View(3, OtherTimeline), asPrimary: true);
        await RemoveAllVoidAsync(Store);
        Assert.Equal(
            (6L, 0L, 1L),
            (Store.State.Idempotency.ExpiredThrough, Store.State.Idempotency.Count, Store.State.Entries)
        );

        // Pages bring records that are older than all purged ones.
        await Store.StartSyncAsync(3, SyncKind.Full, Timeline);
        await Store.WritePageAsync(3, null, Page(20, more: true, Applied(RecordKey(3), 1), Applied(RecordKey(4), 17)));
        await Store.AdoptAsync(View(4, new Guid("33333333-0000-0000-0000-000000000003")), asPrimary: true);
        await RemoveAllVoidAsync(Store);
        Assert.Equal((18L, 0L), (Store.State.Idempotency.ExpiredThrough, Store.State.Idempotency.Count));
    }

    private static async Task RemoveAllVoidAsync(IStore store)
    {
        while (await store.PurgeIdempotencyRecordsAsync()) { }
    }

    private async Task WriteRecordsAsync(int count)
    {
        foreach (int[] part in Enumerable.Range(0, count).Chunk(1000))
        {
            await WriteAsync(Store, 1, [.. part.Select(PutRecord)]);
        }
    }
}
