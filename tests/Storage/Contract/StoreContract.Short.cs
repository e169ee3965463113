using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;

namespace Diststore.Storage.Tests.Contract;

/// <content>Short-lived idempotency records.</content>
public abstract partial class StoreContract
{
    [Fact]
    public async Task Short_lived_records_are_counted_and_purged_apart()
    {
        await WriteAsync(
            Store,
            1,
            PutRecord(1),
            PutShortRecord(1),
            PutShortRecord(2),
            Put("a", "1"),
            PutShortRecord(3)
        );
        await WriteAsync(Store, 1, PutShortRecord(1), Put(SystemKeys.ShortIdempotencyExpiredThrough, "4"));
        Store = await ReopenTrackedAsync(Store);
        int bytes = ShortKey(1).Length + "remembered".Length;
        Assert.Equal((1L, 3L, 3L * bytes, 1L), CountsOf(Store));
        Assert.Equal((0L, 4L), (Store.State.Idempotency.ExpiredThrough, Store.State.ShortIdempotency.ExpiredThrough));
        Assert.True(Store.State.ShortIdempotencySize > 3 * bytes);

        // One of them was used again, and one has not expired.
        await RemoveAllVoidAsync(Store);
        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((1L, 2L, 2L * bytes, 1L), CountsOf(Store));
        Assert.Equal((0L, 4L), (Store.State.Idempotency.PurgedThrough, Store.State.ShortIdempotency.PurgedThrough));
        Assert.Null(await Store.ReadAsync(ShortKey(2)));
        Assert.NotNull(await Store.ReadAsync(ShortKey(1)));
        Assert.NotNull(await Store.ReadAsync(RecordKey(1)));

        await WriteAsync(Store, 1, ExpireThrough(7), Put(SystemKeys.ShortIdempotencyExpiredThrough, "7"));
        await RemoveAllVoidAsync(Store);
        Assert.Equal((0L, 0L, 0L, 1L), CountsOf(Store));
    }

    [Fact]
    public async Task A_learner_gets_short_lived_records_and_their_expiry()
    {
        IStore learner = await OpenAsync();
        await WriteAsync(learner, 1, PutShortRecord(9));
        await WriteAsync(
            Store,
            1,
            PutShortRecord(1),
            PutShortRecord(2),
            Put("a", "1"),
            Put(SystemKeys.ShortIdempotencyExpiredThrough, "1")
        );
        await learner.StartSyncAsync(1, SyncKind.Full, OtherTimeline);
        Assert.Equal(PageOutcome.Written, await learner.WritePageAsync(1, null, await Store.ScanAsync(All)));
        Assert.True(
            await learner.WriteChangesAsync(
                1,
                await Store.ReadChangesAsync(learner.State.Cursor!.FirstSequence, int.MaxValue)
            )
        );

        Assert.Equal(CountsOf(Store), CountsOf(learner));
        Assert.Equal(1, learner.State.ShortIdempotency.ExpiredThrough);
        await RemoveAllVoidAsync(learner);
        Assert.Equal(1, learner.State.ShortIdempotency.Count);
        Assert.NotNull(await learner.ReadAsync(ShortKey(2)));
    }

    private static (long Kept, long Short, long ShortBytes, long Entries) CountsOf(IStore store) =>
        (
            store.State.Idempotency.Count,
            store.State.ShortIdempotency.Count,
            store.State.ShortIdempotencyBytes,
            store.State.Entries
        );

    private static string ShortKey(int number) => SystemKeys.ShortIdempotencyRecord(RecordKey(number));

    private static (string Key, byte[]? Value) PutShortRecord(int number) => Put(ShortKey(number), "remembered");
}
