using Diststore.Core.Concurrency;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Monitoring;
using Diststore.Core.Model.Protocol;
using Diststore.Core.Model.Stores;
using Diststore.Core.Model.Views;
using Diststore.Core.Model.Writes;
using Diststore.Core.Storage;
using Diststore.Storage.Backups;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Reads;
using Diststore.Storage.Recent;
using Diststore.Storage.Redo;
using Diststore.Storage.Repair;
using Diststore.Storage.Rows;
using Diststore.Storage.Writes;
using Microsoft.Extensions.Logging;

namespace Diststore.Storage;

/// <summary>
/// Implements <see cref="IStore"/> with a log and a table in front of RocksDB, see <see cref="WriteBehind"/>. One thread
/// writes and fsyncs, see <see cref="GroupCommitter"/>. Reads run on the caller's thread if the data is in memory, otherwise on <see cref="DiskThreads"/>. After a failed write or
/// detected damage, the store accepts no more writes until it is reopened.
/// </summary>
public sealed partial class RocksStore : IStore
{
    // Scans for replication (the pages of a learner's sync, and changes) have their own threads. All other scans, such
    // as listings, expiry, scrubs and backups, share the listing threads.
    private const int ReplicationScanThreads = 2;
    private const int ListingScanThreads = 2;

    // Limits how often a compaction restarts a scrub while the disk has room. Otherwise a store that keeps growing and
    // shrinking might never complete one.
    private const int MaxScrubRestarts = 8;

    private static readonly TimeSpan MaintenancePeriod = TimeSpan.FromSeconds(1);

    private readonly RocksStoreOptions _options;
    private readonly DataDirectory _directory;
    private readonly RocksDatabase _rocksDb;
    private readonly RecentWrites _recent;
    private readonly EntryReader _reader;
    private readonly StoreScanner _scanner;
    private readonly StoreBackup _backup;
    private readonly DiskThreads _replicationScans;
    private readonly DiskThreads _listingScans;
    private readonly StoreWriter _writer;
    private readonly GroupCommitter _committer;
    private readonly CompactionPolicy _compactionPolicy;
    private readonly Compactor _compactor;
    private readonly StorageInstruments _instruments;
    private readonly FreeSpaceMonitor _freeSpace;
    private readonly Quarantine _quarantine;
    private readonly WitnessFile _witnessLog;
    private readonly PeriodicTimer _maintenanceTimer;
    private readonly Task _maintenance;
    private int _disposed;

    // The key in the tombstone index at which the next CollectTombstonesAsync continues. One caller at a time.
    private byte[]? _nextTombstoneIndexKey;
    private StoreScrub? _scrub; // the scrub in progress; one caller at a time
    private int _scrubRestarts; // for compactions, since the caller began the pass

    private RocksStore(RocksStoreOptions options, DataDirectory directory, RocksDbHandle db, OpenedStore opened)
    {
        _options = options;
        _directory = directory;
        Id = opened.Id;
        _rocksDb = new RocksDatabase(db, OnFailed, options.RowCacheBytes);
        StoreState state = opened.Redone.Stored with { Flushes = ReadFlushes() };
        _recent = new RecentWrites(_rocksDb, state);
        var cache = new EntryCache(options.EntryCacheBytes);
        _instruments = new StorageInstruments(options.NodeName, options.Path, options.TimeProvider);

        // The indexes do not count, because they repeat the keys. Nor do the tombstones among the entries, which no
        // compaction frees, and which are about as large as their index.
        ColumnFamily[] dataFamilies = [ColumnFamily.Entries, ColumnFamily.Values, ColumnFamily.Local];
        long tableBytes = dataFamilies.Sum(_rocksDb.TableBytes) - _rocksDb.TableBytes(ColumnFamily.Tombstones);
        _compactionPolicy = new CompactionPolicy(state, tableBytes, _rocksDb.Sequence, db.Budget);
        _writer = RecoverWriter(opened, cache);

        _witnessLog = new WitnessFile(
            options.Path,
            options.NodeName,
            isWitness: state.View?.Witness?.Node.StoreId == Id
        );
        _quarantine = new Quarantine(options, this);
        _reader = new EntryReader(_rocksDb, _recent, cache, options.NodeName);
        _scanner = new StoreScanner(_rocksDb, _recent);
        _replicationScans = new DiskThreads($"store-page {options.NodeName}", ReplicationScanThreads);
        _listingScans = new DiskThreads($"store-walk {options.NodeName}", ListingScanThreads);
        _backup = new StoreBackup(_rocksDb, _recent, _listingScans, options.ClusterId, options.TimeProvider);
        _committer = new GroupCommitter(_writer, _rocksDb, options.NodeName);
        _freeSpace = new FreeSpaceMonitor(_rocksDb, _recent, options);
        _compactor = new Compactor(_rocksDb, _compactionPolicy, _committer, _freeSpace, options);
        _maintenanceTimer = new PeriodicTimer(MaintenancePeriod, options.TimeProvider);
        _maintenance = Task.Run(MaintainAsync); // not on the caller's scheduler
        _instruments.Observe(() => State);
    }

