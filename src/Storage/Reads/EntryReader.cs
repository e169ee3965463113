using System.Runtime.CompilerServices;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Recent;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Reads;

/// <summary>
/// Reads the entries of given keys. A read tries <see cref="RecentWrites"/>, the <see cref="EntryCache"/>, the memory of
/// RocksDB, and then the disk. Thread-safe.
/// </summary>
internal sealed class EntryReader : IDisposable
{
    // The numbers of threads that read whole entries and headers from disk. A read of many keys is split among all
    // entry threads or all header threads, because disks serve several requests at a time.
    private const int EntryReadThreads = 4;

    private const int HeaderReadThreads = 2;

    // The most bytes of values that one call copies on the caller's thread. Further values are left to the read threads
    // even if these values are in memory, so that copying does not block the caller's scheduler.
    private const int MaxCallerThreadBytes = 64 * 1024;

    private readonly DiskThreads _entryReads;
    private readonly SingleFlightReads _singleFlight;

    // Headers have their own threads, because the primary reads headers to evaluate writes. Writes must not wait behind
    // reads of large values.
    private readonly DiskThreads _headerReads;
    private readonly RocksDatabase _rocksDb;
    private readonly EntryRows _entryRows;
    private readonly RecentWrites _recent;
    private readonly EntryCache _cache;

    public EntryReader(RocksDatabase rocksDb, RecentWrites recent, EntryCache cache, string nodeName)
    {
        _rocksDb = rocksDb;
        _recent = recent;
        _entryRows = new EntryRows(rocksDb);
        _cache = cache;
        _entryReads = new DiskThreads($"store-read {nodeName}", EntryReadThreads);
        _singleFlight = new SingleFlightReads(_entryReads, (family, key) =>
            _rocksDb.Use(() => ReadFromDisk(family, key))
        );
        _headerReads = new DiskThreads($"store-header {nodeName}", HeaderReadThreads);
    }

    public ValueTask<Entry?> ReadAsync(string key) =>
        TryGetKnown(key, out Entry? entry)
            ? new ValueTask<Entry?>(entry)
            : ReadFromRocksDbAsync(ColumnFamily.Entries, key);

    /// <summary>
    /// Reads the present state of a key, as <see cref="IKeyReader.Read"/> does. The database must be kept open.
    /// </summary>
    public KeyState Read(string key, bool needsValue)
    {
        if (needsValue || _recent.TryFind(key, out _))
        {
            return KeyState.Of(TryGetKnown(key, out Entry? entry) ? entry : ReadFromDisk(ColumnFamily.Entries, key));
        }

        EntryOrHeader stored = _rocksDb.Get(ColumnFamily.Entries, RowFormat.EncodeKey(key), row =>
            RowFormat.Read(key, row)
        );
        return stored.Header is null ? KeyState.Of(stored.Entry) : new KeyState(stored.Header, Value: null);
    }

    /// <summary>
    /// Reads an entry without waiting. Returns false if the read needs a read thread, or if the store is closing. If
    /// the key has no entry, returns true and a null entry.
    /// </summary>
    public bool TryRead(string key, out Entry? entry)
    {
        if (TryGetKnown(key, out entry))
        {
            return true;
        }

        try
        {
            _rocksDb.Enter();
        }
        catch (ObjectDisposedException)
        {
            return false;
        }

        try
        {
            return TryReadFromMemory(ColumnFamily.Entries, key, out entry);
        }
        finally
        {
            _rocksDb.Exit();
        }
    }

    /// <summary>
    /// Returns the entries of the keys in order, as many as fit into <paramref name="maxBytes"/>. The result always
    /// covers the first key.
    /// </summary>
    public ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        var entries = new Entry?[keys.Count];
        long bytes = 0;
        for (int i = 0; i < entries.Length; i++)
        {
            if (!TryGetKnown(keys[i], out entries[i]))
            {
                return ReadManyFromRocksDbAsync(keys, maxBytes);
            }

            bytes += entries[i]?.SizeBytes ?? 0;
            if (bytes > maxBytes && i > 0)
            {
                return new ValueTask<ManyEntries>(new ManyEntries(entries[..i]));
            }
        }

