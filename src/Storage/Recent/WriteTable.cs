using System.IO.Hashing;
using System.Numerics;
using System.Runtime.InteropServices;
using Diststore.Core.Model.Commands;
using Diststore.Core.Model.Entries;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Recent;

/// <summary>
/// The entry rows that were written since the last fold, with a hash index. One thread writes, and any number read
/// without a lock.
/// </summary>
/// <remarks>
/// Records are appended to arrays of bytes, so the garbage collector has few objects to visit. A record never changes,
/// and has a higher <em>address</em> than all earlier ones. So an <see cref="End"/> names a moment: a reader follows a
/// key's records back to the first one below it.
/// </remarks>
internal sealed class WriteTable
{
    private const int ChunkBits = 16; // an address has the number of a chunk, and an offset of so many bits
    private const int MinChunkBytes = 1 << 10;
    private const int BytesPerKey = 32; // in the index, and for sorting
    private const int BytesPerRecord = 8; // in the lists of addresses

    private static readonly long Seed = Random.Shared.NextInt64(); // clients must not know which keys collide

    private readonly SharedList<byte[]> _chunks = new();
    private readonly SharedList<int> _newest; // by key number, the address of the newest record
    private readonly SharedList<Entry?> _longEntries = new();
    private readonly List<int> _replacedLongEntries = [];

    // A slot has the upper half of a key's hash, and the key's number plus one. An empty slot is 0.
    private volatile ulong[] _slots;
    private volatile WriteTable? _frozen;
    private byte[] _chunk = [];
    private int _used; // of _chunk
    private int _pins; // interlocked

    /// <param name="frozen">The table before this one, unless RocksDB has its rows. It also predicts the size.</param>
    public WriteTable(WriteTable? frozen = null)
    {
        int expectedKeys = frozen?.KeyCount ?? 0;
        _frozen = frozen;
        _newest = new SharedList<int>(expectedKeys);
        _slots = new ulong[BitOperations.RoundUpToPowerOf2((uint)Math.Max(8, 3 * expectedKeys / 2))];
        SortedKeys = new SortedKeys(this);
    }

    /// <summary>The table before this one, until RocksDB and its caches have all rows of that table.</summary>
    public WriteTable? Frozen => _frozen;

    public int KeyCount => _newest.Count;

    /// <summary>Exceeds the address of each record so far. Writer only.</summary>
    public int End { get; private set; }

    /// <summary>The approximate memory of the table.</summary>
    public long Bytes { get; private set; }

    public SortedKeys SortedKeys { get; }

    /// <summary>The addresses of the records that come from the log, and so have rising sequences.</summary>
    public SharedList<int> Changes { get; } = new();

    /// <summary>For each <see cref="TaskKind"/>, the records that expire.</summary>
    public ExpiringRecords[] Expiring { get; } =
        Array.ConvertAll(Enum.GetValues<TaskKind>(), static _ => new ExpiringRecords());

    /// <summary>The earliest time from which the retention of a new or purged tombstone counts.</summary>
    public long EarliestTombstoneTicks { get; set; } = long.MaxValue;

    /// <summary>The changed local-only entries; null for a deleted one. Readers see them only after the fold.</summary>
    public Dictionary<string, Entry?> LocalEntries { get; } = [];

    public static uint HashOf(ReadOnlySpan<byte> key) => (uint)XxHash3.HashToUInt64(key, Seed);

    public void DropFrozen() => _frozen = null;

    /// <summary>Keeps all long values until <see cref="Unpin"/>, for each end that is read after this call.</summary>
    public void Pin() => Interlocked.Increment(ref _pins);

    public void Unpin() => Interlocked.Decrement(ref _pins);

    /// <summary>Returns the record at an address, without its long entry.</summary>
    public TableRow At(int address) => new(_chunks[address >> ChunkBits], address & ((1 << ChunkBits) - 1));

    public ReadOnlySpan<byte> KeyOf(int keyNumber) => At(Volatile.Read(ref _newest[keyNumber])).Key;

    /// <summary>Finds the last record of a key below an end.</summary>
    public bool TryFind(ReadOnlySpan<byte> key, uint hash, int end, out TableRow row)
    {
        ulong[] slots = _slots;
        for (uint i = hash; Volatile.Read(ref slots[i & (slots.Length - 1)]) is > 0 and var slot; i++)
        {
            int keyNumber = (int)slot - 1;
            if (slot >> 32 == hash && KeyOf(keyNumber).SequenceEqual(key))
            {
                return TryGet(keyNumber, end, out row);
            }
        }

        row = default;
        return false;
    }

    /// <inheritdoc cref="TryFind"/>
    public bool TryGet(int keyNumber, int end, out TableRow row)
    {
        int address = AddressOf(keyNumber, end);
        row = address < 0 ? default : At(address);
        if (address >= 0 && row.Header.LongIndex >= 0)
        {
            row = row with { LongEntry = _longEntries[row.Header.LongIndex] };
        }

        return address >= 0;
    }