    /// <inheritdoc/>
    public Guid Id { get; }

    /// <inheritdoc/>
    public StoreState State => _committer.State;

    /// <summary>The reason why this store accepts no more writes, or <see langword="null"/>. Thread-safe.</summary>
    public StoreFailedException? Failure => _rocksDb.Failure;

    /// <summary>True if the next <see cref="Open"/> will move this store into quarantine.</summary>
    public bool IsMarkedForQuarantine => _quarantine.IsMarked;

    /// <inheritdoc/>
    public IQuarantine Quarantine => _quarantine;

    /// <inheritdoc/>
    public IWitnessLog WitnessLog => _witnessLog;

    /// <inheritdoc/>
    public DiskStats ReadDiskStats() => _instruments.ReadDiskStats();

    /// <inheritdoc/>
    public long? RecentFreeBytes => _freeSpace.RecentFreeBytes;

    /// <inheritdoc/>
    public DiskSpace RecentSpace => _freeSpace.RecentSpace;

    /// <inheritdoc/>
    public DiskNeeds RecentNeeds => _freeSpace.RecentNeeds;

    /// <summary>Opens the store in a folder, or creates one.</summary>
    /// <exception cref="StoreOpenException">The folder was not opened, and nothing in it was changed.</exception>
    public static RocksStore Open(RocksStoreOptions options) => CheckAndOpen(options, isSalvage: false);

    private static RocksStore CheckAndOpen(RocksStoreOptions options, bool isSalvage)
    {
        options.Check();
        DataDirectory directory = DataDirectory.Acquire(options.Path);
        RocksDbHandle? db = null;
        try
        {
            if (directory.IsExposed)
            {
                LogExposed(options.Logger, options.Path);
            }

            bool isNew = StoreOpening.CheckFolder(options, directory, isSalvage);
            if (isNew)
            {
                directory.Clear(); // the remains of an interrupted creation
            }

            (db, OpenedStore opened) = StoreOpening.Open(options, directory, isNew);
            var store = new RocksStore(options, directory, db, opened);
            LogOpened(options.Logger, options.Path, opened.Id, store.State.Entries, store.State.Applied, isNew);
            return store;
        }
        catch (Exception exception)
        {
            db?.Dispose();
            directory.Dispose();
            if (exception is StoreFailedException && directory.Damage is { } damage)
            {
                throw StoreOpening.Damaged(options.Path, damage, exception);
            }
            if (exception is IOException or StoreFailedException)
            {
                throw StoreOpenException.Of($"the data directory {options.Path} cannot be used", exception);
            }

            throw;
        }
    }

    /// <summary>
    /// Deletes the store in a folder, damaged or not. The next start creates a store with a new id. Use this only if
    /// another node holds the data.
    /// </summary>
    /// <exception cref="StoreOpenException">
    /// A node is running on the folder, or the folder has foreign files and no store.
    /// </exception>
    public static void Wipe(string path)
    {
        OwnerImpersonation.Run(path, () =>
        {
            using DataDirectory directory = DataDirectory.AcquireStopped(path);
            directory.Clear();
            return true; // Run needs a result
        });
    }

    /// <summary>Returns true if the data directory of a stopped node contains a store. Changes nothing.</summary>
    /// <exception cref="StoreOpenException">
    /// A node is running on the folder, or the folder has foreign files and no store.
    /// </exception>
    public static bool Exists(string path)
    {
        if (!Directory.Exists(path))
        {
            return false;
        }

        return OwnerImpersonation.Run(path, () =>
        {
            using DataDirectory directory = DataDirectory.AcquireStopped(path);
            return directory.Files().Count > 0;
        });
    }

