using System.Buffers;
using System.Text;
using Diststore.Core.Model.Entries;
using Diststore.Core.Model.Stores;
using Diststore.Storage.Bindings;

namespace Diststore.Storage;

/// <summary>Reads the keys that a caller names: from the cache, the engine's memory or the disk. Thread-safe.</summary>
internal sealed class EntryReader : IDisposable
{
    // Concurrent reads. A multi-key read is split into as many parts, because disks serve several requests at a time.
    private const int PointReadThreads = 4;

    private const int HeadReadThreads = 2;

    // Larger values are copied on the read threads, so that they do not block the caller's scheduler.
    private const int MaxCallerThreadBytes = 64 * 1024;

    private readonly ReadThreads _pointReads;
    private readonly SingleFlightReads _singleFlight;
    private readonly ReadThreads _headReads; // separate, because writes need heads and must not wait for large values
    private readonly Engine _engine;
    private readonly EntryRows _entries;
    private readonly EntryCache _cache;
    private readonly Func<StoreState> _state;

    public EntryReader(Engine engine, EntryRows entries, EntryCache cache, Func<StoreState> state, string nodeName)
    {
        (_engine, _entries, _cache, _state) = (engine, entries, cache, state);
        _pointReads = new ReadThreads($"store-read {nodeName}", PointReadThreads);
        _singleFlight = new SingleFlightReads(_pointReads, (family, key) => _engine.Use(() => ReadDisk(family, key)));
        _headReads = new ReadThreads($"store-head {nodeName}", HeadReadThreads);
    }

