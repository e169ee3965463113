using System.Buffers.Binary;
using System.IO.Hashing;
using Diststore.Core.Model.Commands;

namespace Diststore.Redis.Types;

/// <summary>A field of a hash with its value, or a member of a set with an empty value.</summary>
internal readonly record struct Field(ReadOnlyMemory<byte> Name, ReadOnlyMemory<byte> Value);

/// <summary>
/// Fields with values in a <see cref="PageTree"/>: a hash, a set, or the index of a sorted set. The key of an item is a
/// hash code of the field, then the field. A scan follows the order of these codes, which depends on the table's seed
/// (<see cref="HashSeeds"/>).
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

    private long SeedOfPages => collection.IsTemporary ? HashSeeds.Public : HashSeeds.GetOrAddSecret(collection.Keys);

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
        byte[] key = KeyOf(name);
        var item = new Item(key, value);
        bool exists = TryFind(key, out long rank);

        // The leaf must be sorted before it gets too many fields.
        if (IsUnsorted && !exists && Count == MaxUnsortedFields)
        {
            tree.SortLeaf();
            rank = tree.RankOf(key);
        }

        bool wasLeaf = tree.IsLeaf;
        if (exists)
        {
            tree.Replace(rank, item);
        }
        else
        {
            tree.Insert(rank, item);
        }

        // None of the new pages is stored yet, so the tree can simply be filled again.
        if (wasLeaf && !tree.IsLeaf)
        {
            Fill([.. All()], SeedOfPages);
        }

        return !exists;
    }

    /// <summary>Gives an empty table its fields, whose names must differ.</summary>
    public void Fill(IEnumerable<Field> fields)
    {
        List<Field> all = [.. fields];
        Fill(all, FitsInLeaf(all) ? HashSeeds.Public : SeedOfPages);
    }

    /// <summary>Gives a single leaf the public seed.</summary>
    public void UsePublicSeed() => Fill([.. All()], HashSeeds.Public);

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
    /// Returns the next fields of a scan; all if the table is small. A scan returns each field that exists from its
    /// beginning to its end, even if another table takes the place of this one.
    /// </summary>
    /// <param name="scan">The cursor and the limits.</param>
    /// <param name="next">The next cursor; 0 at the end.</param>
    public List<Field> Scan(FieldScan scan, out long next)
    {
        next = 0;
        if (IsUnsorted)
        {
            return [.. All()];
        }

        // A key that gets tables with two seeds in turn would make the scan begin again forever. So from the second
        // restart on, a step goes as far as it may.
        var cursor = FieldCursor.Decode(scan.Cursor, tree.Root.HashSeed);
        long count = cursor.Restarts > 1 ? long.MaxValue : scan.Count;
        byte[] start = new byte[HashBytes];
        BinaryPrimitives.WriteUInt32BigEndian(start, cursor.FirstHash);
        long rank = tree.RankOf(start);
        List<Field> fields = [];
        long bytes = 0;
        uint? lastBucket = null;
        foreach (Item item in tree.Read(rank, Count - rank))
        {
            Field field = FieldOf(item);
            bytes += scan.SizeOf(field);
            bool isFull = fields.Count >= count || bytes > scan.MaxBytes;

            // The fields of a bucket have the same cursor, so they stay together.
            uint bucket = FieldCursor.BucketOf(BinaryPrimitives.ReadUInt32BigEndian(item.Key.Span));
            if (isFull && bucket > lastBucket)
            {
                next = (cursor with { Bucket = bucket }).Encode(tree.Root.HashSeed);
                break;
            }

            fields.Add(field);
            lastBucket = bucket;
        }

        return fields;
    }

    /// <inheritdoc cref="Collection.Save"/>
    public void Save(string? eventName = null) => collection.Save(eventName);

    private static Field FieldOf(Item item) => new(item.Key[HashBytes..], item.Value);

    private bool FitsInLeaf(List<Field> fields) =>
        fields.Sum(static field => (long)Item.SizeOf(HashBytes + field.Name.Length, field.Value.Length))
        <= tree.MaxSingleLeafBytes;

    private void Fill(List<Field> fields, long seed)
    {
        tree.MarkChanged();
        tree.Root.HashSeed = seed;
        List<Item> items = fields.ConvertAll(field => new Item(KeyOf(field.Name.Span), field.Value));
        bool staysUnsorted = items.Count <= MaxUnsortedFields && FitsInLeaf(fields);
        tree.Fill(items, sorts: !staysUnsorted);
    }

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
