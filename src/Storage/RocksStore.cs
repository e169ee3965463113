using Microsoft.Extensions.Logging;

namespace Diststore.Storage;

/// <summary>
/// Implements <see cref="IStore"/> on RocksDB. One thread writes and syncs, see <see cref="GroupCommitter"/>. Reads
/// run on the caller's thread if the data is in memory, otherwise on <see cref="ReadThreads"/>. After a failed write or
/// detected damage, the store accepts no more writes until it is reopened.
/// </summary>
public sealed partial class RocksStore : IStore, IBackupSource, IDiskMonitor, IKeptStores
{
    private readonly RocksStoreOptions _options;
    private readonly DataDirectory _directory;
    private readonly Engine _engine;
    private readonly EntryCache _cache;
    private readonly StoreWriter _writer;
    private readonly GroupCommitter _committer;
    private readonly StorageInstruments _instruments;
    private readonly KeptStores _kept;
    private int _disposed;
    private byte[]? _nextTombstone; // where the next step begins; one caller at a time

    private RocksStore(RocksStoreOptions options, DataDirectory directory, RocksDb db, OpenedStore opened)
    {
        _options = options;
        _directory = directory;
        _kept = new KeptStores(options);
        Id = opened.Id;
        _engine = new Engine(db, OnFailed);
        _cache = new EntryCache(options.HotBytes);
        _instruments = new StorageInstruments(options.NodeName, options.Path, options.TimeProvider);
        _entries = new EntryRows(_engine);
        _pointReads = new ReadThreads($"store-read {options.NodeName}", PointReadThreads);
        _singleFlight = new SingleFlightReads(_pointReads, (family, key) => WithEngine(() => ReadDisk(family, key)));
        _headReads = new ReadThreads($"store-head {options.NodeName}", HeadReadThreads);
        _replicationScans = new ReadThreads($"store-page {options.NodeName}", ReplicationScanThreads);
        _listingScans = new ReadThreads($"store-walk {options.NodeName}", ListingScanThreads);
        _writer = new StoreWriter(_engine, _cache, directory, _instruments, options, _expiries, opened);
        _committer = new GroupCommitter(_writer, _engine, directory, _instruments, options.TimeProvider, options.NodeName);
        _instruments.Observe(() => State);
    }

    /// <inheritdoc/>
    public Guid Id { get; }

    /// <inheritdoc/>
    public bool IsDurable => true;

    /// <inheritdoc/>
    public StoreState State => _committer.State;

    /// <summary>The reason why this store accepts no more writes, or <see langword="null"/>. Thread-safe.</summary>
    public StoreFailedException? Failure => _engine.Failure;

    /// <summary>Whether this store is set aside when it is opened the next time.</summary>
    public bool IsMarkedToBeKept => _kept.IsMarked;

    /// <inheritdoc/>
    IReadOnlyList<KeptStore> IKeptStores.All => _kept.All;

    internal StorageInstruments Instruments => _instruments;

    /// <inheritdoc/>
    public DiskActivity ReadDiskActivity() => _instruments.ReadDiskActivity();

    /// <inheritdoc/>
    public long? RecentFreeBytes => _instruments.RecentFreeBytes;

    /// <summary>Opens the store in a folder, or creates one.</summary>
    /// <exception cref="StoreOpenException">The folder was not opened, and nothing in it was changed.</exception>
    public static RocksStore Open(RocksStoreOptions options)
    {
        ArgumentNullException.ThrowIfNull(options);
        options.Check();
        DataDirectory directory = DataDirectory.Acquire(options.Path);
        RocksDb? db = null;
        try
        {
            bool isNew = StoreOpening.CheckFolder(options, directory);
            if (isNew)
            {
                directory.Clear(); // the remains of an interrupted creation
            }

            (db, OpenedStore opened) = StoreOpening.Open(options, isNew);
            directory.CreateDurableWatermark(db.Sequence);
            var store = new RocksStore(options, directory, db, opened);
            LogOpened(options.Logger, options.Path, opened.Id, store.State.Entries, store.State.Applied, isNew);
            return store;
        }
        catch (Exception exception)
        {
            db?.Dispose();
            directory.Dispose();
            if (exception is IOException)
            {
                throw StoreOpenException.Of($"the data directory {options.Path} cannot be used", exception);
            }

            throw;
        }
    }

