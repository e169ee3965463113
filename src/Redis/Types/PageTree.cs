using System.Runtime.ExceptionServices;
using Diststore.Core.Model.Commands;

namespace Diststore.Redis.Types;

/// <summary>
/// A counted B+tree: a sequence of items, each with a rank from 0. Inner pages count the items of each child, so a
/// lookup by rank reads one page on each level. So does a lookup by key, if the items are sorted by key. Pages are
/// loaded on demand. Changes stay in memory until <see cref="Collection.Save"/>.
/// </summary>
/// <param name="pages">The stored pages.</param>
/// <param name="root">The root page.</param>
/// <param name="maxSingleLeafBytes">The size up to which the tree stays a single leaf.</param>
internal sealed class PageTree(StoredPages pages, RootPage root, int maxSingleLeafBytes)
{
    // An inner page is split only if it has this many children. Otherwise long keys could make the tree ever higher.
    private const int MinChildrenToSplit = 4;

    // The fixed cost of reading an item, for KeySpace.CountWork. The item's size is added to it.
    private const int ItemWork = 64;

    private static readonly Comparer<Item> ByKey = Comparer<Item>.Create(
        static (left, right) => left.Key.Span.SequenceCompareTo(right.Key.Span)
    );

    public RootPage Root => root;

    public long Count => root.Page.Count;

    /// <summary>True if the current command has changed the tree.</summary>
    public bool IsChanged { get; private set; }

    /// <summary>True if the tree is a single leaf.</summary>
    public bool IsLeaf => root.Page.IsLeaf;

    /// <summary>The size up to which the tree stays a single leaf.</summary>
    public int MaxSingleLeafBytes => maxSingleLeafBytes;

    // Pages are split into pieces of this size, and merged up to it. The rest of a page is room for new items.
    private int FillBytes => pages.PageSplitBytes / 4 * 3;

    /// <summary>Returns the item with a rank below <see cref="Count"/>.</summary>
    public Item this[long rank]
    {
        get
        {
            Page leaf = FindLeaf(rank, out int index);
            return ChargeForRead(leaf.ItemAt(index));
        }
    }

    /// <summary>Returns the key of an item. It is usually known without reading an item that fills a page.</summary>
    public ReadOnlyMemory<byte> KeyAt(long rank)
    {
        Page leaf = LocateLeaf(rank, out int index);
        bool isKnown = index == 0 && leaf.FirstKey.Length < Page.MaxFirstKeyBytes;
        return isKnown ? leaf.FirstKey : pages.Load(leaf).ItemAt(index).Key;
    }

    /// <summary>
    /// Returns whether an item has this key. <paramref name="rank"/> is the number of items with lower keys. The items
    /// must be in the order of their keys.
    /// </summary>
    public bool TryFind(ReadOnlyMemory<byte> key, out long rank)
    {
        pages.CountWork(KeySpace.LookupWork + key.Length);
        rank = 0;
        Page page = root.Page;
        while (!page.IsLeaf)
        {
            List<Page> children = pages.Load(page).Children;
            int index = Math.Max(0, FindChild(children, key.Span));
            for (int i = 0; i < index; i++)
            {
                rank += children[i].Count;
            }

            page = children[index];
        }

        // An item that fills a page has a leaf of its own. Its key is usually known without reading that leaf.
        if (page.Count == 1)
        {
            int order = CompareFirstKey(page, key.Span);
            rank += order < 0 ? 1 : 0;
            return order == 0;
        }

        pages.Load(page);
        int low = 0;
        int high = (int)page.Count;
        while (low < high)
        {
            int middle = (low + high) / 2;
            if (page.KeyAt(middle).SequenceCompareTo(key.Span) < 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle;
            }
        }

        rank += low;
        return low < page.Count && page.KeyAt(low).SequenceEqual(key.Span);
    }

    /// <summary>Returns the number of items with lower keys.</summary>
    public long RankOf(byte[] key)
    {
        TryFind(key, out long rank);
        return rank;
    }

    /// <summary>Returns <paramref name="count"/> items from a rank on. The tree must not change meanwhile.</summary>
    /// <param name="rank">The rank of the first item to return.</param>
    /// <param name="count">The number of items. They must exist.</param>
    /// <param name="isBackward">True to go toward the rank 0.</param>
    public IEnumerable<Item> Read(long rank, long count, bool isBackward = false)
    {
        int step = isBackward ? -1 : 1;
        while (count > 0)
        {
            Page leaf = FindLeaf(rank, out int index);
            for (; count > 0 && index >= 0 && index < leaf.Count; index += step)
            {
                // Another scan of this tree can have unloaded the leaf.
                yield return ChargeForRead(pages.Load(leaf).ItemAt(index));
                rank += step;
                count--;
            }

            // Otherwise a scan would hold the whole tree in memory.
            if (count > 0 && !leaf.IsChanged && leaf != root.Page)
            {
                leaf.Unload();
            }
        }
    }

