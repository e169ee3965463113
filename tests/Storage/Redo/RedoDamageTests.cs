using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Redo;
using Diststore.Storage.Repair;
using Diststore.Storage.Tests.Contract;
using Diststore.Storage.Tests.Writes;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Redo;

/// <summary>
/// Damages a store that was killed with records in both files of its log. The records have patches of values in
/// RocksDB's tables, and the last batch is pending.
/// </summary>
[Trait("Category", "long")]
public sealed class RedoDamageTests : IAsyncLifetime
{
    private const int BlockBytes = 4096;
    private const int RecordsPerFile = 3;
    private const string Applied = "applied:2000";
    private const string Pending = "pending:2000";

    private readonly PatchingLog _log = new();
    private readonly List<Entry> _versions = []; // that the other master has had
    private readonly List<KeyVersion> _missing = [];
    private readonly TestFolder _running = new(inMemory: true);
    private readonly FoldGate _gate = new();
    private RocksStore _store = null!;

    public async ValueTask InitializeAsync()
    {
        _store = RocksStore.Open(_running.Options with { TimeProvider = new TestTime(), BeforeFold = _gate.Enter });
        await _store.WriteAsync(Next("kept", "deleted", Applied, Pending));
        _store.Flush();
        await _store.WriteAsync(Next("new", Applied));
        await _store.WriteAsync(Next("-deleted"));
        await _store.WriteAsync(Next("new", Applied));
        await _gate.HoldFoldAsync(_store);
        await _store.WriteAsync(Next("later:600", Applied));
        await _store.WriteAsync(Next("later:600"));
        await _store.AppendAsync(1, Next("last", Pending));
    }

    public async ValueTask DisposeAsync()
    {
        _gate.Open();
        await _store.DisposeAsync();
        _running.Dispose();
    }

    [Fact]
    public async Task An_intact_log_is_replayed_and_a_repair_of_it_is_complete()
    {
        using TestFolder killed = _running.CopyAsKilled();
        StoreState offline = RocksStore.ReadState(killed.Options);

        Assert.Equal((_store.State.Applied, _log.Last), (offline.Applied, offline.Last));
        await AssertRepairedAsync(killed, _versions);
        await AssertCompleteAsync(killed);
    }

    [Theory]
    [InlineData(3)] // in the generation
    [InlineData(9)] // in the length
    [InlineData(15)] // in the hash
    [InlineData(100)] // in the batch
    public async Task A_flipped_byte_in_any_record_is_refused(int offset)
    {
        for (int record = 0; record < 2 * RecordsPerFile; record++)
        {
            using TestFolder killed = _running.CopyAsKilled();

            OpeningTests.Flip(LogOf(killed, record % 2), (record / 2 * BlockBytes) + offset);

            await AssertRefusedAsync(killed, repairs: offset == 100);
        }
    }

    [Fact]
    public async Task A_flipped_byte_behind_a_record_does_no_harm()
    {
        using TestFolder killed = _running.CopyAsKilled();

        OpeningTests.Flip(LogOf(killed, 0), BlockBytes - 1);
        OpeningTests.Flip(LogOf(killed, 1), RecordsPerFile * BlockBytes);

        await AssertCompleteAsync(killed);
    }

    [Theory]
    [InlineData(null)]
    [InlineData(BlockBytes)]
    [InlineData((2 * BlockBytes) + 50)]
    public async Task A_missing_or_cut_file_is_refused(int? length)
    {
        for (int file = 0; file < 2; file++)
        {
            using TestFolder killed = _running.CopyAsKilled();
            byte[] bytes = await File.ReadAllBytesAsync(LogOf(killed, file));

            File.Delete(LogOf(killed, file));
            if (length is { } kept)
            {
                await File.WriteAllBytesAsync(LogOf(killed, file), bytes[..kept]);
            }

            await AssertRefusedAsync(killed, repairs: true);
        }
    }

    [Fact]
    public async Task A_store_without_its_log_and_its_watermark_is_refused()
    {
        using TestFolder killed = _running.CopyAsKilled();
        Array.ForEach(Directory.GetFiles(killed.Options.Path, RedoLog.FilePattern), File.Delete);
        File.Delete(WatermarkOf(killed));

        await AssertRefusedAsync(killed, repairs: true);
    }

    [Theory]
    [InlineData(null)]
    [InlineData(0)]
    [InlineData(80)] // the length in the formats before the redo log
    public async Task A_store_whose_watermark_is_missing_or_cut_is_refused(int? length)
    {
        using TestFolder killed = CopyWithoutLastRecords();
        byte[] bytes = await File.ReadAllBytesAsync(WatermarkOf(killed));

        File.Delete(WatermarkOf(killed));
        if (length is { } kept)
        {
            await File.WriteAllBytesAsync(WatermarkOf(killed), bytes[..kept]);
        }

        await AssertRefusedAsync(killed, repairs: true, StoreOpenProblem.Corrupt);
    }

