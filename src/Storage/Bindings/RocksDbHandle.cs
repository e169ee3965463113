using System.Runtime.InteropServices;

namespace Diststore.Storage.Bindings;

/// <summary>
/// An open RocksDB database with its column families. Dispose all iterators and snapshots before you dispose the
/// database.
/// </summary>
internal sealed unsafe class RocksDbHandle : IDisposable
{
    private readonly nint[] _families; // native handles, indexed by ColumnFamily
    private readonly RocksDbReadOptions _readOptions = new();

    private RocksDbHandle(nint handle, nint[] families, DiskBudget budget)
    {
        Handle = handle;
        Budget = budget;
        _families = families;
    }

    public nint Handle { get; private set; }

    /// <summary>The sizes with which the database was opened.</summary>
    public DiskBudget Budget { get; }

    /// <summary>
    /// RocksDB's own sequence number of its last write. This number is unrelated to the sequence of a log position.
    /// </summary>
    public long Sequence => (long)Native.rocksdb_get_latest_sequence_number(Handle);

    /// <summary>
    /// Opens a database. Creates the database and its families if necessary. If <paramref name="isReadOnly"/> is true,
    /// changes nothing.
    /// </summary>
    /// <exception cref="RocksDbException">The database cannot be opened.</exception>
    public static RocksDbHandle Open(string path, long blockCacheBytes, bool isReadOnly = false) =>
        Open(path, blockCacheBytes, isReadOnly, Enum.GetValues<ColumnFamily>());

    /// <summary>Opens only the meta family for reading. The stores of all formats have that family.</summary>
    /// <exception cref="RocksDbException">The database cannot be opened.</exception>
    public static RocksDbHandle OpenMeta(string path, long blockCacheBytes) =>
        Open(path, blockCacheBytes, isReadOnly: true, [ColumnFamily.Meta]);

    // The families are the first ones, in the order of their numbers.
    private static RocksDbHandle Open(string path, long blockCacheBytes, bool isReadOnly, ColumnFamily[] families)
    {
        DiskBudget budget = DiskBudget.Of(path, blockCacheBytes);
        using DatabaseOptions databaseOptions = RocksDbOptions.Database(budget);
        DatabaseOptions[] familyOptions = RocksDbOptions.Families(families, blockCacheBytes, budget);
        string[] names = RocksDbOptions.Names[..families.Length];
        nint[] optionHandles = [.. familyOptions.Select(static options => options.Handle)];
        nint[] familyHandles = new nint[families.Length]; // the native call below fills this array
        nint db;
        nint error = 0;
        fixed (nint* optionsStart = optionHandles)
        fixed (nint* familiesStart = familyHandles)
        {
            if (isReadOnly)
            {
                db = Native.rocksdb_open_for_read_only_column_families(
                    databaseOptions.Handle,
                    path,
                    names.Length,
                    names,
                    optionsStart,
                    familiesStart,
                    failIfLogExists: 0, // false: the database may have a write-ahead log
                    ref error
                );
            }
            else
            {
                db = Native.rocksdb_open_column_families(
                    databaseOptions.Handle,
                    path,
                    names.Length,
                    names,
                    optionsStart,
                    familiesStart,
                    ref error
                );
            }
        }

        Array.ForEach(familyOptions, static options => options.Dispose());
        RocksDbException.ThrowIf(error);
        return new RocksDbHandle(db, familyHandles, budget);
    }

    /// <summary>Opens a database for reading. Returns <see langword="null"/> if it cannot be opened.</summary>
    public static RocksDbHandle? TryOpenReadOnly(string path, long blockCacheBytes)
    {
        try
        {
            return Open(path, blockCacheBytes, isReadOnly: true);
        }
        catch (RocksDbException)
        {
            return null;
        }
    }

    /// <summary>Returns whether the database in a folder has all column families.</summary>
    /// <exception cref="RocksDbException">The database cannot be read.</exception>
    public static bool HasAllFamilies(string path)
    {
        using DatabaseOptions options = RocksDbOptions.Database();
        nint error = 0;
        nint* names = Native.rocksdb_list_column_families(options.Handle, path, out nuint count, ref error);
        RocksDbException.ThrowIf(error);
        var found = new HashSet<string>();
        for (nuint i = 0; i < count; i++)
        {
            found.Add(Marshal.PtrToStringUTF8(names[i])!);
        }

        Native.rocksdb_list_column_families_destroy(names, count);
        return found.IsSupersetOf(RocksDbOptions.Names);
    }

    public nint this[ColumnFamily family] => _families[(int)family];

    public byte[]? Get(ColumnFamily family, ReadOnlySpan<byte> key)
    {
        nint pinned;
        nint error = 0;
        fixed (byte* keyStart = key)
        {
            pinned = Native.rocksdb_get_pinned_cf(
                Handle,
                _readOptions.Handle,
                this[family],
                keyStart,
                (nuint)key.Length,
                ref error
            );
        }

        RocksDbException.ThrowIf(error);
        if (pinned == 0)
        {
            return null;
        }

        byte* value = Native.rocksdb_pinnableslice_value(pinned, out nuint length);
        byte[] row = new ReadOnlySpan<byte>(value, (int)length).ToArray();
        Native.rocksdb_pinnableslice_destroy(pinned);
        return row;
    }

    /// <summary>Iterates over rows in key order.</summary>
    public Iterator Scan(ColumnFamily family, RocksDbReadOptions options) => new(this, family, options);

    public Snapshot Snapshot() => new(Handle);

    /// <summary>Writes a batch and fsyncs the write-ahead log.</summary>
    public void WriteAndFsync(WriteBatch batch)
    {
        nint options = Native.rocksdb_writeoptions_create();
        Native.rocksdb_writeoptions_set_sync(options, 1);
        nint error = 0;
        Native.rocksdb_write(Handle, options, batch.Handle, ref error);
        Native.rocksdb_writeoptions_destroy(options);
        RocksDbException.ThrowIf(error);
    }

    public void Dispose()
    {
        if (Handle == 0)
        {
            return;
        }

        foreach (nint family in _families)
        {
            Native.rocksdb_column_family_handle_destroy(family);
        }

        Native.rocksdb_close(Handle);
        Handle = 0;
    }
}

internal sealed class RocksDbException(string message) : Exception(message)
{
    /// <summary>Returns whether the text of an error says that the disk or a quota is full (ENOSPC, EDQUOT).</summary>
    public static bool IsDiskFull(string message) =>
        message.StartsWith("IO error: No space left on device", StringComparison.Ordinal)
        || message.EndsWith(": Disk quota exceeded", StringComparison.Ordinal);

    /// <summary>
    /// Throws if <paramref name="error"/> points to the native text of an error, and frees that text.
    /// </summary>
    public static void ThrowIf(nint error)
    {
        if (error != 0)
        {
            throw new RocksDbException(TakeMessage(error));
        }
    }

    /// <summary>Copies the native text of an error into a string, and frees the native text.</summary>
    public static string TakeMessage(nint error)
    {
        string text = Marshal.PtrToStringUTF8(error) ?? "";
        Native.rocksdb_free(error);
        return text;
    }
}
