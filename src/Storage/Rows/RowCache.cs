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
/// A row that fits into the place of its predecessor is written there, so that overwrites evict nothing.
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

    // Keys share these counters by their hash. One is odd while a record of its keys is overwritten in place.
    private readonly int[] _overwrites = new int[1024];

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
        int overwrites = Volatile.Read(ref OverwritesOf(hash));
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
        bool isIntact = int.IsEvenInteger(overwrites) && overwrites == OverwritesOf(hash) && !IsOverwritten(position);
        if (!isIntact || !key.SequenceEqual(buffer[..keyLength]))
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
                Set(key, row);
            }
        }
    }

    /// <summary>Refuses the offers of earlier reads. Call it after a write to RocksDB, before <see cref="Replace"/>.</summary>
    public void OnWritten()
    {
        lock (_lock)
        {
            Volatile.Write(ref _generation, _generation + 1);
        }
    }

    /// <summary>Stores a row that RocksDB has written.</summary>
    public void Replace(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        lock (_lock)
        {
            Set(key, row);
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

    private ref int OverwritesOf(ulong hash) => ref _overwrites[hash % (ulong)_overwrites.Length];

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

    private static void Write(Span<byte> record, ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        BinaryPrimitives.WriteUInt16LittleEndian(record, (ushort)key.Length);
        BinaryPrimitives.WriteUInt16LittleEndian(record[sizeof(ushort)..], (ushort)row.Length);
        key.CopyTo(record[LengthsBytes..]);
        row.CopyTo(record[(LengthsBytes + key.Length)..]);
    }

    private static bool CanReplace(ReadOnlySpan<byte> record, ReadOnlySpan<byte> key, int rowLength) =>
        BinaryPrimitives.ReadUInt16LittleEndian(record) == key.Length
        && BinaryPrimitives.ReadUInt16LittleEndian(record[sizeof(ushort)..]) >= rowLength
        && record[LengthsBytes..].StartsWith(key);

    private void Set(ReadOnlySpan<byte> key, ReadOnlySpan<byte> row)
    {
        ulong hash = HashOf(key);
        long* slot = FindSlot(hash);
        long position = *slot >> TagBits;
        bool hasTag = (*slot & TagMask) == TagOf(hash);
        int bytes = LengthsBytes + key.Length + row.Length;
        if (hasTag && !IsOverwritten(position) && CanReplace(RecordAt(position), key, row.Length))
        {
            Interlocked.Increment(ref OverwritesOf(hash));
            Write(RecordAt(position), key, row);
            Volatile.Write(ref OverwritesOf(hash), OverwritesOf(hash) + 1);
        }
        else if (bytes <= MaxRecordBytes && !RowFormat.IsIdempotencyRecord(key)) // those are rarely read twice
        {
            // Readers must see the new end before an old record changes.
            position = Interlocked.Exchange(ref _end, _end + bytes);
            Write(RecordAt(position), key, row);
            Volatile.Write(ref *slot, (position << TagBits) | TagOf(hash));
        }
        else if (hasTag)
        {
            Volatile.Write(ref *slot, 0);
        }
    }
}
