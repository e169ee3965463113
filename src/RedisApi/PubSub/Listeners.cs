namespace Diststore.RedisApi.PubSub;

/// <summary>Records which listeners want which names, such as channels or keys. Not thread-safe.</summary>
/// <param name="maxBytes">The limit for the approximate memory of all pairs of a listener and a name.</param>
internal sealed class Listeners<T>(int maxBytes)
    where T : class
{
    private const int PairOverheadBytes = 256; // for one pair of a listener and a name, in both dictionaries

    private readonly Dictionary<string, HashSet<T>> _byName = [];
    private readonly Dictionary<T, HashSet<string>> _byListener = [];
    private long _totalBytes; // the approximate memory of all pairs

    /// <summary>The names that have a listener.</summary>
    public IReadOnlyCollection<string> Names => _byName.Keys;

    /// <summary>The listeners that want at least one name.</summary>
    public IReadOnlyCollection<T> All => _byListener.Keys;

    /// <summary>The listeners that take at least the average memory of a listener.</summary>
    public T[] Largest => [.. All.Where(listener => MemoryOfListener(listener) * All.Count >= _totalBytes)];

    /// <summary>Returns the listeners that want a name.</summary>
    public IReadOnlyCollection<T> Of(string name) =>
        _byName.TryGetValue(name, out HashSet<T>? listeners) ? listeners : Array.Empty<T>();

    public IReadOnlyCollection<string> NamesOf(T listener) =>
        _byListener.TryGetValue(listener, out HashSet<string>? names) ? names : Array.Empty<string>();

    public bool Contains(T listener, string name) =>
        _byName.TryGetValue(name, out HashSet<T>? listeners) && listeners.Contains(listener);

    /// <summary>
    /// Adds a name for a listener. Returns false at the memory limit. Returns true if the listener has the name
    /// afterwards.
    /// </summary>
    public bool TryAdd(T listener, string name)
    {
        if (Contains(listener, name))
        {
            return true;
        }

        if (_totalBytes + MemoryOfPair(name) > maxBytes)
        {
            return false;
        }

        _totalBytes += MemoryOfPair(name);
        AddToSet(_byName, name, listener);
        AddToSet(_byListener, listener, name);
        return true;
    }

    public void Remove(T listener, string name)
    {
        if (RemoveFromSet(_byName, name, listener))
        {
            RemoveFromSet(_byListener, listener, name);
            _totalBytes -= MemoryOfPair(name);
        }
    }

    public void RemoveAll(T listener)
    {
        string[] names = [.. NamesOf(listener)];
        foreach (string name in names)
        {
            Remove(listener, name);
        }
    }

    private long MemoryOfListener(T listener) => NamesOf(listener).Sum(static name => (long)MemoryOfPair(name));

    private static int MemoryOfPair(string name) => PairOverheadBytes + (sizeof(char) * name.Length);

    private static void AddToSet<TKey, TValue>(Dictionary<TKey, HashSet<TValue>> sets, TKey key, TValue value)
        where TKey : notnull
    {
        if (!sets.TryGetValue(key, out HashSet<TValue>? set))
        {
            set = [];
            sets[key] = set;
        }

        set.Add(value);
    }

    private static bool RemoveFromSet<TKey, TValue>(Dictionary<TKey, HashSet<TValue>> sets, TKey key, TValue value)
        where TKey : notnull
    {
        if (!sets.TryGetValue(key, out HashSet<TValue>? set) || !set.Remove(value))
        {
            return false;
        }

        if (set.Count == 0)
        {
            sets.Remove(key);
        }
        else if (set.Count < set.Capacity / 4)
        {
            set.TrimExcess(); // otherwise each listener could keep megabytes that the limit does not count
        }

        return true;
    }
}
