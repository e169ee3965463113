namespace Diststore.Server.Redis.Pushes;

/// <summary>Records which listeners want which names, such as channels or keys. Not thread-safe.</summary>
/// <param name="maxBytes">The limit of its approximate memory.</param>
internal sealed class Listeners<T>(int maxBytes)
    where T : class
{
    private const int OverheadBytes = 256;

    private readonly Dictionary<string, HashSet<T>> _byName = new(StringComparer.Ordinal);
    private readonly Dictionary<T, HashSet<string>> _byListener = [];
    private long _bytes;

    /// <summary>The names that have a listener.</summary>
    public IReadOnlyCollection<string> Names => _byName.Keys;

    /// <summary>The listeners that have a name.</summary>
    public IReadOnlyCollection<T> All => _byListener.Keys;

    /// <summary>The listeners whose names take at least the average memory of a listener.</summary>
    public T[] Largest => [.. All.Where(listener => BytesOf(listener) * All.Count >= _bytes)];

    public IReadOnlyCollection<T> Of(string name) =>
        _byName.TryGetValue(name, out HashSet<T>? listeners) ? listeners : Array.Empty<T>();

    public IReadOnlyCollection<string> NamesOf(T listener) =>
        _byListener.TryGetValue(listener, out HashSet<string>? names) ? names : Array.Empty<string>();

    /// <summary>Adds a name for a listener, if it is new. Returns false at the limit.</summary>
    public bool TryAdd(T listener, string name)
    {
        if (_byName.TryGetValue(name, out HashSet<T>? listeners) && listeners.Contains(listener))
        {
            return true;
        }

        if (_bytes + SizeOf(name) > maxBytes)
        {
            return false;
        }

        _bytes += SizeOf(name);
        Add(_byName, name, listener);
        Add(_byListener, listener, name);
        return true;
    }

    public void Remove(T listener, string name)
    {
        if (Remove(_byName, name, listener))
        {
            Remove(_byListener, listener, name);
            _bytes -= SizeOf(name);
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

    private long BytesOf(T listener) => NamesOf(listener).Sum(static name => (long)SizeOf(name));

    private static int SizeOf(string name) => OverheadBytes + (2 * name.Length);

    private static void Add<TKey, TValue>(Dictionary<TKey, HashSet<TValue>> sets, TKey key, TValue value)
        where TKey : notnull
    {
        if (!sets.TryGetValue(key, out HashSet<TValue>? set))
        {
            set = [];
            sets[key] = set;
        }

        set.Add(value);
    }

    private static bool Remove<TKey, TValue>(Dictionary<TKey, HashSet<TValue>> sets, TKey key, TValue value)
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
