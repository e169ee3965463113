using System.Diagnostics;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Storage;
using Diststore.Storage.Files;
using Diststore.Storage.Redo;
using Diststore.Storage.Tests.Contract;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Writes;

/// <summary>What a store writes and keeps in memory, and what it does if a fold hangs or fails.</summary>
public sealed class WriteBehindTests : IDisposable
{
    private const int BlockBytes = 4096;
    private const int TableBytes = 100_000;

    private readonly TestFolder _folder = new();
    private readonly TestTime _time = new();
    private readonly FoldGate _gate = new();
    private readonly StorageCounts _counts = new();
    private readonly PatchingLog _log = new();

    private RocksStoreOptions Options =>
        _folder.Options with
        {
            TimeProvider = _time,
            BeforeFold = _gate.Enter,
            NodeName = _counts.Node,
        };

    private long LogBytes =>
        new DirectoryInfo(Options.Path).EnumerateFiles(RedoLog.FilePattern).Sum(static file => file.Length);

    public void Dispose()
    {
        _counts.Dispose();
        _folder.Dispose();
    }

    [Fact]
    public async Task Many_writes_to_one_key_give_one_entry_row()
    {
        long rowsOfOne = await CountRowsAsync(batches: 1, perBatch: 1);

        Assert.Equal(rowsOfOne, await CountRowsAsync(batches: 20, perBatch: 500));

        // RocksDB's sequence counts the rows that it has been given.
        async Task<long> CountRowsAsync(int batches, int perBatch)
        {
            using var folder = new TestFolder();
            await using (RocksStore store = RocksStore.Open(folder.Options with { TimeProvider = _time }))
            {
                for (int i = 0; i < batches; i++)
                {
                    await store.WriteAsync([.. Enumerable.Repeat(("key", (string?)"value"), perBatch)]);
                }
            }

            using RocksDbSharp.RocksDb db = folder.OpenDatabase();
            return (long)db.GetLatestSequenceNumber();
        }
    }

