using System.Globalization;
using System.Text;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Contract;

/// <summary><content>System keys.</content></summary>
public abstract partial class StoreContract
{
    // More than one step can remove.
    private const int ManyRecords = 3000;

    [Fact]
    public async Task System_keys_are_stored_but_not_listed()
    {
        await WriteAsync(
            Store,
            1,
            PutRecord(1),
            Put("a", "1"),
            ExpireThrough(0),
            Put("b", "2"),
            PutRecord(2),
            Delete("c")
        );

        await CheckAsync();
        Store = await ReopenTrackedAsync(Store);
        await CheckAsync();

        async Task CheckAsync()
        {
            Assert.Equal((2, 4, 2), (Store.State.Entries, Store.State.LiveBytes, Store.State.Idempotency.Count));
            foreach (string? after in new[] { null, "", "\0", "\0zzz" })
            {
                HeaderPage headers = await Store.ScanHeadersAsync(new HeaderScan("", after, 100, int.MaxValue));
                Assert.Equal(["a", "b"], headers.Headers.Select(static header => header.Key));
            }

            Assert.Empty((await Store.ScanUserHeadersAsync(new HeaderScan("\0", null, 100, int.MaxValue))).Headers);
            Assert.Equal(RecordKey(1), (await Store.ReadAsync(RecordKey(1)))!.Key);
            KeyPage page = await Store.ScanAsync(new KeyScan(null, 100, int.MaxValue, Tombstones: true));
            Assert.Equal(
                [RecordKey(1), RecordKey(2), SystemKeys.IdempotencyExpiredThrough, "a", "b", "c"],
                page.Entries.Select(static entry => entry.Key)
            );
            Assert.Equal(6, (await Store.ReadChangesAsync(0, int.MaxValue)).Entries.Length);
        }
    }

    [Fact]
    public async Task The_state_knows_a_pending_flush_until_it_ends_also_after_a_restart()
    {
        await WriteAsync(Store, 1, Put("a", "1"));
        using (IKeyReader earlier = Store.OpenSnapshot())
        {
            await WriteAsync(Store, 1, FlushThrough(1), Put("b", "2"));
            Assert.Equal(0, earlier.Flushes.Count);
        }

        // The first start may replay the log, and the second one finds the stored row.
        for (int starts = 0; starts <= 2; starts++)
        {
            ManyEntries read = await Store.ReadSnapshotAsync(["a", "b"], int.MaxValue);
            Assert.Equal([null, "2"], read.Entries.Select(Text));
            Store = await ReopenTrackedAsync(Store);
        }

        await WriteAsync(Store, 1, Delete("a"), Delete(PendingFlushes.Key));
        Assert.Equal(0, Store.State.Flushes.Count);
    }

