using System.Runtime.CompilerServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;
using Diststore.Storage.Files;
using Diststore.Storage.Recent;
using Diststore.Storage.Rows;
using Diststore.Storage.Writes;

namespace Diststore.Storage;

/// <summary>
/// RocksDB's column families, each a separate sorted set of rows. <see cref="RowFormat"/> and <see cref="MetaRows"/>
/// describe their rows.
/// </summary>
internal enum ColumnFamily
{
    Meta = 0,
    Entries = 1,
    Changes = 2,
    Pending = 3,
    Tombstones = 4,
    Local = 5,
    Expiries = 6,
    Values = 7,
    Lengths = 8,
}

/// <summary>
/// Wraps an open RocksDB database. Each error becomes a <see cref="StoreFailedException"/>. The first error sets
/// <see cref="Failure"/>, and from then on <see cref="GroupCommitter"/> refuses all writes. Use native objects only
/// between <see cref="Enter"/> and <see cref="Exit"/>, because closing the database frees those objects.
/// </summary>
internal sealed class RocksDatabase : IDisposable
{
    // CloseAsync adds this constant to _users, the number of callers between Enter and Exit. So _users is negative once
    // closing has begun, and equals this constant when the last of those callers has left.
    private const long ClosingOffset = long.MinValue;

    // RocksDB's kForceOptimized: a compaction also rewrites the files of the last level, but each only once.
    private const byte RewriteLastLevel = 3;

    private readonly RocksDbHandle _db;
    private readonly RowCache _rowCache;
    private readonly RocksDbReadOptions _readOptions = new();
    private readonly RocksDbReadOptions _memoryOnlyOptions = new RocksDbReadOptions().SetMemoryOnly();
    private readonly WriteOptions _write = new(); // no fsync: FsyncWal covers many batches at once
    private readonly TaskCompletionSource _allUsersLeft = new(TaskCreationOptions.RunContinuationsAsynchronously);
    private readonly Action<StoreFailedException, bool> _onFailed;
    private long _users; // interlocked; negative once closing has begun
    private StoreFailedException? _failure; // the first failure; interlocked
    private (long Errors, long Sequence) _lastStallCheck;
    private long _pastErrors; // see EndStallAfterError

    /// <param name="db">The database, which this instance owns and disposes.</param>
    /// <param name="onFailed">
    /// Receives the first failure, on any thread. The second argument is true if files are damaged.
    /// </param>
    /// <param name="rowCacheBytes">The size of the <see cref="RowCache"/>.</param>
    public RocksDatabase(RocksDbHandle db, Action<StoreFailedException, bool> onFailed, long rowCacheBytes = 0)
    {
        _rowCache = new RowCache(rowCacheBytes);
        _db = db;
        _onFailed = onFailed;
    }

    /// <summary>The first failure, after which the store accepts no more writes; or <see langword="null"/>.</summary>
    public StoreFailedException? Failure => Volatile.Read(ref _failure);

    /// <summary>
    /// RocksDB's own sequence number of its last write. This number is unrelated to the sequence of a log position.
    /// </summary>
    public long Sequence => _db.Sequence;

    /// <inheritdoc cref="RocksDbHandle.Budget"/>
    public DiskBudget Budget => _db.Budget;

    /// <summary>The sequence of the oldest open snapshot, or <see langword="null"/> if none is open.</summary>
    public long? OldestSnapshot
    {
        get
        {
            long sequence = ReadProperty(ColumnFamily.Meta, "rocksdb.oldest-snapshot-sequence");
            return sequence == 0 ? null : sequence;
        }
    }

    /// <summary>The size of the table files of all families in bytes.</summary>
    public long TotalTableBytes => Enum.GetValues<ColumnFamily>().Sum(TableBytes);

    /// <summary>Keeps native objects alive until <see cref="Exit"/>.</summary>
    /// <exception cref="ObjectDisposedException">Closing has begun.</exception>
    public void Enter()
    {
        if (Interlocked.Increment(ref _users) <= 0)
        {
            Exit();
            throw new ObjectDisposedException(nameof(RocksStore));
        }
    }

