using System.Diagnostics.CodeAnalysis;
using Diststore.Core.Model.Entries;
using Diststore.Core.Storage;
using Diststore.Storage.Rows;

namespace Diststore.Storage.Reads;

/// <summary>
/// Recently read entries with long values, bounded in bytes. A hit does not call RocksDB, and copies nothing.
/// <see cref="RowCache"/> has the short ones. Thread-safe.
/// <para>
/// A reader must not add an entry that a writer has just replaced. So each key has a <em>generation</em>, a counter
/// that the writer raises after a change of the key has become visible in RocksDB. The reader notes the generation
/// before it reads RocksDB, and the cache accepts the entry only if the generation is still the same.
/// </para>
/// <para>
/// The writer removes a key from the cache before the change of that key becomes visible. Otherwise a reader could see
/// the new entry in RocksDB, and afterwards the old entry in this cache.
/// </para>
/// </summary>
/// <param name="maxBytes">The limit for the sum of <see cref="Entry.SizeBytes"/>.</param>
internal sealed class EntryCache(long maxBytes)
{
    // Keys are divided by their hash into this many groups, the stripes. The keys of a stripe share one generation. The
    // number must be a power of two.
    private const int Stripes = 1024;
    private const int MaxKeysRemovedSingly = 2048; // a write of more keys clears the whole cache

    private readonly Lock _lock = new();
    private readonly SieveTable<SieveSlot> _entries = new(maxBytes); // written under _lock
    private readonly int[] _generations = new int[Stripes]; // written under _lock
    private readonly int[] _changingKeysByStripe = new int[Stripes]; // guarded by _lock
    private bool _areAllKeysChanging; // guarded by _lock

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

    public bool Contains(string key) => _entries.TryGet(key, out _);

    /// <summary>Returns the generation of a key. Readers call this before they read RocksDB.</summary>
    public int GenerationOf(string key) => Volatile.Read(ref _generations[StripeOf(key)]);

    /// <summary>Adds an entry that RocksDB has had, unless its key may have changed meanwhile.</summary>
    public void Offer(Entry entry, int generation)
    {
        if (entry.SizeBytes > maxBytes / 4)
        {
            return; // a large value would evict too many others
        }

        int stripe = StripeOf(entry.Key);
        lock (_lock)
        {
            bool isChanging = _areAllKeysChanging || _changingKeysByStripe[stripe] != 0;
            bool isCurrent = !isChanging && _generations[stripe] == generation;
            if (isCurrent && !_entries.TryGet(entry.Key, out _))
            {
                _entries.Set(new SieveSlot(entry));
            }
        }
    }

    /// <summary>Removes keys that are about to be replaced. Only one writer at a time.</summary>
    public void StartChange(IReadOnlyCollection<string> keys)
    {
        lock (_lock)
        {
            if (keys.Count > MaxKeysRemovedSingly)
            {
                _areAllKeysChanging = true;
                _entries.Clear();
                return;
            }

            foreach (string key in keys)
            {
                _changingKeysByStripe[StripeOf(key)]++;
                _entries.Remove(key);
            }
        }
    }

    /// <summary>Ends the change that <see cref="StartChange"/> began with the same keys.</summary>
    public void EndChange(IReadOnlyCollection<string> keys)
    {
        lock (_lock)
        {
            if (keys.Count > MaxKeysRemovedSingly)
            {
                _areAllKeysChanging = false;
                for (int i = 0; i < Stripes; i++)
                {
                    _generations[i]++;
                }

                return;
            }

            foreach (string key in keys)
            {
                int stripe = StripeOf(key);
                _changingKeysByStripe[stripe]--;
                _generations[stripe]++;
            }
        }
    }

    private static int StripeOf(string key) => string.GetHashCode(key, StringComparison.Ordinal) & (Stripes - 1);
}
