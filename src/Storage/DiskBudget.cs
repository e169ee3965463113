using Diststore.Core.Model.Stores;

namespace Diststore.Storage;

/// <summary>
/// Decides how much free space a store keeps for its log, flushes and compactions: the reserve. On a small disk, it
/// also makes these steps smaller, so that they fit into the reserve.
/// </summary>
/// <param name="diskBytes">The size of the file system.</param>
/// <param name="blockCacheBytes">The size of RocksDB's block cache. The write buffers grow with it.</param>
internal sealed class DiskBudget(long diskBytes, long blockCacheBytes)
{
    private const long MiB = 1 << 20;
    private const long MinWriteBufferBytes = 32 * MiB;
    private const long MaxWriteBufferBytes = 256 * MiB; // larger buffers would make the replay of the WAL too slow
    private const long MaxTableBytes = 32 * MiB; // a fold of a larger one would take too long
    private const long MaxCompactionBytes = 1600 * MiB; // RocksDB's default
    private const long MinReserveBytes = 32 * MiB; // for the batches that are under way when the reserve is reached
    private const long MinDiskBytes = 16 * MiB; // a smaller disk gets the steps of this size

    /// <summary>
    /// The limit for the write buffers of all families. Above it, RocksDB flushes the largest buffer. Larger buffers
    /// mean fewer compactions.
    /// </summary>
    public long WriteBufferBytes =>
        Math.Min(Math.Clamp(blockCacheBytes, MinWriteBufferBytes, MaxWriteBufferBytes), ShareOfDisk(128));

    /// <summary>The limit for the files that one compaction rewrites. It deletes them only at its end.</summary>
    public long CompactionBytes => Math.Min(MaxCompactionBytes, ShareOfDisk(32));

    /// <summary>The limit for RocksDB's write-ahead log.</summary>
    public long LogBytes => 2 * WriteBufferBytes;

    /// <summary>The memory from which on a write table is folded.</summary>
    public long TableBytes => Math.Min(MaxTableBytes, WriteBufferBytes / 2);

    /// <summary>The size of a generation of the redo log that makes a fold begin.</summary>
    public long RedoBytes => 2 * TableBytes;

    private long LogAndFlushBytes => LogBytes + WriteBufferBytes;

    // Both files of the redo log, and the table that a full disk must still take.
    private long WriteBehindBytes => (2 * RedoBytes) + TableBytes;

    /// <summary>Returns the budget of a data directory. A disk of unknown size counts as large.</summary>
    public static DiskBudget Of(string path, long blockCacheBytes) =>
        new(DiskUsage.Read(path)?.SizeBytes ?? long.MaxValue, blockCacheBytes);

    /// <summary>Returns the free bytes that compactions need at one time, if that many bytes stay.</summary>
    public long RoomToCompact(long keptBytes) => Math.Min(keptBytes, RocksDbOptions.MaxCompactions * CompactionBytes);

    /// <summary>Returns the needs of a store, with its reserve.</summary>
    /// <param name="tableBytes">The size of the store's table files.</param>
    /// <param name="keyBytes">
    /// The size of an index of the live keys. Deleting them adds such an index, that of their tombstones. So a store of
    /// short values grows by its deletes. It needs as much again until a compaction has dropped the old rows. An
    /// expiry, which a key can still get below the reserve, adds a third index.
    /// </param>
    public DiskNeeds NeedsOf(long tableBytes, long keyBytes)
    {
        // A small store on a large disk never needs more than a second copy of its files.
        long maxReserveBytes = ShareOfDisk(8);
        long reserveBytes = Math.Min(maxReserveBytes, tableBytes + (2 * LogAndFlushBytes) + WriteBehindBytes);
        reserveBytes = Math.Max(reserveBytes, Math.Min(MinReserveBytes, ShareOfDisk(4)));
        return new DiskNeeds(tableBytes, reserveBytes + (3 * keyBytes), maxReserveBytes);
    }

    /// <summary>Rates the free space of the disk.</summary>
    public DiskSpace Rate(long freeBytes, DiskNeeds needs)
    {
        if (freeBytes < LogAndFlushBytes + WriteBehindBytes + RoomToCompact(needs.FileBytes))
        {
            return DiskSpace.Full;
        }

        return freeBytes < needs.ReserveBytes ? DiskSpace.Low : DiskSpace.Enough;
    }

    /// <summary>
    /// Returns whether the free space is nearer to <see cref="DiskSpace.Full"/> than to the reserve. With long keys, a
    /// later compaction would lack room, because it rewrites their index in one step.
    /// </summary>
    public bool IsTight(long freeBytes, DiskNeeds needs) =>
        Rate(freeBytes - Math.Max(0, needs.ReserveBytes - freeBytes), needs) == DiskSpace.Full;

    private long ShareOfDisk(int divisor) => Math.Max(diskBytes, MinDiskBytes) / divisor;
}

/// <summary>The free bytes and the size of a file system.</summary>
internal readonly record struct DiskUsage(long FreeBytes, long SizeBytes)
{
    /// <summary>Asks the file system of a folder. Returns null if it fails, or reports no size.</summary>
    public static DiskUsage? Read(string path)
    {
        try
        {
            var disk = new DriveInfo(Path.GetFullPath(path));
            long sizeBytes = disk.TotalSize;
            return sizeBytes > 0 ? new DiskUsage(disk.AvailableFreeSpace, sizeBytes) : null;
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException or ArgumentException)
        {
            return null; // on Windows, DriveInfo rejects the path of a network share
        }
    }
}