    /// <summary>Returns the state of the store of a stopped node. Changes nothing.</summary>
    /// <exception cref="StoreOpenException">There is no store, or it is damaged or in use.</exception>
    public static StoreState ReadState(RocksStoreOptions options) => OwnerImpersonation.Run(options.Path, () =>
        {
            using DataDirectory directory = DataDirectory.AcquireStopped(options.Path);
            if (directory.IsExposed)
            {
                LogExposed(options.Logger, options.Path);
            }

            bool isNew = StoreOpening.CheckFolder(options, directory);
            return isNew ? StoreState.Empty : StoreOpening.ReadState(options, directory);
        });

    /// <summary>
    /// Turns the store in a folder into the first store of a new cluster. All entries stay, also the local-only ones.
    /// Root works with the permissions of the folder's owner. If the watermark is deleted, the store opens with the
    /// writes that can be read, so that an operator can salvage a damaged one.
    /// </summary>
    /// <returns>The store that the cluster begins with.</returns>
    /// <exception cref="StoreOpenException">There is no store, or it cannot be opened.</exception>
    public static NewClusterStore StartNewCluster(RocksStoreOptions options)
    {
        options.Check();
        return OwnerImpersonation.Run(options.Path, () =>
        {
            if (!DataDirectory.ContainsStore(options.Path))
            {
                throw new StoreOpenException(StoreOpenProblem.Unusable, $"there is no store in {options.Path}");
            }

            bool isSalvaged = !File.Exists(Path.Combine(options.Path, WatermarkFile.Name));
            RocksStore store = CheckAndOpen(options, isSalvaged);
            try
            {
                // The random id is the new cluster's identity. The call blocks instead of awaiting, because
                // OwnerImpersonation gives the owner's permissions only to this thread.
                store.ForgetViewAsync(store.State.HighestEpoch, Guid.NewGuid()).AsTask().GetAwaiter().GetResult();
                return new NewClusterStore(store.Id, store.State, isSalvaged);
            }
            finally
            {
                store.DisposeAsync().AsTask().GetAwaiter().GetResult();
            }
        });
    }

    /// <summary>Verifies a backup by reading it to its end.</summary>
    /// <param name="file">The backup, positioned at its start. It need not be seekable.</param>
    /// <exception cref="InvalidDataException">The file is not a backup, or is incomplete.</exception>
    public static BackupInfo Verify(Stream file) => BackupFile.Check(file);

    /// <summary>
    /// Replaces the store in a folder with a new one from a backup. The new store has its own id and timeline, and no
    /// view. The new store's highest epoch is far above the backup's, so that no version is used twice. The old store
    /// stays in place until the new store is complete. The next start copies the old store's local-only entries into
    /// the new store. Root works with the permissions of the folder's owner, who also owns the new files.
    /// <paramref name="file"/> can be a pipe. It must be a backup of the store's cluster, or else of
    /// <paramref name="fromCluster"/>. If <paramref name="keeps"/> is given, it chooses the entries.
    /// </summary>
    /// <exception cref="StoreOpenException">The backup or the folder cannot be used. The old store stays.</exception>
    public static BackupInfo Restore(
        Stream file,
        RocksStoreOptions options,
        string? fromCluster = null,
        Func<Entry, bool>? keeps = null
    )
    {
        options.Check();
        return OwnerImpersonation.Run(options.Path, () =>
        {
            BackupInfo restored = StoreBackup.RestoreAsOwner(file, options, fromCluster ?? options.ClusterId, keeps);
            DataDirectory.Acquire(options.Path).Dispose(); // acquiring moves the new store into the data directory
            return restored;
        });
    }

