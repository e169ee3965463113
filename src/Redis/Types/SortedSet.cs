using System.Buffers.Binary;

namespace Diststore.Redis.Types;

/// <summary>An element of a sorted set.</summary>
internal readonly record struct Member(ReadOnlyMemory<byte> Name, double Score);

/// <summary>
/// A sorted set in two trees. The first has the members in the order of score and name. The second, the index, finds
/// the score of a name. If a long range is removed, its items stay in the index until a deferred task has cleaned them.
/// So an item of the index is valid only if the first tree has that score and name. Otherwise it is <em>stale</em>.
/// </summary>
internal sealed class SortedSet(Collection collection)
{
    private const int ScoreBytes = CollectionValues.ScoreBytes;

    // Up to these limits, the items of a removed range leave the index at once. Each can cost the write of a page.
    private const int MaxBytesRemovedAtOnce = 1 << 20;

    private const int MaxBytesCleanedAtOnce = 256 << 10;

    private int MaxItemsRemovedAtOnce => collection.PageSplitBytes / 4;

    public long Count => Members.Count;

    private PageTree Members => collection.Items;

    private FieldTable Index => field ??= new FieldTable(collection, collection.Index);

    /// <summary>Returns the member with a rank below <see cref="Count"/>.</summary>
    public Member this[long rank] => MemberOf(Members[rank]);

    /// <inheritdoc cref="PageTree.Read"/>
    public IEnumerable<Member> Read(long rank, long count, bool isBackward = false) =>
        Members.Read(rank, count, isBackward).Select(MemberOf);

    /// <summary>Returns the score of a member; null if there is no such member.</summary>
    public double? ScoreOf(ReadOnlySpan<byte> name)
    {
        if (!Index.TryGet(name, out ReadOnlyMemory<byte> value))
        {
            return null;
        }

        double score = CollectionValues.ReadScore(value.Span);
        return IsStale(name, score) ? null : score;
    }

    /// <summary>Returns the number of members before this score and name, or up to and including them.</summary>
    public long RankOf(double score, ReadOnlySpan<byte> name, bool includesEqual = false)
    {
        bool exists = Members.TryFind(KeyOf(CollectionValues.SortableBitsOf(score), name), out long rank);
        return exists && includesEqual ? rank + 1 : rank;
    }

    /// <summary>Returns the number of members with a lower score, or with at most this score.</summary>
    public long RankOf(double score, bool includesEqual)
    {
        ulong order = CollectionValues.SortableBitsOf(score);
        return Members.RankOf(KeyOf(includesEqual ? order + 1 : order, name: []));
    }

    /// <summary>Adds a member, or changes its score. The score must not be NaN.</summary>
    public void Set(ReadOnlySpan<byte> name, double score)
    {
        RemoveFromMembers(name);
        byte[] key = KeyOf(CollectionValues.SortableBitsOf(score), name);
        Members.Insert(Members.RankOf(key), new Item(key, Value: default));
        Index.Set(name, key.AsMemory(0, ScoreBytes));
    }

    /// <summary>Gives an empty set its members, whose names must differ. No score may be NaN.</summary>
    public void Fill(IEnumerable<Member> members)
    {
        List<Item> items = [.. members.Select(ItemOf)];
        Index.Fill(items.Select(static item => new Field(item.Key[ScoreBytes..], item.Key[..ScoreBytes])));
        Members.Fill(items, sorts: true);
    }

    /// <summary>Adds an item of the first tree, unless the set has its member.</summary>
    public void AddIfAbsent(Item item)
    {
        Member member = MemberOf(item);
        if (ScoreOf(member.Name.Span) is null)
        {
            Set(member.Name.Span, member.Score);
        }
    }

    /// <summary>Removes a member. Returns whether it existed.</summary>
    public bool Remove(ReadOnlySpan<byte> name) => RemoveFromMembers(name) && Index.Remove(name);

    /// <summary>Removes <paramref name="count"/> members from a rank on. The cost is bounded for any count.</summary>
    public void Remove(long rank, long count)
    {
        // If no member is left, the key is deleted with both trees, so no item needs to be removed.
        if ((count == Count && count > 0) || !TryRemoveFromIndex(rank, count))
        {
            collection.HasNewStaleIndexItems = true;
        }

        Members.Remove(rank, count);
    }

    /// <inheritdoc cref="FieldTable.Scan"/>
    public List<Member> Scan(FieldScan scan, out long next)
    {
        if (Members.IsLeaf && Count <= FieldTable.MaxUnsortedMembers)
        {
            next = 0;
            return [.. Read(rank: 0, Count)];
        }

        List<Field> items = Index.Scan(scan, out next);
        items.RemoveAll(IsStale);
        return items.ConvertAll(MemberOf);
    }

    /// <summary>Checks some items of the index, and removes the stale ones. Returns the next cursor, or 0.</summary>
    public long CleanIndex(long cursor, int count)
    {
        var scan = new FieldScan(cursor, count, MaxBytesCleanedAtOnce, static item => ScoreBytes + item.Name.Length);
        List<Field> items = Index.Scan(scan, out long next);
        items.FindAll(IsStale).ForEach(item => Index.Remove(item.Name.Span));
        collection.Index.Save();

        return next;
    }

    /// <inheritdoc cref="Collection.Save"/>
    public void Save(string? eventName = null) => collection.Save(eventName);

    private static Member MemberOf(Item item) => new(item.Key[ScoreBytes..], CollectionValues.ReadScore(item.Key.Span));

    private static Member MemberOf(Field item) => new(item.Name, CollectionValues.ReadScore(item.Value.Span));

    private static Item ItemOf(Member member) =>
        new(KeyOf(CollectionValues.SortableBitsOf(member.Score), member.Name.Span), Value: default);

    private static byte[] KeyOf(ulong order, ReadOnlySpan<byte> name)
    {
        byte[] key = new byte[ScoreBytes + name.Length];
        BinaryPrimitives.WriteUInt64BigEndian(key, order);
        name.CopyTo(key.AsSpan(ScoreBytes));
        return key;
    }

    private bool IsStale(ReadOnlySpan<byte> name, double score) =>
        collection.HasStaleIndexItems && !Members.TryFind(KeyOf(CollectionValues.SortableBitsOf(score), name), out _);

    private bool IsStale(Field item) => IsStale(item.Name.Span, CollectionValues.ReadScore(item.Value.Span));

    private bool RemoveFromMembers(ReadOnlySpan<byte> name)
    {
        if (!Index.TryGet(name, out ReadOnlyMemory<byte> score))
        {
            return false;
        }

        bool exists = Members.TryFind(KeyOf(BinaryPrimitives.ReadUInt64BigEndian(score.Span), name), out long rank);
        if (exists)
        {
            Members.Remove(rank);
        }

        return exists;
    }

    // Returns false if some items of the range stay in the index.
    private bool TryRemoveFromIndex(long rank, long count)
    {
        if (count > MaxItemsRemovedAtOnce)
        {
            return false;
        }

        long bytes = 0;
        foreach (Member member in Read(rank, count))
        {
            if (bytes > MaxBytesRemovedAtOnce)
            {
                return false;
            }

            Index.Remove(member.Name.Span);
            bytes += member.Name.Length;
        }

        return true;
    }
}
