using System.Collections.Immutable;
using CsCheck;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Storage.Backups;
using Diststore.Storage.Files;
using Diststore.Storage.Repair;
using Diststore.Storage.Tests.Contract;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Backups;

/// <summary>A backup is a snapshot despite concurrent writes. A restore creates a new store.</summary>
public sealed class BackupTests : IDisposable
{
    private static readonly KeyScan All = new(null, int.MaxValue, int.MaxValue, Tombstones: true);

    private readonly TestFolder _folder = new();
    private readonly TestFolder _other = new();

    public void Dispose()
    {
        _folder.Dispose();
        _other.Dispose();
    }

    [Fact, Trait("Category", "long")]
    public async Task Restore_creates_a_new_store_from_one_snapshot_without_a_view()
    {
        using var file = new MemoryStream();
        await using RocksStore store = _folder.Open();
        var self = new MasterId("a", store.Id, Guid.NewGuid());
        var view = new MasterView(1, Guid.NewGuid(), self, null, OtherInSync: false, ClusterIdentity: Guid.NewGuid());
        await store.AdoptAsync(view, asPrimary: true);
        await store.FillAsync(20_000);
        await store.WriteAsync(("k000001", null), ("gone", null));
        await store.PutLocalOnlyAsync(new Entry("l", [1], null, LogPosition.Zero));
        ImmutableArray<Entry> before = (await store.ScanAsync(All)).Entries;
        StoreState state = store.State;

        // The stream blocks until more was written.
        var slow = new SlowStream(file, () => store.WriteAsync(("k000002", null), ("new", "1")));
        BackupInfo info = await store.BackupAsync(slow);

        file.Position = 0;
        Assert.Equal(info, RocksStore.Verify(file));
        file.Position = 0;
        Assert.Equal(info, RocksStore.Restore(file, _other.Options));
        Assert.Equal((state.Applied, state.Entries, file.Length), (info.Applied, info.Entries, info.Bytes));
        await using RocksStore restored = _other.Open();
        Assert.Equal(before.AsEnumerable(), (await restored.ScanAsync(All)).Entries);
        Assert.Equal(
            before.OrderBy(entry => entry.Version),
            (await restored.ReadChangesAsync(0, int.MaxValue)).Entries
        );
        Assert.NotEqual(store.Id, restored.Id);
        Assert.NotEqual(state.Timeline, restored.State.Timeline);
        Assert.DoesNotContain(restored.State.ClusterIdentity, new[] { Guid.Empty, state.ClusterIdentity });
        Assert.InRange(restored.State.HighestEpoch, StoreState.EpochAt(info.MadeAt), long.MaxValue);
        Assert.Equal(
            state with
            {
                View = null,
                AppliedAt = null,
                LocalOnlyEntries = 0,
                LocalBytes = 0,
                Epochs = restored.State.Epochs,
                Timeline = restored.State.Timeline,
                HighestEpoch = restored.State.HighestEpoch,
                ClusterIdentity = restored.State.ClusterIdentity,
            },
            restored.State
        );
        Assert.Equal(state.Epochs.Starts, restored.State.Epochs.Starts.AsEnumerable());
        await restored.CollectTombstonesAsync(DateTimeOffset.MaxValue, long.MaxValue);
        Assert.Null(await restored.ReadAsync("gone"));
        Assert.Equal(
            AppendStatus.StaleEpoch,
            (await restored.AppendAsync(1, StoreWrites.Next(restored.State.Last, ("a", "1")))).Status
        );
    }

    [Fact]
    public Task Any_entries_are_restored_unchanged()
    {
        Gen<string> key = Gen.String[Gen.OneOf(Gen.Char['\u0001', '\u07FF'], Gen.Char["/%漢\uFEFF\uFFFF"]), 1, 12];
        Gen<string?> type = Gen.String[Gen.Char[' ', '~'], 0, 12].Select(static text => text is "" ? null : text);
        Gen<DateTimeOffset?> end = Gen.Int[0, 3]
            .Select(static years =>
                years == 0 ? (DateTimeOffset?)null : DateTimeOffset.UnixEpoch.AddYears(300 * years)
            );
        return Gen.Select(key, Gen.Byte.Array[0, 40], type, end)
            .Array[300]
            .SampleAsync(
                static async rows =>
                {
                    ImmutableArray<Entry> entries =
                    [
                        .. rows.DistinctBy(static row => row.Item1)
                            .Select(
                                static (row, i) =>
                                    new Entry(row.Item1, row.Item2, row.Item3, new LogPosition(1, i + 1), row.Item4)
                            ),
                    ];
                    using var from = new TestFolder();
                    using var to = new TestFolder();
                    using var file = new MemoryStream();
                    await using (RocksStore store = from.Open())
                    {
                        await store.WriteAsync(new Batch(LogPosition.Zero, entries.Logged(), DateTimeOffset.UnixEpoch));
                        await store.BackupAsync(file);
                    }

                    file.Position = 0;
                    RocksStore.Restore(file, to.Options);
                    await using RocksStore restored = to.Open();
                    Assert.Equal(
                        entries,
                        (await restored.ScanAsync(All)).Entries.OrderBy(static entry => entry.Version)
                    );
                },
                iter: LongRun.Inputs(2),
                threads: 1
            );
    }