    /// <inheritdoc/>
    void IKeptStores.Keep(KeptReason reason, string text) => _kept.Keep(reason, text, Id, State);

    /// <inheritdoc/>
    void IKeptStores.Describe(KeptStore store) => _kept.Describe(store);

    /// <inheritdoc/>
    void IKeptStores.Delete(KeptStore store) => _ = Task.Run(() =>
    {
        try
        {
            _kept.Delete(store);
        }
        catch (Exception e) when (e is IOException or UnauthorizedAccessException)
        {
            LogNotDeleted(_options.Logger, _kept.PathOf(store), e.Message);
        }
    });

    /// <inheritdoc/>
    ValueTask<Entry?> IKeptStores.ReadVersionAsync(KeyVersion wanted) => _kept.ReadVersionAsync(wanted);

    /// <inheritdoc/>
    ValueTask<KeyVersion[]> IKeptStores.ReadIndexAsync(long after) => _kept.ReadIndexAsync(after);

    /// <inheritdoc/>
    Task<(RepairAttempt Attempt, bool IsUsed)> IKeptStores.RepairAsync(KeptStore damaged, IRepairSource source, CancellationToken cancellation) =>
        Task.Run(() => _kept.RepairAsync(damaged, Id, State, source, cancellation), cancellation);

    /// <summary>
    /// Deletes the store in a folder, damaged or not. The next start creates a store with a new id. Use this only if
    /// another node holds the data.
    /// </summary>
    /// <exception cref="StoreOpenException">A node is running on the folder, or it has other files and no store.</exception>
    public static void Wipe(string path)
    {
        OwnerImpersonation.Run(path, () =>
        {
            using DataDirectory directory = DataDirectory.AcquireStopped(path);
            directory.Clear();
            return true;
        });
    }

    /// <summary>Returns whether a stopped node has a store in a folder. Changes nothing.</summary>
    /// <exception cref="StoreOpenException">A node is running on the folder, or it has other files and no store.</exception>
    public static bool Exists(string path) => Directory.Exists(path) && OwnerImpersonation.Run(path, () =>
    {
        using DataDirectory directory = DataDirectory.AcquireStopped(path);
        return directory.Files().Count > 0;
    });

    /// <summary>
    /// Makes the store in a folder the first one of a new cluster. All entries stay, also the local-only ones. Root
    /// works with the permissions of the folder's owner.
    /// </summary>
    /// <returns>The store that the cluster begins with.</returns>
    /// <exception cref="StoreOpenException">There is no store, or it cannot be opened.</exception>
    public static BegunCluster BeginCluster(RocksStoreOptions options)
    {
        ArgumentNullException.ThrowIfNull(options);
        options.Check();
        return OwnerImpersonation.Run(options.Path, () =>
        {
            if (!DataDirectory.ContainsStore(options.Path))
            {
                throw new StoreOpenException(StoreOpenProblem.Unusable, $"there is no store in {options.Path}");
            }

            RocksStore store = Open(options);
            try
            {
                store.ForgetViewAsync(store.State.HighestEpoch, Guid.NewGuid()).AsTask().GetAwaiter().GetResult();
                return new BegunCluster(store.Id, store.State);
            }
            finally
            {
                store.DisposeAsync().AsTask().GetAwaiter().GetResult();
            }
        });
    }

