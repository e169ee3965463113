using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Backups;
using Diststore.Storage.Files;

namespace Diststore.Storage.Tests;

/// <summary>The first read of a flipped byte in a table file reports the damage. The byte is never served.</summary>
public sealed class DamageTests : IDisposable
{
    private const int Count = 20_000; // several blocks, and more than the cache for hot entries holds
    private static readonly KeyScan All = new(null, int.MaxValue, int.MaxValue, Tombstones: true);

    private readonly TestFolder _folder = new();

    public void Dispose() => _folder.Dispose();

    [Fact]
    public async Task A_read_reports_damage()
    {
        await using RocksStore store = await DamagedAsync();
        int failed = 0;
        for (int i = 0; i < Count; i++)
        {
            try
            {
                Entry? entry = await store.ReadAsync($"k{i:000000}");
                Assert.Equal((100, i + 1), (entry!.Value!.Length, entry.Version.Sequence));
            }
            catch (StoreFailedException e)
            {
                failed++;
                Assert.Contains("the store is damaged", e.Message, StringComparison.Ordinal);
            }
        }

        Assert.InRange(failed, 1, Count / 2);
        await RefusedFromNowOnAsync(store);
    }

    [Fact]
    public async Task A_scan_reports_damage_instead_of_ending_early()
    {
        await using RocksStore store = await DamagedAsync();
        StoreFailedException e = await Assert.ThrowsAsync<StoreFailedException>(async () => await store.ScanAsync(All));
        Assert.Contains("the store is damaged", e.Message, StringComparison.Ordinal);
        await RefusedFromNowOnAsync(store);
    }

    [Fact]
    public async Task The_change_feed_reports_damage()
    {
        await using RocksStore store = await DamagedAsync();
        await Assert.ThrowsAsync<StoreFailedException>(async () => await store.ReadChangesAsync(0, int.MaxValue));
    }

    [Fact]
    public async Task Writing_a_sync_page_over_damage_reports_it()
    {
        await using RocksStore store = await DamagedAsync();
        await store.StartSyncAsync(1, SyncKind.Full, Guid.NewGuid());
        var page = new KeyPage([], false, LogPosition.Zero, 0);
        await Assert.ThrowsAsync<StoreFailedException>(async () =>
        {
            while (await store.WritePageAsync(1, null, page) == PageOutcome.Partial) { }
        });
    }

    [Fact, Trait("Category", "long")]
    public async Task A_backup_of_a_damaged_store_fails_without_an_end()
    {
        await using RocksStore store = await DamagedAsync();
        using var file = new MemoryStream();
        await Assert.ThrowsAsync<StoreFailedException>(() => store.BackupAsync(file));
        Assert.Throws<InvalidDataException>(() => BackupFile.Check(new MemoryStream(file.ToArray())));
    }

    // The damage is recorded, so the folder does not open again.
    private async Task RefusedFromNowOnAsync(RocksStore store)
    {
        Assert.NotNull(store.Failure);
        await Assert.ThrowsAsync<StoreFailedException>(async () =>
            await store.AppendAsync(1, StoreWrites.Next(store.State.Last, ("x", "1")))
        );
        await store.DisposeAsync();
        StoreOpenException refusal = Assert.Throws<StoreOpenException>(_folder.Open);
        Assert.Equal(StoreOpenProblem.Corrupt, refusal.Problem);
    }

    private async Task<RocksStore> DamagedAsync()
    {
        await using (RocksStore store = _folder.Open())
        {
            await store.FillAsync(Count);
            store.Flush();
        }

        string largest = Directory
            .EnumerateFiles(_folder.Options.Path, "*.sst")
            .MaxBy(file => new FileInfo(file).Length)!;
        OpeningTests.Flip(largest, new FileInfo(largest).Length / 2);
        return _folder.Open();
    }
}