    [Fact]
    public async Task Restored_entries_still_expire()
    {
        var at = new DateTimeOffset(2030, 1, 1, 0, 0, 0, TimeSpan.Zero);
        using var file = new MemoryStream();
        await using RocksStore store = _folder.Open();
        Batch batch = StoreWrites.Next(LogPosition.Zero, ("a", "1"), ("b", "2"));
        batch = batch with { Entries = batch.Entries.SetItem(0, batch.WholeEntries()[0] with { ExpiresAt = at }) };
        await store.AppendAsync(1, batch);
        await store.ApplyAsync(batch.Last);
        await ((IStore)store).WriteBackupAsync(file, CancellationToken.None);

        file.Position = 0;
        RocksStore.Restore(file, _other.Options);
        await using RocksStore restored = _other.Open();
        Assert.Equal([EntryHeader.Of(batch.WholeEntries()[0])], await restored.ReadExpiredAsync(at, 10));
        Assert.Empty(await restored.ReadExpiredAsync(at.AddTicks(-1), 10));
        Assert.Equal(4, restored.State.LiveBytes);
        Assert.Equal((2, 1), (restored.State.KeyCounts.KeysOf(0), restored.State.KeyCounts.ExpiringOf(0)));
    }

    [Fact]
    public async Task Pages_deferred_tasks_and_scripts_are_restored_with_their_counts()
    {
        using var file = new MemoryStream();
        await using RocksStore store = _folder.Open();
        await store.WriteAsync(
            (SystemKeys.PagesOf("1") + "0/0", new string('p', 4000)),
            (SystemKeys.OfTask(TaskKind.DropTree, "2"), ""),
            (SystemKeys.ScriptPrefix + "a", "return 1"),
            ("list", "")
        );
        await store.BackupAsync(file);

        file.Position = 0;
        Assert.Equal(1, RocksStore.Restore(file, _other.Options).Entries);
        await using RocksStore restored = _other.Open();
        Assert.Equal((await store.ScanAsync(All)).Entries.AsEnumerable(), (await restored.ScanAsync(All)).Entries);
        Assert.Equal(store.State.LiveBytes, restored.State.LiveBytes);
        Assert.Null((await StoreContract.ScrubAsync(restored)).Difference);
    }

    [Fact]
    public async Task Idempotency_records_are_restored_and_purged_after_expiry()
    {
        using var file = new MemoryStream();
        await using RocksStore store = _folder.Open();
        string[] keys =
        [
            .. Enumerable
                .Range(0, 4)
                .Select(static i => SystemKeys.IdempotencyRecord(Enumerable.Repeat((byte)i, 32).ToArray())),
        ];
        await store.WriteAsync((keys[0], "0"), (keys[1], "1"), ("a", "2"));
        await store.WriteAsync((SystemKeys.IdempotencyExpiredThrough, "1"));
        await store.PurgeIdempotencyRecordsAsync();
        await store.WriteAsync((keys[2], "3"), (SystemKeys.IdempotencyExpiredThrough, "2"));
        await store.BackupAsync(file);

        file.Position = 0;
        Assert.Equal(1, RocksStore.Restore(file, _other.Options).Entries);
        await using RocksStore restored = _other.Open();
        StoreState state = restored.State;
        Assert.Equal(
            (2L, 2L, 1L),
            (state.Idempotency.Count, state.Idempotency.ExpiredThrough, state.Idempotency.PurgedThrough)
        );
        Assert.Equal((await store.ScanAsync(All)).Entries.AsEnumerable(), (await restored.ScanAsync(All)).Entries);
        Assert.False(await restored.PurgeIdempotencyRecordsAsync());
        Assert.Equal((1L, 2L), (restored.State.Idempotency.Count, restored.State.Idempotency.PurgedThrough));
        Assert.Null(await restored.ReadAsync(keys[1]));
        Assert.NotNull(await restored.ReadAsync(keys[2]));
    }

    [Fact]
    public async Task An_incomplete_backup_is_rejected_before_anything_is_written()
    {
        using var file = new MemoryStream();
        await using RocksStore store = _folder.Open();
        await store.FillAsync(100);
        await store.BackupAsync(file);
        byte[] bytes = file.ToArray();
        Refused("it ends too early", bytes[..^1]);
        Refused("it ends too early", []);
        Refused("it is not a backup", [.. bytes.Reverse()]);
        foreach (int at in new[] { 30, 200, bytes.Length / 2, bytes.Length - 40, bytes.Length - 1 })
        {
            byte[] flipped = [.. bytes];
            flipped[at] ^= 1;
            Refused("it ", flipped);
        }

        Assert.Empty(Directory.EnumerateFiles(_other.Options.Path, "*.sst"));
        RocksStore.Restore(new MemoryStream(bytes), _other.Options);
    }

