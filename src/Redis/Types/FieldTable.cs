using System.Buffers.Binary;
using System.IO.Hashing;
using Diststore.Core.Model.Commands;

namespace Diststore.Redis.Types;

/// <summary>A field of a hash with its value, or a member of a set with an empty value.</summary>
internal readonly record struct Field(ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value);

/// <summary>
/// Fields with values in a <see cref="PageTree"/>: a hash, a set, or the index of a sorted set. The key of an item is a
/// hash code of the field, then the field. That code is also the scan cursor. Its seed is random, so a client cannot
/// choose fields that all have one cursor.
/// </summary>
/// <param name="collection">The collection.</param>
/// <param name="tree">One of its trees.</param>
internal sealed class FieldTable(Collection collection, PageTree tree)
{
    private const int HashBytes = CollectionValues.HashBytes;

    // A single leaf with up to this many items keeps them in the order of their arrival. Redis does that too, with the
    // same limits, and programs rely on it.
    public const int MaxUnsortedMembers = 128;
    private const int MaxUnsortedHashFields = 512;

    /// <summary>Opens the elements of a hash or a set.</summary>
    public FieldTable(Collection collection)
        : this(collection, collection.Items) { }

    public long Count => tree.Count;

    private int MaxUnsortedFields => collection.Kind == ValueKind.Hash ? MaxUnsortedHashFields : MaxUnsortedMembers;

    private bool IsUnsorted => tree.IsLeaf && Count <= MaxUnsortedFields;

    /// <summary>Returns the field with a rank below <see cref="Count"/>.</summary>
    public Field this[long rank] => FieldOf(tree[rank]);

    /// <summary>Returns all fields. The table must not change meanwhile.</summary>
    public IEnumerable<Field> All() => tree.Read(rank: 0, Count).Select(FieldOf);

    /// <summary>Returns whether a field exists, without reading a large value.</summary>
    public bool Contains(ReadOnlySpan<byte> name) => TryFind(KeyOf(name), out _);

    public bool TryGet(ReadOnlySpan<byte> name, out ReadOnlyMemory<byte> value)
    {
        bool exists = TryFind(KeyOf(name), out long rank);
        value = exists ? tree[rank].Value : default;
        return exists;
    }

    /// <summary>Adds a field, or replaces its value. Returns true if the field is new.</summary>
    public bool Set(ReadOnlySpan<byte> name, ReadOnlyMemory<byte> value = default)
    {
        if (Count == 0)
        {
            tree.Root.HashSeed = collection.Keys.Random.NextInt64();
        }

        byte[] key = KeyOf(name);
        var item = new Item(key, value);
        bool exists = TryFind(key, out long rank);

        // The leaf must be sorted before it gets too many fields, or is split.
        bool getsTooManyFields = !exists && Count == MaxUnsortedFields;
        if (IsUnsorted && (getsTooManyFields || item.SizeBytes > tree.FreeBytesOfLeaf))
        {
            tree.SortLeaf();
            rank = tree.RankOf(key);
        }

        if (exists)
        {
            tree.Replace(rank, item);
        }
        else
        {
            tree.Insert(rank, item);
        }

        return !exists;
    }

    /// <summary>Gives an empty table its fields, whose names must differ.</summary>
    public void Fill(IEnumerable<Field> fields)
    {
        tree.Root.HashSeed = collection.Keys.Random.NextInt64();
        List<Item> items = [.. fields.Select(field => new Item(KeyOf(field.Name.Span), field.Value))];
        bool staysUnsorted =
            items.Count <= MaxUnsortedFields && items.Sum(static item => (long)item.SizeBytes) <= tree.FreeBytesOfLeaf;
        tree.Fill(items, sorts: !staysUnsorted);
    }

    /// <summary>Adds a field unless it exists. Returns true if the field is new.</summary>
    public bool TryAdd(ReadOnlySpan<byte> name, ReadOnlyMemory<byte> value = default) =>
        !Contains(name) && Set(name, value);

    /// <summary>Removes a field. Returns whether it existed.</summary>
    public bool Remove(ReadOnlySpan<byte> name)
    {
        bool exists = TryFind(KeyOf(name), out long rank);
        if (exists)
        {
            tree.Remove(rank);
        }

        return exists;
    }

    /// <summary>
    /// Returns about <paramref name="count"/> fields from a cursor on; all if the table is small. A scan
    /// returns each field that exists from its beginning to its end.
    /// </summary>
    /// <param name="cursor">0 to begin, or <paramref name="next"/> of the previous call.</param>
    /// <param name="count">At least 1.</param>
    /// <param name="next">The next cursor; 0 at the end.</param>
    public List<Field> Scan(long cursor, long count, out long next)
    {
        const int MaxScanBytes = 1 << 20;
        next = 0;
        if (IsUnsorted)
        {
            return [.. All()];
        }

        byte[] start = new byte[HashBytes];
        BinaryPrimitives.WriteUInt32BigEndian(start, (uint)Math.Min(cursor, uint.MaxValue));
        long rank = tree.RankOf(start);
        List<Field> fields = [];
        long bytes = 0;
        uint lastHash = 0;
        foreach (Item item in tree.Read(rank, Count - rank))
        {
            // Fields with the same hash code have the same cursor, so they stay together.
            uint hash = BinaryPrimitives.ReadUInt32BigEndian(item.Key.Span);
            if ((fields.Count >= count || bytes >= MaxScanBytes) && hash != lastHash)
            {
                next = hash;
                break;
            }

            fields.Add(FieldOf(item));
            bytes += item.SizeBytes;
            lastHash = hash;
        }

        return fields;
    }

    /// <inheritdoc cref="Collection.Save"/>
    public void Save(string? eventName = null) => collection.Save(eventName);

    private static Field FieldOf(Item item) => new(item.Key[HashBytes..], item.Value);

    private byte[] KeyOf(ReadOnlySpan<byte> name)
    {
        collection.Keys.CountWork(KeySpace.LookupWork + name.Length);
        byte[] key = new byte[HashBytes + name.Length];
        BinaryPrimitives.WriteUInt32BigEndian(key, (uint)XxHash3.HashToUInt64(name, tree.Root.HashSeed));
        name.CopyTo(key.AsSpan(HashBytes));
        return key;
    }

    // If no item has the key, the rank is the place for a new one.
    private bool TryFind(byte[] key, out long rank)
    {
        if (!IsUnsorted)
        {
            return tree.TryFind(key, out rank);
        }

        Page leaf = tree.Root.Page;
        for (rank = 0; rank < leaf.Count; rank++)
        {
            if (leaf.KeyAt((int)rank).SequenceEqual(key))
            {
                return true;
            }
        }

        return false;
    }
}
