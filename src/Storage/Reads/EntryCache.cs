using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;
using Diststore.Core.Storage;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Reads;

/// <summary>
/// Recently used entries with long values, bounded in bytes. A hit does not call RocksDB, and copies nothing.
/// <see cref="RowCache"/> has the short ones. Thread-safe.
/// <para>
/// A reader must not add an entry that a writer has just replaced. So each key has a <em>generation</em>, a counter
/// that the writer raises after a change of the key has become visible in RocksDB. The reader notes the generation
/// before it reads RocksDB, and the cache accepts the entry only if the generation is still the same.
/// </para>
/// </summary>
/// <param name="maxBytes">The limit for the sum of <see cref="Entry.SizeBytes"/>.</param>
internal sealed class EntryCache(long maxBytes)
{
    // Keys are divided by their hash into this many groups, the stripes. The keys of a stripe share one generation. The
    // number must be a power of two.
    private const int Stripes = 1024;

    private readonly Lock _lock = new();
    private readonly SieveTable<SieveSlot> _entries = new(maxBytes); // written under _lock
    private readonly int[] _generations = new int[Stripes]; // written under _lock

    /// <summary>The sum of <see cref="Entry.SizeBytes"/>.</summary>
    public long Bytes => _entries.Bytes;

    /// <summary>Finds an entry without a lock.</summary>
    public bool TryGet(string key, [MaybeNullWhen(false)] out Entry entry)
    {
        if (_entries.TryGet(key, out SieveSlot? slot))
        {
            slot.MarkRead();
            entry = slot.Entry;
            return true;
        }

        entry = null;
        return false;
    }

    /// <summary>Returns the generation of a key. Readers call this before they read RocksDB.</summary>
    public int GenerationOf(string key) => Volatile.Read(ref _generations[StripeOf(key)]);

    /// <summary>Adds an entry that RocksDB has had, unless its key may have changed meanwhile.</summary>
    public void Offer(Entry entry, int generation)
    {
        lock (_lock)
        {
            if (_generations[StripeOf(entry.Key)] == generation && !_entries.TryGet(entry.Key, out _))
            {
                Set(entry);
            }
        }
    }

    /// <summary>
    /// Replaces the entry of a key that RocksDB has written; null if the key has no long value. Until then, readers must
    /// find the key elsewhere.
    /// </summary>
    public void Replace(string key, Entry? entry)
    {
        lock (_lock)
        {
            _generations[StripeOf(key)]++;
            if (entry is null || !Set(entry))
            {
                _entries.Remove(key);
            }
        }
    }

    // Refuses a value that would evict too many others.
    private bool Set(Entry entry)
    {
        if (entry.SizeBytes > maxBytes / 4)
        {
            return false;
        }

        _entries.Set(new SieveSlot(entry));
        return true;
    }

    private static int StripeOf(string key) => string.GetHashCode(key, StringComparison.Ordinal) & (Stripes - 1);
}