    [Fact]
    public async Task A_restore_replaces_the_store_once_it_is_complete()
    {
        using var file = new MemoryStream();
        await using (RocksStore store = _folder.Open())
        {
            await store.FillAsync(10);
            await store.BackupAsync(file);
        }

        Guid id;
        await using (RocksStore old = _other.Open())
        {
            await old.WriteAsync(("old", "1"));
            await old.PutLocalOnlyAsync(new Entry("l", [1], null, LogPosition.Zero));
            id = old.Id;
            file.Position = 0;
            Assert.Equal(
                StoreOpenProblem.InUse,
                Assert.Throws<StoreOpenException>(() => RocksStore.Restore(file, _other.Options)).Problem
            );
        }

        Refused("it ends too early", file.ToArray()[..^1]);
        await using (RocksStore old = _other.Open())
        {
            Assert.Equal(id, old.Id);
        }

        file.Position = 0;
        RocksStore.Restore(file, _other.Options);
        await using (RocksStore restored = _other.Open())
        {
            Assert.Equal((10L, null), (restored.State.Entries, (await restored.ReadAsync("old")).Text()));

            // As at the start of a node. Then nothing is left of the old store.
            using var quarantine = new Quarantine(_other.Options);
            Assert.Equal(1, quarantine.CopyLocalEntries(restored));
            Assert.Empty(quarantine.All);
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_killed_restore_leaves_the_old_store(bool isBuilt)
    {
        Guid id;
        await using (RocksStore old = _folder.Open())
        {
            id = old.Id;
        }

        var folders = new QuarantineFolders(_folder.Options.Path);
        await RocksStore.Open(_folder.Options with { Path = folders.RepairedPath }).DisposeAsync();
        if (isBuilt)
        {
            folders.MarkRepairedReady();
        }

        await using RocksStore same = _folder.Open();
        Assert.Equal(id, same.Id);
        Assert.False(Directory.Exists(folders.RepairedPath));
    }

    [Fact]
    public async Task A_cluster_name_with_terminal_escapes_is_refused_and_not_quoted()
    {
        using var file = new MemoryStream();
        await using RocksStore store = RocksStore.Open(_folder.Options with { ClusterId = "a\e[2J" });
        await store.FillAsync(1);
        await store.BackupAsync(file);
        file.Position = 0;

        Exception refusal = Assert.ThrowsAny<Exception>(() => RocksStore.Restore(file, _other.Options));

        Assert.Contains("the name of its cluster is invalid", refusal.Message, StringComparison.Ordinal);
        Assert.DoesNotContain('\e', refusal.Message);
    }

    [Fact]
    public async Task A_backup_of_another_cluster_is_rejected_before_anything_is_written()
    {
        using var file = new MemoryStream();
        await using RocksStore store = _folder.Open();
        await store.FillAsync(10);
        await store.BackupAsync(file);
        file.Position = 0;

        StoreOpenException refusal = Assert.Throws<StoreOpenException>(() =>
            RocksStore.Restore(file, _other.Options with { ClusterId = "another" })
        );

        Assert.Equal(StoreOpenProblem.OtherCluster, refusal.Problem);
        Assert.Contains($"'{_folder.Options.ClusterId}', not of 'another'", refusal.Message, StringComparison.Ordinal);
        Assert.EndsWith($"--from-cluster {_folder.Options.ClusterId}", refusal.Message, StringComparison.Ordinal);
        file.Position = 0;
        RocksStoreOptions staging = _other.Options with { ClusterId = "another" };
        RocksStore.Restore(file, staging, fromCluster: _folder.Options.ClusterId);
        Assert.Equal(10, RocksStore.ReadState(staging).Entries);
    }

    [Fact]
    public async Task A_store_is_not_backed_up_during_a_full_sync()
    {
        await using RocksStore store = _folder.Open();
        await store.FillAsync(10);
        await store.StartSyncAsync(1, SyncKind.Full, Guid.NewGuid());
        await Assert.ThrowsAsync<InvalidOperationException>(() => store.BackupAsync(Stream.Null));
    }

    private void Refused(string says, byte[] file)
    {
        StoreOpenException refusal = Assert.Throws<StoreOpenException>(() =>
            RocksStore.Restore(new MemoryStream(file), _other.Options)
        );
        Assert.Contains("the file cannot be restored: " + says, refusal.Message, StringComparison.Ordinal);
    }

    private sealed class SlowStream(MemoryStream to, Func<Task> before) : MemoryStream
    {
        public override async ValueTask WriteAsync(
            ReadOnlyMemory<byte> buffer,
            CancellationToken cancellationToken = default
        )
        {
            await before();
            await to.WriteAsync(buffer, cancellationToken);
        }
    }
}
