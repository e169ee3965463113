namespace Diststore.Redis.Types;

/// <summary>
/// The records of a tree whose keys have one prefix, in the order of their names. They are adjacent, so counting or
/// removing them all costs two pages on each level. The tree must not change while a caller reads records.
/// </summary>
/// <param name="tree">The tree.</param>
/// <param name="prefix">The prefix. Its last byte is below 255. If it is empty, the table is the whole tree.</param>
internal sealed class StreamTable(PageTree tree, byte[] prefix)
{
    public long Count => EndRank - FirstRank;

    public IEnumerable<StreamRecord> All => Read(FirstRank, EndRank);

    private long FirstRank => tree.RankOf(prefix);

    private long EndRank =>
        prefix is [.. byte[] start, byte last] ? tree.RankOf([.. start, (byte)(last + 1)]) : tree.Count;

    /// <summary>Returns the part of this table that belongs to a group or a consumer.</summary>
    public StreamTable Of(ReadOnlyMemory<byte> name)
    {
        var writer = new PageWriter();
        writer.Bytes(name.Span);
        return new StreamTable(tree, [.. prefix, .. writer.Finish(), 0]);
    }

    /// <summary>Returns the records between two ids, which are both included.</summary>
    public IEnumerable<StreamRecord> Between(UInt128 first, UInt128 last, bool isBackward = false) =>
        Read(tree.RankOf(KeyOf(first.ToBytes())), RankAfter(last), isBackward);

    public IEnumerable<StreamRecord> After(UInt128 id) => Read(RankAfter(id), EndRank);

    public bool Has(ReadOnlyMemory<byte> name) => tree.TryFind(KeyOf(name), out _);

    public StreamRecord? Find(ReadOnlyMemory<byte> name) =>
        tree.TryFind(KeyOf(name), out long rank) ? RecordOf(tree[rank]) : null;

    /// <summary>Adds or replaces a record. If the record is the same as before, the tree does not change.</summary>
    public void Set(StreamRecord record)
    {
        var item = new Item(KeyOf(record.Name), record.ToValue());
        if (!tree.TryFind(item.Key, out long rank))
        {
            tree.Insert(rank, item);
        }
        else if (!tree[rank].Value.Span.SequenceEqual(item.Value.Span))
        {
            tree.Replace(rank, item);
        }
    }

    /// <summary>Removes a record. Returns whether it existed.</summary>
    public bool Remove(ReadOnlyMemory<byte> name)
    {
        bool exists = tree.TryFind(KeyOf(name), out long rank);
        tree.Remove(rank, exists ? 1 : 0);
        return exists;
    }

    public void Clear() => tree.Remove(FirstRank, Count);

    private IEnumerable<StreamRecord> Read(long first, long end, bool isBackward = false) =>
        tree.Read(isBackward ? end - 1 : first, end - first, isBackward).Select(RecordOf);

    private StreamRecord RecordOf(Item item) => StreamRecord.Read(item.Key[prefix.Length..], item.Value);

    private byte[] KeyOf(ReadOnlyMemory<byte> name) => [.. prefix, .. name.Span];

    // No key lies between a key and that key with a zero after it.
    private long RankAfter(UInt128 id) => tree.RankOf([.. KeyOf(id.ToBytes()), 0]);
}
