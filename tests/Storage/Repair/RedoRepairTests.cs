using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Storage.Files;
using Diststore.Storage.Redo;
using Diststore.Storage.Repair;
using Diststore.Storage.Tests.Contract;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests.Repair;

/// <summary>
/// Both masters were killed, and the redo log of one has lost a record. The records have patches of a value that was
/// folded, and the last batch is pending.
/// </summary>
public sealed class RedoRepairTests : IAsyncLifetime
{
    private const string Patched = "patched:2000";

    private readonly PatchingLog _log = new();
    private readonly TestFolder _folderOfA = new(inMemory: true);
    private readonly TestFolder _folderOfB = new(inMemory: true);
    private readonly TestFolder _target = new(inMemory: true);
    private RocksStore _a = null!;
    private RocksStore _b = null!;

    public async ValueTask InitializeAsync()
    {
        _a = RocksStore.Open(_folderOfA.Options with { TimeProvider = new TestTime() });
        _b = RocksStore.Open(_folderOfB.Options with { TimeProvider = new TestTime() });
        await _a.AdoptAsync(new MasterView(1, Guid.NewGuid(), new("a", _a.Id, Guid.NewGuid()), null, false), true);
        await WriteAsync("folded", "deleted", Patched);
        await Task.WhenAll(_a.FoldAsync(), _b.FoldAsync());
        await WriteAsync("first", Patched);
        await _b.FoldAsync(); // the masters do not fold at the same writes
        await WriteAsync("second", "-deleted", Patched);
        await WriteAsync("third");
        Batch pending = _log.Next("pending", Patched);
        await _a.AppendAsync(1, pending);
        await _b.AppendAsync(1, pending);
    }

    public async ValueTask DisposeAsync()
    {
        await _a.DisposeAsync();
        await _b.DisposeAsync();
        Array.ForEach([_folderOfA, _folderOfB, _target], static folder => folder.Dispose());
    }

    [Theory]
    [InlineData("first")]
    [InlineData("second")]
    [InlineData("third")]
    [InlineData("pending")]
    public async Task The_batch_comes_from_a_master_whose_log_of_RocksDB_is_damaged(string key)
    {
        using TestFolder a = _folderOfA.CopyAsKilled();
        using TestFolder b = _folderOfB.CopyAsKilled();
        FlipRecordWith(a, key);
        OpeningTests.Flip(b.NewestLog(), at: 100); // in the first fold, so no position in the redo log is left

        await AssertRepairedAsync(a, b);
    }

    [Fact]
    public async Task Two_redo_logs_that_are_damaged_at_different_batches_repair_each_other()
    {
        using TestFolder a = _folderOfA.CopyAsKilled();
        using TestFolder b = _folderOfB.CopyAsKilled();
        FlipRecordWith(a, "first");
        FlipRecordWith(a, "pending");
        FlipRecordWith(b, "second");

        await AssertRepairedAsync(a, b);
    }

    [Fact]
    public async Task A_redo_log_that_is_deleted_comes_whole_from_the_other_master()
    {
        using TestFolder a = _folderOfA.CopyAsKilled();
        using TestFolder b = _folderOfB.CopyAsKilled();
        Array.ForEach(Directory.GetFiles(a.Options.Path, RedoLog.FilePattern), File.Delete);

        await AssertRepairedAsync(a, b);
    }

    [Fact]
    public async Task A_lost_record_without_a_batch_needs_no_other_node()
    {
        await _a.AdoptAsync(_a.State.View!, asPrimary: true);
        using TestFolder a = _folderOfA.CopyAsKilled();
        FlipRecordWith(a, "pending", blocksLater: 1);

        await AssertRepairedAsync(a, b: null);
    }

    [Theory]
    [InlineData("second")]
    [InlineData("pending")]
    public async Task A_batch_that_both_masters_have_lost_leaves_the_repair_incomplete(string key)
    {
        using TestFolder a = _folderOfA.CopyAsKilled();
        using TestFolder b = _folderOfB.CopyAsKilled();
        FlipRecordWith(a, key);
        FlipRecordWith(b, key);

        Assert.False((await RepairAsync(a, b)).IsComplete);
    }

    /// <summary>After a power cut the watermark is old. The lost record may then have had the last batch.</summary>
    [Fact]
    public async Task A_repair_is_incomplete_if_the_end_of_the_log_is_unknown()
    {
        using TestFolder earlier = _folderOfA.CopyAsKilled();
        await _a.AppendAsync(1, _log.Next("unknown"));
        await _a.AdoptAsync(_a.State.View!, asPrimary: true);
        using TestFolder a = _folderOfA.CopyAsKilled();
        File.Copy(WatermarkOf(earlier), WatermarkOf(a), overwrite: true);
        FlipRecordWith(a, "unknown");

        Assert.False((await RepairAsync(a, b: null)).IsComplete);

        static string WatermarkOf(TestFolder folder) => Path.Combine(folder.Options.Path, WatermarkFile.Name);
    }

    private static void FlipRecordWith(TestFolder folder, string key, int blocksLater = 0)
    {
        const int BlockBytes = 4096;
        byte[] name = System.Text.Encoding.UTF8.GetBytes(key);
        string log = Directory
            .GetFiles(folder.Options.Path, RedoLog.FilePattern)
            .Single(file => File.ReadAllBytes(file).IndexOf(name) >= 0);
        int block = (File.ReadAllBytes(log).IndexOf(name) / BlockBytes) + blocksLater;
        OpeningTests.Flip(log, (block * BlockBytes) + 30);
    }

    private async Task WriteAsync(params string[] keys)
    {
        Batch batch = _log.Next(keys);
        await _a.WriteAsync(batch);
        await _b.WriteAsync(batch);
    }

    private async Task<RepairedStore> RepairAsync(TestFolder a, TestFolder? b)
    {
        Assert.True(Assert.Throws<StoreOpenException>(a.Open).IsDamaged);
        using DamagedStore? other = b is null ? null : DamagedStore.Open(b.Options.Path, blockCacheBytes: 1 << 20);
        return await StoreRepair.RunAsync(
            () => DamagedStore.Open(a.Options.Path, blockCacheBytes: 1 << 20),
            _target.Options,
            new OtherMaster(other),
            static _ => { }
        );
    }

    private async Task AssertRepairedAsync(TestFolder a, TestFolder? b)
    {
        Assert.True((await RepairAsync(a, b)).IsComplete);

        await using RocksStore store = _target.Open();
        Assert.Equal((_a.Id, _a.State.Applied, _log.Last), (store.Id, store.State.Applied, store.State.Last));
        await store.ApplyAsync(_log.Last);
        Assert.Equal(_log.Entries, await PatchingLog.ReadAllAsync(store));
        Assert.Null((await StoreContract.ScrubAsync(store)).Difference);
    }
}
