namespace Diststore.Storage.Recent;

/// <summary>A list that only grows, for one writer and any number of readers, without locks.</summary>
internal sealed class SharedList<T>(int capacity = 0)
{
    private volatile T[] _items = new T[capacity];
    private volatile int _count;

    public int Count => _count;

    public ref T this[int index] => ref _items[index];

    /// <summary>Appends an item, and returns its index.</summary>
    public int Add(T item)
    {
        int index = _count;
        if (index == _items.Length)
        {
            var larger = new T[Math.Max(4, 2 * index)];
            _items.CopyTo(larger, 0);
            _items = larger;
        }

        _items[index] = item;
        _count = index + 1;
        return index;
    }
}
