using System.Buffers;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>
/// Reads the entries of given keys. A read tries the store's <see cref="EntryCache"/>, then the memory of RocksDB (the
/// engine), and then the disk. A <em>head</em> is an entry without its value. Thread-safe.
/// </summary>
internal sealed class EntryReader : IDisposable
{
    // The numbers of threads that read whole entries and heads from disk. A read of many keys is split among all entry
    // threads or all head threads, because disks serve several requests at a time.
    private const int EntryReadThreads = 4;

    private const int HeadReadThreads = 2;

    // The most bytes of values that one call copies on the caller's thread. Further values are left to the read threads
    // even if these values are in memory, so that copying does not block the caller's scheduler.
    private const int MaxCallerThreadBytes = 64 * 1024;

    private readonly ReadThreads _entryReads;
    private readonly SingleFlightReads _singleFlight;

    // Heads have their own threads, because the primary reads heads to evaluate writes. Writes must not wait behind
    // reads of large values.
    private readonly ReadThreads _headReads;
    private readonly Engine _engine;
    private readonly EntryRows _entryRows;
    private readonly EntryCache _cache;

    public EntryReader(Engine engine, EntryRows entries, EntryCache cache, string nodeName)
    {
        _engine = engine;
        _entryRows = entries;
        _cache = cache;
        _entryReads = new ReadThreads($"store-read {nodeName}", EntryReadThreads);
        _singleFlight = new SingleFlightReads(_entryReads, (family, key) =>
            _engine.Use(() => ReadFromDisk(family, key))
        );
        _headReads = new ReadThreads($"store-head {nodeName}", HeadReadThreads);
    }

    public ValueTask<Entry?> ReadAsync(string key) =>
        _cache.TryGet(key, out Entry? entry)
            ? new ValueTask<Entry?>(entry)
            : ReadFromEngineAsync(ColumnFamily.Entries, key);

    /// <summary>
    /// Reads the present state of a key, as <see cref="IKeyReader.Read"/> does. The engine must be kept open.
    /// </summary>
    public KeyState Read(string key, bool needsValue)
    {
        if (needsValue)
        {
            return KeyState.Of(_cache.TryGet(key, out Entry? entry) ? entry : ReadFromDisk(ColumnFamily.Entries, key));
        }

        return ReadRow(key, options: null);
    }

    /// <summary>
    /// Reads a key like <see cref="Read(string, bool)"/>, but from a snapshot, and so without the caches.
    /// </summary>
    public KeyState Read(string key, bool needsValue, Snapshot snapshot)
    {
        var options = new EngineReadOptions(snapshot);
        return needsValue
            ? KeyState.Of(_entryRows.Read(key, RowFormat.EncodeKey(key), options))
            : ReadRow(key, options);
    }

    private KeyState ReadRow(string key, EngineReadOptions? options)
    {
        EntryOrHead stored = _engine.Get(
            ColumnFamily.Entries,
            RowFormat.EncodeKey(key),
            row => RowFormat.Read(key, row),
            options
        );
        return stored.Head is null ? KeyState.Of(stored.Entry) : new KeyState(stored.Head, Value: null);
    }

    /// <summary>
    /// Reads an entry without waiting. Returns false if the read needs a read thread, or if the store is closing. If
    /// the key has no entry, returns true and a null entry.
    /// </summary>
    public bool TryRead(string key, out Entry? entry)
    {
        if (_cache.TryGet(key, out entry))
        {
            return true;
        }

        try
        {
            _engine.Enter();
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
            _engine.Exit();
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
            if (!_cache.TryGet(keys[i], out entries[i]))
            {
                return ReadManyFromEngineAsync(keys, maxBytes);
            }

            bytes += entries[i]!.SizeBytes;
            if (bytes > maxBytes && i > 0)
            {
                return new ValueTask<ManyEntries>(new ManyEntries(entries[..i]));
            }
        }

        return new ValueTask<ManyEntries>(new ManyEntries(entries));
    }

    // Reads the heads first, which have the sizes of the values. Then reads only the values that fit into `maxBytes`.
    private async ValueTask<ManyEntries> ReadManyFromEngineAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        IReadOnlyList<EntryHead?> heads = await ReadHeadsAsync(keys, _entryReads, EntryReadThreads);
        int count = CountThatFit(heads, SizeBytes, maxBytes);
        var entries = new Entry?[count];
        int[] leftForThreads = _engine.Use(() => ReadManyFromMemory(keys, heads, entries));
        void ReadEntry(int i) => entries[i] = ReadFromDisk(ColumnFamily.Entries, keys[i]);
        await ReadInParallelAsync(_entryReads, EntryReadThreads, leftForThreads, ReadEntry);

