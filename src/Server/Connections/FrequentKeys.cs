using System.Runtime.InteropServices;

namespace Diststore.Server.Connections;

/// <summary>
/// Finds the keys with the most requests in limited memory, with the algorithm Space-Saving (Metwally, Agrawal and El
/// Abbadi, "Efficient Computation of Frequent and Top-k Elements in Data Streams", ICDT 2005). Each item has two
/// counts: its weight decides which item is replaced, and its requests are reported. At the capacity, a new item
/// replaces the item with the least weight, and inherits that weight, but not the requests. So the reported requests
/// are never too high. Not thread-safe.
/// </summary>
/// <param name="capacity">The maximum number of items. A key with over 1/capacity of all requests is found.</param>
internal sealed class FrequentKeys(int capacity)
{
    private readonly Dictionary<string, int> _indexes = []; // the index in _items of each key
    private readonly List<Item> _items = [];

    /// <summary>The items, in no order.</summary>
    public IReadOnlyList<Item> Items => _items;

    public void Add(string key, double requests)
    {
        if (_indexes.TryGetValue(key, out int index))
        {
            ref Item item = ref CollectionsMarshal.AsSpan(_items)[index];
            item = item with { Weight = item.Weight + requests, Requests = item.Requests + requests };
        }
        else if (_items.Count < capacity)
        {
            _indexes.Add(key, _items.Count);
            _items.Add(new Item(key, Weight: requests, Requests: requests));
        }
        else
        {
            int rarest = FindRarest();
            _indexes.Remove(_items[rarest].Key);
            _indexes.Add(key, rarest);
            _items[rarest] = new Item(key, Weight: _items[rarest].Weight + requests, Requests: requests);
        }
    }

    // Takes about a microsecond for a thousand items.
    private int FindRarest()
    {
        ReadOnlySpan<Item> items = CollectionsMarshal.AsSpan(_items);
        int rarest = 0;
        for (int i = 1; i < items.Length; i++)
        {
            if (items[i].Weight < items[rarest].Weight)
            {
                rarest = i;
            }
        }

        return rarest;
    }

    /// <summary>A tracked key.</summary>
    /// <param name="Key">The key.</param>
    /// <param name="Weight">
    /// The estimated requests of the key, including the weight of the item that this item has replaced.
    /// </param>
    /// <param name="Requests">The requests of the key since this item was added.</param>
    internal readonly record struct Item(string Key, double Weight, double Requests);
}
