using System.Runtime.InteropServices;

namespace Diststore.Redis.Types;

/// <summary>
/// The items of a leaf in their stored form, in which they are searched and changed. Decoding and encoding them all
/// would cost far more than the one item that most commands need.
/// </summary>
internal sealed class EncodedItems
{
    private readonly byte[] _stored;
    private readonly List<int> _offsets; // of each item, and of the end
    private List<byte>? _changed; // a copy of the stored bytes, made for the first change

    /// <summary>Reads the items of a leaf.</summary>
    public EncodedItems(PageReader reader, int count)
    {
        _stored = reader.All;
        _offsets = new List<int>(count + 2);
        CollectionsMarshal.SetCount(_offsets, count + 1);
        SizeBytes = reader.SkipItems(CollectionsMarshal.AsSpan(_offsets));
    }

    public int Count => _offsets.Count - 1;

    /// <summary>The sum of <see cref="Item.SizeBytes"/>.</summary>
    public int SizeBytes { get; private set; }

    public ReadOnlySpan<byte> Encoding => Bytes[_offsets[0].._offsets[^1]];

    private ReadOnlySpan<byte> Bytes => _changed is null ? _stored : CollectionsMarshal.AsSpan(_changed);

    /// <summary>Returns an item. Later changes of the leaf do not change it.</summary>
    public Item this[int index]
    {
        get
        {
            byte[] bytes = _changed is null ? _stored : Bytes[_offsets[index].._offsets[index + 1]].ToArray();
            int position = _changed is null ? _offsets[index] : 0;
            Range key = PageReader.FieldAt(bytes, position);
            return new Item(bytes.AsMemory(key), bytes.AsMemory(PageReader.FieldAt(bytes, key.End.Value)));
        }
    }

    /// <summary>Returns the key of an item. It is valid until the next change.</summary>
    public ReadOnlySpan<byte> KeyAt(int index) => Bytes[PageReader.FieldAt(Bytes, _offsets[index])];

    /// <inheritdoc cref="Page.Splice"/>
    public void Splice(int index, int removeCount, Item? inserted)
    {
        for (int i = index; i < index + removeCount; i++)
        {
            Range key = PageReader.FieldAt(Bytes, _offsets[i]);
            SizeBytes -= Item.SizeOf(Bytes[key].Length, Bytes[PageReader.FieldAt(Bytes, key.End.Value)].Length);
        }

        var writer = new PageWriter();
        inserted?.Write(writer);
        SizeBytes += inserted?.SizeBytes ?? 0;
        int start = _offsets[index];
        int removedBytes = _offsets[index + removeCount] - start;
        byte[] added = writer.Finish();
        _changed ??= [.. _stored.AsSpan(0, _offsets[^1])];
        _changed.RemoveRange(start, removedBytes);
        _changed.InsertRange(start, added.AsSpan());

        _offsets.RemoveRange(index, removeCount);
        foreach (ref int offset in CollectionsMarshal.AsSpan(_offsets)[index..])
        {
            offset += added.Length - removedBytes;
        }

        if (inserted is not null)
        {
            _offsets.Insert(index, start);
        }
    }
}
