using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Tests.Common;

namespace Diststore.Storage.Tests;

/// <summary>
/// Fills a disk of at most 100 MiB, mounted at the path in <c>DISTSTORE_SMALL_DISK</c> (Linux, as root: <c>mount -t
/// tmpfs -o size=40m none /mnt/small</c>).
/// </summary>
public sealed class FullDiskTests
{
    private const long MaxSize = 100 << 20;

    [Fact]
    public async Task On_a_full_disk_writes_fail_reads_work_and_no_acknowledged_write_is_lost()
    {
        string? disk = Environment.GetEnvironmentVariable("DISTSTORE_SMALL_DISK");
        Assert.SkipWhen(string.IsNullOrEmpty(disk), "DISTSTORE_SMALL_DISK names no small file system");
        string ballast = Path.Combine(disk, "ballast");
        long size = new DriveInfo(disk).TotalSize;
        Assert.InRange(size, 1, MaxSize);
        await File.WriteAllBytesAsync(ballast, new byte[size / 2]); // space for the log replay when the store opens
        using var folder = new TestFolder();
        RocksStoreOptions options = folder.Options with { Path = Path.Combine(disk, "data") };
        LogPosition answered;
        await using (RocksStore store = RocksStore.Open(options))
        {
            await store.WriteAsync(("first", "1"));
            StoreFailedException e = await Assert.ThrowsAsync<StoreFailedException>(() =>
                store.FillAsync(10_000_000, valueBytes: 2000, perBatch: 100)
            );
            answered = store.State.Last;
            Assert.True(e.IsDiskFull, e.ToString());
            Assert.NotNull(store.Failure);
            Assert.Equal(DiskSpace.Full, store.RecentSpace);

            // With room, the store may be reopened. Until then it stays failed.
            File.Delete(ballast);
            await Eventually.TrueAsync(() => store.RecentSpace == DiskSpace.Enough);
            StoreFailedException later = await Assert.ThrowsAsync<StoreFailedException>(async () =>
                await store.AppendAsync(1, StoreWrites.Next(answered, ("x", "1")))
            );
            Assert.True(later.IsDiskFull, later.ToString());
            Assert.Equal("1", (await store.ReadAsync("first")).Text());
            Assert.Equal(answered, store.State.Last);
        }

        await using (RocksStore again = RocksStore.Open(options))
        {
            Assert.True(again.State.Last >= answered, $"{again.State.Last} < {answered}");
            await again.WriteAsync(("first", "2"));
        }

        RocksStore.Wipe(options.Path);
    }
}
