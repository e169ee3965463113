using System.Buffers.Binary;
using System.IO.Hashing;
using System.Runtime.InteropServices;

namespace Diststore.Storage.Rows;

/// <summary>
/// The entry rows that were last read or written. A look-up in RocksDB takes several times as long, even if its blocks
/// are in memory. An empty row says that the key is absent. Thread-safe; a look-up takes no lock.
/// </summary>
/// <remarks>
/// The rows are appended to a ring, and the newest row overwrites the oldest ones, as in MICA (Lim et al., NSDI 2014).
/// A hash table, the <em>index</em>, has their positions. Both are outside of the managed heap, because the garbage
/// collector would otherwise move and visit millions of objects.
/// </remarks>
internal sealed unsafe class RowCache : IDisposable
{
    /// <summary>The size of the longest record: the lengths of key and row, the key, and the row.</summary>
    public const int MaxRecordBytes = 2560;

    private const int LengthsBytes = 2 * sizeof(ushort);
    private const int SlotsPerBucket = 8;
    private const int BytesPerSlot = 96; // of the whole cache

    // A slot has the record's position in its upper bits, and a tag from the key's hash in its lower bits. A position
    // counts all bytes that were ever appended. An empty slot is 0.
    private const int TagBits = 10;
    private const long TagMask = (1 << TagBits) - 1;

    private readonly long _seed = Random.Shared.NextInt64(); // clients must not know which keys share a bucket
    private readonly long _bucketCount;
    private readonly long _ringBytes;
    private readonly Lock _lock = new();
    private long* _index;
    private byte* _ring;
    private long _end; // the position behind the newest record; written under _lock
    private long _generation; // rises after each write to RocksDB; written under _lock

    /// <param name="bytes">The memory for ring and index. The system provides it only as far as it is used.</param>
    public RowCache(long bytes)
    {
        _bucketCount = Math.Max(1, bytes / BytesPerSlot / SlotsPerBucket);
        long indexBytes = _bucketCount * SlotsPerBucket * sizeof(long);
        _ringBytes = Math.Max(MaxRecordBytes, bytes - indexBytes);
        _index = (long*)NativeMemory.AllocZeroed((nuint)indexBytes);

        // A record that begins at the end of the ring continues behind it, so that each record is in one piece.
        _ring = (byte*)NativeMemory.Alloc((nuint)(_ringBytes + MaxRecordBytes));

        // The ring counts as having gone round already, so that the position of an empty slot is overwritten.
        _end = _ringBytes + 1;
    }

    /// <summary>Read this before a look-up in RocksDB, for <see cref="Offer"/>.</summary>
    public long Generation => Volatile.Read(ref _generation);

    /// <summary>Finds the row of a key, and copies it into a buffer of <see cref="MaxRecordBytes"/>.</summary>
    public bool TryGet(ReadOnlySpan<byte> key, Span<byte> buffer, out ReadOnlySpan<byte> row)
    {
        row = default;
        ulong hash = HashOf(key);
        long slot = Volatile.Read(ref *FindSlot(hash));
        long position = slot >> TagBits;
        if ((slot & TagMask) != TagOf(hash) || IsOverwritten(position))
        {
            return false;
        }

        // Another thread can overwrite the record meanwhile. So only the copy is used, after a second check.
        ReadOnlySpan<byte> record = RecordAt(position);
        int keyLength = BinaryPrimitives.ReadUInt16LittleEndian(record);
        int rowLength = BinaryPrimitives.ReadUInt16LittleEndian(record[sizeof(ushort)..]);
        record[LengthsBytes..Math.Min(LengthsBytes + keyLength + rowLength, MaxRecordBytes)].CopyTo(buffer);
        Volatile.ReadBarrier();
        if (IsOverwritten(position) || !key.SequenceEqual(buffer[..keyLength]))
        {
            return false;
        }

        row = buffer.Slice(keyLength, rowLength);
        return true;
    }

    /// <summary>Adds a row that was read from RocksDB, unless a write may have replaced it meanwhile.</summary>
    public void Offer(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row, long generation)
    {
        lock (_lock)
        {
            if (generation == _generation)
            {
                Index(new Change(HashOf(key), Append(key, row)));
            }
        }
    }

    /// <summary>Prepares the change of a key. Readers do not see it yet.</summary>
    public Change Prepare(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        lock (_lock)
        {
            return new Change(HashOf(key), Append(key, row));
        }
    }

    /// <summary>Shows the rows that RocksDB has written.</summary>
    public void Replace(List<Change> written)
    {
        lock (_lock)
        {
            Volatile.Write(ref _generation, _generation + 1);
        }

        foreach (Change change in written)
        {
            lock (_lock)
            {
                Index(change);
            }
        }
    }

    /// <summary>Frees the memory. No other call may be running, or follow.</summary>
    public void Dispose()
    {
        NativeMemory.Free(_index);
        NativeMemory.Free(_ring);
        _index = null;
        _ring = null;
    }

    private static long TagOf(ulong hash) => (long)(hash >> (64 - TagBits));

    private ulong HashOf(ReadOnlySpan<byte> key) => XxHash3.HashToUInt64(key, _seed);

    private bool IsOverwritten(long position) => Volatile.Read(ref _end) - position > _ringBytes;

    private Span<byte> RecordAt(long position) => new(_ring + (position % _ringBytes), MaxRecordBytes);

    // Returns the slot with the key's tag. A bucket has at most one. Otherwise returns the slot of the oldest record.
    private long* FindSlot(ulong hash)
    {
        long* bucket = _index + ((long)(hash % (ulong)_bucketCount) * SlotsPerBucket);
        long* oldest = bucket;
        for (long* slot = bucket; slot < bucket + SlotsPerBucket; slot++)
        {
            if (*slot != 0 && (*slot & TagMask) == TagOf(hash))
            {
                return slot;
            }

            if (*slot < *oldest)
            {
                oldest = slot;
            }
        }

        return oldest;
    }

    // Returns the position of the new record; null if the row is too long.
    private long? Append(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        int bytes = LengthsBytes + key.Length + row.Length;
        if (bytes > MaxRecordBytes)
        {
            return null;
        }

        // Readers must see the new end before an old record changes.
        long position = _end;
        Interlocked.Exchange(ref _end, position + bytes);
        Span<byte> record = RecordAt(position);
        BinaryPrimitives.WriteUInt16LittleEndian(record, (ushort)key.Length);
        BinaryPrimitives.WriteUInt16LittleEndian(record[sizeof(ushort)..], (ushort)row.Length);
        key.CopyTo(record[LengthsBytes..]);
        row.CopyTo(record[(LengthsBytes + key.Length)..]);
        return position;
    }

    private void Index(Change change)
    {
        long* slot = FindSlot(change.Hash);
        if (change.Position is { } position)
        {
            Volatile.Write(ref *slot, (position << TagBits) | TagOf(change.Hash));
        }
        else if ((*slot & TagMask) == TagOf(change.Hash))
        {
            Volatile.Write(ref *slot, 0);
        }
    }

    /// <summary>The hash of a changed key, and the position of its new record; null if it has none.</summary>
    [StructLayout(LayoutKind.Auto)]
    public readonly record struct Change(ulong Hash, long? Position);
}