        return new ValueTask<ManyEntries>(new ManyEntries(entries));
    }

    // Reads the headers first, which have the sizes of the values. Then reads only the values that fit into `maxBytes`.
    private async ValueTask<ManyEntries> ReadManyFromRocksDbAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        IReadOnlyList<EntryHeader?> headers = await ReadHeadersAsync(keys, _entryReads, EntryReadThreads);
        int count = CountThatFit(headers, SizeBytes, maxBytes);
        var entries = new Entry?[count];
        int[] leftForThreads = _rocksDb.Use(() => ReadManyFromMemory(keys, headers, entries));
        void ReadEntry(int i) => entries[i] = ReadFromDisk(ColumnFamily.Entries, keys[i]);
        await ReadInParallelAsync(_entryReads, EntryReadThreads, leftForThreads, ReadEntry);

        // Checks again, because values may have grown since the headers were read.
        count = CountThatFit(entries, static entry => entry?.SizeBytes ?? 0, maxBytes);
        return new ManyEntries(entries[..count]);
    }

    // Fills `entries` from the cache and RocksDB's memory. Returns the indexes of the keys that are left for the read
    // threads.
    private int[] ReadManyFromMemory(IReadOnlyList<string> keys, IReadOnlyList<EntryHeader?> headers, Entry?[] entries)
    {
        var leftForThreads = new List<int>();
        long uncachedBytes = 0;
        for (int i = 0; i < entries.Length; i++)
        {
            if (headers[i] is not { } header || TryGetKnown(keys[i], out entries[i]))
            {
                continue;
            }

            uncachedBytes += header.ValueBytes;
            if (
                uncachedBytes > MaxCallerThreadBytes
                || !TryReadFromMemory(ColumnFamily.Entries, keys[i], out entries[i])
            )
            {
                leftForThreads.Add(i);
            }
        }

        return [.. leftForThreads];
    }

    // Returns how many of the first items fit into `maxBytes`. The first item always counts, so that callers make
    // progress.
    private static int CountThatFit<T>(IReadOnlyList<T> items, Func<T, long> sizeOf, long maxBytes)
    {
        long bytes = 0;
        for (int i = 0; i < items.Count; i++)
        {
            bytes += sizeOf(items[i]);
            if (bytes > maxBytes && i > 0)
            {
                return i;
            }
        }

        return items.Count;
    }

    /// <summary>Like <see cref="ReadManyAsync"/>, but all entries are from one state of the store.</summary>
    public ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes) =>
        new(_entryReads.RunAsync(() => _rocksDb.Use(() => ReadSnapshot(keys, maxBytes))));

    private ManyEntries ReadSnapshot(IReadOnlyList<string> keys, long maxBytes)
    {
        using StoreView view = _recent.OpenView();
        int count = CountThatFit(keys, key => SizeBytes(view.ReadHeader(key)), maxBytes);
        return new ManyEntries([.. keys.Take(count).Select(key => view.State.Flushes.Hide(view.Read(key)))]);
    }

    // A caller that misses here may read RocksDB at any later time, because that then has at least the present entry.
    private bool TryGetKnown(string key, out Entry? entry)
    {
        if (_recent.TryFind(key, out TableRow row))
        {
            entry = row.ToEntry(key);
            return true;
        }

        return _cache.TryGet(key, out entry);
    }

    // The size of the entry, including its value.
    private static long SizeBytes(EntryHeader? header) =>
        header is null ? 0 : header.SizeBytes + (long)header.ValueBytes;

    public ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(IReadOnlyList<string> keys) =>
        ReadHeadersAsync(keys, _headerReads, HeaderReadThreads);

    private async ValueTask<IReadOnlyList<EntryHeader?>> ReadHeadersAsync(
        IReadOnlyList<string> keys,
        DiskThreads threads,
        int parts
    )
    {
        var headers = new EntryHeader?[keys.Count];
        int[] leftForThreads = _rocksDb.Use(() => ReadHeadersFromMemory(keys, headers));
        await ReadInParallelAsync(threads, parts, leftForThreads, i => headers[i] = ReadHeaderFromDisk(keys[i]));
        return headers;
    }

    // Fills `headers` from the cache and RocksDB's memory. Returns the indexes of the keys that need the disk.
    private int[] ReadHeadersFromMemory(IReadOnlyList<string> keys, EntryHeader?[] headers)
    {
        List<int>? leftForThreads = null;
        for (int i = 0; i < headers.Length; i++)
        {
            if (!TryReadHeaderFromMemory(keys[i], out headers[i]))
            {
                leftForThreads ??= [];
                leftForThreads.Add(i);
            }
        }

        return leftForThreads?.ToArray() ?? [];
    }

    private EntryHeader? ReadHeaderFromDisk(string key) =>
        _rocksDb.Get(ColumnFamily.Entries, RowFormat.EncodeKey(key), row => RowFormat.ReadEntryWithoutValue(key, row));

    public void Dispose()
    {
        _entryReads.Dispose();
        _headerReads.Dispose();
    }

    // Calls `read` for each index. Splits the indexes into at most `parts` groups, and runs each group on a read
    // thread.
    private async ValueTask ReadInParallelAsync(DiskThreads threads, int parts, int[] indexes, Action<int> read)
    {
        if (indexes.Length == 0)
        {
            return;
        }

        bool ReadPart(int[] part)
        {
            Array.ForEach(part, read);
            return true; // RunAsync needs a result
        }

        int partSize = (indexes.Length + parts - 1) / parts;
        var reads = new List<Task>(parts);
        foreach (int[] part in indexes.Chunk(partSize))
        {
            reads.Add(threads.RunAsync(() => _rocksDb.Use(() => ReadPart(part))));
        }

        await Task.WhenAll(reads);
    }

    /// <summary>Reads an entry or a local-only entry from RocksDB, without looking in the cache.</summary>
    public ValueTask<Entry?> ReadFromRocksDbAsync(ColumnFamily family, string key)
    {
        try
        {
            _rocksDb.Enter();
            try
            {
                if (TryReadFromMemory(family, key, out Entry? entry))
                {
                    return new ValueTask<Entry?>(entry);
                }

                return new ValueTask<Entry?>(_singleFlight.ReadAsync(family, key));
            }
            finally
            {
                _rocksDb.Exit();
            }
        }
        catch (Exception e) when (e is StoreFailedException or ObjectDisposedException)
        {
            return ValueTask.FromException<Entry?>(e);
        }
    }

    // Reads from RocksDB's memory on the caller's thread. Returns false if the read needs the disk, or if the value is
    // longer than MaxCallerThreadBytes.
    [SkipLocalsInit]
    private bool TryReadFromMemory(ColumnFamily family, string key, out Entry? entry)
    {
        int generation = _cache.GenerationOf(key);
        ReadOnlySpan<byte> encodedKey = RowFormat.EncodeKey(key, stackalloc byte[RowFormat.UsualKeyBytes]);
        bool isRead = _entryRows.TryReadFromMemory(family, key, encodedKey, MaxCallerThreadBytes, out entry);
        entry = isRead ? OfferToCache(family, entry, generation) : null;
        return isRead;
    }

    [SkipLocalsInit]
    private bool TryReadHeaderFromMemory(string key, out EntryHeader? header)
    {
        if (_recent.TryFind(key, out TableRow recent))
        {
            header = recent.ToHeader(key);
            return true;
        }

        if (_cache.TryGet(key, out Entry? entry))
        {
            header = EntryHeader.Of(entry);
            return true;
        }

        return _rocksDb.TryGetFromMemory(
            ColumnFamily.Entries,
            RowFormat.EncodeKey(key, stackalloc byte[RowFormat.UsualKeyBytes]),
            row => RowFormat.ReadEntryWithoutValue(key, row),
            out header
        );
    }

    private Entry? ReadFromDisk(ColumnFamily family, string key)
    {
        int generation = _cache.GenerationOf(key);
        byte[] encodedKey = RowFormat.EncodeKey(key);
        Entry? entry =
            family == ColumnFamily.Entries
                ? _entryRows.Read(key, encodedKey)
                : _rocksDb.Get(family, encodedKey, row => RowFormat.ReadEntry(key, row));
        return OfferToCache(family, entry, generation);
    }

    // Offers a replicated entry with a long value to the cache. Returns `entry` unchanged.
    // `generation` is the result of EntryCache.GenerationOf from before the read. The cache refuses the entry if a
    // write has raised the key's generation in the meantime.
    private Entry? OfferToCache(ColumnFamily family, Entry? entry, int generation)
    {
        if (entry is not null && family == ColumnFamily.Entries && RowFormat.HasSeparateValue(entry))
        {
            _cache.Offer(entry, generation);
        }

        return entry;
    }
}