    /// <summary>Inserts an item, which then has this rank. The rank may be <see cref="Count"/>.</summary>
    public void Insert(long rank, Item item)
    {
        MarkChanged();
        Put(root.Page, rank, item, removeCount: 0);
        AdjustHeight();
    }

    /// <summary>
    /// Replaces all items of a tree that has no stored page below its root. That is much faster than inserting each.
    /// </summary>
    /// <param name="items">The items. The tree keeps the list.</param>
    /// <param name="sorts">True to sort them by their keys.</param>
    public void Fill(List<Item> items, bool sorts)
    {
        if (sorts)
        {
            Sort(items);
        }

        MarkChanged();
        root.Page = Page.Of(items);
        AdjustHeight();
    }

    /// <summary>Replaces the item with a rank.</summary>
    public void Replace(long rank, Item item)
    {
        MarkChanged();
        Put(root.Page, rank, item, removeCount: 1);
        AdjustHeight();
    }

    /// <summary>
    /// Removes <paramref name="count"/> items from a rank on. Subtrees within the range are cut off without reading
    /// them, so a range of any length costs two pages on each level.
    /// </summary>
    public void Remove(long rank, long count = 1)
    {
        if (count > 0)
        {
            MarkChanged();
            Remove(root.Page, rank, rank + count);
            AdjustHeight();
        }
    }

    /// <summary>
    /// Returns the approximate size of a page with all pages below it. Reads no leaf, because its parent has its size.
    /// Of children that are inner pages, reads about <paramref name="samples"/>, or all for 0.
    /// </summary>
    public long MeasureBytes(Page page, long samples)
    {
        if (page.IsLeaf)
        {
            return page.SizeBytes;
        }

        List<Page> children = pages.Load(page).Children;
        bool measuresAll = page.Height == 1 || samples == 0;
        int step = measuresAll ? 1 : 1 + (int)(children.Count / samples);
        long measuredBytes = 0;
        long measuredItems = 0;
        for (int i = 0; i < children.Count; i += step)
        {
            measuredBytes += MeasureBytes(children[i], samples);
            measuredItems += children[i].Count;
        }

        // The other items are assumed to have the same average size.
        double factor = (double)page.Count / measuredItems;
        return page.SizeBytes + (long)(factor * measuredBytes);
    }

    /// <summary>Sorts a tree that is a single leaf by the keys of its items.</summary>
    public void SortLeaf()
    {
        MarkChanged();
        root.Page.Items.Sort(ByKey);
        root.Page.OnChanged();
    }

    /// <summary>Marks the tree for saving. Call it before a change, because the change can fail halfway.</summary>
    public void MarkChanged()
    {
        IsChanged = true;
        root.CachedEncoding = null; // otherwise the next command could get a change that was never saved
    }

    /// <summary>Stores the changed pages, once, and frees those that were removed.</summary>
    public void Save()
    {
        if (IsChanged)
        {
            pages.Save(root);
        }
    }

    // Returns the index of the child that has a rank, and makes the rank count from that child. The rank after the
    // last item belongs to the last child.
    private static int ChildAt(List<Page> children, ref long rank)
    {
        int index = 0;
        while (index < children.Count - 1 && rank >= children[index].Count)
        {
            rank -= children[index].Count;
            index++;
        }

        return index;
    }

    // Returns the index of the last child whose first key is not greater than the key; -1 if there is none.
    private int FindChild(List<Page> children, ReadOnlySpan<byte> key)
    {
        int low = 0;
        int high = children.Count - 1;
        while (low <= high)
        {
            int middle = (low + high) / 2;
            if (CompareFirstKey(children[middle], key) <= 0)
            {
                low = middle + 1;
            }
            else
            {
                high = middle - 1;
            }
        }

        return high;
    }

    // Inner pages hold only the beginning of a long key. If that is a tie, the leaf decides.
    private int CompareFirstKey(Page page, ReadOnlySpan<byte> key)
    {
        ReadOnlySpan<byte> firstKey = page.FirstKey.Span;
        if (firstKey.Length < Page.MaxFirstKeyBytes || !key.StartsWith(firstKey))
        {
            return firstKey.SequenceCompareTo(key);
        }

        while (!page.IsLeaf)
        {
            page = pages.Load(page).Children[0];
        }

        return pages.Load(page).KeyAt(0).SequenceCompareTo(key);
    }

    private void Sort(List<Item> items)
    {
        try
        {
            items.Sort(
                (left, right) =>
                {
                    pages.CountWork(left.Key.Length);
                    return left.Key.Span.SequenceCompareTo(right.Key.Span);
                }
            );
        }
        catch (InvalidOperationException wrapped) when (wrapped.InnerException is { } limit)
        {
            ExceptionDispatchInfo.Throw(limit);
        }
    }

    private Page FindLeaf(long rank, out int index) => pages.Load(LocateLeaf(rank, out index));

    // Returns the leaf with a rank, and does not load it.
    private Page LocateLeaf(long rank, out int index)
    {
        pages.CountWork(KeySpace.LookupWork);
        Page page = root.Page;
        while (!page.IsLeaf)
        {
            List<Page> children = pages.Load(page).Children;
            page = children[ChildAt(children, ref rank)];
        }

        index = (int)rank;
        return page;
    }