    /// <summary>Returns the last record of a key in a frozen table.</summary>
    public TableRow LastOf(int keyNumber)
    {
        TryGet(keyNumber, int.MaxValue, out TableRow row);
        return row;
    }

    /// <summary>Returns whether a record is the last one of its key below an end.</summary>
    public bool IsLast(int address, int end) => AddressOf(At(address).Header.KeyNumber, end) == address;

    /// <summary>Appends a record, and returns its address.</summary>
    /// <param name="key">The key.</param>
    /// <param name="hash">Its <see cref="HashOf"/>.</param>
    /// <param name="row">The entry row; empty to remove the key.</param>
    /// <param name="longEntry">The entry, if the row lacks the value.</param>
    /// <param name="replaced">The key's last record in this table, if it has one.</param>
    /// <param name="stored">What RocksDB will have of the key before the fold of this table.</param>
    public int Add(
        ReadOnlySpan<byte> key,
        uint hash,
        ReadOnlySpan<byte> row,
        Entry? longEntry,
        in TableRow? replaced,
        IndexedRow stored
    )
    {
        int keyNumber = replaced?.Header.KeyNumber ?? KeyCount;
        int older = replaced is null ? -1 : _newest[keyNumber];
        int longIndex = longEntry is null ? -1 : _longEntries.Add(longEntry);
        Span<byte> record = Allocate(TableRow.HeaderBytes + key.Length + row.Length, out int address);
        MemoryMarshal.Write(record, new RecordHeader(stored, keyNumber, older, longIndex, key.Length, row.Length));
        key.CopyTo(record[TableRow.HeaderBytes..]);
        row.CopyTo(record[(TableRow.HeaderBytes + key.Length)..]);
        Bytes += record.Length + BytesPerRecord + (longEntry?.SizeBytes ?? 0);
        End = address + 1;
        if (replaced is not { } former)
        {
            AddKey(hash, address);
            return address;
        }

        Volatile.Write(ref _newest[keyNumber], address);
        if (former.Header.LongIndex >= 0)
        {
            _replacedLongEntries.Add(former.Header.LongIndex);
        }

        return address;
    }

    /// <summary>Frees the replaced long values, unless the table is pinned. Call it when the end is published.</summary>
    public void ReleaseReplacedValues()
    {
        if (_replacedLongEntries.Count == 0 || Interlocked.CompareExchange(ref _pins, 0, 0) != 0)
        {
            return;
        }

        foreach (int index in _replacedLongEntries)
        {
            Bytes -= _longEntries[index]!.SizeBytes;
            Volatile.Write(ref _longEntries[index], null);
        }

        _replacedLongEntries.Clear();
    }

    private static void Insert(ulong[] slots, ulong slot)
    {
        uint i = (uint)(slot >> 32);
        while (slots[i & (slots.Length - 1)] != 0)
        {
            i++;
        }

        Volatile.Write(ref slots[i & (slots.Length - 1)], slot);
    }

    private int AddressOf(int keyNumber, int end)
    {
        int address = Volatile.Read(ref _newest[keyNumber]);
        while (address >= end)
        {
            address = At(address).Header.Older;
        }

        return address;
    }

    private void AddKey(uint hash, int address)
    {
        if (4 * KeyCount >= 3 * _slots.Length)
        {
            ulong[] larger = new ulong[2 * _slots.Length];
            foreach (ulong slot in _slots)
            {
                if (slot != 0)
                {
                    Insert(larger, slot);
                }
            }

            _slots = larger;
        }

        Insert(_slots, ((ulong)hash << 32) | (uint)(_newest.Add(address) + 1));
        Bytes += BytesPerKey;
    }

    private Span<byte> Allocate(int bytes, out int address)
    {
        int aligned = (bytes + sizeof(int) - 1) & -sizeof(int);
        if (_used + aligned > _chunk.Length)
        {
            int usual = Math.Clamp(2 * _chunk.Length, MinChunkBytes, 1 << ChunkBits);
            _chunk = GC.AllocateUninitializedArray<byte>(Math.Max(usual, aligned));
            _chunks.Add(_chunk);
            _used = 0;
        }

        address = checked((_chunks.Count - 1) * (1 << ChunkBits)) + _used;
        _used += aligned;
        return _chunk.AsSpan(_used - aligned, bytes);
    }
}

/// <summary>The records of a <see cref="WriteTable"/> with one kind of expiry, also replaced ones.</summary>
internal sealed class ExpiringRecords
{
    private long _earliestTicks = long.MaxValue;

    public SharedList<int> Addresses { get; } = new();

    public long EarliestTicks => Volatile.Read(ref _earliestTicks);

    public void Add(int address, long ticks)
    {
        Addresses.Add(address);
        Volatile.Write(ref _earliestTicks, Math.Min(_earliestTicks, ticks));
    }
}
