using System.Runtime.CompilerServices;
using System.Runtime.InteropServices;

namespace Diststore.Redis.Types;

/// <summary>
/// The items of a leaf in their stored form, in which they are searched and changed. Decoding and encoding them all
/// would cost far more than the one item that most commands need.
/// </summary>
internal sealed class EncodedItems
{
    // A shorter leaf is skimmed faster than it is looked up.
    private const int MinItemsToShare = 64;
    private const int MinBytesToShare = 1024; // the store copies shorter values for each read

    // The store returns the same array for a long value until that changes, so its readers can share the offsets.
    private static readonly ConditionalWeakTable<byte[], Layout> SharedLayouts = [];

    private readonly byte[] _stored;
    private readonly Layout _layout;
    private List<byte>? _changed; // a copy of the stored bytes, made for the first change
    private List<int>? _changedOffsets; // the same for the offsets

    /// <summary>Reads the items of a leaf.</summary>
    public EncodedItems(PageReader reader, int count)
    {
        _stored = reader.All;
        bool isShared = reader.IsForQuery && count >= MinItemsToShare && _stored.Length > MinBytesToShare;
        if (isShared && SharedLayouts.TryGetValue(_stored, out Layout? known) && known.Offsets[0] == reader.Position)
        {
            _layout = known;
            reader.Position = known.Offsets[^1];
        }
        else
        {
            int[] offsets = GC.AllocateUninitializedArray<int>(count + 1);
            _layout = new Layout(offsets, reader.SkipItems(offsets));
            _ = isShared && SharedLayouts.TryAdd(_stored, _layout);
        }

        SizeBytes = _layout.SizeBytes;
    }

    public int Count => Offsets.Length - 1;

    /// <summary>The sum of <see cref="Item.SizeBytes"/>.</summary>
    public int SizeBytes { get; private set; }

    public ReadOnlySpan<byte> Encoding => Bytes[Offsets[0]..Offsets[^1]];

    private ReadOnlySpan<int> Offsets =>
        _changedOffsets is null ? _layout.Offsets : CollectionsMarshal.AsSpan(_changedOffsets);

    private ReadOnlySpan<byte> Bytes => _changed is null ? _stored : CollectionsMarshal.AsSpan(_changed);

    /// <summary>Returns an item. Later changes of the leaf do not change it.</summary>
    public Item this[int index]
    {
        get
        {
            byte[] bytes = _changed is null ? _stored : Bytes[Offsets[index]..Offsets[index + 1]].ToArray();
            int position = _changed is null ? Offsets[index] : 0;
            Range key = PageReader.FieldAt(bytes, position);
            return new Item(bytes.AsMemory(key), bytes.AsMemory(PageReader.FieldAt(bytes, key.End.Value)));
        }
    }

    /// <summary>Returns the key of an item. It is valid until the next change.</summary>
    public ReadOnlySpan<byte> KeyAt(int index) => Bytes[PageReader.FieldAt(Bytes, Offsets[index])];

    /// <inheritdoc cref="Page.Splice"/>
    public void Splice(int index, int removeCount, Item? inserted)
    {
        _changedOffsets ??= [with(capacity: Count + 2), .. _layout.Offsets];
        List<int> offsets = _changedOffsets;
        for (int i = index; i < index + removeCount; i++)
        {
            Range key = PageReader.FieldAt(Bytes, offsets[i]);
            SizeBytes -= Item.SizeOf(Bytes[key].Length, Bytes[PageReader.FieldAt(Bytes, key.End.Value)].Length);
        }

        var writer = new PageWriter();
        inserted?.Write(writer);
        SizeBytes += inserted?.SizeBytes ?? 0;
        int start = offsets[index];
        int removedBytes = offsets[index + removeCount] - start;
        byte[] added = writer.Finish();
        _changed ??= [with(capacity: offsets[^1] + added.Length), .. _stored.AsSpan(0, offsets[^1])];
        _changed.RemoveRange(start, removedBytes);
        _changed.InsertRange(start, added.AsSpan());

        offsets.RemoveRange(index, removeCount);
        foreach (ref int offset in CollectionsMarshal.AsSpan(offsets)[index..])
        {
            offset += added.Length - removedBytes;
        }

        if (inserted is not null)
        {
            offsets.Insert(index, start);
        }
    }

    // Offsets has the position of each item, and of the end.
    private sealed record Layout(int[] Offsets, int SizeBytes);
}