    private Item ChargeForRead(Item item)
    {
        pages.CountWork(ItemWork + item.SizeBytes);
        return item;
    }

    private void Put(Page page, long rank, Item item, int removeCount)
    {
        pages.Load(page);
        if (page.IsLeaf)
        {
            page.Splice((int)rank, removeCount, item);
            return;
        }

        int index = ChildAt(page.Children, ref rank);
        Page child = page.Children[index];
        bool hasOversizedItem = child.IsLeaf && child.SizeBytes > pages.PageSplitBytes;
        if (hasOversizedItem && removeCount == 0)
        {
            // The oversized item keeps its leaf, so it is neither read nor written again. The rank is 0 or 1.
            index += (int)rank;
            page.Children.Insert(index, Page.Of([item]));
        }
        else
        {
            Put(child, rank, item, removeCount);
        }

        Rebalance(page.Children, index);
        page.OnChanged();
    }

    // Removes the items from the rank "first" to before "end". Both count from the beginning of the page.
    private void Remove(Page page, long first, long end)
    {
        pages.Load(page);
        if (page.IsLeaf)
        {
            page.Splice((int)first, (int)(end - first), inserted: null);
            return;
        }

        List<Page> children = page.Children;
        long left = end - first;
        int firstIndex = ChildAt(children, ref first);
        int index = firstIndex;
        while (left > 0)
        {
            Page child = children[index];
            long count = Math.Min(left, child.Count - first);
            if (count == child.Count)
            {
                pages.FreeSubtree(child);
                children.RemoveAt(index);
            }
            else
            {
                Remove(child, first, first + count);
                index++;
            }

            left -= count;
            first = 0;
        }

        // At most two children have lost a part of their items.
        Rebalance(children, firstIndex + 1);
        Rebalance(children, firstIndex);
        page.OnChanged();
    }

    // Splits a child that is too large, or merges it with a neighbor if both fit into one page.
    private void Rebalance(List<Page> children, int index)
    {
        if (index >= children.Count)
        {
            return;
        }

        Page child = children[index];
        if (child.IsChanged && IsTooLarge(child))
        {
            List<Page> pieces = Split(child);
            pieces[0].Number = child.Number;
            children.RemoveAt(index);
            children.InsertRange(index, pieces);
        }
        else if (!TryMerge(children, index))
        {
            TryMerge(children, index - 1);
        }
    }

    private bool IsTooLarge(Page page) =>
        page.SizeBytes > pages.PageSplitBytes && (page.IsLeaf || page.Children.Count >= MinChildrenToSplit);

    // Merges the child at the index with the next one.
    private bool TryMerge(List<Page> children, int index)
    {
        if (index < 0 || index + 1 >= children.Count)
        {
            return false;
        }

        Page left = children[index];
        Page right = children[index + 1];
        if (left.SizeBytes + right.SizeBytes > FillBytes)
        {
            return false;
        }

        pages.Load(left);
        pages.Load(right);
        if (left.IsLeaf)
        {
            left.Items.AddRange(right.Items);
        }
        else
        {
            left.Children.AddRange(right.Children);
        }

        left.OnChanged();
        pages.Free(right);
        children.RemoveAt(index + 1);
        return true;
    }

    private List<Page> Split(Page page)
    {
        if (page.IsLeaf)
        {
            return Divide(page.Items, static item => item.SizeBytes, minCount: 1).ConvertAll(Page.Of);
        }

        return Divide(page.Children, static child => child.SizeInParent, minCount: 2).ConvertAll(Page.Of);
    }

    // Divides the content of a page into pieces of at most FillBytes. So a large item gets a piece of its own.
    private List<List<T>> Divide<T>(List<T> content, Func<T, int> sizeOf, int minCount)
    {
        List<List<T>> pieces = [];
        int bytes = 0;
        foreach (T next in content)
        {
            if (pieces.Count == 0 || (bytes + sizeOf(next) > FillBytes && pieces[^1].Count >= minCount))
            {
                pieces.Add([]);
                bytes = 0;
            }

            pieces[^1].Add(next);
            bytes += sizeOf(next);
        }

        return pieces;
    }

    // Adds levels while the root page is too large, and removes levels that have only one page.
    private void AdjustHeight()
    {
        pages.CountWork(KeySpace.LookupWork);
        while (IsLeaf ? root.Page.SizeBytes > maxSingleLeafBytes : IsTooLarge(root.Page))
        {
            root.Page = Page.Of(Split(root.Page));
        }

        if (Count == 0)
        {
            root.Page = Page.Of(items: []);
        }

        while (!IsLeaf && root.Page.Children is [Page only] && (!only.IsLeaf || only.SizeBytes <= FillBytes))
        {
            root.Page = pages.Load(only);
            pages.Free(only);
            only.Number = 0;
            only.OnChanged();
        }
    }
}
