using Diststore.Core.Model.Stores;
using Microsoft.Extensions.Logging;

namespace Diststore.Storage.Writes;

/// <summary>
/// Returns the space of deleted entries to the file system, when <see cref="CompactionPolicy"/> says so. RocksDB
/// compacts only as a result of writes, so a quiet store would keep that space. The work has its own thread and is no
/// operation of the store, so that no write waits for it, and a long compaction does not look like a disk that hangs.
/// </summary>
internal sealed partial class Compactor : IDisposable
{
    private static readonly TimeSpan CheckPeriod = TimeSpan.FromSeconds(1);

    private readonly RocksDatabase _rocksDb;
    private readonly CompactionPolicy _policy;
    private readonly GroupCommitter _committer;
    private readonly FreeSpaceMonitor _freeSpace;
    private readonly RocksStoreOptions _options;
    private readonly PeriodicTimer _timer;
    private readonly Task _loop;
    private volatile bool _isStopping;
    private bool _hasReportedNoRoom; // one CompactIfPossible at a time

    public Compactor(
        RocksDatabase rocksDb,
        CompactionPolicy policy,
        GroupCommitter committer,
        FreeSpaceMonitor freeSpace,
        RocksStoreOptions options
    )
    {
        _rocksDb = rocksDb;
        _policy = policy;
        _committer = committer;
        _freeSpace = freeSpace;
        _options = options;
        _timer = new PeriodicTimer(CheckPeriod, options.TimeProvider);
        _loop = Task.Run(RunAsync); // not on the caller's scheduler
    }

    private long BufferBytes => Enum.GetValues<ColumnFamily>().Sum(_rocksDb.BufferBytes);

    /// <summary>Cancels a running compaction, and blocks until it has ended.</summary>
    public void Dispose()
    {
        _isStopping = true;
        _rocksDb.CancelCompactions();
        _timer.Dispose();
        _loop.GetAwaiter().GetResult();
    }

    private async Task RunAsync()
    {
        try
        {
            while (await _timer.WaitForNextTickAsync() && _rocksDb.Failure is null)
            {
                // The last reading can be from the middle of a compaction.
                DiskSpace space = _freeSpace.RecentSpace == DiskSpace.Enough ? DiskSpace.Enough : _freeSpace.Measure();
                DiskNeeds needs = _freeSpace.RecentNeeds;
                bool isTight = _freeSpace.RecentFreeBytes is { } free && _rocksDb.Budget.IsTight(free, needs);
                _policy.OnMeasured(needs.FileBytes, isTight, _rocksDb.Sequence);
                if (space != DiskSpace.Enough)
                {
                    _policy.OnDiskLow(_rocksDb.Sequence);
                }

                long startedAt = _options.TimeProvider.GetTimestamp();
                if (_policy.IsDue && await CompactOnOwnThreadAsync())
                {
                    await FinishAsync(startedAt);
                }
            }
        }
        catch (Exception exception)
        {
            LogEnded(_options.Logger, exception, _options.Path);
        }
    }

    private Task<bool> CompactOnOwnThreadAsync() =>
        Task.Factory.StartNew(
            CompactIfPossible,
            CancellationToken.None,
            TaskCreationOptions.LongRunning,
            TaskScheduler.Default
        );

    // Returns true if it has changed the table files.
    private bool CompactIfPossible()
    {
        // RocksDB's log can take just the room that is missing, and stays as long as few writes arrive.
        if (!_hasReportedNoRoom && _freeSpace.RecentSpace == DiskSpace.Full && HasRoomToFlush())
        {
            _rocksDb.Flush();
        }

        if (!HasRoom() || !_policy.TryStart(() => _rocksDb.OldestSnapshot))
        {
            return false;
        }

        LogStarted(_options.Logger, _options.Path);

        // RocksDB deletes a file of its write-ahead log only after all families have flushed their rows of that file.
        _rocksDb.Flush();
        _rocksDb.Compact();
        return true;
    }

    private async Task FinishAsync(long startedAt)
    {
        // This write also fails the store, and throws, if the compaction has met an error.
        await _committer.RunAsync(CompletionPoint.Fsynced, static writer => writer.RepeatMeta());
        if (!_isStopping)
        {
            long tableBytes = _rocksDb.TotalTableBytes;
            double seconds = _options.TimeProvider.GetElapsedTime(startedAt).TotalSeconds;
            LogCompacted(_options.Logger, _options.Path, tableBytes, seconds);
        }
    }

    private bool HasRoomToFlush() => _freeSpace.RecentFreeBytes > BufferBytes + _rocksDb.Budget.WriteBufferBytes;

    // A compaction that fills the disk would fail the store.
    private bool HasRoom()
    {
        bool isDiskLow = _freeSpace.Measure() != DiskSpace.Enough;
        long required = _policy.RequiredFreeBytes(
            _committer.State,
            _rocksDb.TableBytes(ColumnFamily.Tombstones) + _rocksDb.BufferBytes(ColumnFamily.Tombstones),
            BufferBytes,
            isSnapshotOpen: _rocksDb.OldestSnapshot is not null,
            isDiskLow
        );
        long? freeBytes = _freeSpace.RecentFreeBytes;
        bool hasRoom = freeBytes >= required;
        if (!hasRoom && !_hasReportedNoRoom)
        {
            LogNoRoom(_options.Logger, _options.Path, required, freeBytes);
        }

        _hasReportedNoRoom = !hasRoom;
        return hasRoom;
    }

    [LoggerMessage(20, LogLevel.Information, "Compacting the store in {Path}, to free the space of deleted keys")]
    private static partial void LogStarted(ILogger logger, string path);

    [LoggerMessage(21, LogLevel.Information, "Compacted the store in {Path} to {Bytes} bytes in {Seconds:F1} s")]
    private static partial void LogCompacted(ILogger logger, string path, long bytes, double seconds);

    [LoggerMessage(
        22,
        LogLevel.Warning,
        "The store in {Path} cannot free the space of deleted keys yet. A compaction needs {RequiredBytes} "
            + "free bytes, and the disk has {FreeBytes}. Make room on the disk, or delete more keys"
    )]
    private static partial void LogNoRoom(ILogger logger, string path, long requiredBytes, long? freeBytes);

    [LoggerMessage(
        23,
        LogLevel.Error,
        "The store in {Path} no longer frees the space of deleted keys. A compaction failed"
    )]
    private static partial void LogEnded(ILogger logger, Exception exception, string path);
}
