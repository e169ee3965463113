using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Repair;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests;

/// <summary>Data folders that an operator saves and brings back with the tools of the system.</summary>
public sealed class CopiedFolderTests : IDisposable
{
    private const long LogId = 7;

    private readonly TestFolder _folder = new(inMemory: true);
    private readonly TestFolder _copy = new(inMemory: true);

    public CopiedFolderTests() => Needs.Linux("tar, cp and the number of a file's links");

    private string Archive => Path.Combine(_folder.Path, "data.tar");

    public void Dispose()
    {
        _folder.Dispose();
        _copy.Dispose();
    }

    [Theory]
    [InlineData("b")]
    [InlineData("b c")]
    public async Task An_archive_that_is_unpacked_over_a_newer_folder_is_refused(string laterKeys)
    {
        await WriteAndStopAsync("a");
        Pack();
        foreach (string key in laterKeys.Split(' '))
        {
            await WriteAndStopAsync(key);
        }

        UnpackInto(_folder);

        await AssertMixedAsync();
    }

    [Fact]
    public async Task An_archive_that_is_unpacked_over_another_store_is_refused()
    {
        await WriteAndStopAsync("a");
        Pack();
        RocksStore.Wipe(_folder.Options.Path);
        await using (RocksStore other = _folder.Open())
        {
            await other.WriteAsync(("b", "1"));
            other.Flush(); // begins a log whose name the archive lacks
            await other.WriteAsync(("c", "1"));
        }

        UnpackInto(_folder);

        await AssertMixedAsync();
    }

    [Fact]
    public async Task An_archive_opens_in_an_empty_folder_and_over_the_unchanged_one()
    {
        await WriteAndStopAsync("a");
        await WriteAndStopAsync("b");
        Pack();

        foreach (TestFolder folder in (TestFolder[])[_copy, _folder])
        {
            UnpackInto(folder);

            await using RocksStore store = folder.Open();
            Assert.Equal(["a", "b"], await KeysOfAsync(store));
        }
    }

    [Theory]
    [InlineData(false)]
    [InlineData(true)]
    public async Task A_copy_of_hard_links_stays_whole_and_opens_while_the_store_goes_on(bool wasKilled)
    {
        await using RocksStore first = RocksStore.Open(_folder.Options with { TimeProvider = new TestTime() });
        await WriteEverywhereAsync(first, "a");
        await (wasKilled ? ValueTask.CompletedTask : first.DisposeAsync());
        using TestFolder stopped = _folder.CopyAsKilled();
        Programs.Run("cp", "-al", stopped.Options.Path, _copy.Path);
        IReadOnlyList<string> before = _copy.Snapshot();

        await using (RocksStore second = stopped.Open())
        {
            await WriteEverywhereAsync(second, "b");
        }

        Assert.Equal(before, _copy.Snapshot());
        await using RocksStore third = stopped.Open();
        await using RocksStore copied = _copy.Open();
        Assert.Equal(["a"], await KeysOfAsync(copied));
        Assert.Equal(["a", "b"], await KeysOfAsync(third));
        Assert.Equal((1, 2), (copied.WitnessLog.State.End, third.WitnessLog.State.End));
    }

    [Fact]
    public async Task A_store_that_runs_stays_locked_if_its_files_get_hard_links()
    {
        await using RocksStore store = _folder.Open();

        Programs.Run("cp", "-al", _folder.Options.Path, _copy.Path);

        Assert.Equal(StoreOpenProblem.InUse, Assert.Throws<StoreOpenException>(_folder.Open).Problem);
    }

    [Fact]
    public async Task No_other_process_locks_a_file_of_a_copy_of_hard_links()
    {
        await WriteAndStopAsync("a");
        Programs.Run("cp", "-al", _folder.Options.Path, _copy.Path);

        await using RocksStore store = _folder.Open();

        // The locks of RocksDB do not exclude each other within one process.
        Programs.Run("dotnet", typeof(Program).Assembly.Location, "open", _copy.Options.Path);
    }

    // Changes the redo log, the watermark and the witness's log.
    private static async Task WriteEverywhereAsync(RocksStore store, string key)
    {
        Batch batch = await store.WriteAsync((key, "1"));
        await store.WitnessLog.AppendAsync(LogId, batch, commit: batch.Before);
    }

    private static async Task<string[]> KeysOfAsync(IStore store) =>
        [.. (await PatchingLog.ReadAllAsync(store)).Select(static entry => entry.Key)];

    private async Task WriteAndStopAsync(string key)
    {
        await using RocksStore store = _folder.Open();
        await store.WriteAsync((key, "1"));
    }

    private void Pack() => Programs.Run("tar", "cf", Archive, "-C", _folder.Path, "data");

    private void UnpackInto(TestFolder folder) => Programs.Run("tar", "xf", Archive, "-C", folder.Path);

    // A complete repair would serve the newer data after all.
    private async Task AssertMixedAsync()
    {
        StoreOpenException refusal = Assert.Throws<StoreOpenException>(_folder.Open);

        Assert.True(refusal.IsDamaged);
        Assert.Contains("its files are from different times", refusal.Message, StringComparison.Ordinal);
        RepairedStore repaired = await StoreRepair.RunAsync(
            () => DamagedStore.Open(_folder.Options.Path, blockCacheBytes: 1 << 20),
            _copy.Options,
            new Repair.OtherMaster(store: null),
            static _ => { }
        );
        Assert.False(repaired.IsComplete);
    }
}
