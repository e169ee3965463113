using System.Reflection;
using System.Runtime.InteropServices;

namespace Diststore.Storage.Bindings;

/// <summary>Options of the database or of a column family, see <see cref="RocksDbOptions"/>.</summary>
internal sealed class DatabaseOptions : IDisposable
{
    // Registers how RocksDB's native library is found. The registration must precede the first native call. It belongs
    // to this class because each use of RocksDB begins by creating a DatabaseOptions.
    static DatabaseOptions() => NativeLibrary.SetDllImportResolver(typeof(Native).Assembly, FindLibrary);

    public nint Handle { get; } = Native.rocksdb_options_create();

    public void Dispose() => Native.rocksdb_options_destroy(Handle);

    // Tries the usual library, and then the one with the suffix "-musl". For systems with the C library musl, such as
    // Alpine, only the "-musl" library is published (Directory.Build.targets).
    private static nint FindLibrary(string name, Assembly assembly, DllImportSearchPath? paths)
    {
        if (NativeLibrary.TryLoad(name, assembly, paths, out nint library))
        {
            return library;
        }

        if (NativeLibrary.TryLoad($"{name}-musl", assembly, paths, out library))
        {
            return library;
        }

        return 0; // the runtime then throws, and lists the paths that it tried
    }
}

/// <summary>
/// Options of reads. Keep a reference to this object while RocksDB reads, because the finalizer frees the native
/// options.
/// </summary>
internal sealed class RocksDbReadOptions
{
    /// <param name="snapshot">The snapshot to read; null for the current rows.</param>
    /// <param name="fillCache">
    /// False for a scan, which would evict the blocks that reads of single keys need from the block cache.
    /// </param>
    public RocksDbReadOptions(Snapshot? snapshot = null, bool fillCache = true)
    {
        Native.rocksdb_readoptions_set_verify_checksums(Handle, 1);
        Native.rocksdb_readoptions_set_fill_cache(Handle, fillCache ? (byte)1 : (byte)0);
        Native.rocksdb_readoptions_set_snapshot(Handle, snapshot?.Handle ?? 0);
    }

    ~RocksDbReadOptions() => Native.rocksdb_readoptions_destroy(Handle);

    public nint Handle { get; } = Native.rocksdb_readoptions_create();

    /// <summary>Reads only from memory. Reads that need the disk return the error "Result incomplete".</summary>
    public RocksDbReadOptions SetMemoryOnly()
    {
        Native.rocksdb_readoptions_set_read_tier(Handle, 1); // kBlockCacheTier
        return this;
    }
}

/// <summary>The default options of writes: a write goes to the write-ahead log, without an fsync.</summary>
internal sealed class WriteOptions
{
    public nint Handle { get; } = Native.rocksdb_writeoptions_create();

    ~WriteOptions() => Native.rocksdb_writeoptions_destroy(Handle);
}

internal sealed class Snapshot(nint db) : IDisposable
{
    public nint Handle { get; } = Native.rocksdb_create_snapshot(db);

    /// <summary>The <see cref="RocksDbHandle.Sequence"/> of the last write in the snapshot.</summary>
    public long Sequence => Native.rocksdb_snapshot_get_sequence_number(Handle);

    public void Dispose() => Native.rocksdb_release_snapshot(db, Handle);
}

/// <summary>An atomic batch of rows.</summary>
internal sealed unsafe class WriteBatch : IDisposable
{
    public nint Handle { get; private set; } = Native.rocksdb_writebatch_create();

    public void Put(nint family, ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        fixed (byte* keyStart = key)
        fixed (byte* rowStart = row)
        {
            Native.rocksdb_writebatch_put_cf(Handle, family, keyStart, (nuint)key.Length, rowStart, (nuint)row.Length);
        }
    }

    public void Delete(nint family, ReadOnlySpan<byte> key)
    {
        fixed (byte* keyStart = key)
        {
            Native.rocksdb_writebatch_delete_cf(Handle, family, keyStart, (nuint)key.Length);
        }
    }

    public void Dispose()
    {
        if (Handle != 0)
        {
            Native.rocksdb_writebatch_destroy(Handle);
            Handle = 0;
        }
    }
}

/// <summary>
/// Iterates over rows. An error looks like the end of the rows, so check <see cref="TakeError"/> at the end.
/// </summary>
internal sealed unsafe class Iterator(RocksDbHandle db, ColumnFamily family, RocksDbReadOptions options) : IDisposable
{
    private readonly RocksDbReadOptions _options = options; // held only so that the finalizer does not run too early
    private nint _handle = Native.rocksdb_create_iterator_cf(db.Handle, options.Handle, db[family]);

    public bool IsValid => Native.rocksdb_iter_valid(_handle) != 0;

    /// <summary>The key, valid until the next move.</summary>
    public ReadOnlySpan<byte> Key => new(Native.rocksdb_iter_key(_handle, out nuint length), (int)length);

    /// <summary>The row that is stored under the key, valid until the next move.</summary>
    public ReadOnlySpan<byte> Row => new(Native.rocksdb_iter_value(_handle, out nuint length), (int)length);

    public void Seek(ReadOnlySpan<byte> key)
    {
        fixed (byte* keyStart = key)
        {
            Native.rocksdb_iter_seek(_handle, keyStart, (nuint)key.Length);
        }
    }

    public void SeekToLast() => Native.rocksdb_iter_seek_to_last(_handle);

    public void Next() => Native.rocksdb_iter_next(_handle);

    /// <summary>
    /// Returns a pointer to the native error text, or 0 if there is no error. The caller must free the text.
    /// </summary>
    public nint TakeError()
    {
        nint error = 0;
        Native.rocksdb_iter_get_error(_handle, ref error);
        return error;
    }

    public void Dispose()
    {
        if (_handle != 0)
        {
            Native.rocksdb_iter_destroy(_handle);
            _handle = 0;
        }
    }
}