    // A transaction between the end of one flush and the beginning of the next gives their key two entries.
    [Fact]
    public async Task The_last_entry_of_a_batch_decides_the_pending_flushes()
    {
        await WriteAsync(Store, 1, Delete(PendingFlushes.Key), Put("a", "1"), FlushThrough(0));

        Assert.Equal(1, Store.State.Flushes.Count);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_full_sync_replaces_the_pending_flushes(bool hasFlush)
    {
        IStore learner = await OpenAsync();
        await WriteAsync(hasFlush ? Store : learner, 1, FlushThrough(0));
        await WriteAsync(Store, 1, Put("a", "1"), Put("b", "2"));
        await learner.StartSyncAsync(1, SyncKind.Full, OtherTimeline);

        string? after = null;
        KeyPage page;
        do
        {
            page = await Store.ScanAsync(All with { After = after, MaxKeys = 1 });
            Assert.Equal(PageOutcome.Written, await learner.WritePageAsync(1, after, page));
            after = page.LastKey(after);
        } while (page.HasMore);

        Assert.Equal(hasFlush ? 1 : 0, learner.State.Flushes.Count);
    }

    [Fact]
    public async Task Keys_are_counted_by_database()
    {
        string[] inGroups = ["a", "redis", "redis/0/%/a", "redis/1/a", "redis/1/b", "redis/15/", "redis/10/a"];
        string[] inNone = ["redis/0/a", "redis/16/a", "redis/01/a", "redis/1", SystemKeys.ScriptPrefix];
        await WriteAsync(Store, 1, [.. inGroups.Concat(inNone).Select(static key => Put(key, "1"))]);
        await WriteAsync(Store, 1, Put("redis/1/a", "2"), Delete("redis/10/a"), Delete("redis/2/a"));
        Store = await ReopenTrackedAsync(Store);

        Assert.Equal(
            [3L, 2, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 1],
            Enumerable.Range(0, DatabasePrefixes.Count).Select(Store.State.KeyCounts.KeysOf)
        );
    }

    [Fact]
    public async Task Pages_are_in_the_digest_and_the_quota_but_are_no_keys()
    {
        string page = SystemKeys.PagesOf("1.1.1") + "0/0";
        string[] others = [SystemKeys.OfTask(TaskKind.DropTree, "1.1.1"), SystemKeys.ScriptPrefix + "a"];
        Batch batch = await WriteAsync(
            Store,
            1,
            Put(page, "page"),
            Put(others[0], "1"),
            Put(others[1], "2"),
            PutRecord(1)
        );
        Store = await ReopenTrackedAsync(Store);

        Assert.Equal((0, page.Length + 4), (Store.State.Entries, Store.State.LiveBytes));
        Assert.Equal(
            batch
                .WholeEntries()[..3]
                .Aggregate(0L, static (sum, entry) => sum + EntryHash.Of(Encoding.UTF8.GetBytes(entry.Key), entry)),
            Store.State.Digest
        );
        Assert.Null((await ScrubAsync(Store)).Difference);

        await WriteAsync(Store, 1, Delete(page), Delete(others[0]), Delete(others[1]));
        Assert.Equal((0, 0, 0), (Store.State.Entries, Store.State.LiveBytes, Store.State.Digest));
    }

    [Fact]
    public async Task Pages_are_read_and_listed_under_their_prefix_without_waiting()
    {
        string tree = SystemKeys.PagesOf("1.1.1");
        string text = new('x', 4000);
        await WriteAsync(Store, 1, Put(tree + "a", text), Delete(tree + "b"), Put(tree + "c", ""), Put("key", ""));
        await WriteAsync(Store, 1, Put(SystemKeys.PagesOf("1.1.10") + "a", ""));
        Store = await ReopenTrackedAsync(Store);

        using IKeyReader reader = Store.OpenSnapshot();
        Assert.Equal(Encoding.UTF8.GetBytes(text), reader.Read(tree + "a", needsValue: true).Value);
        Assert.True(reader.Read(tree + "b", needsValue: true).Header!.IsTombstone);
        Assert.Null(reader.Read(tree + "d", needsValue: true).Header);
        HeaderPage first = reader.ScanHeaders(new HeaderScan(tree, After: null, MaxKeys: 1, int.MaxValue));
        HeaderPage rest = reader.ScanHeaders(new HeaderScan(tree, first.Next, MaxKeys: 9, int.MaxValue));
        Assert.Equal([tree + "a", tree + "c"], first.Headers.Concat(rest.Headers).Select(static header => header.Key));
        Assert.Null(rest.Next);

        // The first read has filled the caches.
        await WriteAsync(Store, 1, Put(tree + "a", text + "y"));
        using IKeyReader later = Store.OpenSnapshot();
        Assert.Equal(Encoding.UTF8.GetBytes(text + "y"), later.Read(tree + "a", needsValue: true).Value);
    }

    [Theory]
    [InlineData(10)]
    [InlineData(100_000)]
    public async Task A_snapshot_does_not_see_later_writes(int valueBytes)
    {
        string text = new('x', valueBytes);
        await WriteAsync(Store, 1, Put("changed", text), Put("deleted", text), Put("same", text), Delete("back"));
        using IKeyReader reader = Store.OpenSnapshot();

        await WriteAsync(Store, 1, Put("changed", text + "y"), Delete("deleted"), Put("back", ""), Put("new", ""));
        await Store.ReadAsync("changed"); // fills the caches

        string[] keys = ["changed", "deleted", "same"];
        Assert.Equal(
            keys,
            reader.ScanHeaders(new HeaderScan("", null, 9, int.MaxValue)).Headers.Select(static header => header.Key)
        );
        Assert.Equal((3, 4), (reader.KeyCounts.KeysOf(0), Store.State.KeyCounts.KeysOf(0)));
        AssertReads();
        await Store.CollectTombstonesAsync(DateTimeOffset.MaxValue, keepFrom: long.MaxValue);
        Assert.Null(await Store.ReadAsync("deleted"));
        AssertReads();

        void AssertReads()
        {
            Assert.All(keys, key => Assert.Equal(valueBytes, reader.Read(key, needsValue: false).Live?.ValueBytes));
            Assert.All(keys, key => Assert.Equal(valueBytes, reader.Read(key, needsValue: true).Value?.Length));
            Assert.All(["back", "new"], key => Assert.Null(reader.Read(key, needsValue: true).Live));
        }
    }

    [Fact]
    public async Task The_format_of_a_value_is_kept_in_the_log_and_in_the_entries()
    {
        ValueFormat[] formats =
        [
            default,
            "",
            "text/plain",
            new(Type: 1, ContentType: null, Length: 3),
            new(Type: 5, ContentType: null, "1.a.1", long.MaxValue),
        ];
        Batch batch = Ordered([
            .. formats.Select(
                static (format, i) => Local($"{i}", new string('x', i * 20_000)) with { Format = format }
            ),
        ]);
        await Store.AppendAsync(1, batch);
        Store = await ReopenTrackedAsync(Store);
        await Store.ApplyAsync(batch.Last);

        HeaderPage page = await Store.ScanHeadersAsync(new HeaderScan("", null, 9, int.MaxValue));
        Assert.Equal(formats, page.Headers.Select(static header => header.Format));
        Assert.Equal(formats, (await ContentAsync(Store)).Select(static entry => entry.Format));
        Assert.Null((await ScrubAsync(Store)).Difference);
    }

    [Fact]
    public async Task Expiring_keys_and_each_kind_of_task_have_their_own_index()
    {
        TaskKind[] kinds = Enum.GetValues<TaskKind>();
        await Assert.AllAsync(kinds, async kind => Assert.Empty(await DueAsync(kind)));
        foreach (TaskKind kind in kinds)
        {
            await ApplyAsync(Mortal(KeyOf(kind, "a"), 0), Mortal(KeyOf(kind, "b"), -1), Mortal(KeyOf(kind, "c"), 1));
        }

        foreach (TaskKind kind in kinds)
        {
            Assert.Equal([KeyOf(kind, "b"), KeyOf(kind, "a")], await DueAsync(kind));
            await ApplyAsync(Mortal(KeyOf(kind, "b"), 5), Mortal(KeyOf(kind, "c"), -5));
            Assert.Equal([KeyOf(kind, "c"), KeyOf(kind, "a")], await DueAsync(kind));
        }

        static string KeyOf(TaskKind kind, string id) => kind == TaskKind.None ? id : SystemKeys.OfTask(kind, id);

        async Task<IEnumerable<string>> DueAsync(TaskKind kind) =>
            (await Store.ReadExpiredAsync(Noon, 9, kind)).Select(static header => header.Key);
    }

    [Fact]
    public async Task Pages_of_any_length_and_tasks_outlive_a_purge()
    {
        string[] pages = [.. Enumerable.Range(0, 70).Select(static i => SystemKeys.PagesOf("1") + new string('a', i))];
        string task = SystemKeys.OfTask(TaskKind.DropTree, "1");
        await WriteAsync(Store, 1, [.. pages.Select(static page => Put(page, "1")), PutRecord(1), PutShortRecord(1)]);
        await ApplyAsync(Mortal(task, seconds: 0));
        await WriteAsync(Store, 1, ExpireThrough(73), Put(SystemKeys.ShortIdempotencyExpiredThrough, "73"));
        while (await Store.PurgeIdempotencyRecordsAsync()) { }

        Assert.Equal((0, 0), (Store.State.Idempotency.Count, Store.State.ShortIdempotency.Count));
        await Assert.AllAsync(pages, async page => Assert.NotNull(await Store.ReadAsync(page)));

        // A task is found again until it is deleted, also if it was rewritten with the same time.
        Assert.Equal(task, Assert.Single(await Store.ReadExpiredAsync(Noon, 9, TaskKind.DropTree)).Key);
        await ApplyAsync(Mortal(task, seconds: 0));
        Assert.Equal(task, Assert.Single(await Store.ReadExpiredAsync(Noon, 9, TaskKind.DropTree)).Key);
        await WriteAsync(Store, 1, Delete(task));
        Assert.Empty(await Store.ReadExpiredAsync(Noon, 9, TaskKind.DropTree));
    }

    [Fact, Trait("Category", "long")]
    public async Task A_batch_of_the_largest_size_stays_pending_and_is_applied()
    {
        const int Pages = 40_000;
        string tree = SystemKeys.PagesOf("1");
        (string, byte[]?) record = (RecordKey(1), new byte[16 << 20]);
        (string, byte[]?)[] pages = [.. Enumerable.Range(0, Pages).Select(i => ($"{tree}{i}", (byte[]?)new byte[500]))];
        Batch batch = Next(Store, 1, [.. pages, record]);
        Assert.Equal(AppendStatus.Persisted, (await Store.AppendAsync(1, batch)).Status);
        Store = await ReopenTrackedAsync(Store);
        await Store.ApplyAsync(batch.Last);

        Assert.Equal(batch.Last, Store.State.Applied);
        Assert.Equal(batch.WholeEntries()[^2], await Store.ReadAsync($"{tree}{Pages - 1}"));
        Assert.Null((await ScrubAsync(Store)).Difference);
    }

    [Fact]
    public async Task System_keys_are_counted_once_and_removed_by_a_sync()
    {
        await WriteAsync(Store, 1, PutRecord(1), PutRecord(2));
        await WriteAsync(Store, 1, PutRecord(1));
        Assert.Equal((0, 2), (Store.State.Entries, Store.State.Idempotency.Count));

        await Store.StartSyncAsync(1, SyncKind.Full, Guid.NewGuid());
        KeyPage page = new(Versioned(1, 10, PutRecord(2), Put("a", "1")), HasMore: false, new LogPosition(1, 12), 0);
        Assert.Equal(PageOutcome.Written, await Store.WritePageAsync(1, null, page));
        Assert.Equal((1, 1), (Store.State.Entries, Store.State.Idempotency.Count));
    }

    [Fact]
    public async Task Only_expired_records_are_purged_in_steps()
    {
        for (int i = 0; i < ManyRecords; i += 500)
        {
            await WriteAsync(Store, 1, [.. Enumerable.Range(i, 500).Select(PutRecord)]);
        }

        Assert.False(await Store.PurgeIdempotencyRecordsAsync());
        long end = Store.State.Applied.Sequence;
        await WriteAsync(Store, 1, PutRecord(ManyRecords), Put("user", "1"), PutRecord(7), ExpireThrough(end));
        Store = await ReopenTrackedAsync(Store);
        Assert.Equal((ManyRecords + 1, end), (Store.State.Idempotency.Count, Store.State.Idempotency.ExpiredThrough));

        int steps = 1;
        while (await Store.PurgeIdempotencyRecordsAsync())
        {
            steps++;
        }

        // The record that was used again in time has not expired.
        Assert.InRange(steps, 3, ManyRecords);
        Assert.Equal((1, 2), (Store.State.Entries, Store.State.Idempotency.Count));
        Assert.NotNull(await Store.ReadAsync(RecordKey(7)));
        Assert.Null(await Store.ReadAsync(RecordKey(8)));
        ChangePage left = await Store.ReadChangesAsync(0, int.MaxValue);
        Assert.Equal(
            [RecordKey(ManyRecords), "user", RecordKey(7), SystemKeys.IdempotencyExpiredThrough],
            left.Entries.Select(static entry => entry.Key)
        );
        Assert.Equal(0, Store.State.CompactedThrough);
    }

    [Fact]
    public async Task A_sync_carries_the_expired_sequence()
    {
        await Store.StartSyncAsync(1, SyncKind.Full, Timeline);
        await Store.WritePageAsync(
            1,
            null,
            new KeyPage(Versioned(1, 0, PutRecord(1), PutRecord(2), Put("a", "1")), false, new LogPosition(1, 3), 0)
        );
        await Store.WriteChangesAsync(
            1,
            new ChangePage(
                [],
                3,
                true,
                new LogPosition(1, 3),
                new EpochHistory([new EpochStart(1, 1)]),
                0,
                IdempotencyExpiredThrough: 1
            )
        );

        Assert.Equal((2, 1), (Store.State.Idempotency.Count, Store.State.Idempotency.ExpiredThrough));
        Assert.False(await Store.PurgeIdempotencyRecordsAsync());
        Assert.Equal(1, Store.State.Idempotency.Count);
        Assert.NotNull(await Store.ReadAsync(RecordKey(2)));
    }

    [Fact]
    public async Task A_timeline_that_starts_after_an_unfinished_sync_expires_all_records()
    {
        await WriteAsync(Store, 1, PutRecord(1), Put("a", "1"));
        await Store.AdoptAsync(View(5, Guid.NewGuid()), asPrimary: true);
        Assert.Equal(0, Store.State.Idempotency.ExpiredThrough);

        await Store.StartSyncAsync(5, SyncKind.Full, Guid.NewGuid());
        await Store.WritePageAsync(
            5,
            null,
            new KeyPage(Versioned(5, 6, PutRecord(3), Put("b", "1")), true, new LogPosition(5, 9), 0)
        );
        await Store.AdoptAsync(View(6, Guid.NewGuid()), asPrimary: true);
        Assert.Equal(9, Store.State.Idempotency.ExpiredThrough);
    }

    [Fact]
    public void The_expired_sequence_never_decreases()
    {
        StoreState state = StoreState.Empty with
        {
            Idempotency = new(ExpiredThrough: 5),
            ShortIdempotency = new(ExpiredThrough: 1),
        };
        Batch batch = new(LogPosition.Zero, Versioned(1, 0, ExpireThrough(3)).Logged(), Time.GetUtcNow());
        StoreState next = state.WithAppended(batch).ApplyThrough(batch.Last).Next;
        Assert.Equal((5, 1), (next.Idempotency.ExpiredThrough, next.ShortIdempotency.ExpiredThrough));
    }

    private static (string Key, byte[]? Value) FlushThrough(long sequence) =>
        Put(PendingFlushes.Key, $$"""[{"prefixes":[""],"spared":0,"through":{{sequence}},"after":""}]""");

    private static string RecordKey(int number)
    {
        byte[] hash = new byte[32];
        BitConverter.TryWriteBytes(hash, number);
        return SystemKeys.IdempotencyRecord(hash);
    }

    private static (string Key, byte[]? Value) PutRecord(int number) => Put(RecordKey(number), "remembered");

    private static (string Key, byte[]? Value) ExpireThrough(long sequence) =>
        (
            SystemKeys.IdempotencyExpiredThrough,
            Encoding.ASCII.GetBytes(sequence.ToString(CultureInfo.InvariantCulture))
        );
}