    [Fact]
    public void No_flipped_byte_in_the_watermark_hides_a_cut_log()
    {
        using TestFolder killed = CopyWithoutLastRecords();
        for (long at = 1; at < new FileInfo(WatermarkOf(killed)).Length; at += sizeof(long))
        {
            OpeningTests.Flip(WatermarkOf(killed), at);

            Assert.True(Assert.Throws<StoreOpenException>(killed.Open).IsDamaged);

            OpeningTests.Flip(WatermarkOf(killed), at);
        }
    }

    /// <summary>This is how the runbook salvages a damaged store.</summary>
    [Fact]
    public async Task A_new_cluster_begins_with_a_cut_log_only_if_the_watermark_is_deleted()
    {
        using TestFolder killed = CopyWithoutLastRecords();
        Assert.Throws<StoreOpenException>(() => RocksStore.StartNewCluster(killed.Options));

        File.Delete(WatermarkOf(killed));
        Assert.True(RocksStore.StartNewCluster(killed.Options).IsSalvaged);

        await using RocksStore store = killed.Open();
        Assert.Equal(_versions.Last(static entry => entry.Key == "new"), await store.ReadAsync("new"));
    }

    /// <summary>After a power cut the watermark is old, because it is not synced.</summary>
    [Theory]
    [InlineData(0)]
    [InlineData(1)]
    public async Task Later_records_show_a_damaged_one_without_the_watermark(int file)
    {
        using TestFolder killed = _running.CopyAsKilled();
        await File.WriteAllBytesAsync(WatermarkOf(killed), []);

        OpeningTests.Flip(LogOf(killed, file), BlockBytes + 100);

        await AssertRefusedAsync(killed, repairs: true);
    }

    [Fact]
    public async Task A_torn_record_that_was_never_synced_does_not_keep_a_repair_from_being_complete()
    {
        using TestFolder killed = _running.CopyAsKilled();
        await killed.Open().DisposeAsync();
        using (var log = new RedoLog(killed.Options.Path, records: 1 + (2 * RecordsPerFile), RedoLog.DrawOpening()))
        {
            RedoPosition start = log.BeginGeneration();
            Array.ForEach(Directory.GetFiles(killed.Options.Path, RedoLog.FilePattern), File.Delete);
            using RocksDbSharp.RocksDb db = killed.OpenDatabase();
            Storage.Rows.MetaRows.WriteRedo((name, row) => db.Put(name, row), start);
            Batch torn = StoreWrites.Next(_log.Last, ("torn", "1"));
            log.Append(applied: default, torn);
            log.Append(applied: default, StoreWrites.Next(torn.Last, ("behind", "1")));
        }

        OpeningTests.Flip(Directory.GetFiles(killed.Options.Path, RedoLog.FilePattern).Single(), at: 100);

        await AssertRepairedAsync(killed, otherMaster: []);
        await AssertCompleteAsync(killed);
    }

    [Fact]
    public async Task A_patch_whose_base_is_unreadable_gives_way_to_the_version_of_the_other_master()
    {
        using TestFolder killed = CopyWithoutLongValues();
        Entry[] applied = await PatchingLog.ReadAllAsync(_store);

        await AssertRepairedAsync(killed, otherMaster: applied);
    }

