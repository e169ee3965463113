using System.Collections.Concurrent;
using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;

namespace Diststore.Core.Storage;

/// <summary>
/// Entries in memory, bounded in bytes. SIEVE (Zhang et al., NSDI 2024) selects the entry to evict: a cursor, the
/// paper's "hand", moves from the oldest entry to the newest. The first entry that was not read since the hand last
/// passed it is evicted. Each entry is held by a <see cref="SieveSlot"/>, which also has the flag
/// <see cref="SieveSlot.WasRead"/> and the links of the list.
/// <para>Reads are thread-safe and take no lock. Callers must serialize writes.</para>
/// </summary>
internal sealed class SieveTable<TSlot>
    where TSlot : SieveSlot
{
    private readonly ConcurrentDictionary<string, TSlot> _slots = new();
    private readonly long _maxBytes;

    // The slots form a circular linked list. The oldest slot is _sentinel.Newer, the newest slot is _sentinel.Older.
    private readonly SieveSlot _sentinel = new(entry: null!);
    private SieveSlot _hand;
    private SieveSlot _lastVisited; // see OldestUnvisited
    private long _bytes;
    private int _count;
    private int _valueCount;

    /// <param name="maxBytes">The limit for the sum of <see cref="Entry.SizeBytes"/>.</param>
    public SieveTable(long maxBytes)
    {
        _maxBytes = maxBytes;
        _hand = _sentinel;
        _lastVisited = _sentinel;
    }

    /// <summary>The number of entries. Thread-safe.</summary>
    public int Count => Volatile.Read(ref _count);

    /// <summary>The number of entries that are not tombstones. Thread-safe.</summary>
    public int ValueCount => Volatile.Read(ref _valueCount);

    /// <summary>The sum of <see cref="Entry.SizeBytes"/>. Thread-safe.</summary>
    public long Bytes => Volatile.Read(ref _bytes);

    /// <summary>All slots, in no order. Thread-safe.</summary>
    public IEnumerable<TSlot> Slots => _slots.Select(static pair => pair.Value);

    /// <summary>The slot that was added first. Callers must serialize this with writes.</summary>
    public TSlot? Oldest => _count == 0 ? null : (TSlot)_sentinel.Newer;

    /// <summary>
    /// The oldest slot that was not passed to <see cref="MarkVisited"/>. Callers must serialize this with writes.
    /// </summary>
    public TSlot? OldestUnvisited => _lastVisited.Newer == _sentinel ? null : (TSlot)_lastVisited.Newer;

    /// <summary>Moves <see cref="OldestUnvisited"/> past the given slot.</summary>
    public void MarkVisited(TSlot slot) => _lastVisited = slot;

    /// <summary>
    /// Finds a slot. A caller that serves the entry must also call <see cref="SieveSlot.MarkRead"/>. Thread-safe.
    /// </summary>
    public bool TryGet(string key, [MaybeNullWhen(false)] out TSlot slot) => _slots.TryGetValue(key, out slot);

    /// <summary>
    /// Adds a slot as the newest one. Replaces any slot with the same key, and evicts other slots until the new slot
    /// fits.
    /// </summary>
    /// <param name="slot">A new slot whose entry is not larger than the limit.</param>
    public void Set(TSlot slot)
    {
        if (_slots.TryGetValue(slot.Entry.Key, out TSlot? replaced))
        {
            slot.WasRead = replaced.WasRead;
            Unlink(replaced);
        }

        while (_bytes + slot.Entry.SizeBytes > _maxBytes)
        {
            EvictOne();
        }

        SieveSlot newest = _sentinel.Older;
        slot.Older = newest;
        slot.Newer = _sentinel;
        newest.Newer = slot;
        _sentinel.Older = slot;
        SetTotals(_bytes + slot.Entry.SizeBytes, _count + 1, _valueCount + ValuesIn(slot));
        _slots[slot.Entry.Key] = slot;
    }

    /// <summary>Removes a key. Returns false if it is not in the table.</summary>
    public bool Remove(string key)
    {
        if (!_slots.TryRemove(key, out TSlot? slot))
        {
            return false;
        }

        Unlink(slot);
        return true;
    }

    public void Clear()
    {
        _slots.Clear();
        _sentinel.Older = _sentinel;
        _sentinel.Newer = _sentinel;
        _hand = _sentinel;
        _lastVisited = _sentinel;
        SetTotals(bytes: 0, count: 0, valueCount: 0);
    }

    // The hand's first round clears WasRead in all slots, but concurrent readers can set it again. The search could
    // then go on forever. So the hand stops after two rounds, and the entry under it is evicted even if that entry was
    // read.
    private void EvictOne()
    {
        int maxSteps = 2 * _count;
        SkipSentinel();
        for (int step = 0; step < maxSteps && _hand.WasRead; step++)
        {
            _hand.WasRead = false;
            _hand = _hand.Newer;
            SkipSentinel();
        }

        Remove(_hand.Entry.Key);
    }

    private void SkipSentinel()
    {
        if (_hand == _sentinel)
        {
            _hand = _sentinel.Newer;
        }
    }

    private void Unlink(SieveSlot slot)
    {
        if (_hand == slot)
        {
            _hand = slot.Newer;
        }

        if (_lastVisited == slot)
        {
            _lastVisited = slot.Older;
        }

        slot.Older.Newer = slot.Newer;
        slot.Newer.Older = slot.Older;

        // A removed slot can stay in an old GC generation for long. Its links would keep other removed slots in memory.
        slot.Older = slot;
        slot.Newer = slot;
        SetTotals(_bytes - slot.Entry.SizeBytes, _count - 1, _valueCount - ValuesIn(slot));
    }

    private static int ValuesIn(SieveSlot slot) => slot.Entry.IsTombstone ? 0 : 1;

    private void SetTotals(long bytes, int count, int valueCount)
    {
        Volatile.Write(ref _bytes, bytes);
        Volatile.Write(ref _count, count);
        Volatile.Write(ref _valueCount, valueCount);
    }
}

/// <summary>Holds one entry of a <see cref="SieveTable{TSlot}"/>, as a link of the table's list.</summary>
internal class SieveSlot
{
    public readonly Entry Entry;
    internal volatile bool WasRead; // set by readers, cleared by writers
    internal SieveSlot Newer; // writers only
    internal SieveSlot Older; // writers only

    public SieveSlot(Entry entry)
    {
        Entry = entry;
        Newer = this;
        Older = this;
    }

    /// <summary>
    /// Marks the entry as read, so that the next search for an entry to evict skips it once. Thread-safe.
    /// </summary>
    public void MarkRead()
    {
        // Writing a field invalidates its CPU cache line on all other cores, so the flag is written only if it changes.
        if (!WasRead)
        {
            WasRead = true;
        }
    }
}