        // Checks again, because values may have grown since the heads were read.
        count = CountThatFit(entries, static entry => entry?.SizeBytes ?? 0, maxBytes);
        return new ManyEntries(entries[..count]);
    }

    // Fills `entries` from the cache and the engine's memory. Returns the indexes of the keys that are left for the
    // read threads.
    private int[] ReadManyFromMemory(IReadOnlyList<string> keys, IReadOnlyList<EntryHead?> heads, Entry?[] entries)
    {
        var leftForThreads = new List<int>();
        long uncachedBytes = 0;
        for (int i = 0; i < entries.Length; i++)
        {
            if (heads[i] is not { } head || _cache.TryGet(keys[i], out entries[i]))
            {
                continue;
            }

            uncachedBytes += head.ValueBytes;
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
        new(_entryReads.RunAsync(() => _engine.Use(() => ReadSnapshot(keys, maxBytes))));

    private ManyEntries ReadSnapshot(IReadOnlyList<string> keys, long maxBytes)
    {
        using Snapshot snapshot = _engine.Snapshot();
        var options = new EngineReadOptions(snapshot);
        int count = CountThatFit(keys, key => SizeBytes(ReadRow(key, options).Head), maxBytes);
        return new ManyEntries([
            .. keys.Take(count).Select(key => _entryRows.Read(key, RowFormat.EncodeKey(key), options)),
        ]);
    }

    // The size of the head's entry, including its value.
    private static long SizeBytes(EntryHead? head) => head is null ? 0 : head.SizeBytes + (long)head.ValueBytes;

    public ValueTask<IReadOnlyList<EntryHead?>> ReadHeadsAsync(IReadOnlyList<string> keys) =>
        ReadHeadsAsync(keys, _headReads, HeadReadThreads);

    private async ValueTask<IReadOnlyList<EntryHead?>> ReadHeadsAsync(
        IReadOnlyList<string> keys,
        ReadThreads threads,
        int parts
    )
    {
        var heads = new EntryHead?[keys.Count];
        int[] leftForThreads = _engine.Use(() => ReadHeadsFromMemory(keys, heads));
        await ReadInParallelAsync(threads, parts, leftForThreads, i => heads[i] = ReadHeadFromDisk(keys[i]));
        return heads;
    }

    // Fills `heads` from the cache and the engine's memory. Returns the indexes of the keys that need the disk.
    private int[] ReadHeadsFromMemory(IReadOnlyList<string> keys, EntryHead?[] heads)
    {
        List<int>? leftForThreads = null;
        for (int i = 0; i < heads.Length; i++)
        {
            if (!TryReadHeadFromMemory(keys[i], out heads[i]))
            {
                leftForThreads ??= [];
                leftForThreads.Add(i);
            }
        }

        return leftForThreads?.ToArray() ?? [];
    }

    private EntryHead? ReadHeadFromDisk(string key) =>
        _engine.Get(ColumnFamily.Entries, RowFormat.EncodeKey(key), row => RowFormat.ReadEntryWithoutValue(key, row));

    public void Dispose()
    {
        _entryReads.Dispose();
        _headReads.Dispose();
    }

    // Calls `read` for each index. Splits the indexes into at most `parts` groups, and runs each group on a read
    // thread.
    private async ValueTask ReadInParallelAsync(ReadThreads threads, int parts, int[] indexes, Action<int> read)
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
            reads.Add(threads.RunAsync(() => _engine.Use(() => ReadPart(part))));
        }

        await Task.WhenAll(reads);
    }

    /// <summary>Reads an entry or a local-only entry from the engine, without looking in the cache.</summary>
    public ValueTask<Entry?> ReadFromEngineAsync(ColumnFamily family, string key)
    {
        try
        {
            _engine.Enter();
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
                _engine.Exit();
            }
        }
        catch (Exception e) when (e is StoreFailedException or ObjectDisposedException)
        {
            return ValueTask.FromException<Entry?>(e);
        }
    }

    // Reads from the engine's memory on the caller's thread. Returns false if the read needs the disk, or if the value
    // is longer than MaxCallerThreadBytes.
    private bool TryReadFromMemory(ColumnFamily family, string key, out Entry? entry)
    {
        byte[] rented = ArrayPool<byte>.Shared.Rent(Encoding.UTF8.GetMaxByteCount(key.Length));
        try
        {
            int generation = _cache.GenerationOf(key);
            ReadOnlySpan<byte> encodedKey = rented.AsSpan(0, Encoding.UTF8.GetBytes(key, rented));
            bool isRead = _entryRows.TryReadFromMemory(family, key, encodedKey, MaxCallerThreadBytes, out entry);
            entry = isRead ? OfferToCache(family, entry, generation) : null;
            return isRead;
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(rented);
        }
    }

    private bool TryReadHeadFromMemory(string key, out EntryHead? head)
    {
        if (_cache.TryGet(key, out Entry? entry))
        {
            head = EntryHead.Of(entry);
            return true;
        }

        byte[] rented = ArrayPool<byte>.Shared.Rent(Encoding.UTF8.GetMaxByteCount(key.Length));
        try
        {
            ReadOnlySpan<byte> encodedKey = rented.AsSpan(0, Encoding.UTF8.GetBytes(key, rented));
            return _engine.TryGetFromMemory(
                ColumnFamily.Entries,
                encodedKey,
                row => RowFormat.ReadEntryWithoutValue(key, row),
                out head
            );
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(rented);
        }
    }

    private Entry? ReadFromDisk(ColumnFamily family, string key)
    {
        int generation = _cache.GenerationOf(key);
        byte[] encodedKey = RowFormat.EncodeKey(key);
        Entry? entry =
            family == ColumnFamily.Entries
                ? _entryRows.Read(key, encodedKey)
                : _engine.Get(family, encodedKey, row => RowFormat.ReadEntry(key, row));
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
