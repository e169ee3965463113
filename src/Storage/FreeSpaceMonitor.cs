using System.Runtime.InteropServices;
using Diststore.Core.Concurrency;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Files;
using Diststore.Storage.Recent;

namespace Diststore.Storage;

/// <summary>
/// Knows the free space of a store's disk. Its properties start a new reading in the background, and do not wait for
/// it, because a disk may hang. Thread-safe.
/// </summary>
internal sealed partial class FreeSpaceMonitor
{
    private const string ProbeName = "probe.dbtmp"; // DataDirectory counts this ending among the store's files
    private const int IndexRowOverheadBytes = 16;

    // The writes of one period must be a small part of the reserve, also on a small and fast disk.
    private static readonly TimeSpan Period = TimeSpan.FromMilliseconds(10);

    private readonly RocksDatabase _rocksDb;
    private readonly RecentWrites _recent;
    private readonly string _path;
    private readonly SharedResult<DiskSpace> _refresh;
    private volatile Reading _last = new(FreeBytes: null, Needs: default, DiskSpace.Enough, FollowsFullDisk: false);

    public FreeSpaceMonitor(RocksDatabase rocksDb, RecentWrites recent, RocksStoreOptions options)
    {
        _rocksDb = rocksDb;
        _recent = recent;
        _path = options.Path;
        _refresh = new(() => Task.Run(Measure), Period, options.TimeProvider);
        Measure();
    }

    /// <inheritdoc cref="IStore.RecentFreeBytes"/>
    public long? RecentFreeBytes => Recent.FreeBytes;

    /// <inheritdoc cref="IStore.RecentNeeds"/>
    public DiskNeeds RecentNeeds => Recent.Needs;

    /// <inheritdoc cref="IStore.RecentSpace"/>
    public DiskSpace RecentSpace
    {
        get
        {
            Reading reading = Recent;
            return HasMetFullDisk && !reading.FollowsFullDisk ? DiskSpace.Full : reading.Space;
        }
    }

    private bool HasMetFullDisk => _rocksDb.Failure is { IsDiskFull: true };

    private Reading Recent
    {
        get
        {
            if (!_rocksDb.IsClosing)
            {
                _ = _refresh.GetAsync();
            }

            return _last;
        }
    }

    /// <summary>Reads the free space now, and rates it.</summary>
    /// <exception cref="ObjectDisposedException">The store is closing.</exception>
    public DiskSpace Measure()
    {
        bool followsFullDisk = HasMetFullDisk;
        long? freeBytes = DiskUsage.Read(_path)?.FreeBytes;
        Reading last = _last;
        DiskNeeds needs = freeBytes switch
        {
            null => default,
            _ when freeBytes == last.FreeBytes => last.Needs, // as under writes that only overwrite the redo log
            _ => _rocksDb.Use(ReadNeeds),
        };
        DiskSpace space = freeBytes is { } known ? _rocksDb.Budget.Rate(known, needs) : DiskSpace.Enough;
        if (followsFullDisk && space != DiskSpace.Full && !CanWriteNewFile())
        {
            space = DiskSpace.Full;
        }

        _last = new Reading(freeBytes, needs, space, followsFullDisk);
        return space;
    }

    private DiskNeeds ReadNeeds()
    {
        // Both numbers are upper limits for the live keys: one includes replaced rows, and the other the values. A
        // tombstone's row in its own index is less than twice as long as that in the index of changes.
        StoreState state = _recent.State;
        long withValues = state.LiveBytes + (state.Entries * IndexRowOverheadBytes);
        long ofIndex = _rocksDb.TableBytes(ColumnFamily.Changes) - (_rocksDb.TableBytes(ColumnFamily.Tombstones) / 2);
        long keyBytes = Math.Clamp(ofIndex, 0, withValues);
        return _rocksDb.Budget.NeedsOf(_rocksDb.TotalTableBytes, keyBytes);
    }

    // A disk can be full although it reports free bytes: it may lack inodes, its volume may be thinly provisioned, or
    // the user may have a quota. The file is as large as what the next opening writes: the write buffers, and
    // a fold.
    private bool CanWriteNewFile()
    {
        try
        {
            // WriteThrough makes the write itself fail, so no fsync is needed.
            const FileOptions Options = FileOptions.WriteThrough | FileOptions.DeleteOnClose;
            using FileStream probe = File.Create(Path.Combine(_path, ProbeName), bufferSize: 0, Options);
            probe.WriteByte(0);
            long bytes = _rocksDb.Use(() => Enum.GetValues<ColumnFamily>().Sum(_rocksDb.BufferBytes)) + _recent.Bytes;

            // Not every file system can allocate, so other errors do not count.
            return !OperatingSystem.IsLinux()
                || Allocate(probe.SafeFileHandle, mode: 0, offset: 0, bytes) == 0
                || !StoreOpenException.IsDiskFull(new IOException(null, Marshal.GetLastPInvokeError()));
        }
        catch (IOException)
        {
            return false;
        }
    }

    // The preallocation of .NET ignores an exceeded quota.
    [LibraryImport("libc", EntryPoint = "fallocate", SetLastError = true)]
    [DefaultDllImportSearchPaths(DllImportSearchPath.System32)]
    private static partial int Allocate(SafeHandle file, int mode, long offset, long bytes);

    // FollowsFullDisk is true if the reading began after a write of the store had found the disk full.
    private sealed record Reading(long? FreeBytes, DiskNeeds Needs, DiskSpace Space, bool FollowsFullDisk);
}