    public ValueTask<Entry?> ReadAsync(string key) =>
        _cache.TryGet(key, out Entry? entry)
            ? new ValueTask<Entry?>(entry)
            : ReadEngineAsync(ColumnFamily.Entries, key);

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
            return TryReadMemory(ColumnFamily.Entries, key, out entry);
        }
        finally
        {
            _engine.Exit();
        }
    }

    public ValueTask<ManyEntries> ReadManyAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        ArgumentNullException.ThrowIfNull(keys);
        var entries = new Entry?[keys.Count];
        long bytes = 0;
        for (int i = 0; i < entries.Length; i++)
        {
            if (!_cache.TryGet(keys[i], out entries[i]))
            {
                return ReadManyEngineAsync(keys, maxBytes);
            }

            bytes += entries[i]!.SizeBytes;
            if (bytes > maxBytes && i > 0)
            {
                return new ValueTask<ManyEntries>(new ManyEntries(entries[..i]));
            }
        }

        return new ValueTask<ManyEntries>(new ManyEntries(entries));
    }

    // Reads the heads first. They have the sizes of the values, so only values that fit are read.
    private async ValueTask<ManyEntries> ReadManyEngineAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        IReadOnlyList<EntryHead?> heads = await ReadHeadsAsync(keys);
        long bytes = 0;
        int count = heads
            .TakeWhile(
                (head, i) => (bytes += head is null ? 0 : head.SizeBytes + head.ValueBytes) <= maxBytes || i == 0
            )
            .Count();
        var entries = new Entry?[count];
        long atOnce = 0;
        int[] onDisk = _engine.Use(() =>
            Indexes(count, i =>
                heads[i] is { } head
                && !_cache.TryGet(keys[i], out entries[i])
                && (
                    (atOnce += head.ValueBytes) > MaxCallerThreadBytes
                    || !TryReadMemory(ColumnFamily.Entries, keys[i], out entries[i])
                )
            )
        );
        await ReadInParallelAsync(_pointReads, PointReadThreads, onDisk, i =>
            entries[i] = ReadDisk(ColumnFamily.Entries, keys[i])
        );

        // Checks again, because values may have grown since the heads were read.
        bytes = 0;
        return new ManyEntries([
            .. entries.TakeWhile((entry, i) => (bytes += entry?.SizeBytes ?? 0) <= maxBytes || i == 0),
        ]);
    }

    public async ValueTask<ManyEntries> ReadSnapshotAsync(IReadOnlyList<string> keys, long maxBytes)
    {
        ArgumentNullException.ThrowIfNull(keys);

        if (ReadUnchanged(keys, maxBytes) is { } unchanged)
        {
            return unchanged;
        }

        // Keeps the engine open while the snapshot exists.
        _engine.Enter();
        try
        {
            using Snapshot snapshot = _engine.Snapshot();
            EngineReadOptions options = new EngineReadOptions().SetVerifyChecksums(true).SetSnapshot(snapshot);
            var rows = new StoredEntry[keys.Count];
            await ReadInParallelAsync(_pointReads, PointReadThreads, Indexes(keys.Count, static _ => true), i =>
                rows[i] = _engine.Get(
                    ColumnFamily.Entries,
                    RowFormat.Key(keys[i]),
                    row => RowFormat.Read(keys[i], row),
                    options
                )
            );

            // Reads only the long values that fit.
            long bytes = 0;
            int count = rows.TakeWhile((row, i) => (bytes += SizeBytes(row)) <= maxBytes || i == 0).Count();
            Entry?[] entries = [.. rows.Take(count).Select(static row => row.Entry)];
            int[] onDisk = Indexes(count, i => rows[i].Head is { } head && !TryGetCached(head, out entries[i]));
            await ReadInParallelAsync(_pointReads, PointReadThreads, onDisk, i =>
                entries[i] = _entries.Read(keys[i], RowFormat.Key(keys[i]), options)
            );
            return new ManyEntries(entries);
        }
        finally
        {
            _engine.Exit();
        }
    }

    // Entries from memory are one state if none has changed since the position that was applied before. Returns null
    // otherwise.
    private ManyEntries? ReadUnchanged(IReadOnlyList<string> keys, long maxBytes)
    {
        long applied = _state().Applied.Sequence,
            left = Math.Min(maxBytes, MaxCallerThreadBytes);
        var entries = new Entry?[keys.Count];
        for (int i = 0; i < entries.Length; i++)
        {
            if (
                !TryRead(keys[i], out entries[i])
                || entries[i]?.Version.Sequence > applied
                || (left -= entries[i]?.SizeBytes ?? Entry.OverheadBytes) < 0
            )
            {
                return null;
            }
        }

        // A key without an entry may have had a later tombstone, which was collected meanwhile.
        return _state().CompactedThrough <= applied ? new ManyEntries(entries) : null;
    }

    private static long SizeBytes(StoredEntry row) =>
        row.Entry?.SizeBytes ?? (row.Head is { } head ? head.SizeBytes + (long)head.ValueBytes : 0);

    // The cache knows no snapshots, but a version always identifies the same entry.
    private bool TryGetCached(EntryHead head, out Entry? entry) =>
        _cache.TryGet(head.Key, out entry) && entry.Version == head.Version;

    public async ValueTask<IReadOnlyList<EntryHead?>> ReadHeadsAsync(IReadOnlyList<string> keys)
    {
        ArgumentNullException.ThrowIfNull(keys);
        var heads = new EntryHead?[keys.Count];
        int[] onDisk = _engine.Use(() => Indexes(keys.Count, i => !TryReadHeadMemory(keys[i], out heads[i])));
        await ReadInParallelAsync(_headReads, HeadReadThreads, onDisk, i =>
            heads[i] = _engine.Get(ColumnFamily.Entries, RowFormat.Key(keys[i]), row =>
                RowFormat.ReadHead(keys[i], row)
            )
        );
        return heads;
    }

    public void Dispose()
    {
        _pointReads.Dispose();
        _headReads.Dispose();
    }

    private static int[] Indexes(int count, Func<int, bool> isWanted) =>
        [.. Enumerable.Range(0, count).Where(isWanted)];

    private async ValueTask ReadInParallelAsync(ReadThreads threads, int parts, int[] indexes, Action<int> read)
    {
        if (indexes.Length > 0)
        {
            await Task.WhenAll(
                indexes
                    .Chunk((indexes.Length + parts - 1) / parts)
                    .Select(part =>
                        threads.RunAsync(() =>
                            _engine.Use(() =>
                            {
                                Array.ForEach(part, read);
                                return true;
                            })
                        )
                    )
            );
        }
    }

    public ValueTask<Entry?> ReadEngineAsync(ColumnFamily family, string key)
    {
        ArgumentNullException.ThrowIfNull(key);
        try
        {
            _engine.Enter();
            try
            {
                return TryReadMemory(family, key, out Entry? entry)
                    ? new ValueTask<Entry?>(entry)
                    : new ValueTask<Entry?>(_singleFlight.ReadAsync(family, key));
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

    // Reads from the engine's memory on the caller's thread. Returns false if this needs the disk or would take long.
    private bool TryReadMemory(ColumnFamily family, string key, out Entry? entry)
    {
        byte[] rented = ArrayPool<byte>.Shared.Rent(Encoding.UTF8.GetMaxByteCount(key.Length));
        try
        {
            int ticket = _cache.Ticket(key);
            ReadOnlySpan<byte> bytes = rented.AsSpan(0, Encoding.UTF8.GetBytes(key, rented));
            bool isKnown = _entries.TryReadFromMemory(family, key, bytes, MaxCallerThreadBytes, out entry);
            entry = isKnown ? AddToCache(family, entry, ticket) : null;
            return isKnown;
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(rented);
        }
    }

    private bool TryReadHeadMemory(string key, out EntryHead? head)
    {
        if (_cache.TryGet(key, out Entry? entry))
        {
            head = EntryHead.Of(entry);
            return true;
        }

        byte[] rented = ArrayPool<byte>.Shared.Rent(Encoding.UTF8.GetMaxByteCount(key.Length));
        try
        {
            ReadOnlySpan<byte> bytes = rented.AsSpan(0, Encoding.UTF8.GetBytes(key, rented));
            return _engine.TryGetFromMemory(ColumnFamily.Entries, bytes, row => RowFormat.ReadHead(key, row), out head);
        }
        finally
        {
            ArrayPool<byte>.Shared.Return(rented);
        }
    }

    private Entry? ReadDisk(ColumnFamily family, string key)
    {
        int ticket = _cache.Ticket(key);
        byte[] bytes = RowFormat.Key(key);
        Entry? entry =
            family == ColumnFamily.Entries
                ? _entries.Read(key, bytes)
                : _engine.Get(family, bytes, row => RowFormat.ReadEntry(key, row));
        return AddToCache(family, entry, ticket);
    }

    private Entry? AddToCache(ColumnFamily family, Entry? entry, int ticket)
    {
        if (entry is not null && family == ColumnFamily.Entries)
        {
            _cache.Offer(entry, ticket);
        }

        return entry;
    }
}