    /// <summary>Ends a use of native objects. Call it once for each successful <see cref="Enter"/>.</summary>
    public void Exit()
    {
        if (Interlocked.Decrement(ref _users) == ClosingOffset)
        {
            _allUsersLeft.TrySetResult();
        }
    }

    /// <summary>Runs a function between <see cref="Enter"/> and <see cref="Exit"/>.</summary>
    public T Use<T>(Func<T> run)
    {
        Enter();
        try
        {
            return run();
        }
        finally
        {
            Exit();
        }
    }

    /// <summary>True once closing has begun. Long reads stop then.</summary>
    public bool IsClosing => Volatile.Read(ref _users) < 0;

    /// <summary>Makes <see cref="Enter"/> throw. Completes when all callers have left.</summary>
    public Task CloseAsync()
    {
        if (Interlocked.Add(ref _users, ClosingOffset) == ClosingOffset)
        {
            _allUsersLeft.TrySetResult();
        }

        return _allUsersLeft.Task;
    }

    /// <summary>Returns the row of a key, or <see langword="null"/>. May read from disk.</summary>
    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key, RocksDbReadOptions? options = null)
    {
        _ = TryGet(family, key, options ?? _readOptions, static row => row.ToArray(), out byte[]? row);
        return row;
    }

    /// <summary>
    /// Parses the row of a key without copying it. Returns the default value if there is no row. May read from disk.
    /// </summary>
    public T? Get<T>(
        ColumnFamily family,
        ReadOnlySpan<byte> key,
        Func<ReadOnlySpan<byte>, T> read,
        RocksDbReadOptions? options = null
    )
    {
        _ = TryGet(family, key, options ?? _readOptions, read, out T? result);
        return result;
    }

    /// <summary>Parses the row of a key if it is in memory. Returns false if the answer needs the disk.</summary>
    public bool TryGetFromMemory<T>(
        ColumnFamily family,
        ReadOnlySpan<byte> key,
        Func<ReadOnlySpan<byte>, T> read,
        out T? result
    ) => TryGet(family, key, _memoryOnlyOptions, read, out result);

    /// <summary>
    /// Iterates in key order over the rows of a snapshot, or over the current rows if the snapshot is null.
    /// </summary>
    public RowIterator Scan(ColumnFamily family, Snapshot? snapshot = null) =>
        new(this, _db.Scan(family, new RocksDbReadOptions(snapshot, fillCache: false)));

    /// <summary>
    /// Iterates over the rows whose first byte is below <paramref name="end"/>, which must outlive the iterator.
    /// RocksDB then does not step over the deleted rows behind them.
    /// </summary>
    public unsafe RowIterator Scan(ColumnFamily family, Snapshot snapshot, byte* end)
    {
        var options = new RocksDbReadOptions(snapshot, fillCache: false);
        Native.rocksdb_readoptions_set_iterate_upper_bound(options.Handle, end, length: 1);
        return new RowIterator(this, _db.Scan(family, options));
    }

    public Snapshot Snapshot() => _db.Snapshot();

    public void Put(WriteBatch batch, ColumnFamily family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> row) =>
        batch.Put(_db[family], key, row);

    public void Delete(WriteBatch batch, ColumnFamily family, ReadOnlySpan<byte> key) => batch.Delete(_db[family], key);

    /// <summary>Writes a batch to RocksDB's write-ahead log without an fsync, and makes the rows visible.</summary>
    /// <param name="batch">The batch.</param>
    /// <param name="table">
    /// Its entry rows. Readers must look there until this method returns, because the cache may have older ones.
    /// </param>
    public void Write(WriteBatch batch, WriteTable? table = null)
    {
        nint error = 0;
        Native.rocksdb_write(_db.Handle, _write.Handle, batch.Handle, ref error);
        Check(error, "writing");
        _rowCache.OnWritten();
        for (int keyNumber = 0; keyNumber < table?.KeyCount; keyNumber++)
        {
            TableRow row = table.LastOf(keyNumber);
            _rowCache.Replace(row.Key, row.Row);
        }
    }

    /// <summary>Fsyncs RocksDB's write-ahead log. Concurrent writes are allowed.</summary>
    public void FsyncWal()
    {
        nint error = 0;
        Native.rocksdb_flush_wal(_db.Handle, 1, ref error);
        Check(error, "syncing the log");
    }

    /// <summary>Writes the rows that RocksDB buffers in memory to its table files.</summary>
    public void Flush()
    {
        foreach (ColumnFamily family in Enum.GetValues<ColumnFamily>())
        {
            nint options = Native.rocksdb_flushoptions_create();
            nint error = 0;
            Native.rocksdb_flush_cf(_db.Handle, options, _db[family], ref error);
            Native.rocksdb_flushoptions_destroy(options);
            Check(error, "flushing");
        }
    }

    /// <summary>
    /// Rewrites all table files without the rows that no snapshot needs. Reads and writes go on meanwhile. RocksDB
    /// reports an error of a compaction only to the next write.
    /// </summary>
    public unsafe void Compact()
    {
        nint options = Native.rocksdb_compactoptions_create();

        // RocksDB's own compactions must go on. Otherwise new files would pile up, and RocksDB would stall the writes.
        Native.rocksdb_compactoptions_set_exclusive_manual_compaction(options, 0);
        Native.rocksdb_compactoptions_set_bottommost_level_compaction(options, RewriteLastLevel);
        foreach (ColumnFamily family in Enum.GetValues<ColumnFamily>())
        {
            Native.rocksdb_compact_range_cf_opt(_db.Handle, _db[family], options, null, 0, null, 0);
        }

        Native.rocksdb_compactoptions_destroy(options);
    }

    /// <summary>Makes the running <see cref="Compact"/> and all later ones return early. This is no failure.</summary>
    public void CancelCompactions() => Native.rocksdb_disable_manual_compaction(_db.Handle);

    /// <summary>
    /// Fails a stalled write if a flush or compaction has failed. After a full disk, such a write would hang even with
    /// room: it waits for RocksDB's recovery from the error, and that recovery waits for the write.
    /// </summary>
    /// <remarks>
    /// RocksDB counts its errors since it was opened. No write ends while another one hangs, so the errors from before
    /// a successful write are over. One caller at a time.
    /// </remarks>
    public void EndStallAfterError()
    {
        long errors = ReadProperty(ColumnFamily.Meta, "rocksdb.background-errors");
        long sequence = Sequence; // read after the errors, so that any further write is later than those
        if (sequence > _lastStallCheck.Sequence)
        {
            _pastErrors = _lastStallCheck.Errors;
        }

        _lastStallCheck = (errors, sequence);
        if (errors > _pastErrors && ReadProperty(ColumnFamily.Meta, "rocksdb.is-write-stopped") != 0)
        {
            Native.rocksdb_cancel_all_background_work(_db.Handle, wait: 0);
        }
    }

    /// <summary>Returns the size of a family's table files in bytes.</summary>
    public long TableBytes(ColumnFamily family) => ReadProperty(family, "rocksdb.live-sst-files-size");

    /// <summary>Returns the size of a family's write buffers in bytes.</summary>
    public long BufferBytes(ColumnFamily family) => ReadProperty(family, "rocksdb.cur-size-all-mem-tables");

    /// <summary>
    /// Returns the exception for a failure. If this is the first failure, also sets <see cref="Failure"/> and reports
    /// the failure.
    /// </summary>
    public StoreFailedException Fail(string operation, string reason, bool isDamage, bool isDiskFull = false)
    {
        var failure = new StoreFailedException(
            isDamage
                ? $"the store is damaged, found while {operation}: {reason}"
                : $"the store failed while {operation}: {reason}"
        )
        {
            IsDiskFull = isDiskFull,
        };
        if (Interlocked.CompareExchange(ref _failure, failure, null) is null)
        {
            if (isDiskFull)
            {
                // Otherwise RocksDB would recover by itself once there is room, and fsync its old log again.
                Native.rocksdb_cancel_all_background_work(_db.Handle, wait: 0);
            }

            _onFailed(failure, isDamage);
        }

        return failure;
    }

    /// <summary>Makes sure that the store accepts no more writes after an exception, and returns the failure.</summary>
    public StoreFailedException Fail(string operation, Exception exception) =>
        exception as StoreFailedException
        ?? Fail(
            operation,
            exception is IOException ? exception.Message : exception.ToString(),
            isDamage: exception is InvalidDataException,
            StoreOpenException.IsDiskFull(exception)
        );

    /// <summary>
    /// Does nothing if <paramref name="error"/> is 0. Any other value points to a native error text. This method then
    /// frees the text, and throws the result of <see cref="Fail(string, string, bool, bool)"/>.
    /// </summary>
    public void Check(nint error, string operation)
    {
        if (error == 0)
        {
            return;
        }

        string reason = RocksDbException.TakeMessage(error);

        // RocksDB says this once Fail or EndStallAfterError has canceled its background work. If an error other than a
        // full disk has stopped RocksDB, a write gets that error instead.
        if (reason.StartsWith("Shutdown in progress", StringComparison.Ordinal))
        {
            throw Fail(
                operation,
                "an earlier flush or compaction found the disk full",
                isDamage: false,
                isDiskFull: true
            );
        }

        throw Fail(operation, reason, IsCorruption(reason), RocksDbException.IsDiskFull(reason));
    }

    /// <summary>Closes the database. Call this after <see cref="CloseAsync"/> has completed.</summary>
    public void Dispose()
    {
        _db.Dispose();
        _rowCache.Dispose();
    }

    private static bool IsCorruption(string reason) => reason.StartsWith("Corruption", StringComparison.Ordinal);

    private long ReadProperty(ColumnFamily family, string name) =>
        Native.rocksdb_property_int_cf(_db.Handle, _db[family], name, out long value) == 0
            ? value
            : throw new InvalidOperationException($"RocksDB has no property {name}");

    // Returns false only if a memory-only read would need the disk. A missing row gives true and the default result.
    [SkipLocalsInit]
    private unsafe bool TryGet<T>(
        ColumnFamily family,
        ReadOnlySpan<byte> key,
        RocksDbReadOptions options,
        Func<ReadOnlySpan<byte>, T> read,
        out T? result
    )
    {
        // Any other options have a snapshot, and the cache has only the newest rows.
        bool isCached = family == ColumnFamily.Entries && (options == _readOptions || options == _memoryOnlyOptions);
        long generation = _rowCache.Generation;
        if (isCached && _rowCache.TryGet(key, stackalloc byte[RowCache.MaxRecordBytes], out ReadOnlySpan<byte> cached))
        {
            result = cached.IsEmpty ? default : Parse(key, cached, read);
            return true;
        }

        result = default;
        nint pinned;
        nint error = 0;
        fixed (byte* keyStart = key)
        {
            pinned = Native.rocksdb_get_pinned_cf(
                _db.Handle,
                options.Handle,
                _db[family],
                keyStart,
                (nuint)key.Length,
                ref error
            );
        }

        GC.KeepAlive(options);
        if (error != 0)
        {
            // A memory-only read returns "Result incomplete" if it would need the disk.
            string reason = RocksDbException.TakeMessage(error);
            bool isMemoryOnly = ReferenceEquals(options, _memoryOnlyOptions);
            if (isMemoryOnly && reason.StartsWith("Result incomplete", StringComparison.Ordinal))
            {
                return false;
            }

            throw Fail("reading", reason, isDamage: IsCorruption(reason));
        }

        if (pinned == 0)
        {
            if (isCached)
            {
                _rowCache.Offer(key, row: [], generation); // the write of a new key looks it up again
            }

            return true;
        }

        try
        {
            byte* value = Native.rocksdb_pinnableslice_value(pinned, out nuint length);
            var row = new ReadOnlySpan<byte>(value, (int)length);
            result = Parse(key, row, read);
            if (isCached)
            {
                _rowCache.Offer(key, row, generation);
            }

            return true;
        }
        finally
        {
            Native.rocksdb_pinnableslice_destroy(pinned);
        }
    }

    private T Parse<T>(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row, Func<ReadOnlySpan<byte>, T> read)
    {
        try
        {
            return read(row);
        }
        catch (ArgumentOutOfRangeException e)
        {
            throw Fail(
                "reading",
                $"the row of key '{SystemKeys.NameOf(RowFormat.DecodeText(key))}' is too short ({e.Message})",
                isDamage: true
            );
        }
    }
}
