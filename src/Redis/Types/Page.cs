namespace Diststore.Redis.Types;

/// <summary>
/// A page of a B+tree (<c>docs/design/formats.md</c>). A leaf has items, and an inner page has children. An inner page
/// stores the page number, item count, size and first key of each child. So these are known before the child is loaded.
/// </summary>
/// <param name="height">The distance to the leaves; 0 for a leaf.</param>
internal sealed class Page(int height)
{
    /// <summary>The length to which <see cref="FirstKey"/> is cut, in bytes.</summary>
    public const int MaxFirstKeyBytes = 256;

    // The approximate size of a child in an inner page, without its first key.
    private const int ChildBytes = 32;

    // From this number of items on, encoding them all costs much more than copying their encoding.
    private const int MinItemsToKeepEncoding = 64;

    // A longer item is not copied into an encoding, because its leaf will be split.
    private const int MaxEncodedItemBytes = 4096;

    // A loaded leaf has one of these two. It is decoded only while all its items are needed, as for a split.
    private EncodedItems? _encoded;
    private List<Item>? _items;

    private List<Page>? _children;

    public int Height => height;

    public bool IsLeaf => height == 0;

    /// <summary>The number in the page's key; 0 for the root page, and for a page that is not stored yet.</summary>
    public long Number { get; set; }

    /// <summary>The number of items in this page and all pages below it.</summary>
    public long Count { get; private set; }

    /// <summary>The approximate size of this page alone, in bytes.</summary>
    public int SizeBytes { get; private set; }

    /// <summary>The beginning of the key of the first item in or below this page.</summary>
    public ReadOnlyMemory<byte> FirstKey { get; private set; }

    /// <summary>The approximate size of the reference to this page in its parent, in bytes.</summary>
    public int SizeInParent => ChildBytes + FirstKey.Length;

    /// <summary>True if <see cref="Items"/> or <see cref="Children"/> has the content.</summary>
    public bool IsLoaded => _encoded is not null || _items is not null || _children is not null;

    /// <summary>True if the page differs from the stored one.</summary>
    public bool IsChanged { get; private set; }

    /// <summary>Decodes all items of a loaded leaf. After a change, call <see cref="OnChanged"/>.</summary>
    public List<Item> Items
    {
        get
        {
            _items ??= [.. Enumerable.Range(0, _encoded!.Count).Select(ItemAt)];
            _encoded = null;
            return _items;
        }
    }

    /// <summary>The children of a loaded inner page. After a change, call <see cref="OnChanged"/>.</summary>
    public List<Page> Children => _children!;

    public static Page Of(List<Item> items)
    {
        var leaf = new Page(height: 0) { _items = items };
        leaf.OnChanged();
        return leaf;
    }

    public static Page Of(List<Page> children)
    {
        var inner = new Page(children[0].Height + 1) { _children = children };
        inner.OnChanged();
        return inner;
    }

    /// <summary>Reads a page whose height is known from its parent, or from the header of its tree.</summary>
    public void Load(PageReader reader)
    {
        int count = reader.Length();
        if (IsLeaf)
        {
            _encoded = new EncodedItems(reader, count);
        }
        else
        {
            _children = new List<Page>(count + 1);
            for (int i = 0; i < count; i++)
            {
                _children.Add(ReadChild(reader));
            }
        }

        Summarize();
    }

    /// <summary>Returns an item of a loaded leaf.</summary>
    public Item ItemAt(int index) => _encoded?[index] ?? _items![index];

    /// <summary>Returns only the key of such an item. It is valid until the next change.</summary>
    public ReadOnlySpan<byte> KeyAt(int index) => _encoded is null ? _items![index].Key.Span : _encoded.KeyAt(index);

    /// <summary>Frees the memory of a leaf that has not changed.</summary>
    public void Unload()
    {
        _items = null;
        _encoded = null;
    }

    /// <summary>Writes the content. Each child must have its number.</summary>
    public void Write(PageWriter writer)
    {
        if (IsLeaf)
        {
            writer.WriteVarint(Count);
            WriteItems(writer);
            return;
        }

        writer.WriteVarint(Children.Count);
        foreach (Page child in Children)
        {
            writer.WriteVarint(child.Number);
            writer.WriteVarint(child.Count);
            writer.WriteVarint(child.SizeBytes);
            writer.Bytes(child.FirstKey.Span);
        }
    }

    /// <summary>Replaces some items of a leaf by at most one item.</summary>
    public void Splice(int index, int removeCount, Item? inserted)
    {
        IsChanged = true;
        if (_encoded is not null && (inserted?.SizeBytes ?? 0) <= MaxEncodedItemBytes)
        {
            _encoded.Splice(index, removeCount, inserted);
            Summarize();
            return;
        }

        for (int i = index; i < index + removeCount; i++)
        {
            SizeBytes -= Items[i].SizeBytes;
        }

        Items.RemoveRange(index, removeCount);
        if (inserted is { } item)
        {
            Items.Insert(index, item);
            SizeBytes += item.SizeBytes;
        }

        SummarizeItems();
    }

    /// <summary>Updates the count, the size and the first key after a change of the content.</summary>
    public void OnChanged()
    {
        IsChanged = true;
        Summarize();
    }

    public void OnSaved() => IsChanged = false;

    private void WriteItems(PageWriter writer)
    {
        // Otherwise a script that adds one field after the other to a new hash would encode all fields each time.
        if (_items?.Count >= MinItemsToKeepEncoding)
        {
            var own = new PageWriter();
            _items.ForEach(item => item.Write(own));
            _encoded = new EncodedItems(new PageReader(own.Finish()), _items.Count);
            _items = null;
        }

        writer.Raw(_encoded is null ? [] : _encoded.Encoding);
        _items?.ForEach(item => item.Write(writer));
    }

    private Page ReadChild(PageReader reader) =>
        new(height - 1)
        {
            Number = reader.ReadVarint(),
            Count = reader.ReadVarint(),
            SizeBytes = (int)reader.ReadVarint(),
            FirstKey = reader.Bytes(),
        };

    private void Summarize()
    {
        if (IsLeaf)
        {
            SizeBytes = _encoded?.SizeBytes ?? Items.Sum(static item => item.SizeBytes);
            SummarizeItems();
            return;
        }

        SizeBytes = 0;
        Count = 0;
        foreach (Page child in Children)
        {
            Count += child.Count;
            SizeBytes += child.SizeInParent;
        }

        FirstKey = Children.Count > 0 ? Children[0].FirstKey : default;
    }

    private void SummarizeItems()
    {
        Count = _encoded?.Count ?? Items.Count;
        ReadOnlySpan<byte> key = Count > 0 ? KeyAt(0) : [];
        key = key[..Math.Min(key.Length, MaxFirstKeyBytes)];
        if (!key.SequenceEqual(FirstKey.Span))
        {
            FirstKey = key.ToArray();
        }
    }
}