    /// <summary>A former master applies a page of the witness's log in this way.</summary>
    [Fact]
    public async Task Batches_that_are_applied_together_store_only_the_last_version_of_each_key()
    {
        const int Keys = 10;
        const int ValueBytes = TableBytes / 8;
        await using RocksStore store = RocksStore.Open(Options with { TableBytes = TableBytes });
        await store.WriteAsync(_log.Next(Enumerable.Range(0, Keys).Select(static i => $"{i}:{ValueBytes}")));
        await AppendAsync(store, Enumerable.Range(0, 200).Select(static i => $"{i % Keys}:{ValueBytes}"));
        await store.FoldAsync();
        long before = _counts.Bytes;

        await store.ApplyAsync(_log.Last);
        await store.FoldAsync();

        Assert.InRange(_counts.Bytes - before, Keys * ValueBytes, (Keys + 1) * ValueBytes);
        Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(store));
    }

    [Fact]
    public async Task Batches_that_are_applied_together_fill_no_more_than_four_tables()
    {
        await using RocksStore store = RocksStore.Open(Options with { TableBytes = TableBytes });
        await AppendAsync(store, Enumerable.Range(0, 12).Select(static i => $"{i}:{TableBytes}"));
        int before = _gate.Folds;

        await store.ApplyAsync(_log.Last);
        await store.FoldAsync();

        Assert.Equal(before + 3, _gate.Folds);
    }

    [Fact]
    public async Task A_new_expiry_of_a_long_value_logs_one_block()
    {
        await using RocksStore store = RocksStore.Open(Options);
        Entry former = (await store.WriteAsync(_log.Next("a:100000"))).Entries[0].Whole!;
        Entry touched = former with { Version = new LogPosition(1, 2), ExpiresAt = _time.GetUtcNow().AddDays(1) };
        long before = _counts.Bytes;

        LoggedEntry logged = LoggedEntry.Replacing(KeyState.Of(former), touched);
        await store.WriteAsync(new Batch(former.Version, [logged], DateTimeOffset.UnixEpoch));

        Assert.InRange(_counts.Bytes - before, 1, BlockBytes);
        Assert.Equal(touched, await store.ReadAsync("a:100000"));
    }

    [Fact]
    public async Task A_cached_long_value_is_replaced_before_its_table_is_dropped()
    {
        await using RocksStore store = RocksStore.Open(Options);
        foreach (string write in (string[])["a:2000", "a:2000", "-a:2000"])
        {
            await store.WriteAsync(_log.Next(write));
            await store.FoldAsync();

            Assert.Equal(_log.Entries[0], await store.ReadAsync("a:2000"));
        }
    }

    [Fact]
    public async Task An_idle_store_folds_once_and_then_writes_only_the_records_of_probes()
    {
        await using RocksStore store = RocksStore.Open(Options);
        MasterView view = ViewOf(store);
        await store.AdoptAsync(view, asPrimary: false);
        await store.WriteAsync(_log.Next("a"));
        int folds = _gate.Folds;
        await _time.AdvanceUntilAsync(() => Task.FromResult(_gate.Folds > folds));
        await store.FoldAsync();
        long batches = _counts.Batches;

        for (int probe = 0; probe < 6; probe++)
        {
            _time.AdvanceSeconds(10);
            await store.AdoptAsync(view, asPrimary: false);
        }

        Assert.Equal((folds + 1, batches + 6), (_gate.Folds, _counts.Batches));
    }

    [Fact]
    public async Task The_files_of_the_log_shrink_when_the_store_is_idle()
    {
        await using RocksStore store = RocksStore.Open(Options);
        await store.WriteAsync(_log.Next("a:1500000"));
        await store.FoldAsync();
        await store.WriteAsync(_log.Next("b:1500000"));
        Assert.InRange(LogBytes, 3_000_000, long.MaxValue);

        await _time.AdvanceUntilAsync(() => Task.FromResult(LogBytes == 0));

        await store.WriteAsync(_log.Next("a:1500000"));
        Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(store));
    }

    [Fact]
    public async Task A_store_that_was_closed_needs_no_log()
    {
        await using (RocksStore store = RocksStore.Open(Options))
        {
            await store.WriteAsync(_log.Next("a"));
            await store.AdoptAsync(ViewOf(store), asPrimary: false);
            await store.AdoptAsync(store.State.View!, asPrimary: false);
        }

        Array.ForEach(Directory.GetFiles(Options.Path, RedoLog.FilePattern), File.Delete);

        await using RocksStore again = _folder.Open();
        Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(again));
    }

    [Fact]
    public async Task While_a_fold_hangs_reads_go_on_and_writes_end_at_two_tables()
    {
        const int ValueBytes = 10_000;
        await using RocksStore store = RocksStore.Open(Options with { TableBytes = TableBytes });
        _gate.Close();

        Task writes = store.FillAsync(count: 100, ValueBytes, perBatch: 1);
        const int TwoTables = 2 * TableBytes / ValueBytes;
        await Eventually.TrueAsync(() => store.State.Last.Sequence >= TwoTables);
        await Eventually.TrueAsync(async () => (await PatchingLog.ReadAllAsync(store)).Length >= TwoTables);

        Assert.NotNull(await store.ReadAsync("k000000"));
        Assert.Equal((TwoTables, 2), (store.State.Last.Sequence, _gate.Folds));
        _gate.Open();
        await writes;
        Assert.Equal(100, (await PatchingLog.ReadAllAsync(store)).Length);
    }

    [Fact]
    public async Task A_fold_that_hangs_shows_in_the_probes_of_an_idle_node_and_not_as_a_hanging_read()
    {
        await using RocksStore store = RocksStore.Open(Options);
        var disk = new DiskMonitor(new FailureTimeouts(TimeSpan.FromSeconds(1)), _time);
        await using var observed = new FailureReportingStore(store, disk, Assert.Null, Assert.Null);
        MasterView view = ViewOf(store);
        await observed.AdoptAsync(view, asPrimary: false);
        await observed.WriteAsync(_log.Next("a"));
        await _gate.HoldFoldAsync(store);
        Task scrub = observed.ScrubAsync(restart: true).AsTask();
        _time.AdvanceSeconds(10);
        Task probe = observed.AdoptAsync(view, asPrimary: false).AsTask();

        // Nothing shows that the probe waits, so it gets the time in which it would succeed.
        await probe.WaitAsync(TimeSpan.FromMilliseconds(200), TimeProvider.System).IgnoreFailure();
        _time.AdvanceSeconds(1);

        (bool Writes, bool Reads) hanging = (disk.Writes.IsHanging, disk.HasHangingReads);
        _gate.Open();
        await Task.WhenAll(probe, scrub);
        Assert.Equal((true, false), hanging);
    }

    [Fact]
    public async Task An_open_snapshot_keeps_only_a_few_of_the_values_that_follow_it()
    {
        const int ValueBytes = 20_000;
        await using RocksStore store = RocksStore.Open(Options with { TableBytes = TableBytes });
        await store.WriteAsync(("key", "first"));
        using IKeyReader snapshot = store.OpenSnapshot();
        List<WeakReference> values = [];

        for (int i = 0; i < 60; i++)
        {
            values.Add(await WriteAsync());
        }

        GC.Collect();
        Assert.InRange(values.Count(static value => value.IsAlive), 1, 2 * TableBytes / ValueBytes);
        Assert.Equal("first"u8, snapshot.Read("key", needsValue: true).Value!);

        async Task<WeakReference> WriteAsync() =>
            new((await store.WriteAsync(("key", new string('.', ValueBytes)))).Entries[0].Content);
    }

    [Fact, Trait("Category", "long")]
    public async Task A_restart_does_not_keep_each_value_that_the_patches_of_the_log_restore()
    {
        await using RocksStore store = RocksStore.Open(Options);
        for (int i = 0; i < 30; i++)
        {
            await store.WriteAsync(_log.Next(Enumerable.Repeat("a:500000", 10)));
        }

        using TestFolder killed = _folder.CopyAsKilled();
        using Process opening = Process.Start(
            new ProcessStartInfo("dotnet", [typeof(Program).Assembly.Location, "open", killed.Options.Path])
            {
                Environment = { ["DOTNET_GCHeapHardLimit"] = $"{64 << 20:x}" },
                RedirectStandardError = true,
            }
        )!;

        Assert.Empty(await opening.StandardError.ReadToEndAsync());
        await opening.WaitForExitAsync();
        await using RocksStore again = killed.Open();
        Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(again));
    }

    [Fact]
    public async Task A_store_whose_fold_met_a_full_disk_serves_listings_syncs_and_backups_and_loses_nothing()
    {
        using var backup = new MemoryStream();
        await using (RocksStore store = RocksStore.Open(Options))
        {
            await store.WriteAsync(_log.Next("stored", "deleted", "a:2000", "b:2000"));
            await store.FoldAsync();
            await store.WriteAsync(_log.Next("frozen", "-deleted", "a:2000"));
            await _gate.HoldFoldAsync(store);
            await store.WriteAsync(_log.Next("recent", "a:2000", "b:2000"));

            _gate.FillDisk();
            await Eventually.TrueAsync(() => store.Failure is not null);

            Assert.True(store.Failure!.IsDiskFull);
            Assert.DoesNotContain('\n', store.Failure.Message);
            HeaderPage listing = await store.ScanHeadersAsync(new HeaderScan("", After: null, 10, int.MaxValue));
            Assert.Equal(["a:2000", "b:2000", "frozen", "recent", "stored"], listing.Headers.Select(one => one.Key));
            Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(store));
            ChangePage changes = await store.ReadChangesAsync(since: 0, int.MaxValue);
            Assert.Equal(_log.Entries.OrderBy(static entry => entry.Version), changes.Entries);
            await store.BackupAsync(backup);
        }

        StoreOpenException refusal = Assert.Throws<StoreOpenException>(() => RocksStore.Open(Options));
        Assert.Equal(StoreOpenProblem.DiskFull, refusal.Problem);
        using var restored = new TestFolder();
        RocksStore.Restore(new MemoryStream(backup.ToArray()), restored.Options);
        foreach (TestFolder folder in (TestFolder[])[_folder, restored])
        {
            await using RocksStore store = folder.Open();
            Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(store));
            Assert.Null((await StoreContract.ScrubAsync(store)).Difference);
        }
    }

    /// <summary>A failed read would stop the node, which must go on serving reads.</summary>
    [Fact]
    public async Task A_scrub_does_not_fail_if_its_fold_meets_a_full_disk()
    {
        await using RocksStore store = RocksStore.Open(Options);
        await store.WriteAsync(_log.Next("a"));
        _gate.Close();
        _gate.FillDisk();

        Assert.Null((await StoreContract.ScrubAsync(store)).Difference);
        Assert.True(store.Failure!.IsDiskFull);
    }

    [Fact]
    public async Task A_patch_of_another_base_is_damage_and_no_part_of_its_batch_is_seen()
    {
        await using (RocksStore store = RocksStore.Open(Options))
        {
            await store.WriteAsync(_log.Next("first", "a:600"));
            Entry[] before = _log.Entries;
            Entry unknown = before[0] with { Version = new LogPosition(1, 1) };
            LoggedEntry patch = LoggedEntry.Replacing(KeyState.Of(unknown), unknown with { Version = new(1, 4) });
            Batch batch = _log.Next("first");

            await Assert.ThrowsAsync<StoreFailedException>(() =>
                store.WriteAsync(batch with { Entries = [.. batch.Entries, patch.AsReceived()] })
            );

            Assert.Equal(before, await PatchingLog.ReadAllAsync(store));
            Assert.Equal(before[1], await store.ReadAsync("first"));
        }

        Assert.True(Assert.Throws<StoreOpenException>(_folder.Open).IsDamaged);
    }

    private static MasterView ViewOf(RocksStore store) =>
        new(1, Guid.NewGuid(), new MasterId("a", store.Id, Guid.NewGuid()), null, false);

    // Appends one batch for each key.
    private Task<AppendResult[]> AppendAsync(RocksStore store, IEnumerable<string> keys) =>
        Task.WhenAll(keys.Select(key => store.AppendAsync(1, _log.Next(key)).AsTask()));
}