    [Fact]
    public async Task A_patch_whose_base_is_unreadable_is_restored_from_the_log_of_another_damaged_store()
    {
        using TestFolder killed = CopyWithoutLongValues();
        using TestFolder other = _running.CopyAsKilled();
        OpeningTests.Flip(LogOf(other, 0), at: 100);
        OpeningTests.Flip(LogOf(other, 1), at: 100);
        using DamagedStore damaged = DamagedStore.Open(other.Options.Path, blockCacheBytes: 1 << 20);

        // It has the first version of each long value, but cannot restore the later ones.
        Entry[] readable = [.. _versions.Select(one => damaged.Read(new(one.Key, one.Version))).OfType<Entry>()];

        Assert.Equal(_versions.First(one => one.Key == Applied), readable.Single(one => one.Key == Applied));
        await AssertRepairedAsync(killed, readable);
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_patch_whose_base_no_node_has_counts_as_missing(bool hasPendingVersion)
    {
        using TestFolder killed = CopyWithoutLongValues();
        using var target = new TestFolder(inMemory: true);
        Entry[] otherMaster = [.. _log.Entries.Where(entry => hasPendingVersion && entry.Key == Pending)];

        RepairedStore repaired = await RepairAsync(killed, target, otherMaster);

        Assert.False(repaired.IsComplete);
        Assert.Equal([Applied, Pending], _missing.Select(static version => version.Key).Distinct().Order());
        await using RocksStore store = target.Open();
        await store.ApplyAsync(store.State.Last);
        Assert.Equal(
            _log.Entries.Where(entry => entry.Key != Applied && (hasPendingVersion || entry.Key != Pending)),
            (await PatchingLog.ReadAllAsync(store)).Where(entry => entry.Key != Pending || !entry.IsTombstone)
        );
    }

    /// <summary>If the tables of the state are lost, an older state names a position in the log that is long past.</summary>
    [Fact]
    public async Task A_repair_does_not_replace_an_entry_by_an_older_one_from_the_log()
    {
        using TestFolder killed = _running.CopyAsKilled();
        List<(byte[] Name, byte[] Row)> state = [];
        using (RocksDbSharp.RocksDb db = killed.OpenDatabase())
        using (RocksDbSharp.Iterator rows = db.NewIterator())
        {
            for (rows.SeekToFirst(); rows.Valid(); rows.Next())
            {
                state.Add((rows.Key(), rows.Value()));
            }
        }

        string[] files = [LogOf(killed, 0), LogOf(killed, 1)];
        byte[][] logs = Array.ConvertAll(files, File.ReadAllBytes);
        await using (RocksStore store = killed.Open())
        {
            await store.WriteAsync(Next("new"));
        }

        await Task.WhenAll(files.Zip(logs, static (file, log) => File.WriteAllBytesAsync(file, log)));
        using (RocksDbSharp.RocksDb db = killed.OpenDatabase())
        {
            state.ForEach(row => db.Put(row.Name, row.Row));
        }

        using var target = new TestFolder(inMemory: true);
        Assert.False((await RepairAsync(killed, target, otherMaster: [])).IsComplete);
        await using RocksStore repaired = target.Open();
        Assert.Equal(_versions.Last(static entry => entry.Key == "new"), await repaired.ReadAsync("new"));
    }

    private static string LogOf(TestFolder folder, int file) =>
        Path.Combine(folder.Options.Path, RedoLog.FilePattern.Replace("?", $"{file}", StringComparison.Ordinal));

    private static string WatermarkOf(TestFolder folder) => Path.Combine(folder.Options.Path, WatermarkFile.Name);

    private TestFolder CopyWithoutLastRecords()
    {
        TestFolder killed = _running.CopyAsKilled();
        string newest = LogOf(killed, File.ReadAllBytes(LogOf(killed, 0)).IndexOf("later:600"u8) >= 0 ? 0 : 1);
        using FileStream file = File.OpenWrite(newest);
        file.SetLength(BlockBytes);
        return killed;
    }

    private Batch Next(params string[] keys)
    {
        Batch batch = _log.Next(keys);
        _versions.AddRange(_log.Entries.Where(entry => entry.Version > batch.Before));
        return batch;
    }

    private TestFolder CopyWithoutLongValues()
    {
        TestFolder killed = _running.CopyAsKilled();
        IEnumerable<string> tables = Directory.EnumerateFiles(killed.Options.Path, "*.sst");
        OpeningTests.Flip(tables.Single(static file => File.ReadAllBytes(file).IndexOf("namevalues"u8) > 0), at: 100);
        return killed;
    }

    private async Task AssertRefusedAsync(
        TestFolder killed,
        bool repairs,
        StoreOpenProblem problem = StoreOpenProblem.Truncated
    )
    {
        IReadOnlyList<string> before = killed.Snapshot();

        StoreOpenException refusal = Assert.Throws<StoreOpenException>(killed.Open);

        Assert.Equal(problem, refusal.Problem);
        Assert.Equal(before, killed.Snapshot());
        if (repairs)
        {
            using var target = new TestFolder(inMemory: true);
            Assert.False((await RepairAsync(killed, target, _versions)).IsComplete);

            // A forced election can begin with it.
            await using RocksStore store = target.Open();
            await store.ApplyAsync(store.State.Last);
            Assert.All(await PatchingLog.ReadAllAsync(store), entry => Assert.Contains(entry, _versions));
        }
    }

    private async Task AssertRepairedAsync(TestFolder killed, IReadOnlyList<Entry> otherMaster)
    {
        using var target = new TestFolder(inMemory: true);

        RepairedStore repaired = await RepairAsync(killed, target, otherMaster);

        Assert.Empty(_missing);
        Assert.True(repaired.IsComplete);
        await AssertCompleteAsync(target);
    }

    private async Task AssertCompleteAsync(TestFolder folder)
    {
        await using RocksStore store = folder.Open();
        Assert.Equal((_store.Id, _store.State.Applied), (store.Id, store.State.Applied));
        await store.ApplyAsync(_log.Last);
        Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(store));
        Assert.Null((await StoreContract.ScrubAsync(store)).Difference);
    }

    private Task<RepairedStore> RepairAsync(TestFolder killed, TestFolder target, IReadOnlyList<Entry> otherMaster) =>
        StoreRepair.RunAsync(
            () => DamagedStore.Open(killed.Options.Path, blockCacheBytes: 1 << 20),
            target.Options,
            new OtherMaster(otherMaster),
            _missing.Add
        );

    private sealed class OtherMaster(IReadOnlyList<Entry> entries) : IRepairSource
    {
        public IReadOnlyList<string> Nodes => ["b"];

        public Task<IReadOnlyList<Entry?>> ReadVersionsAsync(IReadOnlyList<KeyVersion> wanted) =>
            Task.FromResult<IReadOnlyList<Entry?>>([.. wanted.Select(one => entries.FirstOrDefault(one.Matches))]);

        public Task<KeyVersion[]> ReadIndexAsync(string node, long after) => Task.FromResult<KeyVersion[]>([]);

        public Task<Batch?> ReadBatchAsync(LogPosition last) => Task.FromResult<Batch?>(null);
    }
}