    /// <inheritdoc/>
    public ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary)
    {
        ArgumentNullException.ThrowIfNull(view);
        return new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.Adopt(view, asPrimary)));
    }

    /// <inheritdoc/>
    public ValueTask ForgetViewAsync(long epoch, Guid cluster) =>
        new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.ForgetView(epoch, cluster)));

    /// <inheritdoc/>
    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch)
    {
        ArgumentNullException.ThrowIfNull(batch);
        ArgumentOutOfRangeException.ThrowIfZero(batch.Entries.Length);
        return new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.Append(epoch, batch)));
    }

    /// <inheritdoc/>
    public ValueTask<bool> ReconcileLogAsync(long epoch, EpochHistory epochs, LogPosition end)
    {
        ArgumentNullException.ThrowIfNull(epochs);
        return new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.ReconcileLog(epoch, epochs, end)));
    }

    /// <inheritdoc/>
    public ValueTask<StoreState> ApplyAsync(LogPosition commit) =>
        new(_committer.RunAsync(CompletionPoint.Written, writer => writer.Apply(commit)));

    /// <inheritdoc/>
    public ValueTask RememberCandidateAsync(long epoch, MasterId candidate)
    {
        ArgumentNullException.ThrowIfNull(candidate);
        return new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.RememberCandidate(epoch, candidate)));
    }

    /// <inheritdoc/>
    /// <remarks>Also rejects a sync of changes after an incomplete full sync.</remarks>
    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid timeline)
    {
        if (kind is not (SyncKind.Full or SyncKind.Changes))
        {
            throw new ArgumentOutOfRangeException(nameof(kind), kind, "not a kind that can be started");
        }

        return new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.Syncs.Start(epoch, kind, timeline)));
    }

    /// <inheritdoc/>
    /// <remarks>
    /// Not fsynced. The position of the full sync is written atomically with the page, so after a crash the learner
    /// continues after the last page that survived.
    /// </remarks>
    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        return new(_committer.RunAsync(CompletionPoint.Written, writer => writer.Syncs.WritePage(epoch, after, page)));
    }

    /// <inheritdoc/>
    /// <remarks>Only the last page is fsynced. That fsync covers the earlier pages too.</remarks>
    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        CompletionPoint completion = page.IsComplete ? CompletionPoint.Fsynced : CompletionPoint.Written;
        return new(_committer.RunAsync(completion, writer => writer.Syncs.WriteChanges(epoch, page)));
    }

    /// <inheritdoc/>
    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue)
    {
        ArgumentNullException.ThrowIfNull(entry);
        return new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.PutLocal(entry, maxBytes)));
    }

    /// <inheritdoc/>
    public ValueTask<bool> DeleteLocalOnlyAsync(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return new(_committer.RunAsync(CompletionPoint.Fsynced, writer => writer.DeleteLocal(key)));
    }

    /// <inheritdoc/>
    public ValueTask<Entry?> ReadAsync(string key) => _reader.ReadAsync(key);

    /// <inheritdoc/>
    public IKeyReader OpenSnapshot()
    {
        _rocksDb.Enter();
        return new SnapshotReader(this);
    }

    /// <inheritdoc/>
    public bool TryRead(string key, out Entry? entry) => _reader.TryRead(key, out entry);

    /// <inheritdoc/>
    public ValueTask<Entry?> ReadLocalOnlyAsync(string key) =>
        State.LocalOnlyEntries == 0 ? default : _reader.ReadFromRocksDbAsync(ColumnFamily.Local, key);

    /// <inheritdoc/>
    public ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes) =>
        _reader.ReadManyAsync(keys, maxBytes);

    /// <inheritdoc/>
    /// <remarks>
    /// Does not use the threads of <see cref="ReadHeadersAsync"/>, so this read cannot delay the evaluation of writes.
    /// </remarks>
    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes) =>
        _reader.ReadSnapshotAsync(keys, maxBytes);

    /// <inheritdoc/>
    public ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys) =>
        _reader.ReadHeadersAsync(keys);

    /// <inheritdoc/>
    public ValueTask<LocalKeysPage> ScanLocalOnlyAsync(string? after, string? through, int maxBytes) =>
        RunScanAsync(_listingScans, () => _scanner.ScanLocalOnly(after, through, maxBytes));

    /// <inheritdoc/>
    public ValueTask<KeyPage> ScanAsync(KeyScan scan)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(scan.MaxKeys);
        return RunScanAsync(_replicationScans, () => _scanner.Scan(scan));
    }

    /// <inheritdoc/>
    public ValueTask<HeaderPage> ScanHeadersAsync(HeaderScan scan)
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(scan.MaxKeys);
        return RunScanAsync(_listingScans, () => _scanner.ScanHeaders(scan));
    }

    /// <inheritdoc/>
    public ValueTask<T> ReadInSnapshotAsync<T>(Func<IKeyReader, T> read) => RunScanAsync(_listingScans, () =>
        {
            using IKeyReader snapshot = OpenSnapshot();
            return read(snapshot);
        });

    /// <inheritdoc/>
    public ValueTask<IReadOnlyList<EntryHeader>> ReadExpiredAsync(
        DateTimeOffset now,
        int limit,
        TaskKind kind = TaskKind.None
    )
    {
        ArgumentOutOfRangeException.ThrowIfNegativeOrZero(limit);
        if (now.UtcTicks < _recent.ExpiryWatermarks[(int)kind].Ticks)
        {
            return new([]);
        }

        // Writes can wait for deferred tasks, so those must not wait for the listings of clients.
        DiskThreads threads = kind == TaskKind.None ? _listingScans : _replicationScans;
        return RunScanAsync<IReadOnlyList<EntryHeader>>(threads, () => _scanner.ReadExpired(now, limit, kind));
    }

    /// <inheritdoc/>
    public ValueTask<ChangePage> ReadChangesAsync(long since, int maxBytes)
    {
        // Most requests of an up-to-date node find nothing new. Answer them without a scan.
        StoreState state = State;
        if (since >= state.Applied.Sequence)
        {
            return new(
                new ChangePage(
                    [],
                    state.Applied.Sequence,
                    IsComplete: true,
                    state.Applied,
                    state.Epochs,
                    state.CompactedThrough,
                    state.Idempotency.ExpiredThrough,
                    state.ShortIdempotency.ExpiredThrough
                )
            );
        }

        return RunScanAsync(_replicationScans, () => _scanner.ReadChanges(since, maxBytes));
    }

    /// <inheritdoc/>
    public ValueTask<ChangeIndexPage> ReadChangeIndexAsync(long since, int maxRows) =>
        RunScanAsync(_replicationScans, () => _scanner.ReadChangeIndex(since, maxRows));

    /// <inheritdoc/>
    /// <remarks>A pass reads only RocksDB.</remarks>
    public async ValueTask<ScrubResult?> ScrubAsync(bool restart)
    {
        if (restart || _scrub is null)
        {
            // The store reports a failed fold itself. As a failed read, it would stop a node whose disk is only full.
            await FoldAsync().IgnoreFailure();
        }

        return await RunScanAsync(_listingScans, () => ScrubStep(restart));
    }

    /// <inheritdoc/>
    /// <remarks>A read thread searches. The writer thread removes the tombstones that still exist.</remarks>
    public async ValueTask<bool> CollectTombstonesAsync(DateTimeOffset orderedBefore, long keepFrom)
    {
        if (_nextTombstoneIndexKey is null && _recent.HasTombstonesBefore(orderedBefore))
        {
            await FoldAsync();
        }

        (List<AgedTombstone> found, byte[]? next) = await RunScanAsync(_listingScans, () =>
            _scanner.ReadTombstones(_nextTombstoneIndexKey, orderedBefore, keepFrom)
        );
        if (found.Count > 0)
        {
            await _committer.RunAsync(CompletionPoint.Written, writer =>
                writer.Purges.PurgeTombstones(found, keepFrom)
            );
        }

        _nextTombstoneIndexKey = next;
        return next is not null;
    }

    /// <inheritdoc/>
    /// <remarks>
    /// A read thread searches the change index. The writer thread removes the records that still exist.
    /// </remarks>
    public async ValueTask<bool> PurgeIdempotencyRecordsAsync()
    {
        // A learner's sync replaces rows, so the writer refuses the purge if a sync starts during the scan. The number
        // of syncs is read before State, so that the writer notices every sync that starts after State was read.
        long syncsBeforeScan = _writer.Syncs.Started;
        if (State.NextPurge is not { } purge)
        {
            return false;
        }

        List<ExpiredIdempotencyRow> found = [];
        long through = purge.End;
        if (!purge.IsEmpty)
        {
            if (_recent.FirstChange <= purge.End)
            {
                await FoldAsync();
            }
            (found, through) = await RunScanAsync(_listingScans, () => _scanner.ReadExpiredIdempotencyRecords(purge));
        }

        bool isWritten = await _committer.RunAsync(CompletionPoint.Written, writer =>
            writer.Purges.PurgeIdempotencyRecords(purge, found, through, syncsBeforeScan)
        );

        // Returns true if the caller should call again: the writer refused this purge, or another purge is due.
        return !isWritten || State.NextPurge is not null;
    }

    /// <inheritdoc/>
    Task IStore.WriteBackupAsync(Stream destination, CancellationToken cancellationToken) =>
        Task.Run(() => BackupAsync(destination, cancellationToken), cancellationToken); // not on the caller's scheduler

    /// <summary>
    /// Streams a snapshot of the applied entries and tombstones, without blocking writes. Local-only entries and
    /// pending batches are left out. If the backup fails, the incomplete file cannot be restored.
    /// </summary>
    /// <exception cref="InvalidOperationException">The store is empty, or a full sync is in progress.</exception>
    /// <exception cref="StoreFailedException">The store is damaged.</exception>
    public Task<BackupInfo> BackupAsync(Stream destination, CancellationToken cancellationToken = default) =>
        _backup.WriteAsync(destination, cancellationToken);

    /// <summary>Cancels a compaction, fsyncs queued writes, waits for readers, and closes the database.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _disposed, 1) != 0)
        {
            return;
        }

        // Joining threads here would block the caller's scheduler.
        await RunOnOwnThreadAsync(_witnessLog.Dispose);
        await RunOnOwnThreadAsync(_compactor.Dispose);
        await RunOnOwnThreadAsync(_committer.Dispose);
        _maintenanceTimer.Dispose(); // only now, because both steps above can wait for a stalled write
        await _maintenance;
        await _rocksDb.CloseAsync();
        _scrub?.Dispose();
        await RunOnOwnThreadAsync(StopReads);
        await RunOnOwnThreadAsync(_rocksDb.Dispose);
        _instruments.Dispose();
        _quarantine.Dispose();
        _directory.Dispose();
        LogClosed(_options.Logger, _options.Path);
    }

    /// <summary>Writes the rows in RocksDB's memory to its table files. For tests that damage those files.</summary>
    internal void Flush()
    {
        FoldAsync().GetAwaiter().GetResult();
        _rocksDb.Flush();
    }

    /// <summary>Completes when RocksDB has all that is written now. Other writes go on meanwhile.</summary>
    internal async Task FoldAsync()
    {
        long stamp = _recent.Stamp;
        while (
            await _committer.RunAsync(CompletionPoint.Written, writer => writer.Disk.NextFoldThrough(stamp)) is { } fold
        )
        {
            await fold;
        }
    }

    private static Task RunOnOwnThreadAsync(Action action) =>
        Task.Factory.StartNew(action, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);

    private PendingFlushes ReadFlushes()
    {
        byte[] encodedKey = RowFormat.EncodeKey(PendingFlushes.Key);
        Entry? entry = _rocksDb.Use(() => new EntryRows(_rocksDb).Read(PendingFlushes.Key, encodedKey));
        return PendingFlushes.Decode(entry?.Value);
    }

    private StoreWriter RecoverWriter(OpenedStore opened, EntryCache cache)
    {
        (WatermarkFile watermark, TimeProvider time) = (_directory.Watermark, _options.TimeProvider);
        var folding = new TableFolding(_rocksDb, cache, _compactionPolicy, watermark, _instruments, _options, opened);
        var log = new RedoLog(_options.Path, opened.Redone.Records, opened.Opening);
        var disk = new WriteBehind(
            _recent,
            log,
            folding,
            _options.TableBytes ?? _rocksDb.Budget.TableBytes,
            _rocksDb.Budget.RedoBytes,
            watermark,
            _instruments,
            time
        );
        var writer = new StoreWriter(
            _rocksDb,
            _recent,
            new TableWriter(_rocksDb, _recent, cache),
            disk,
            watermark,
            time
        );
        try
        {
            writer.Recover(opened.Redone.Applied.Position);
            return writer;
        }
        catch (Exception exception)
        {
            StoreFailedException failure = _rocksDb.Fail("opening", exception);
            _instruments.Dispose();
            _rocksDb.Dispose();
            throw failure;
        }
    }

    private async Task MaintainAsync()
    {
        Task writing = Task.CompletedTask;
        while (await _maintenanceTimer.WaitForNextTickAsync())
        {
            _rocksDb.EndStallAfterError();
            if (writing.IsCompleted)
            {
                writing = MaintainDiskAsync(); // not awaited, because it may wait for a stalled write
            }
        }

        // The store reports a failure itself.
        async Task MaintainDiskAsync() =>
            await _committer.RunAsync(CompletionPoint.Written, static writer => writer.Disk.Maintain()).IgnoreFailure();
    }

    private ScrubResult? ScrubStep(bool restart)
    {
        // A pass takes minutes, and its snapshot would keep the space of deleted entries for that long. On a full disk,
        // it would also keep overwritten values until no write fits.
        bool mayRestart = _scrubRestarts < MaxScrubRestarts || RecentSpace == DiskSpace.Low;
        bool givesWay = _scrub is not null && mayRestart && _compactionPolicy.WaitsFor(_scrub.Sequence);
        if (restart || _scrub is null || givesWay || RecentSpace == DiskSpace.Full)
        {
            _scrubRestarts = givesWay && !restart ? _scrubRestarts + 1 : 0;
            _scrub?.Dispose();
            _scrub = new StoreScrub(_rocksDb);
        }

        ScrubResult? result = _scrub.Step();
        if (result is not null)
        {
            _scrub.Dispose();
            _scrub = null;
        }

        return result;
    }

    private ValueTask<T> RunScanAsync<T>(DiskThreads threads, Func<T> read) =>
        new(threads.RunAsync(() => _rocksDb.Use(read)));

    private void StopReads()
    {
        _reader.Dispose();
        _replicationScans.Dispose();
        _listingScans.Dispose();
    }

    private void OnFailed(StoreFailedException failure, bool isDamage)
    {
        if (isDamage)
        {
            _directory.RecordDamage(failure.Message);
        }

        LogFailed(_options.Logger, failure, _options.Path);
        _options.Events.StoreFailed(failure.GetBaseException().Message);
    }

    // Tries the present entry first, because only that can come from the caches.
    private sealed class SnapshotReader(RocksStore store) : IKeyReader
    {
        private readonly StoreView _view = store._recent.OpenView();

        public KeyCounts KeyCounts => _view.State.KeyCounts;

        public PendingFlushes Flushes => _view.State.Flushes;

        public KeyState Read(string key, bool needsValue)
        {
            KeyState present = store._reader.Read(key, needsValue);
            if (store.IsUnchanged(present.Header?.Version, _view.State.Applied.Sequence))
            {
                return present;
            }

            return needsValue ? KeyState.Of(_view.Read(key)) : new KeyState(_view.ReadHeader(key), Value: null);
        }

        public HeaderPage ScanHeaders(HeaderScan scan) => store._scanner.ScanHeaders(scan, _view);

        public List<string> ReadLongest(byte type, string prefix, int limit) =>
            store._scanner.ReadLongest(type, prefix, limit, _view);

        public void Dispose()
        {
            _view.Dispose();
            store._rocksDb.Exit();
        }
    }

    [LoggerMessage(
        1,
        LogLevel.Information,
        "Opened the store in {Path}: id {Id}, {Entries} entries, applied {Applied}, new: {IsNew}"
    )]
    private static partial void LogOpened(
        ILogger logger,
        string path,
        Guid id,
        long entries,
        LogPosition applied,
        bool isNew
    );

    [LoggerMessage(2, LogLevel.Information, "Closed the store in {Path}")]
    private static partial void LogClosed(ILogger logger, string path);

    [LoggerMessage(3, LogLevel.Critical, "The store in {Path} accepts no more writes until it is reopened")]
    private static partial void LogFailed(ILogger logger, Exception failure, string path);

    [LoggerMessage(
        5,
        LogLevel.Warning,
        "The data directory {Path} cannot be made private, because another user owns it. Other users cannot read the "
            + "node's files, but may be able to delete or replace them. Make the node's user its owner with chown"
    )]
    private static partial void LogExposed(ILogger logger, string path);
}

/// <summary>The store that a new cluster begins with. Its state has no view.</summary>
/// <param name="StoreId">The store's id.</param>
/// <param name="State">Its state.</param>
/// <param name="IsSalvaged">True if it had no watermark, and so may lack writes.</param>
public readonly record struct NewClusterStore(Guid StoreId, StoreState State, bool IsSalvaged);
