using Diststore.Storage.Files;
using Diststore.Storage.Repair;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests;

/// <summary>Each step that changes the names in a data directory is on the disk before the next one begins.</summary>
public sealed class FolderFsyncTests : IDisposable
{
    private const string Quarantined = "quarantine/1970-01-01T00-00-00Z";

    private readonly TestFolder _folder = new();

    private string Data => _folder.Options.Path;

    private QuarantineFolders Folders => new(Data);

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_new_store()
    {
        RocksStoreOptions options = TestFolder.OptionsOf(Path.Combine(Data, "a"));
        RocksStore? store = null;

        string[] calls = await FileCalls.RecordAsync(_folder.Path, () => store = RocksStore.Open(options));
        await store!.DisposeAsync();

        FileCalls.AssertContains(calls, "mkdir data", "mkdir data/a", "fsync data", "fsync .");
        FileCalls.AssertContains(calls, "fsync data/a/diststore.mark", "fsync data/a");
    }

    [Fact]
    public async Task A_deleted_store()
    {
        await _folder.Open().DisposeAsync();

        string[] calls = await FileCalls.RecordAsync(Data, () => RocksStore.Wipe(Data));

        FileCalls.AssertContains(calls, "unlink diststore.mark", "fsync .");
    }

    [Fact]
    public async Task A_record_of_damage()
    {
        using DataDirectory directory = DataDirectory.Acquire(Data);

        string[] calls = await FileCalls.RecordAsync(Data, () => directory.RecordDamage("a bad block"));

        Assert.Equal(["create diststore.damaged", "fsync diststore.damaged", "fsync ."], calls);
    }

    [Fact]
    public async Task A_store_that_is_replaced_by_a_repaired_one()
    {
        await _folder.Open().DisposeAsync();
        await RocksStore.Open(TestFolder.OptionsOf(Folders.RepairedPath)).DisposeAsync();

        string[] calls = await FileCalls.RecordAsync(Data, () =>
        {
            Folders.MarkRepairedReady();
            Folders.Mark(DateTimeOffset.UnixEpoch, "{}");
            DataDirectory.Acquire(Data).Dispose();
        });

        FileCalls.AssertContains(calls, "rename * quarantine/repaired/ready", "fsync quarantine/repaired");
        FileCalls.AssertContains(calls, "rename *.dbtmp diststore.quarantine-*", "fsync .");
        FileCalls.AssertContains(calls, $"mkdir {Quarantined}", "fsync quarantine");
        FileCalls.AssertContains(
            calls,
            $"rename diststore.mark {Quarantined}/diststore.mark",
            $"fsync {Quarantined}",
            "fsync .",
            $"rename * {Quarantined}/quarantine.json",
            $"fsync {Quarantined}",
            "fsync .",
            "rename quarantine/repaired/CURRENT CURRENT",
            "fsync .",
            "fsync quarantine/repaired"
        );
        FileCalls.AssertContains(calls, "rename * diststore.mark", "fsync .", "fsync quarantine/repaired");
    }

    /// <summary>With the file <c>ready</c> and without <c>CURRENT</c>, the rest would overwrite the store.</summary>
    [Fact]
    public async Task A_repaired_store_that_is_discarded_first_ceases_to_be_ready()
    {
        await RocksStore.Open(TestFolder.OptionsOf(Folders.RepairedPath)).DisposeAsync();
        Folders.MarkRepairedReady();

        string[] calls = await FileCalls.RecordAsync(Folders.RepairedPath, Folders.DiscardRepaired);

        Assert.Equal(["unlink ready", "fsync ."], calls[..2]);
    }

    [Fact]
    public async Task A_repair_of_the_files()
    {
        await _folder.Open().DisposeAsync();

        string[] calls = await FileCalls.RecordAsync(Data, () =>
        {
            RocksDbRepair.PointToManifest(Data);
            RocksDbRepair.Run(Data);
        });

        FileCalls.AssertContains(calls, "create CURRENT", "fsync CURRENT", "fsync .");
        FileCalls.AssertContains(calls, "rename families/*.sst *.sst", "fsync .");
    }
}