    /// <inheritdoc/>
    public ValueTask<StoreState> AdoptAsync(MasterView view, bool asPrimary)
    {
        ArgumentNullException.ThrowIfNull(view);
        return new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.Adopt(view, asPrimary)));
    }

    /// <inheritdoc/>
    public ValueTask ForgetViewAsync(long epoch, Guid cluster) =>
        new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.ForgetView(epoch, cluster)));

    /// <inheritdoc/>
    public ValueTask<AppendResult> AppendAsync(long epoch, Batch batch)
    {
        ArgumentNullException.ThrowIfNull(batch);
        ArgumentOutOfRangeException.ThrowIfZero(batch.Entries.Length);
        return new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.Append(epoch, batch)));
    }

    /// <inheritdoc/>
    public ValueTask<bool> AlignAsync(long epoch, EpochHistory epochs, LogPosition end)
    {
        ArgumentNullException.ThrowIfNull(epochs);
        return new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.Align(epoch, epochs, end)));
    }

    /// <inheritdoc/>
    public ValueTask<StoreState> ApplyAsync(LogPosition commit) =>
        new(_committer.RunAsync(CompletionPoint.Written, writer => writer.Apply(commit)));

    /// <inheritdoc/>
    public ValueTask RememberCandidateAsync(long epoch, MasterId candidate)
    {
        ArgumentNullException.ThrowIfNull(candidate);
        return new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.RememberCandidate(epoch, candidate)));
    }

    /// <inheritdoc/>
    /// <remarks>Also rejects a sync of changes after an incomplete full sync.</remarks>
    public ValueTask<bool> StartSyncAsync(long epoch, SyncKind kind, Guid history)
    {
        if (kind is not (SyncKind.Full or SyncKind.Changes))
        {
            throw new ArgumentOutOfRangeException(nameof(kind), kind, "not a kind that can be started");
        }

        return new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.StartSync(epoch, kind, history)));
    }

    /// <inheritdoc/>
    /// <remarks>
    /// Not fsynced. The page includes the cursor, so after a crash the learner's sync continues after the last page that
    /// survived.
    /// </remarks>
    public ValueTask<PageOutcome> WritePageAsync(long epoch, string? after, KeyPage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        return new(_committer.RunAsync(CompletionPoint.Written, writer => writer.WritePage(epoch, after, page)));
    }

    /// <inheritdoc/>
    /// <remarks>Only the last page is fsynced. This covers the earlier pages too.</remarks>
    public ValueTask<bool> WriteChangesAsync(long epoch, ChangePage page)
    {
        ArgumentNullException.ThrowIfNull(page);
        CompletionPoint completion = page.IsComplete ? CompletionPoint.Synced : CompletionPoint.Written;
        return new(_committer.RunAsync(completion, writer => writer.WriteChanges(epoch, page)));
    }

    /// <inheritdoc/>
    public ValueTask<WriteOutcome> PutLocalOnlyAsync(Entry entry, long maxBytes = long.MaxValue)
    {
        ArgumentNullException.ThrowIfNull(entry);
        return new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.PutLocal(entry, maxBytes)));
    }

    /// <inheritdoc/>
    public ValueTask<bool> DeleteLocalOnlyAsync(string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        return new(_committer.RunAsync(CompletionPoint.Synced, writer => writer.DeleteLocal(key)));
    }

    /// <summary>Completes and syncs queued writes, waits for readers, and closes the engine.</summary>
    public async ValueTask DisposeAsync()
    {
        if (Interlocked.Exchange(ref _disposed, 1) != 0)
        {
            return;
        }

        // Joining threads here would block the caller's scheduler.
        await Task.Factory.StartNew(_committer.Dispose, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        await _engine.CloseAsync();
        _scrub?.Dispose();
        await Task.Factory.StartNew(StopReads, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        await Task.Factory.StartNew(_engine.Dispose, CancellationToken.None, TaskCreationOptions.LongRunning, TaskScheduler.Default);
        _instruments.Dispose();
        _kept.Dispose();
        _directory.Dispose();
        LogClosed(_options.Logger, _options.Path);
    }

    /// <summary>Flushes memory to table files. Tests then damage those.</summary>
    internal void Flush()
    {
        _engine.Enter();
        try
        {
            _engine.Flush();
        }
        finally
        {
            _engine.Exit();
        }
    }

    private void StopReads()
    {
        _pointReads.Dispose();
        _headReads.Dispose();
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
    }

    [LoggerMessage(1, LogLevel.Information, "Opened the store in {Path}: id {Id}, {Entries} entries, applied {Applied}, new: {IsNew}")]
    private static partial void LogOpened(ILogger logger, string path, Guid id, long entries, LogPosition applied, bool isNew);

    [LoggerMessage(2, LogLevel.Information, "Closed the store in {Path}")]
    private static partial void LogClosed(ILogger logger, string path);

    [LoggerMessage(3, LogLevel.Critical, "The store in {Path} accepts no more writes until it is reopened")]
    private static partial void LogFailed(ILogger logger, Exception failure, string path);

    [LoggerMessage(4, LogLevel.Warning, "The kept store {Path} cannot be deleted: {Reason}")]
    private static partial void LogNotDeleted(ILogger logger, string path, string reason);
}

/// <summary>The store that a new cluster begins with.</summary>
/// <param name="StoreId">The store's id.</param>
/// <param name="State">The store's state. It has no view.</param>
public readonly record struct BegunCluster(Guid StoreId, StoreState State);
