using System.Runtime.InteropServices;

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

    private List<Item>? _items;
    private List<Page>? _children;

    // The encoding of the items of a long leaf, once it was written. Splice keeps it up to date. Otherwise a script
    // that changes an inline hash again and again would encode all its fields each time.
    private List<byte>? _encodedItems;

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
    public bool IsLoaded => _items is not null || _children is not null;

    /// <summary>True if the page differs from the stored one.</summary>
    public bool IsChanged { get; private set; }

    /// <summary>The items of a loaded leaf. After a change, call <see cref="OnChanged"/>.</summary>
    public List<Item> Items => _items!;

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
            _items = new List<Item>(count + 1);
            for (int i = 0; i < count; i++)
            {
                _items.Add(new Item(reader.Bytes(), reader.Bytes()));
            }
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

    /// <summary>Frees the memory of a leaf that has not changed.</summary>
    public void Unload()
    {
        _items = null;
        _encodedItems = null;
    }

    /// <summary>Writes the content. Each child must have its number.</summary>
    public void Write(PageWriter writer)
    {
        if (IsLeaf)
        {
            writer.WriteVarint(Items.Count);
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
        SpliceEncoding(index, removeCount, inserted);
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

        IsChanged = true;
        SummarizeItems();
    }

    /// <summary>Updates the count, the size and the first key after a change of the content.</summary>
    public void OnChanged()
    {
        IsChanged = true;
        _encodedItems = null;
        Summarize();
    }

    public void OnSaved() => IsChanged = false;

    private static int EncodedSizeOf(ReadOnlySpan<Item> items)
    {
        int bytes = 0;
        foreach (ref readonly Item item in items)
        {
            bytes += PageWriter.SizeOfBytes(item.Key.Length) + PageWriter.SizeOfBytes(item.Value.Length);
        }

        return bytes;
    }

    private void WriteItems(PageWriter writer)
    {
        if (_encodedItems is not null)
        {
            writer.Raw(CollectionsMarshal.AsSpan(_encodedItems));
            return;
        }

        int start = writer.Written.Length;
        foreach (Item item in Items)
        {
            item.Write(writer);
        }

        if (Items.Count >= MinItemsToKeepEncoding)
        {
            _encodedItems = [.. writer.Written[start..]];
        }
    }

    private void SpliceEncoding(int index, int removeCount, Item? inserted)
    {
        if (_encodedItems is null)
        {
            return;
        }

        ReadOnlySpan<Item> items = CollectionsMarshal.AsSpan(Items);
        int offset = EncodedSizeOf(items[..index]);
        _encodedItems.RemoveRange(offset, EncodedSizeOf(items.Slice(index, removeCount)));
        if (inserted is { } item)
        {
            var writer = new PageWriter();
            item.Write(writer);
            _encodedItems.InsertRange(offset, writer.Finish().AsSpan());
        }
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
        SizeBytes = 0;
        if (IsLeaf)
        {
            foreach (Item item in Items)
            {
                SizeBytes += item.SizeBytes;
            }

            SummarizeItems();
            return;
        }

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
        Count = Items.Count;
        ReadOnlyMemory<byte> key = Count > 0 ? Items[0].Key : default;
        FirstKey = key[..Math.Min(key.Length, MaxFirstKeyBytes)];
    }
}
